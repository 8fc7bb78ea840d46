import ArgumentParser
import Inspection

struct Access: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "access",
    abstract: "Show the connections that access rules allow and refuse.",
    discussion: """
      Asks the members of this cluster's slices. With `access.mode: DryRun` it lists the connections that would \
      be refused. Nodes in Kubernetes report with a delay of 15 s or more.

      Example:
        starling debug access
      """, shouldDisplay: false)

  @OptionGroup var common: CommonOptions
  @OptionGroup var output: OutputOptions

  func run() async throws { try await common.session().access(output.output) }
}
