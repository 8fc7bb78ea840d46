import Admin
import ArgumentParser
import Slices

struct Drain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "drain",
    abstract: "Stop sending new connections to a cluster.",
    discussion: """
      Every cluster stops resolving and load-balancing to its exports, in ten steps. Services that no other cluster exports stop answering; the command lists them first. Its replicas of \
      spreads start in the other clusters.

      Open connections go on, and --wait lists those from other clusters. With --deadline the command waits for them, \
      and the callers reset the rest.

      Example, before an upgrade of eu-1:
        starling drain eu-1 --deadline 1m

      Example, one service:
        starling drain eu-1 --service shop/web --wait
      """)

  @Argument(
    help: "Name of the cluster.", completion: .names(.clusters), transform: TypedName.cluster)
  var cluster: String
  @Option(
    help: ArgumentHelp(
      "The time in which its endpoints leave, at most 24h; 0s: at once.", valueName: "duration"))
  var over = "10s"
  @Option(
    help: ArgumentHelp(
      "How long open connections may last after that, at least 5s. The resets are spread over the time of --over. It implies --wait.",
      valueName: "duration"))
  var deadline: String?
  @OptionGroup var only: ServiceOption
  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let times = DrainTimes(
      period: try period(over, of: "--over"),
      deadline: try deadline.map { try period($0, of: "--deadline") })
    guard times.deadline ?? DrainTimes.leastDeadline >= DrainTimes.leastDeadline else {
      throw ValidationError("--deadline takes at least 5s.")
    }
    var request = change.request()
    if deadline != nil { request.wait = change.waitTimeout.duration }
    let session = try common.session(preview.kind(change.format))
    guard let service = only.service else {
      return try await session.drain(cluster: cluster, true, times, request)
    }
    try await session.drain(service, in: cluster, true, times, request)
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
  @OptionGroup var only: ServiceOption
  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    let (session, times) = (
      try common.session(preview.kind(change.format)), DrainTimes(period: .zero)
    )
    guard let service = only.service else {
      return try await session.drain(cluster: cluster, false, times, change.request())
    }
    try await session.drain(service, in: cluster, false, times, change.request())
  }
}

struct Rebalance: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rebalance",
    abstract: "Move open connections back after a failover.",
    discussion: """
      Each cluster resets its connections to other clusters that the traffic policy no longer selects. The clients \
      then reconnect to the clusters that get new connections.

      Example:
        starling rebalance shop/web --wait
      """)

  @OptionGroup var service: NamespacedArguments
  @Option(
    help: ArgumentHelp(
      "The time over which the resets are spread, at most 24h.", valueName: "duration"))
  var over = "10s"
  @Option(
    help: ArgumentHelp("The slice. Default: that of the service.", valueName: "name"),
    completion: .names(.slices), transform: TypedName.slice)
  var slice: String?
  @OptionGroup var change: ChangeOptions
  @OptionGroup var preview: PreviewOptions
  @OptionGroup var common: CommonOptions

  func run() async throws {
    try await common.session(preview.kind(change.format)).rebalance(
      try service.read(), slice: slice, over: try period(over, of: "--over"), change.request())
  }
}

struct ServiceOption: ParsableArguments {
  @Option(
    help: ArgumentHelp("Only this service.", valueName: "namespace/name"),
    transform: { try TypedName.required($0, in: nil) })
  var service: ServiceName?
}

private func period(_ text: String, of flag: String) throws -> Duration {
  guard let span = TimeSpan(text), span <= .seconds(86_400) else {
    throw ValidationError("\(flag) takes \(TimeSpan.rule), at most 24h.")
  }
  return .milliseconds(span.milliseconds)
}
