import Admin
import ArgumentParser
import Everyday
import Planning
import Slices

struct Delete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete",
    abstract: "Delete a slice or a spread, or remove a cluster.",
    discussion: """
      A slice that still has namespaces, or a cluster that is still a member of slices, is refused \
      without --force. Removing a cluster revokes its admission and the grants of its peers: the \
      peers lose all access and report the phase `removed`.

      Example:
        starling delete slice/blue
        starling delete cluster eu-1 --force
        starling delete spread shop/web
        starling delete -f blue.yaml
      """)

  @Argument(
    help: ArgumentHelp("slice, cluster or spread; or KIND/NAME.", valueName: "kind"),
    completion: .list(["slice", "cluster", "spread"]))
  var first: String?

  @Argument(
    help: ArgumentHelp("The name. A spread is namespace/name.", valueName: "name"),
    completion: .names(nil))
  var second: String?

  @Option(
    name: [.customShort("f"), .customLong("file")],
    help: ArgumentHelp(
      "Delete the slices of this manifest or directory. May be given several times.",
      valueName: "file"
    ),
    completion: .file(extensions: ["yaml", "yml"]))
  var files: [String] = []

  @Option(
    name: .shortAndLong, help: ArgumentHelp("The namespace of the spread.", valueName: "name"))
  var namespace: String?

  @Flag(help: "Delete even if it is in use.")
  var force = false

  @OptionGroup var absence: AbsenceOption
  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func validate() throws {
    guard (first == nil) != files.isEmpty else {
      throw ValidationError("Name one object, or use -f.")
    }
  }

  func run() async throws {
    let session = try common.session(preview.kind(change.format))
    guard let first else {
      return try await delete(try ManifestFile.read(files).map(\.manifest.name), session)
    }
    let (kind, name) = try ObjectArguments.one(
      first, second, of: [.slices, .clusters, .spreads], verb: "delete")
    switch kind {
    case .slices: try await delete([name], session)
    case .spreads:
      try await SpreadChange(try TypedName.required(name, in: namespace), session).delete(
        change.request(), ignoresAbsent: absence.ignoreNotFound)
    default:
      try await session.remove(
        cluster: name, force: force, ignoresAbsent: absence.ignoreNotFound, change.request())
    }
  }

  private func delete(_ slices: [String], _ session: AdminSession) async throws {
    var request = change.request()
    request.needsConfirmation = true
    try await session.change(request) { snapshot throws(AdminError) in
      var all = ChangePlan()
      for name in slices {
        let plan = try ChangePlan(
          deleting: name, from: snapshot, force: force, ignoresAbsent: absence.ignoreNotFound)
        all.slices += plan.slices
        all.gone.formUnion(plan.gone)
        all.bases.merge(plan.bases) { first, _ in first }
      }
      return all
    }
  }
}
