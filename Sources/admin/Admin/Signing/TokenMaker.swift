public import API
public import Base
internal import Identity
public import Replication
internal import Slices
public import Wire

/// The arguments of `starling token create`.
public struct TokenRequest: Hashable, Sendable {
  public var cluster: String
  public var labels: [String: String]
  /// Degrees, as written: latitude, longitude.
  public var location: (String, String)? {
    get { place.count == 2 ? (place[0], place[1]) : nil }
    set { place = newValue.map { [$0.0, $0.1] } ?? [] }
  }
  private var place: [String] = []
  /// `host:port` of gossip ports.
  public var seeds: [String]
  public var lifetimeMilliseconds: UInt64
  /// The cluster whose peer admits the new one; `nil`: that of the peer that is asked.
  public var sponsor: String?
  /// Whether the token has a secret. Without a secret an admin admits the peer by its key.
  public var hasSecret: Bool
  /// Ends the cluster's present peers.
  public var replacesPeers = false
  /// True for the token of a cluster's second peer. It gets a reserved key if no peer can sponsor it yet.
  public var isForSecondPeer = false

  public static let standardLifetimeMilliseconds: UInt64 = 3_600_000

  public init(
    cluster: String, labels: [String: String] = [:], location: (String, String)? = nil,
    seeds: [String] = [], lifetimeMilliseconds: UInt64 = standardLifetimeMilliseconds,
    sponsor: String? = nil, hasSecret: Bool = true
  ) {
    self.cluster = cluster
    self.labels = labels
    self.seeds = seeds
    self.lifetimeMilliseconds = lifetimeMilliseconds
    self.sponsor = sponsor
    self.hasSecret = hasSecret
    self.location = location
  }

  /// The register `cluster/<c>`: the one that is there with what the request says instead.
  func admission(over current: Value?) throws(AdminError) -> Value {
    var fields: [String: Value] = [:]
    for field in current?.fields ?? [] { fields[field.name] = field.value }
    if !labels.isEmpty { fields["labels"] = .map(fields: labels.mapValues { .string($0) }) }
    if let location {
      fields["location"] = [
        "latitude": .string(location.0), "longitude": .string(location.1),
      ]
    }
    let value = Value.map(fields: fields)
    do throws(ManifestError) {
      _ = try ClusterAdmission(value)
    } catch {
      throw .usage("\(lines: error.description)", fix: "Nothing was signed.")
    }
    return value
  }

  func check() throws(AdminError) {
    try ArgumentRules.check(name: cluster, "the cluster's name")
    if let sponsor { try ArgumentRules.check(name: sponsor, "the sponsor's name") }
    try ArgumentRules.check(labels: labels)
    for seed in seeds { try ArgumentRules.check(address: seed, "the seed") }
    guard seeds.count <= JoinToken.maximumSeeds else {
      throw .usage("a token has at most \(JoinToken.maximumSeeds) seeds, not \(seeds.count)")
    }
    guard (1000...30 * 86_400_000).contains(lifetimeMilliseconds) else {
      throw .usage("--ttl has to be from 1s to 720h")
    }
  }
}

/// A token with the changeset that makes it valid.
public struct MadeToken: Sendable {
  public var token: JoinToken
  /// Admits the cluster and grants the sponsor `enrol:<cluster>`. An invitation grants nothing, and `nil`
  /// has nothing to write.
  public var changeset: Changeset?
  /// The time at which the token expires; `nil` for an invitation.
  public var notAfter: APITime?

  /// Returns the start of the message of a token that ends a cluster's peers.
  static func replacementPrefix(_ cluster: String) -> String { "replace the peers of \(cluster): " }

  /// Makes a join token or an invitation.
  ///
  /// - Parameters:
  ///   - choice: the grant to act under; needs `admit`.
  ///   - chain: the changesets from the root's first grant down to that one, it included.
  ///   - sponsor: the key of the peer that admits the new one; `nil` makes an invitation.
  ///   - floors: end the peers that the new one replaces.
  /// - Throws: `AdminError` if, for example, the request is invalid.
  public init(
    _ request: TokenRequest, genesis: Genesis, choice: GrantChoice, chain: [Changeset],
    sponsor: PublicKey?, signer: any AdminSigner, ending floors: [Floor] = [],
    snapshot: RegisterSnapshot,
    nowMilliseconds: UInt64
  ) throws(AdminError) {
    try request.check()
    let path = SlicePath.cluster(request.cluster).text
    let current = snapshot.table.value(path)
    let admission = try request.admission(over: current)
    let writes = admission == current ? [] : [RegisterWrite(path: path, value: admission)]
    var builder = try ChangesetBuilder(
      clusterSet: genesis.id, under: choice.grant, signer: signer, snapshot: snapshot,
      nowMilliseconds: nowMilliseconds)
    guard let sponsor else {
      token = JoinToken(invitationTo: request.cluster, of: genesis, seeds: request.seeds)
      // Where the root signs with several keys, `starling admit` writes the register.
      guard choice.threshold == 1 || (request.labels.isEmpty && request.location == nil) else {
        throw .usage(
          "labels and a location need \(choice.threshold) root signatures",
          fix: "Remove them here, and set them after the cluster has joined.")
      }
      if !writes.isEmpty, choice.threshold == 1 {
        changeset = try builder.changeset(
          writes: writes, message: "admit cluster \(request.cluster)", after: snapshot)
      }
      return
    }
    let key = SigningKey()
    // The sponsor's clock decides when it ends, and this one may be behind. A token cannot outlive the grant of who
    // makes it.
    let end = min(
      max(nowMilliseconds, snapshot.latest.milliseconds) + request.lifetimeMilliseconds,
      choice.notAfter?.milliseconds ?? .max)
    let changeset = try builder.changeset(
      writes: writes,
      grant: Grant(
        subject: sponsor, capabilities: [.enrol(request.cluster)], notAfterMilliseconds: end,
        joinKey: key.publicKey),
      floors: floors,
      message: (floors.isEmpty ? "" : Self.replacementPrefix(request.cluster))
        + "join token for cluster \(request.cluster)", after: snapshot)
    self.changeset = changeset
    notAfter = APITime(milliseconds: end)
    token = JoinToken(
      genesis: genesis, cluster: request.cluster, seeds: request.seeds, privateKey: key.seed,
      grant: changeset.id, chain: chain + [changeset])
  }
}
