import API
import Admin
import ArgumentParser
import Base
import Everyday
import Replication
import Wire

struct Join: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join",
    abstract: "Join the local peer to a ClusterSet with a token.",
    discussion: """
      Run it on the peer's machine: it uses the peer's Unix socket. The peer creates its own key, \
      and the command prints its fingerprint. If the token is refused, the command prints the \
      reason.

      Example:
        starling cluster join @eu-1.token
      """, shouldDisplay: false)

  @Argument(
    help: ArgumentHelp(
      "The token, or @file, or - for standard input.", valueName: "token"))
  var token: String

  @Option(help: ArgumentHelp("Time limit for the join.", valueName: "duration"))
  var waitTimeout: DurationArgument = .seconds(60)

  @Flag(help: "Do not wait for the join.")
  var noWait = false

  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws {
    let session = try common.session(preview.kind(output.output))
    let text = try JoinWork.token(token)
    if session.options.preview != nil {
      let first = try JoinWork.first(of: text)
      try session.preview(["join \(first.genesis.name) as \(first.cluster)"]) {
        [["cluster": .string(first.cluster), "seeds": .array(first.seeds.map { .string($0) })]]
      }
    }
    try await session.withPeer { client in
      let answer = try await session.join(
        text, client, wait: noWait ? nil : waitTimeout.duration)
      try session.print(answer, output.output) { JoinWork.text(answer, style: session.output) }
      guard !noWait, answer.phase == .joined else { return }
      // The join has succeeded, so a slice that takes longer is not an error.
      let state = try? await HostReadiness(client).wait(.seconds(5))
      guard let state, let advice = state.joinAdvice else { return }
      session.note("note: \(state.cluster) is in no slice yet. \(advice)")
    }
  }
}
