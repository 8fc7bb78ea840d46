import Admin
import ArgumentParser
import Slices

struct Drain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "drain",
    abstract: "Stop sending new connections to a cluster.",
    discussion: """
      Every cluster stops resolving and load-balancing to its exports, in ten steps. Established connections \
      finish. Services that no other cluster exports stop answering; the command lists them first. Its replicas of \
      spreads start in the other clusters.

      Example, before an upgrade of eu-1:
        starling drain eu-1 --wait
      """)

  @Argument(
    help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
  var cluster: String
  @Option(
    help: ArgumentHelp(
      "The time in which its endpoints leave, at most 24h; 0s: at once.", valueName: "duration"))
  var over = "10s"
  @OptionGroup var change: ChangeOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    guard let period = TimeSpan(over), period <= .seconds(86_400) else {
      throw ValidationError("--over takes \(TimeSpan.rule), at most 24h.")
    }
    try await common.session().drain(
      cluster: cluster, true, over: .milliseconds(period.milliseconds), change.request())
  }
}

struct Undrain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "undrain",
    abstract: "Send connections to a drained cluster again.",
    discussion: """
      Example:
        starling undrain eu-1 --wait
      """)

  @Argument(
    help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
  var cluster: String
  @OptionGroup var change: ChangeOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    try await common.session().drain(cluster: cluster, false, change.request())
  }
}
