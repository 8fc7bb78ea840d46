/// Every bound of the replicated state, in one place. Bytes are bytes as held in memory.
public struct StateLimits: Hashable, Sendable {
  /// A client's changeset whose time is further ahead of the local wall clock than this is refused.
  public var aheadMilliseconds = HybridClock.maximumAheadMilliseconds
  /// Changesets that wait for their grant, in all and of one relaying peer. Evicted ones come again by
  /// anti-entropy.
  public var waitingBytes = 16 << 20
  public var waitingBytesPerPeer = 4 << 20
  /// Held changesets that are void, in all: of more the newest are forgotten.
  public var notCounting = 65_536
  public var voidBytes = 64 << 20
  /// Void changesets of one grant. A changeset above it, or under a grant that is closed, is not stored.
  public var voidBytesPerGrant = 4 << 20
  /// How long void changesets stay for audit and rescue.
  public var graceMilliseconds: UInt64 = 7 * 24 * 3_600 * 1_000
  /// How long those stay that showed in no register when a compaction voided them. A new write to such a register
  /// replaces them at peers that lack the floor.
  public var compactedGraceMilliseconds: UInt64 = 30_000
  /// A quota of fewer changesets a minute counts as this: what waits for its turn has to come to every peer.
  public var leastChangesetsPerMinute = 600
  /// Changesets that one subject, with those whom it grants something, can make peers judge again at once by revoking
  /// and reviving, and in a second from then on.
  public var rejudgedAtOnce = 20_000
  public var rejudgedPerSecond = 1_000
  /// Changesets set aside because a consumer failed on them.
  public var quarantined = 1_024
  /// The quota of a grant that names none.
  public var quota = Quota(registers: 131_072, bytes: 32 << 20, changesetsPerMinute: 6_000)
  /// Slices that an admin with limited rights can make, together with those whom it grants something.
  public var slices = 512
  /// The limit on the data that all clusters together write about themselves, in bytes. Each has an equal share.
  public var clusterBytes = 240 << 20
  /// Clusters that it is shared by at least.
  public var leastClusters = 3
  /// The limit of one author's concurrent writes to one register under one grant that are in effect, the latest first.
  public var siblings = 16
  /// An author with more floors on one grant, none of which replaces another, closes the grant.
  public var floors = 16
  /// Whether a changeset of which nothing is left goes at once. Off only where all history is kept.
  public var dropsSuperseded = true
  /// Whether what a revoked key signs is kept. On only where all history is kept.
  public var storesRevoked = false

  public init() {}

  /// Bounds of one changeset: every peer refuses one that exceeds them, for ever.
  public static let pathBytes = 512
  public static let contextAuthors = 256
  public static let capabilities = 32
  public static let messageBytes = 1_024
  public static let endorsements = 64
  public static let delegationDepth = 3
  /// Rival enrolments of one token that are compared, and that are held.
  public static let rivalEnrolments = 16
  public static let heldEnrolments = 64
  /// Floors on one grant by changesets under one grant that are held; most of them are replaced ones.
  public static let heldFloors = 128
  /// IDs that such floors of one cluster keep, all together.
  public static let heldKeepIDs = 8_192
  /// Alarms remembered, so that each is raised once.
  public static let raisedAlarms = 1_024
  /// Slices that one state replicates.
  public static let scopes = 16_384
  /// Counters stay far from the end of their type.
  public static let counter: UInt64 = 1 << 53
  /// IDs that a floor can keep, so that its changeset stays within `Changeset.maximumBytes`.
  public static let keepIDs = 1_900
}
