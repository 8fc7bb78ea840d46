import Admin
import ArgumentParser

struct Sign: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sign",
    abstract: "Sign manifests and write the change to a file instead of sending it.",
    discussion: """
      The file is a `kind: SignedChangeset` document. Submit it to any one cluster with `starling trust \
      push`, kubectl or Git; the sender needs no permission, because the file is signed. The \
      command reads only the current state from the peer.

      Example:
        starling trust sign -f blue.yaml --out blue.signed.yaml
      """, shouldDisplay: false)

  @OptionGroup var manifests: ManifestOption

  @Option(
    help: ArgumentHelp("Output file, or - for standard output.", valueName: "file"),
    completion: .file())
  var out = "-"

  @Option(
    name: [.customShort("m"), .long],
    help: ArgumentHelp("Reason, which `starling log` shows.", valueName: "text"))
  var message = ""

  @OptionGroup var under: UnderOption
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let files = try manifests.read()
    let request = ChangeRequest(
      destination: .file(out), message: message, under: under.under?.digest, isConfirmed: true)
    try await common.session().change(request, declares: true) { snapshot throws(AdminError) in
      try ChangePlan(applying: files, to: snapshot)
    }
  }
}
