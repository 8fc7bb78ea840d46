import Admin
import ArgumentParser
import Slices

struct Apply: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "apply",
    abstract: "Apply slice manifests.",
    discussion: """
      Reads the current state from the peer, shows the plan, signs one changeset and sends it to \
      that peer. Members and sections that a manifest leaves out are removed. Slices without a \
      manifest are not changed.

      Example:
        starling apply -f blue.yaml --wait

      Example, only if no other admin changed it since it was read:
        starling get slice blue -o yaml > blue.yaml
        starling apply -f blue.yaml --if-unchanged
      """)

  @OptionGroup var manifests: ManifestOption

  @Option(
    help: ArgumentHelp(
      "With --if-unchanged: the base that --plan printed, or its first digits. For one slice.",
      valueName: "base"))
  var base: String?

  @Flag(help: .hidden) var dryRun = false

  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func validate() throws {
    guard base == nil || change.ifUnchanged else {
      throw ValidationError("--base needs --if-unchanged.")
    }
    guard base.map(ManifestFile.isBase) ?? true else {
      throw ValidationError("--base takes \(ManifestFile.baseRule), as `starling plan` prints it.")
    }
  }

  func run() async throws {
    let files = try manifests.read()
    guard base == nil || files.count == 1 else {
      throw ValidationError("--base works with one slice only.")
    }
    var bases: [String: String] = [:]
    let session = try common.session(preview.kind(change.format))
    guard !dryRun, !preview.plan else { return try await Plan.show(files, session, change.format) }
    for file in files where change.ifUnchanged {
      let name = file.manifest.name
      bases[name] = try base ?? file.checkedBase()
      if bases[name] == nil {
        session.note(
          """
          warning: \(file.file): slice \(name) has no base, so --if-unchanged sees only changes made \
          from now on. Start from `starling get slice \(name) -o yaml`, or give --base.
          """)
      }
    }
    try await session.change(change.request(bases: bases), declares: true) {
      snapshot throws(AdminError) in
      try ChangePlan(applying: files, to: snapshot)
    }
  }
}
