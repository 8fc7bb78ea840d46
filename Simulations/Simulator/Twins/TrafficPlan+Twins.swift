internal import Base
internal import Slices

/// Plans for the twin rule: ordinary names, changes on a calm day, and then changes during two or three faults.
extension TrafficPlan {
  /// The Service that every cluster exports, and that has a twin.
  struct Twins: Sendable, CustomStringConvertible {
    enum Kind: String, Sendable {
      case clusterIP = "a ClusterIP"
      case loadBalancer = "a load balancer"
      case spanning = "span=true"
      case datagrams = "a UDP port"
      case headless = "no ClusterIP"
    }

    static let name = "twin"

    var kind: Kind
    /// The most Services in the first cluster's namespace. The user has two, and adds a third.
    var quota: Int?
    /// The slice's `traffic.followReplicas`.
    var followsReplicas: Bool
    /// False if the agents cannot tell that kube-proxy is in use, as beside Cilium.
    var findsKubeProxy: Bool

    /// True if kube-proxy has borrowed endpoints ready beside the Service's own.
    var mixesEndpoints: Bool { kind == .spanning && !findsKubeProxy }
    var service: Service { kind == .headless ? .db : .api }
    var description: String {
      "\(service) has a twin and \(kind.rawValue)" + (followsReplicas ? "; followReplicas" : "")
        + (mixesEndpoints ? "; agents do not find kube-proxy" : "")
        + (quota.map { "; c1 has a quota of \($0) Services" } ?? "")
    }
  }

  /// Returns the plan that the swarm runs for a seed, with or without twins; `nil` if it runs none.
  public static func ofSwarm(seed: UInt64) -> TrafficPlan? {
    isRun(for: seed) ? TrafficPlan(seed: seed) : seed % 4 == 2 ? withTwins(seed: seed) : nil
  }

  /// Draws a plan with twins.
  public static func withTwins(seed: UInt64) -> TrafficPlan {
    var rng = SeedStreams(seed: seed).stream("twin plan")
    let kinds: [Twins.Kind] = [
      .loadBalancer, .loadBalancer, .loadBalancer, .clusterIP, .clusterIP, .spanning, .spanning,
      .datagrams, .headless,
    ]
    let twins = Twins(
      kind: rng.pick(kinds) ?? .clusterIP, quota: rng.happens(0.2) ? 3 + rng.below(3) : nil,
      followsReplicas: rng.happens(0.7), findsKubeProxy: seed % 3 != 1)
    var clusters = (0..<(rng.happens(0.2) ? 3 : 2)).map { cluster($0, &rng) }
    clusters[0].isHost = false
    for index in clusters.indices {
      clusters[index].replicas = [twins.service: rng.pick([1, 1, 2, 4]) ?? 1]
    }
    // The other service gets stand-ins.
    clusters[1].replicas[twins.service == .api ? .db : .api] = 1
    var plan = TrafficPlan(
      seed: seed, clusters: clusters, settings: settingsWithWeights(&rng),
      isWorldwide: rng.happens(0.5), isLastMember: true, hasSmallBlocks: rng.happens(0.5),
      abandoned: nil, grace: .seconds(9), twins: twins)
    plan.drawSteps(twins, &rng)
    return plan
  }

  private static func settingsWithWeights(_ rng: inout SeededGenerator) -> Settings {
    var settings = settings(1, &rng)
    if rng.happens(0.25) { settings.firstWeight = rng.pick([0, 50]) }
    return settings
  }

  private mutating func drawSteps(_ twins: Twins, _ rng: inout SeededGenerator) {
    var time = Self.sliceCreation + grace
    func add(_ action: Action, after delay: Duration = .zero) {
      steps.append(Step(at: time + delay, action: action))
    }
    if twins.quota != nil { add(.addService(0)) }
    for _ in 0..<(2 + rng.below(2)) {
      add(change(of: twins.service, &rng))
      for index in clusters.indices where clusters[index].peers > 1 && rng.happens(0.2) {
        let handover = Self.handover(in: index, hasFaults: false, &rng)
        add(handover, after: rng.duration(upTo: .seconds(2)))
      }
      time += .seconds(3) + rng.duration(upTo: .seconds(10))
    }
    // In some runs the Deployment has moved away, and comes back during the faults.
    let isAway = rng.happens(0.25)
    if isAway {
      add(.scale(0, twins.service, replicas: 0))
      time += grace + .seconds(3)
    }
    // Each fault lasts for 4 s or more, so all overlap, and the first change falls into all of them.
    for _ in 0..<(2 + rng.below(2)) {
      for action in lastingFault(&rng) { add(action, after: rng.duration(upTo: .seconds(2))) }
    }
    time += .seconds(3)
    add(isAway ? .scale(0, twins.service, replicas: 2) : change(of: twins.service, &rng))
    add(change(of: twins.service, &rng), after: rng.duration(upTo: .seconds(12)))
    steps.sort { $0.at < $1.at }
  }

  /// Most steps are in the first cluster, so that they meet.
  private func place(_ rng: inout SeededGenerator) -> Int {
    rng.happens(0.5) ? 0 : rng.below(clusters.count)
  }

  private func change(of service: Service, _ rng: inout SeededGenerator) -> Action {
    let (index, delay) = (place(&rng), Duration.milliseconds(rng.below(3_000)))
    return switch rng.below(12) {
    case 0, 1: .rollOut(index, service, readinessDelay: delay)
    case 2...5: .scale(index, service, replicas: rng.pick([0, 0, 1, 1, 3]) ?? 0)
    case 6: .switchSelector(index, service)
    case 7: .crashPod(index, service, reportedAfter: rng.happens(0.5) ? .seconds(12) : delay)
    case 8: .recreate(index, after: delay, withExport: rng.happens(0.5))
    case 9: .restore(index, servicesAfter: delay)
    case 10: .toggleExport(index, service)
    default: .configure(Self.settingsWithWeights(&rng))
    }
  }

  private func lastingFault(_ rng: inout SeededGenerator) -> [Action] {
    let (index, length) = (place(&rng), Duration.milliseconds(4_000 + rng.below(20_000)))
    return switch rng.below(6) {
    case 0: [.restart(index, after: length)]
    case 1: [.apiServer(index, rng.pick([.away, .busy]) ?? .away, for: length)]
    case 2: [.isolate(index, for: length)]
    case 3: [.stallAgent(index, for: length)]
    case 4: [.stopGateways(rng.below(clusters.count), for: length)]
    default: [.isolate(index, for: .seconds(35)), .restart(index, after: .seconds(4))]
    }
  }
}
