public import Base
public import Membership
public import Replication
public import Slices

/// The identity and settings that a peer has from its start.
public struct PeerConfiguration: Sendable {
  public var genesis: Genesis
  public var cluster: String
  /// The key of this replica: the subject of its grant `own:<cluster>`.
  public var signer: Signer
  /// The boot epoch: persisted before use, higher at every start.
  public var bootEpoch: UInt64
  /// `host:port`, where other peers reach it until `Peer.Input.addresses`.
  public var addresses: [String]
  /// Gives a draft its body bytes and ID: the wire format is not the core's business.
  public var seal: @Sendable (Changeset) -> Changeset
  public var membership = Membership.Configuration()
  /// The budget for sending to one peer: dissemination, and apart from it the questions of anti-entropy.
  public var gossipBudget = TokenBucket.Limit(65_536, burst: 1_048_576)
  /// How far ahead of this clock a change that was just made may be before it is noticed.
  public var clockTolerance: Duration = .seconds(1)
  /// The state came from a backup, and what this peer wrote since may be known to others only.
  public var isRestored = false
  /// The part of the state that this peer is known to lack. The peer is bare until it has received that part.
  public var missing: MissingState?
  /// A platform acts on the state, and says by `enforced` how far it is.
  public var hasPlatform = false
  /// How a peer that has no grant asks for one.
  public var joining: JoinAttempt?
  /// Seeds every random choice of this peer.
  public var seed: UInt64

  public init(
    genesis: Genesis, cluster: String, signer: Signer, bootEpoch: UInt64, addresses: [String],
    seed: UInt64, seal: @escaping @Sendable (Changeset) -> Changeset
  ) {
    self.genesis = genesis
    self.cluster = cluster
    self.signer = signer
    self.bootEpoch = bootEpoch
    self.addresses = addresses
    self.seed = seed
    self.seal = seal
  }
}

/// A register of this cluster as its own reconcilers want it to be.
public struct LocalRegister: Hashable, Sendable {
  public var scope: Scope
  public var path: String
  /// The desired value; `nil` if the register should have none.
  public var value: Value?

  public init(scope: Scope, path: String, value: Value?) {
    self.scope = scope
    self.path = path
    self.value = value
  }
}

/// Names a connection of a peer that is not admitted yet, for as long as it lasts.
public typealias ConnectionID = UInt64

extension Peer {
  public enum Input: Sendable {
    /// First of all inputs.
    case start
    /// What one datagram or frame held, from a peer that the transport has authenticated.
    case received(from: NodeID, [PeerMessage])
    /// What a `forwarded` box held, from the peer that has sealed it.
    case relayed(from: NodeID, through: NodeID, [PeerMessage])
    /// From a connection whose far side is not known to be admitted. `isAnswer`: this peer opened the
    /// connection, to a seed; what a seed says is as old as the ClusterSet, so its time is not judged.
    case introduced(ConnectionID, [Changeset], isAnswer: Bool = false)
    /// From such a connection too: a join request, or an answer to one.
    case joining(ConnectionID, PeerMessage)
    /// Submitted by an admin or by a client that relays a changeset. The ticket comes back in
    /// `judged`.
    case submitted([Changeset], ticket: UInt64)
    /// Read from a `StateCopy`. These are as old as the ClusterSet, so their time is not judged.
    case copied([Changeset])
    /// Makes this cluster's own registers so, where they are not.
    case publish([LocalRegister])
    /// Keeps this peer in its cluster's record: as it alone would write it.
    case record(ClusterInfo)
    /// Publishes the networks that the platform found in this cluster, as `ClusterRanges.hosts`.
    case networks([IPPrefix])
    /// Reconcilers cannot act on a slice as it is, and why; `nil`: they can again.
    case reconciled(slice: String, complaint: String?)
    /// Another replica of this cluster says from now on what its slice registers are: what was asked
    /// for by `publish` is no longer made so. Existing writes stay.
    case relinquish
    /// These are on disk.
    case stored([Digest])
    /// The platform has carried out what follows from this `stateVersion`, except for these slices.
    case enforced(UInt64, except: Set<String>)
    /// Find out which members have stored this, and where it is in force: `confirmed` comes once for each member and stage.
    case track(Digest, until: Instant)
    /// The last client has stopped waiting for a changeset.
    case untrack(Digest)
    case streamProbe(NodeID, reachable: Bool)
    /// Replaces this peer's addresses, in gossip and in its cluster's record.
    case addresses([String])
    /// Says goodbye; nothing but `tick` should come after it.
    case leave
    /// A timer at or after `nextDeadline`.
    case tick
  }

  public enum Effect: Sendable {
    /// One datagram; may be lost.
    case datagram(to: NodeID, [PeerMessage])
    /// By stream: in order, and lost only with the connection.
    case frame(to: NodeID, PeerMessage)
    /// Seals the messages in a `RelayedBox`, and sends it to the relay as `forward`.
    case relay(to: NodeID, through: NodeID, [PeerMessage], isReliable: Bool)
    /// Opens a stream to it (or uses one), asks, and says in `streamProbe` what came of it.
    case probeStream(NodeID)
    /// Opens a stream to an address that no known member has and sends the message.
    case contactSeed(String, PeerMessage)
    /// Answers an introduction on its own connection.
    case answer(ConnectionID, PeerMessage)
    /// Makes these durable, then says `stored`.
    case store([Changeset])
    /// These need not be kept any longer.
    case forget([Digest])
    /// The admitted peers or their addresses changed: `admitted` has them.
    case peersChanged
    /// Effective values or conflicts of these registers changed, ascending, each once.
    case registersChanged([RegisterName])
    case judged(ticket: UInt64, [Verdict])
    /// That member has brought it to this stage.
    case confirmed(Digest, ChangeStage, by: NodeID)
    case persistBootEpoch(UInt64)
    case event(PeerEvent)
  }

  /// The outcome of one changeset.
  public struct Verdict: Sendable {
    public var id: Digest
    public var outcome: IngestOutcome

    public init(id: Digest, outcome: IngestOutcome) {
      self.id = id
      self.outcome = outcome
    }
  }
}

/// An event for logs and counters; nothing depends on it.
public enum PeerEvent: Sendable {
  case membership(Membership.Event)
  case sync(SyncEvent)
  /// A changeset that was not taken as it is; `from` is `nil` for the API.
  case refused(Digest, author: PublicKey, from: NodeID?, IngestOutcome)
  case alarm(StateAlarm)
  /// Another peer refused what this one sent; the sentence is its own.
  case refusedBy(NodeID, String)
  /// A change that was just made elsewhere is dated this many milliseconds in the future; its
  /// author's cluster, where it has one.
  case clockBehind(String?, UInt64)
  /// A peer that began without what others know has learned it.
  case caughtUp
  /// `Peer.doubt` has changed.
  case doubtChanged
  case joining(JoinEvent)
  /// Own changesets could not be made; the sentence says why.
  case cannotPublish(String)
}
