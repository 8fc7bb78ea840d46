internal import Base
internal import Slices

/// The plan of a `SpreadRehearsal`: one Deployment in a few clusters, and changes at their times. All is drawn from the seed.
public struct SpreadPlan: Sendable {
  struct Cluster: Sendable {
    var peers: Int
    /// The label; `nil`: no consent.
    var cap: Int?
    var replicas: Int
    /// The Pods that fit.
    var room: Int
    /// True if a quota refuses further Pods; otherwise they stay Pending.
    var hasQuota: Bool
    var hasAutoscaler: Bool
    /// The longest time from a Pod's start to its readiness.
    var startTime: Duration
    var strategy = SimulatedRollout.Strategy.standard
  }

  /// Clusters are called by their index.
  enum Action: Sendable {
    case change(Spread)
    case room(Int, Int)
    case drain(Int, Bool)
    /// The cluster runs on, and reaches no other.
    case isolate(Int, for: Duration)
    /// Its peers and Pods die.
    case lose(Int, for: Duration)
    case restart(Int, after: Duration)
    case apiServer(Int, APIServerTrouble, for: Duration)
    /// New Pods do not become ready.
    case badImage(Int, for: Duration)
    /// The cluster publishes random reports.
    case lie(Int, for: Duration)
    /// A good version goes to one cluster, or to all.
    case rollOut(Int?)
    case pause(Int, for: Duration)
    case autoscaler(Int, SimulatedDeployment.Autoscaler)
    /// Its Pods die and no new one starts, or that ends.
    case broken(Int, Bool)
  }

  public struct Step: Sendable, CustomStringConvertible {
    var at: Duration
    var action: Action

    public var description: String {
      guard case .change(let spread) = action else { return "\(at): \(action)" }
      return "\(at): \(SpreadPlan.text(spread))"
    }
  }

  static let slice = "blue"
  static let deployment = DeploymentName(namespace: "shop", name: "web")
  /// More than any total.
  static let plenty = 100

  public let seed: UInt64
  public var steps: [Step] = []
  var clusters: [Cluster] = []
  var first: Spread
  /// The cluster that is lost for good in the end.
  var last: Int?
  /// The flaw of a version that goes to all clusters once they have settled, and is then undone.
  var flaw: SimulatedDeployment.Flaw?

  public static func isRun(for seed: UInt64) -> Bool { seed % 4 == 3 }

  public var summary: String {
    ([Self.text(first)] + clusters.map { "  \($0)" } + ["  lost in the end: \(last ?? -1)"])
      .joined(separator: "\n")
  }

  public init(seed: UInt64) {
    var rng = SeedStreams(seed: seed).stream("spread plan")
    let count = 2 + rng.below(3)
    self.seed = seed
    first = Self.spread(count, &rng)
    for _ in 0..<count {
      let hasAutoscaler = rng.happens(0.15)
      clusters.append(
        Cluster(
          peers: rng.happens(0.25) ? 2 : 1,
          cap: rng.happens(0.1) ? nil : rng.happens(0.3) ? 2 + rng.below(10) : Self.plenty,
          replicas: (hasAutoscaler ? 1 : 0) + rng.below(2) * rng.below(9),
          room: rng.happens(0.2) ? rng.below(8) : Self.plenty, hasQuota: rng.happens(0.5),
          hasAutoscaler: hasAutoscaler, startTime: .seconds(rng.pick([1, 3, 20]) ?? 1)))
    }
    last = rng.happens(0.4) ? rng.below(count) : nil
    var time = Duration.seconds(6)
    for _ in 0..<2 + rng.below(6) {
      time += rng.duration(upTo: .seconds(25))
      let (index, length) = (rng.below(count), .seconds(1) + rng.duration(upTo: .seconds(35)))
      let actions: [Action] = [
        .change(Self.spread(count, &rng)), .change(Self.spread(count, &rng)),
        .room(index, rng.below(8)), .room(index, Self.plenty), .drain(index, rng.happens(0.6)),
        .isolate(index, for: length), .lose(index, for: length), .lose(index, for: length),
        .restart(index, after: length / 4),
        .apiServer(index, rng.pick(APIServerTrouble.allCases) ?? .away, for: length),
        .badImage(index, for: length), .lie(index, for: length),
      ]
      steps.append(Step(at: time, action: actions[rng.below(actions.count)]))
    }
    addOwnersSteps(until: time + .seconds(30))
  }

  /// Adds what the application's owners do to two plans of three. Its own stream leaves the other steps of a seed alone.
  private mutating func addOwnersSteps(until end: Duration) {
    var rng = SeedStreams(seed: seed).stream("spread owners")
    guard rng.below(3) > 0 else { return }
    let strategy = rng.pick(SimulatedRollout.Strategy.allCases) ?? .standard
    for index in clusters.indices { clusters[index].strategy = strategy }
    flaw = rng.happens(0.4) ? rng.pick(SimulatedDeployment.Flaw.allCases) : nil
    for _ in 0..<1 + rng.below(4) {
      let (index, time) = (rng.below(clusters.count), .seconds(6) + rng.duration(upTo: end))
      let stories: [[Action]] = [
        [.rollOut(nil)], [.rollOut(index), .pause(index, for: .seconds(20))],
        [.room(index, 1 + rng.below(4)), .lose(index, for: .seconds(1)), .rollOut(nil)],
        [.autoscaler(index, .consenting)],
        [.autoscaler(index, rng.pick(SimulatedDeployment.Autoscaler.allCases) ?? .absent)],
        [.broken(index, true)], [.broken(index, true), .broken(index, false)],
      ]
      let gap = rng.duration(upTo: .seconds(40))
      steps += stories[rng.below(stories.count)].enumerated().map {
        Step(at: time + gap * $0, action: $1)
      }
    }
    steps.sort { $0.at < $1.at }
  }

  static func name(_ index: Int) -> String { "c\(index + 1)" }

  private static func spread(_ count: Int, _ rng: inout SeededGenerator) -> Spread {
    var spread = Spread(deployment, replicas: 2 + rng.below(16))
    let names = (0..<count).map(name).shuffled(using: &rng)
    switch rng.below(4) {
    case 0: spread.order = [.cluster(names[0]), .rest]
    case 1: spread.order = names.prefix(2 + rng.below(count - 1)).map { .cluster($0) }
    case 2:
      for name in names.prefix(1 + rng.below(count)) { spread.weights[name] = 1 + rng.below(9) }
    default: break
    }
    spread.perCluster = rng.below(2) * rng.below(3)...(rng.happens(0.3) ? 9 : plenty)
    (spread.lostAfter, spread.pendingAfter) = (.seconds(10), .seconds(10))
    spread.shrinkAfter = .seconds(10)
    spread.whenAlone = rng.happens(0.2) ? .hold : .takeOver
    return spread
  }

  private static func text(_ spread: Spread) -> String {
    let places = spread.weights.isEmpty ? "\(spread.order)" : "\(spread.weights.sorted(by: <))"
    return
      "\(spread.replicas) replicas in \(places), each \(spread.perCluster), \(spread.whenAlone)"
  }
}
