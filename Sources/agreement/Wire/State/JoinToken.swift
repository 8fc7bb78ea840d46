public import Base
internal import FoundationEssentials
public import Replication

/// The data that a new peer needs to join: the ClusterSet's genesis, addresses of peers to ask, and proof that an admin
/// lets it in.
public struct JoinToken: Sendable {
  public enum Kind: Sendable {
    /// Has no grant: an admin admits the peer by its key, or signs a grant for `reservedKey` later.
    case invitation
    /// The sponsor that the token's grant names admits the first peer that proves to have the token.
    case sponsored
    /// Of release 0.1.0: its key enrols peers itself.
    case bearer
    /// For the first peer of a ClusterSet that is made without any peer: its key is that peer's, and its grant admits it.
    case founding
  }

  public var genesis: Genesis
  public var cluster: String
  /// `host:port` of gossip ports; empty for the first cluster.
  public var seeds: [String]
  /// Ed25519 seed of the token's key, 32 bytes; empty in an invitation.
  public var privateKey: [UInt8]
  /// The grant `enrol:<cluster>`; in an invitation the genesis.
  public var grant: Digest
  /// The chain of grants from the root's grant down to `grant`, in that order.
  public var chain: [Changeset]
  /// Ed25519 seed, 32 bytes, in an invitation that was made before a sponsor was known; else empty. Release 0.2.0
  /// ignores it.
  public var reservedKey: [UInt8] = []

  public var kind: Kind {
    if privateKey.isEmpty { return .invitation }
    if case .own? = chain.last?.grant?.capabilities.first { return .founding }
    return chain.last?.grant?.joinKey == nil ? .bearer : .sponsored
  }

  public init(
    genesis: Genesis, cluster: String, seeds: [String], privateKey: [UInt8], grant: Digest,
    chain: [Changeset]
  ) {
    self.genesis = genesis
    self.cluster = cluster
    self.seeds = seeds
    self.privateKey = privateKey
    self.grant = grant
    self.chain = chain
  }

  public init(invitationTo cluster: String, of genesis: Genesis, seeds: [String] = []) {
    self.init(
      genesis: genesis, cluster: cluster, seeds: seeds, privateKey: [], grant: genesis.id, chain: []
    )
  }

  public static let prefix = "starling-token-v1:"
  public static let maximumBytes = 1 << 20
  public static let maximumSeeds = 64
  /// Root changes, delegations, the token's own grant.
  static let maximumChain = 64

  /// One line of text; white space around it is ignored.
  public init(_ text: String, crypto: Crypto) throws(WireError) {
    let line = text.utf8.filter { $0 > 0x20 }
    guard line.count <= Self.maximumBytes else { throw .overLimit("token bytes") }
    guard line.starts(with: Self.prefix.utf8) else { throw .malformed("token prefix") }
    // The alphabet of RFC 4648, section 5, back to that of section 4.
    var encoded = line.dropFirst(Self.prefix.utf8.count).map { byte in
      switch byte {
      case UInt8(ascii: "-"): UInt8(ascii: "+")
      case UInt8(ascii: "_"): UInt8(ascii: "/")
      default: byte
      }
    }
    encoded += repeatElement(UInt8(ascii: "="), count: (4 - encoded.count % 4) % 4)
    guard let bytes = Data(base64Encoded: Data(encoded)) else { throw .malformed("token") }
    try self.init(proto: from([UInt8](bytes), ProtoJoinToken.self), crypto: crypto)
  }

  private init(proto: ProtoJoinToken, crypto: Crypto) throws(WireError) {
    guard [0, 32].contains(proto.privateKey.count), [0, 32].contains(proto.reservedKey.count)
    else { throw .malformed("token key") }
    guard !proto.cluster.isEmpty, proto.cluster.utf8.count <= 63 else {
      throw .malformed("cluster")
    }
    guard proto.seeds.count <= Self.maximumSeeds, proto.seeds.allSatisfy({ $0.utf8.count <= 259 })
    else { throw .overLimit("seeds") }
    guard proto.chain.count <= Self.maximumChain else { throw .overLimit("grant chain") }
    genesis = try GenesisCodec.decode([UInt8](proto.genesis), crypto: crypto)
    cluster = proto.cluster
    seeds = proto.seeds
    privateKey = [UInt8](proto.privateKey)
    grant = try bytes32(proto.grant, "token grant")
    chain = []
    reservedKey = [UInt8](proto.reservedKey)
    for signed in proto.chain {
      chain.append(try ChangesetCodec.changeset(signed, crypto: crypto))
    }
  }

  public var text: String {
    var proto = ProtoJoinToken()
    proto.genesis = Data(genesis.bytes)
    proto.cluster = cluster
    proto.seeds = seeds
    proto.privateKey = Data(privateKey)
    proto.reservedKey = Data(reservedKey)
    proto.grant = Data(grant.bytes)
    proto.chain = chain.map(ChangesetCodec.proto)
    let encoded = Data(serialized(proto)).base64EncodedString()
    return Self.prefix
      + encoded.replacing("+", with: "-").replacing("/", with: "_").replacing("=", with: "")
  }
}
