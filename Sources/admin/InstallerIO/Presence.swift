internal import API
internal import Admin
internal import Base
internal import Identity
internal import Installer
internal import Kubernetes
internal import Replication
internal import Wire

/// The peers that a cluster holds, whether they run or not.
struct Presence: Sendable {
  var identity: ClusterIdentity
  /// The one that its peers belong to.
  var clusterSet: APIClusterSetName?
  /// One of its peers that answers.
  var peer: PeerPod?
  /// The keys in the Secret, by the name of their entry.
  private var saved: [String: Set<PublicKey>] = [:]

  var status: APIStatus? { peer?.status }

  /// The changesets in an entry of the Secret, as a peer bounds them.
  private static let grantLimit = 256

  /// Joins what the Secret `starling-identity` keeps with what the running peer says.
  ///
  /// Keys are taken from the grants in an entry, so its private keys are never decoded. A damaged entry counts as none.
  init(uid: String, secret: KubernetesObject? = nil, peer: PeerPod? = nil) {
    identity = ClusterIdentity(uid: uid)
    self.peer = peer
    if let status = peer?.status, let set = status.clusterSet {
      clusterSet = set
      identity.name = status.cluster
      identity.keys = [status.key]
    }
    if let record = secret.flatMap({ InstallRecord(secret: $0) }) { identity.records = [record] }
    for entry in secret?.json["data"]?.members ?? [] {
      guard let json = Self.bytes(entry.value).flatMap({ try? JSON(parsing: $0) }),
        let name = json["cluster"]?.string, let bytes = Self.bytes(json["genesis"]),
        let genesis = try? GenesisCodec.decode(bytes, crypto: .sodium),
        name == (identity.name ?? name), genesis.id == (clusterSet?.id ?? genesis.id)
      else { continue }
      clusterSet = APIClusterSetName(id: genesis.id, name: genesis.name)
      identity.name = name
      let changesets = try? ChangesetCodec.decodeBatch(
        Self.bytes(json["grants"]) ?? [], maximumCount: Self.grantLimit, crypto: .sodium)
      for grant in (changesets ?? []).compactMap(\.grant) where grant.capabilities == [.own(name)] {
        identity.keys.insert(grant.subject)
        saved[entry.name, default: []].insert(grant.subject)
      }
    }
  }

  /// Returns the keys in a Pod's entry of the Secret; none until its peer has joined.
  func savedKeys(of pod: ObjectKey) -> Set<PublicKey> { saved[PeerSet.entry(of: pod)] ?? [] }

  /// Adds what only the peers and their Secret can say.
  func complete(_ facts: inout ClusterFacts) {
    (facts.peerRelease, facts.isMember) = (status?.version, !identity.keys.isEmpty)
  }

  private static func bytes(_ json: JSON?) -> [UInt8]? {
    json?.string.flatMap { Base64.decode($0) }
  }
}

extension AdminSession {
  /// Finds out whose peers a cluster holds. It changes nothing.
  func presence(in client: ClusterClient, _ facts: ClusterFacts) async throws -> Presence {
    guard facts.missingRights.isEmpty else { return Presence(uid: facts.uid) }
    let secret = try await client.get(.secrets, ClusterIdentity.secret)
    let peer = facts.statefulSet == nil ? nil : try await client.peer()
    var found = Presence(uid: facts.uid, secret: secret, peer: peer)
    // Release 0.2.0 recorded nothing. If the cluster that it installed has the same keys, this one is the copy.
    if found.identity.records.isEmpty, let genesis = try genesis(),
      let known = knownContexts(of: genesis).first(where: { $0.cluster == found.identity.name }),
      known.context != client.context, let original = try? await identity(in: known.context)
    {
      found.identity.records = original.keys.map { InstallRecord(uid: original.uid, peer: $0) }
    }
    return found
  }

  private func identity(in context: String) async throws -> ClusterIdentity {
    let client = ClusterClient(context, try clusterAccess(context))
    let secret = try await client.get(.secrets, ClusterIdentity.secret)
    return Presence(uid: try await client.uid(), secret: secret).identity
  }
}

extension ClusterClient {
  /// Notes on the Secret that this cluster made the key, so that a restore into another one is noticed.
  func note(_ record: InstallRecord) async throws {
    try await patch(ObjectID(.secrets, ClusterIdentity.secret), record.patch)
  }
}
