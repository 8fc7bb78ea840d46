import Admin
import ArgumentParser

struct Join: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join",
    abstract: "Join the local peer to a ClusterSet with a token.",
    discussion: """
      Run it on the peer's machine: it uses the peer's Unix socket. The peer creates its own key, \
      and the command prints its fingerprint. If the token is refused, the command prints the \
      reason.

      Example:
        starling join @eu-1.token
      """)

  @Argument(
    help: ArgumentHelp(
      "The token, or @file, or - for standard input.", valueName: "token"))
  var token: String

  @Option(help: ArgumentHelp("Time limit for the join.", valueName: "duration"))
  var waitTimeout: DurationArgument = .seconds(60)

  @Flag(help: "Do not wait for the join.")
  var noWait = false

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session()
    let text = try JoinWork.token(token)
    try await session.withPeer { client in
      let answer = try await session.join(
        text, client, wait: noWait ? nil : waitTimeout.duration)
      try session.print(answer, output.output) { JoinWork.text(answer, style: session.output) }
    }
  }
}
