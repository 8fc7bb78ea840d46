internal import Base
internal import Slices

/// The plan of a `LastingRehearsal`: clusters with traffic, two or three faults that never end, and changes of one service
/// before, during and after their start. All is drawn from the seed.
public struct LastingPlan: Sendable {
  /// The data directory with which a peer starts again.
  enum Volume: String, Sendable {
    case kept = "their volumes"
    case older = "copies from before the first change"
    case oldest = "copies from before the slice"
    case lost = "no volume, but the copy in the Secret"
  }

  /// Clusters are called by their index.
  enum Action: Sendable {
    case change(TrafficPlan.Action)
    /// The cluster makes many exports that stay, and then more that it deletes again.
    case churn(Int)
    /// The wall clock of the whole world advances.
    case pass(Duration)
    /// No gossip reaches the cluster, and with `tunnels` no traffic.
    case cut(Int, tunnels: Bool)
    /// One of two peers reaches its API server and nothing else.
    case cutPeer(Int, isLeader: Bool)
    case restart(Int, after: Duration, Volume)
    case stopPeers(Int)
    case stopAPIServer(Int)
    case skew(Int, by: Duration)
  }

  public struct Step: Sendable, CustomStringConvertible {
    var at: Duration
    var action: Action

    public var description: String {
      let text: String
      switch action {
      case .change(let change): return TrafficPlan.Step(at: at, action: change).description
      case .churn(let index): text = "c\(index + 1) makes and deletes many exports"
      case .pass(let time): text = "\(time.components.seconds / 60) minutes pass"
      case .cut(let index, let tunnels):
        text = "c\(index + 1) loses its gossip\(tunnels ? " and its tunnels" : "")"
      case .cutPeer(let index, let isLeader):
        text = "the \(isLeader ? "leader" : "follower") of c\(index + 1) loses its Pod's network"
      case .restart(let index, let delay, let volume):
        text = "the peers of c\(index + 1) crash, and start after \(delay) with \(volume.rawValue)"
      case .stopPeers(let index): text = "c\(index + 1) loses its peers"
      case .stopAPIServer(let index): text = "c\(index + 1) loses its API server"
      case .skew(let index, let offset): text = "the clocks of c\(index + 1) move by \(offset)"
      }
      return "\(Int(at.milliseconds)) ms: \(text)"
    }
  }

  /// The times at which the volumes are copied.
  static let copies: [Volume: Duration] = [.oldest: .seconds(8), .older: .seconds(19)]
  /// The time from the start of the last fault until all that is still connected has to work.
  static let faultTime: Duration = .seconds(45)
  /// The time in which clusters have to follow a change after that.
  static let changeTime: Duration = .seconds(10)

  public var steps: [Step] = []
  let traffic: TrafficPlan
  /// The service that changes. The other one keeps its Pods.
  let moving: TrafficPlan.Service
  /// The changes that come after `faultTime`.
  private(set) var laterChanges: [TrafficPlan.Action] = []

  /// Returns true for the seeds of the swarm that have lasting faults.
  public static func isRun(for seed: UInt64) -> Bool { seed.isMultiple(of: 4) }

  public init(seed: UInt64) {
    var rng = SeedStreams(seed: seed).stream("lasting plan")
    var clusters = (0..<(rng.happens(0.4) ? 3 : 2)).map { TrafficPlan.cluster($0, &rng) }
    clusters[0].isHost = false
    clusters[0].peers = rng.happens(0.5) ? 2 : 1
    traffic = TrafficPlan(
      seed: seed, clusters: clusters, settings: TrafficPlan.settings(1, &rng),
      isWorldwide: rng.happens(0.5), isLastMember: clusters.count == 2 || rng.happens(0.6),
      hasSmallBlocks: false, abandoned: nil, grace: .seconds(9))
    moving = rng.happens(0.6) ? .api : .db
    if rng.happens(0.03) {
      steps = [Step(at: .seconds(20), action: .churn(0))]
      if rng.happens(0.5) { steps.append(Step(at: .seconds(25), action: .cut(0, tunnels: true))) }
    } else {
      drawSteps(&rng)
    }
    laterChanges = (0..<(1 + rng.below(2))).map { _ in change(&rng) }
    if rng.happens(0.05) { drawLonelyRestore(&rng) }
  }

  public var seed: UInt64 { traffic.seed }

  public var summary: String {
    traffic.summary + (traffic.isLastMember ? "" : "; the last cluster is no member")
      + "; later: \(laterChanges.map { TrafficPlan.Step(at: .zero, action: $0) })"
  }

  private mutating func drawSteps(_ rng: inout SeededGenerator) {
    var drawn = [Step(at: .seconds(20), action: .change(change(&rng)))]
    // The faults then begin just before the certificates are due.
    if rng.happens(0.3) { drawn.append(Step(at: .seconds(22), action: .pass(.seconds(86_000)))) }
    var (time, kinds) = (Duration.seconds(35), Set<[Int]>())
    let count = 2 + rng.below(2)
    while kinds.count < count {
      let (kind, index) = (rng.pick([0, 0, 1, 1, 2, 2, 2, 3, 4, 5, 6]) ?? 0, place(&rng))
      // A week passes once at most, and each cluster has each fault once.
      guard let fault = fault(kind, in: index, &rng),
        kinds.insert([kind, kind == 6 ? 0 : index]).inserted
      else { continue }
      drawn.append(Step(at: time, action: fault))
      if case .restart = fault, rng.happens(0.7) {
        let rollOut = TrafficPlan.Action.rollOut(index, moving, readinessDelay: .zero)
        drawn.append(Step(at: time + .milliseconds(200), action: .change(change(&rng))))
        drawn.append(Step(at: time + .milliseconds(300), action: .change(rollOut)))
      }
      time += rng.duration(upTo: .seconds(15))
    }
    drawn.append(Step(at: time, action: .change(change(&rng))))
    steps = drawn.sorted { $0.at < $1.at }
  }

  /// Only the first cluster's objects still know the exports that its clients need. Chance alone seldom leads there.
  private mutating func drawLonelyRestore(_ rng: inout SeededGenerator) {
    let staying: TrafficPlan.Service = moving == .api ? .db : .api
    let volume: Volume = rng.happens(0.7) ? .lost : .older
    steps = [
      Step(at: .seconds(20), action: .change(.rollOut(1, staying, readinessDelay: .zero))),
      Step(at: .seconds(20), action: .change(.scale(0, staying, replicas: 0))),
      Step(at: .seconds(50), action: .cut(0, tunnels: false)),
      Step(
        at: .seconds(50) + rng.duration(upTo: .seconds(25)),
        action: .restart(0, after: .seconds(1) + rng.duration(upTo: .seconds(10)), volume)),
    ]
  }

  /// Most steps are in the first cluster, so that they meet.
  private func place(_ rng: inout SeededGenerator) -> Int {
    rng.happens(0.5) ? 0 : rng.below(traffic.clusters.count)
  }

  private func change(_ rng: inout SeededGenerator) -> TrafficPlan.Action {
    let index = place(&rng)
    return switch rng.below(5) {
    case 0: .scale(index, moving, replicas: rng.below(3))
    case 1: .toggleExport(index, moving)
    default: .rollOut(index, moving, readinessDelay: .zero)
    }
  }

  /// Returns `nil` if the cluster cannot have this kind of fault.
  private func fault(_ kind: Int, in index: Int, _ rng: inout SeededGenerator) -> Action? {
    let cluster = traffic.clusters[index]
    switch kind {
    case 0: return .cut(index, tunnels: rng.happens(0.6))
    case 1: return cluster.peers > 1 ? .cutPeer(index, isLeader: rng.happens(0.8)) : nil
    case 2:
      // Some other cluster has to keep what the first one loses.
      let volume = index == 0 ? rng.pick([Volume.kept, .kept, .older, .oldest, .lost]) : nil
      return .restart(index, after: .milliseconds(500 + rng.below(12_000)), volume ?? .kept)
    case 3: return .stopPeers(index)
    case 4: return cluster.isHost ? nil : .stopAPIServer(index)
    case 5: return .skew(index, by: .seconds(rng.below(7_200) - 3_600))
    // A week, less the length of a run and the largest skew.
    default: return .pass(.seconds(7 * 86_400 - 4_200))
    }
  }
}
