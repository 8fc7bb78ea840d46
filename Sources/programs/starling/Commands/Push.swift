import Admin
import ArgumentParser

struct Push: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "push",
    abstract: "Send signed changesets to a peer.",
    discussion: """
      It needs no key, because the files contain the signatures. Pushing a file again is safe.

      Example:
        starling trust push blue.signed.yaml --wait
      """, shouldDisplay: false)

  @Argument(help: "Files of `kind: SignedChangeset`; - is standard input.", completion: .file())
  var files: [String]

  @Flag(
    help: "Wait until the change has taken effect in every cluster, and show how long that took.")
  var wait = false

  @Option(help: ArgumentHelp("Time limit of --wait.", valueName: "duration"))
  var waitTimeout: DurationArgument = .seconds(30)

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    try await common.session(preview.kind(output.output)).push(
      files, wait: wait ? waitTimeout.duration : nil, output.output)
  }
}
