public import Base
public import Kubernetes

/// Keeps a cluster's peers and gateways running, and on different nodes.
///
/// Kubernetes needs about 50 s to notice a lost node and five more minutes to evict its Pods. It never replaces the Pod of a
/// StatefulSet there, because it cannot know that the process has ended. A peer can: the Pod no longer answers.
///
/// In each round the caller tries the `probes`, passes the results to `repairs`, and reports each success to `completed`.
public struct PodKeeper: Sendable {
  /// A TCP connection to try.
  public struct Probe: Hashable, Sendable {
    public var uid: String
    public var endpoint: IPEndpoint
  }

  public struct Repair: Hashable, Sendable {
    public enum Kind: String, Hashable, Sendable {
      case silent = "a peer does not answer; taking it out of the Service of names"
      case lost = "a Pod's node is lost; starting the Pod on another node"
      case stranded = "a peer cannot start where its volume is; giving it a new one"
      case crowded = "Pods share a node; starting one of them on another node"
    }

    public var kind: Kind
    /// The name of the Pod.
    public var pod: String
    /// The caller sends them in this order, until one fails.
    public var requests: [APIRequest]
    var uid: String

    /// True if the first requests delete a peer's claims. The caller has to know that its key and its state are also
    /// elsewhere, or else use `withoutVolume`.
    public var deletesVolume: Bool { kind != .silent && requests.count > 1 }

    /// The repair that keeps the claims; `nil` if it would not help. A network volume can follow the Pod of a lost node.
    public var withoutVolume: Repair? {
      kind == .lost ? Repair(kind: kind, pod: pod, requests: requests.suffix(1), uid: uid) : nil
    }
  }

  private struct Record: Sendable {
    var hasAnswered = false
    var misses = 0
    var strandedSince: Instant?
    var nextRepair: [Repair.Kind: Instant] = [:]
  }

  /// The time between rounds, and the limit of a probe.
  public static let interval: Duration = .milliseconds(500)
  /// The number of probes in a row that a silent Pod has missed.
  static let missLimit = 3
  /// How long a Pod may wait for the node of its volume.
  static let strandedPatience: Duration = .seconds(20)
  /// The time between new volumes for a Pod that cannot start with any.
  static let volumeInterval: Duration = .seconds(600)
  static let retryInterval: Duration = .seconds(2)

  /// Keyed by the Pod's UID.
  private var records: [String: Record] = [:]
  /// Keyed by the Pod's name.
  private var nextVolume: [String: Instant] = [:]
  private var peerSpread = PodSpread()
  private var gatewaySpread = PodSpread()

  public init() {}

  /// Returns the probes of a round: the name servers of the siblings, and the gateways on lost nodes.
  public static func probes(_ pods: PeerPods) -> [Probe] {
    let targets =
      pods.siblings.map { ($0, "dns-tcp") }
      + pods.gateways.filter(pods.isOnLostNode).map { ($0, "metrics") }
    return targets.compactMap { pod, name in
      guard let address = pod.addresses.first, let port = pod.port(named: name) else { return nil }
      return Probe(uid: pod.object.uid, endpoint: IPEndpoint(address, port: port))
    }
  }

  /// Returns what to do after a round of probes.
  ///
  /// - Parameters:
  ///   - answered: the UIDs of the probes that connected.
  ///   - isLeader: only the leader deletes.
  ///   - heardSiblings: the number of the cluster's other peers that gossip hears.
  public mutating func repairs(
    _ pods: PeerPods, answered: Set<String>, isLeader: Bool, heardSiblings: Int, now: Now
  ) -> [Repair] {
    record(pods, answered: answered, now: now.instant)
    var found = pods.siblings.compactMap { silence(of: $0, now: now) }
    if isLeader, !pods.isOnLostNode(pods.own), !pods.own.isTerminating {
      // A peer that other clusters still hear has not ended, and its key must not run twice.
      let haveEnded = heardSiblings <= pods.siblings.count { answered.contains($0.object.uid) }
      found += ((haveEnded ? pods.siblings : []) + pods.gateways)
        .filter { pods.isOnLostNode($0) && isSilent($0) }
        .map { restart($0, .lost, in: pods) }
      found += pods.siblings.filter { isStranded($0, in: pods, now: now.instant) }
        .map { restart($0, .stranded, in: pods) }
      let crowded = [
        peerSpread.podToMove(of: pods.pods, in: pods, now: now.instant),
        gatewaySpread.podToMove(of: pods.gateways, in: pods, now: now.instant),
      ]
      found += crowded.compactMap { $0 }.map { restart($0, .crowded, in: pods) }
    }
    let due = found.filter { records[$0.uid]?.nextRepair[$0.kind] ?? .zero <= now.instant }
    for repair in due {
      records[repair.uid]?.nextRepair[repair.kind] = now.instant + Self.retryInterval
    }
    return due
  }

  /// Notes that the API server has accepted all requests of a repair.
  public mutating func completed(_ repair: Repair, now: Instant) {
    switch repair.kind {
    // If the kubelet disagrees, the fault is on the path between the two Pods.
    case .silent: records[repair.uid]?.hasAnswered = false
    case .stranded: nextVolume[repair.pod] = now + Self.volumeInterval
    case .lost, .crowded: break
    }
  }

  /// Notes that a repair was left out because it would delete the only copy of something. It is proposed again.
  public mutating func skipped(_ repair: Repair, now: Instant) {
    records[repair.uid]?.nextRepair[repair.kind] = now + Self.strandedPatience
    if repair.kind == .crowded { peerSpread = PodSpread() }
  }

  private mutating func record(_ pods: PeerPods, answered: Set<String>, now: Instant) {
    let previous = exchange(&records, with: [:])
    let watched = pods.siblings + pods.gateways.filter(pods.isOnLostNode)
    for pod in watched {
      let uid = pod.object.uid
      var record = previous[uid] ?? Record()
      if answered.contains(uid) {
        (record.hasAnswered, record.misses) = (true, 0)
      } else {
        record.misses = min(record.misses + 1, Self.missLimit)
      }
      record.strandedSince = pods.waitsForVolume(pod) ? record.strandedSince ?? now : nil
      records[uid] = record
    }
    let running = Set(pods.siblings.filter(\.isReady).map(\.name))
    nextVolume = nextVolume.filter { now < $0.value && !running.contains($0.key) }
  }

  private func isSilent(_ pod: K8s.Pod) -> Bool {
    records[pod.object.uid]?.misses == Self.missLimit
  }

  /// A Pod that has never answered is left alone: a NetworkPolicy may keep the peers apart.
  private func silence(of pod: K8s.Pod, now: Now) -> Repair? {
    guard pod.isReady, isSilent(pod), records[pod.object.uid]?.hasAnswered == true else {
      return nil
    }
    return Repair(
      kind: .silent, pod: pod.name,
      requests: [.markNotReady(pod.object, reason: PodReason.notAnswering.rawValue, at: now.wall)],
      uid: pod.object.uid)
  }

  private func isStranded(_ pod: K8s.Pod, in pods: PeerPods, now: Instant) -> Bool {
    guard let since = records[pod.object.uid]?.strandedSince else { return false }
    return now - since >= Self.strandedPatience && nextVolume[pod.name] == nil
      && !pods.provisionedClaims(of: pod).isEmpty && !pods.nodes(for: pod).isEmpty
  }

  /// The claims go first. Their finalizer keeps them until the Pod is gone, and the StatefulSet creates no Pod while a claim
  /// is being deleted (`createPersistentVolumeClaims` of pkg/controller/statefulset).
  private func restart(_ pod: K8s.Pod, _ kind: Repair.Kind, in pods: PeerPods) -> Repair {
    let claims = pods.provisionedClaims(of: pod).map {
      APIRequest.delete(ObjectID(K8s.VolumeClaim.resource, $0.key), uid: $0.object.uid)
    }
    let uid = pod.object.uid
    return Repair(
      kind: kind, pod: pod.name,
      requests: claims + [.delete(ObjectID(.pods, pod.key), uid: uid, isForced: kind == .lost)],
      uid: uid)
  }
}
