import Admin
import ArgumentParser

struct Cosign: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cosign",
    abstract: "Add your root signature to a signed changeset.",
    discussion: """
      Shows the whole change, read from the signed bytes, before it asks. Without a terminal it \
      needs --yes. It works without a peer, because the root keys are in the genesis.

      Example:
        starling trust cosign grant.signed.yaml && git commit -am 'second signature'
      """, shouldDisplay: false)

  @Argument(help: "The signed changeset. The command replaces the file.", completion: .file())
  var file: String

  @Option(
    help: ArgumentHelp("Write to this file instead; `-` is standard output.", valueName: "file"),
    completion: .file())
  var out: String?

  @Flag(name: [.customShort("y"), .long], help: "Skip the confirmation prompt.")
  var yes = false

  @OptionGroup var common: CommonOptions

  func run() async throws {
    try common.session().cosign(file, to: out ?? file, isConfirmed: yes)
  }
}
