public import Base
public import Membership
public import Peer
public import Replication
public import Slices

/// The state of the peer at one moment. It is taken on the peer's loop, and a pass works with it on another thread.
public struct PeerSnapshot: Sendable {
  /// How far the peer's state can be trusted.
  public enum Standing: Hashable, Sendable {
    /// The peer is new or has lost its volume, and has not received the state yet.
    case unsynced
    /// The peer has the slices and their members. It lacks the exports of some, which no other member has sent yet.
    case partial
    /// The state may be an old copy: no other cluster has confirmed it since the start.
    case unconfirmed
    case confirmed
    /// An admin removed this peer, and its cluster stays. The peer receives no more changes.
    case removed

    var mayPublish: Bool { self != .unsynced && self != .removed }
  }

  public struct Member: Sendable {
    public var id: NodeID
    public var cluster: String
    public var addresses: [String]
    public var state: MemberState
    /// True if the member is present and, if it is suspect, has not been silent for long.
    public var isHeard: Bool
    public var roundTrip: Duration?
    /// False while the member reports that it cannot reach its API server.
    public var hasAPIServer: Bool

    public init(
      id: NodeID, cluster: String, addresses: [String] = [], state: MemberState = .alive,
      isHeard: Bool = true, roundTrip: Duration? = nil, hasAPIServer: Bool = true
    ) {
      self.id = id
      self.cluster = cluster
      self.addresses = addresses
      self.state = state
      self.isHeard = isHeard
      self.roundTrip = roundTrip
      self.hasAPIServer = hasAPIServer
    }
  }

  public var registers: RegisterUpdate
  /// The value of `Peer.stateVersion`.
  public var version: UInt64
  public var standing: Standing
  public var doubt: Doubt
  /// The admitted peers, ascending by ID.
  public var members: [Member]

  public init(
    registers: RegisterUpdate, version: UInt64 = 0, standing: Standing = .confirmed,
    doubt: Doubt? = nil, members: [Member] = []
  ) {
    self.registers = registers
    self.version = version
    self.standing = standing
    self.doubt = doubt ?? (standing == .confirmed ? Doubt() : .everything)
    self.members = members
  }

  /// Takes a snapshot of a peer.
  ///
  /// - Parameter changed: the registers of all `Peer.Effect.registersChanged` since the last snapshot.
  public init(_ peer: Peer, changed: Changes<RegisterName>, now: Instant) {
    standing =
      peer.isBare
      ? (peer.hasDefinitions ? .partial : .unsynced)
      : peer.isRemoved ? .removed : peer.doubt.isEmpty ? .confirmed : .unconfirmed
    doubt = standing == .removed ? .everything : peer.doubt
    registers = RegisterUpdate(
      standing == .unsynced ? .nothing : changed, from: StateRegisters(state: peer.state))
    version = peer.stateVersion
    members = peer.admitted.values.map { admitted in
      Member(
        id: admitted.id, cluster: admitted.cluster, addresses: admitted.addresses,
        state: admitted.id == peer.id ? .alive : peer.membership.state(of: admitted.id),
        isHeard: peer.hears(admitted.id, now: now), roundTrip: peer.membership.rtt(to: admitted.id),
        hasAPIServer: peer.state.value(Self.outagePath(admitted.id, of: admitted.cluster)) == nil)
    }.sorted { $0.id < $1.id }
  }

  /// Returns the path of the register that exists while a peer cannot reach its API server.
  public static func outagePath(_ node: NodeID, of cluster: String) -> String {
    "cluster/\(cluster)/outage/\(node.short)"
  }

  var heardClusters: Set<String> { Set(members.lazy.filter(\.isHeard).map(\.cluster)) }

  /// The slices in which this peer must not sign yet.
  var readOnlySlices: Set<String> { Set(doubt.slices.filter(\.value.isReadOnly).keys) }

  /// The clusters with a peer that is heard and has its API server.
  var ableClusters: Set<String> {
    Set(members.lazy.filter { $0.isHeard && $0.hasAPIServer }.map(\.cluster))
  }

  /// The clusters with a peer that is suspect or dead, and none that answers.
  var missedClusters: Set<String> {
    Set(members.lazy.filter { $0.state == .suspect || $0.state == .dead }.map(\.cluster))
      .subtracting(
        members.lazy.filter { $0.state == .alive || $0.state == .degraded }.map(\.cluster))
  }

  /// The clusters with a peer of which this process has learned nothing yet.
  var unknownClusters: Set<String> {
    Set(members.lazy.filter { $0.state == .unknown }.map(\.cluster))
  }

  /// Returns true if this peer has a sibling in its cluster, hears only itself, and has its API server.
  func isAlone(in cluster: String) -> Bool {
    members.filter(\.isHeard).map(\.hasAPIServer) == [true]
      && members.count { $0.cluster == cluster } > 1
  }

  var hasSuspects: Bool { members.contains { $0.state == .suspect } }

  /// The shortest round trip to each cluster.
  var roundTrips: [String: Duration] {
    Dictionary(
      members.compactMap { member in member.roundTrip.map { (member.cluster, $0) } },
      uniquingKeysWith: min)
  }
}
