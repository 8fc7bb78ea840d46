import Admin
import ArgumentParser
import Everyday
import Slices

struct SpreadCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "spread",
    abstract: "Divide the replicas of a Deployment among clusters.",
    discussion: """
      If a cluster is lost or full, its share starts in the others. The Deployment has to be in each of them.

      The command signs the spread. In each cluster that you name, it first lets the peer scale this Deployment: \
      it binds the role starling-spread, and labels the Deployment and its HPA with the cap. Options that you leave \
      out keep their value. `starling delete spread` ends a spread.

      Example:
        starling spread shop/web --replicas 6 --context eu --context us

      Example, in eu for as long as it has room:
        starling spread shop/web --replicas 10 --prefer eu
      """)

  @OptionGroup var deployment: NamespacedArguments

  @Option(help: ArgumentHelp("The total of all clusters.", valueName: "n")) var replicas: Int?

  @Option(
    help: ArgumentHelp(
      "A cluster that fills up before the rest. May be given several times.", valueName: "cluster"),
    completion: .names(.clusters), transform: TypedName.cluster)
  var prefer: [String] = []

  @Option(
    help: ArgumentHelp(
      "The weight of a cluster. May be given several times.", valueName: "cluster=n"))
  var weight: [LabelArgument] = []

  @Option(help: ArgumentHelp("The least number of replicas in each cluster.", valueName: "n"))
  var min: Int?

  @Option(
    help: ArgumentHelp(
      "The limit of replicas in each cluster of --context. Default: its present cap, or else the total.",
      valueName: "n"))
  var cap: Int?

  @Option(
    help: ArgumentHelp(
      "The silence after which a cluster's share starts elsewhere. Default: 60s.",
      valueName: "duration"),
    transform: TimeSpan.init(typed:))
  var lostAfter: TimeSpan?

  @Option(
    help: ArgumentHelp(
      "The time after which Pods without room start elsewhere. Default: 90s.", valueName: "duration"
    ),
    transform: TimeSpan.init(typed:))
  var pendingAfter: TimeSpan?

  @Option(
    help: ArgumentHelp(
      "The time after which spare replicas end. Default: 5m.", valueName: "duration"),
    transform: TimeSpan.init(typed:))
  var shrinkAfter: TimeSpan?

  @Option(
    help: ArgumentHelp("The slice. Default: that of the namespace.", valueName: "name"),
    completion: .names(.slices), transform: TypedName.slice)
  var slice: String?

  @OptionGroup var printing: PrintOptions
  @OptionGroup var change: ChangeOptions
  @OptionGroup var clusters: ContextOptions

  func validate() throws {
    guard prefer.isEmpty || weight.isEmpty else {
      throw ValidationError("Use --prefer or --weight, not both.")
    }
    guard weight.allSatisfy({ Int($0.value) != nil }) else {
      throw ValidationError("--weight takes a cluster and a whole number, as in eu=2.")
    }
    guard let cap else { return }
    guard (0...Spread.replicaLimit).contains(cap), !clusters.contexts.isEmpty else {
      throw ValidationError("--cap takes 0 to \(Spread.replicaLimit), and needs --context.")
    }
  }

  func run() async throws {
    var spread = SpreadChange(
      try deployment.read(), try clusters.session(printing.kind(change.format)))
    (spread.slice, spread.replicas, spread.preferred, spread.minimum) = (
      slice, replicas, prefer, min
    )
    for entry in weight { spread.weights[TypedName.cluster(entry.name)] = Int(entry.value) }
    (spread.lostAfter, spread.pendingAfter, spread.shrinkAfter) = (
      lostAfter, pendingAfter, shrinkAfter
    )
    guard !printing.isPrinted else { return try await spread.print() }
    try await spread.run(change.request(), contexts: clusters.contexts, cap: cap)
  }
}
