internal import Base
internal import Kubernetes
internal import KubernetesIO
internal import Logging
internal import Membership
internal import NIOCore
internal import NIOPosix
internal import Operator
internal import POSIX
internal import Peer
internal import PeerIO
internal import Slices
internal import Sockets
internal import Synchronization

/// Runs the `PodKeeper`, and tells the engine where its siblings are. It works beside the passes, because a long pass must not
/// delay the reaction to a lost node.
actor PodKeeperRunner {
  /// The time between rounds while there is nothing to probe.
  private static let idleInterval: Duration = .seconds(1)
  private static let requestTimeout: Duration = .seconds(2)

  private nonisolated let latest = Mutex<PeerPods?>(nil)
  /// True once `pods` follows from a list of the Pods.
  private(set) var hasListed = false
  private var keeper = PodKeeper()
  private var siblings: [IPAddress] = []
  /// The last failure that was logged.
  private var complaint = ""
  private let watch: ClusterWatch
  private let connection: ClusterConnection
  private let engine: PeerEngine
  private let vault: IdentityVault?
  private let logger: Logger

  init(_ connection: ClusterConnection, engine: PeerEngine, vault: IdentityVault?, logger: Logger) {
    self.vault = vault
    self.connection = connection
    self.engine = engine
    self.logger = logger
    watch = ClusterWatch(connection.transport, logger: logger) { _, _ in }
  }

  /// The Pods as of the last round; `nil` before it, and if the peer runs in none of them.
  nonisolated var pods: PeerPods? { latest.withLock { $0 } }

  /// Runs rounds until the task is cancelled.
  func run(in namespace: String) async {
    await watch.start(PeerPods.watches(in: namespace))
    while !Task.isCancelled {
      let start = ContinuousClock.now
      let isIdle = await round()
      try? await Task.sleep(until: start + (isIdle ? Self.idleInterval : PodKeeper.interval))
    }
    await watch.stop()
  }

  /// - Returns: true if there was nothing to probe.
  private func round() async -> Bool {
    guard var objects = await watch.objects else { return false }
    objects[.nodes] = await connection.watch.objects?[.nodes]
    let current = PeerPods(objects, ownName: DaemonConfiguration.hostName)
    latest.withLock { $0 = current }
    hasListed = true
    guard let current else { return true }
    if current.siblingAddresses != siblings {
      siblings = current.siblingAddresses
      engine.setSiblings(siblings)
    }
    let probes = PodKeeper.probes(current)
    let answered = await Self.answered(probes)
    let (isLeader, heard) = await (connection.lease.mayWrite, heardSiblings())
    let repairs = keeper.repairs(
      current, answered: answered, isLeader: isLeader, heardSiblings: heard, now: SystemClock.now)
    for repair in repairs {
      guard repair.deletesVolume,
        let risk = await onlyCopy(onVolumeOf: repair.pod, isHeard: heard > 0)
      else {
        await perform(repair)
        continue
      }
      if exchange(&complaint, with: risk) != risk {
        logger.warning(
          "keeping a peer's volume", metadata: ["pod": "\(repair.pod)", "reason": "\(risk)"])
      }
      if let rest = repair.withoutVolume {
        await perform(rest)
      } else {
        keeper.skipped(repair, now: SystemClock.instant)
      }
    }
    return probes.isEmpty
  }

  /// Returns why a sibling's volume may have the only copy of its key or of the state; `nil` if both are elsewhere too.
  private func onlyCopy(onVolumeOf pod: String, isHeard: Bool) async -> String? {
    guard await vault?.canRestore(pod, engine) == true else {
      return "its key is not in the identity Secret"
    }
    let hasState = try? await engine.read { peer in
      let doubt = peer.doubt
      let isAgreed = doubt.slices.isEmpty && doubt.clusterSet?.agreed.isEmpty != true
      return !peer.isBare && (isHeard || isAgreed)
    }
    return hasState == true ? nil : "its state may be newer than that of this peer"
  }

  private func heardSiblings() async -> Int {
    let cluster = engine.identity.cluster
    let count = try? await engine.read { peer in
      peer.admitted.values.count {
        $0.cluster == cluster && $0.id != peer.id && peer.hears($0.id, now: SystemClock.instant)
      }
    }
    return count ?? .max
  }

  private static func answered(_ probes: [PodKeeper.Probe]) async -> Set<String> {
    let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connectTimeout(TimeAmount(PodKeeper.interval))
    var attempts: [(uid: String, channel: EventLoopFuture<any Channel>)] = []
    for probe in probes {
      guard let address = try? probe.endpoint.socketAddress() else { continue }
      attempts.append((probe.uid, bootstrap.connect(to: address)))
    }
    var answered: Set<String> = []
    for attempt in attempts {
      guard let channel = try? await attempt.channel.get() else { continue }
      channel.close(promise: nil)
      answered.insert(attempt.uid)
    }
    return answered
  }

  private func perform(_ repair: PodKeeper.Repair) async {
    for request in repair.requests {
      guard let problem = await send(request) else { continue }
      if exchange(&complaint, with: problem) != problem {
        logger.warning(
          "cannot repair a Pod", metadata: ["pod": "\(repair.pod)", "error": "\(problem)"])
      }
      return
    }
    complaint = ""
    keeper.completed(repair, now: SystemClock.instant)
    logger.notice("\(repair.kind.rawValue)", metadata: ["pod": "\(repair.pod)"])
  }

  /// - Returns: why the request failed. A missing object is not a failure.
  private func send(_ request: APIRequest) async -> String? {
    do throws(TransportFailure) {
      let answer = try await connection.transport.send(request, timeout: Self.requestTimeout)
      return answer.isSuccess || answer.status == 404 ? nil : "\(answer.failure)"
    } catch {
      return "\(error)"
    }
  }
}
