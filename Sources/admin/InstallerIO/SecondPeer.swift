internal import API
internal import Admin
internal import Base
internal import Identity
internal import Installer
internal import Kubernetes
internal import Replication

/// Adds the second peer of one cluster, and takes it out again.
///
/// A peer that is not admitted is never ready, and a StatefulSet with such a Pod rolls nothing out. So the set grows only
/// if a key can admit the peer, and shrinks again after a failure.
struct SecondPeer: Sendable {
  /// A session with an unlocked key, and the peer that receives what it signs.
  typealias Signer = (session: AdminSession, member: Member)

  private let client: ClusterClient
  private let facts: ClusterFacts
  private let progress: InstallProgress

  private static let pod = PeerSet.pod(1)
  /// A provisioner may have to create the volume first.
  private static let placementLimit: Duration = .seconds(90)
  private static let limit: Duration = .seconds(60)

  init(_ client: ClusterClient, _ facts: ClusterFacts, _ progress: InstallProgress) {
    self.client = client
    self.facts = facts
    self.progress = progress
  }

  /// Returns the signer of a command that is not otherwise in need of a key.
  ///
  /// - Parameter mayPrompt: allows a question for the key's passphrase.
  func signer(_ session: AdminSession, _ found: Presence, mayPrompt: Bool) async throws -> Signer {
    guard let genesis = try session.genesis(), genesis.id == found.clusterSet?.id else {
      throw AdminError(.failed, "\(session.context.path) does not name the cluster's ClusterSet")
    }
    if !mayPrompt { try session.unlockWithoutPrompt() }
    guard let member = await session.member(in: client, of: genesis) else {
      throw AdminError(.unreachable, "its peer does not answer requests of your key")
    }
    return (try await session.pinning(member), member)
  }

  // MARK: - Adding

  /// Brings the cluster to two admitted peers if two nodes can run one. A failure is a warning, because one peer works.
  ///
  /// - Parameters:
  ///   - retry: the advice after a failure.
  ///   - signer: is called only if a peer has to be admitted.
  func add(retry: TerminalText, signer: (Presence) async throws -> Signer) async {
    do {
      let set = try await peerSet()
      guard set.isManaged else { return }
      guard set.replicas == 2 || set.usableNodes >= 2 else {
        return progress.step("\(client.context): one peer, because only one node can run a peer")
      }
      guard try await client.peerPods().count(where: \.isReady) < 2 else { return }
      let found = try await joinedPresence()
      guard let first = found.peer, let pod = try await newcomer(in: set, found) else { return }
      try await admit(pod, beside: first, found, try await signer(found))
    } catch {
      var reason = AdminError.from(error).message
      if reason.hasPrefix("\(client.context): ") { reason.removeFirst(client.context.count + 2) }
      progress.step("\(client.context): warning: no second peer was added: \(reason)")
      progress.step("\(client.context): the loss of the peer's node interrupts it. \(retry)")
    }
  }

  private func peerSet() async throws -> PeerSet {
    var facts = facts
    facts.statefulSet = try await client.get(.statefulSets, PeerSet.key)
    return PeerSet(facts)
  }

  private func presence(of peer: PeerPod? = nil) async throws -> Presence {
    Presence(
      uid: facts.uid, secret: try await client.get(.secrets, ClusterIdentity.secret), peer: peer)
  }

  /// Waits for the entry of a joined peer in the Secret, from which a new peer takes the ClusterSet and the CA.
  private func joinedPresence() async throws -> Presence {
    let first = try await client.peer([.joined], within: Self.limit)
    let found = try await client.wait(Self.limit) { () async throws -> Presence? in
      let found = try await presence(of: first)
      return found.savedKeys(of: first.key).isEmpty ? nil : found
    }
    guard let found else {
      throw AdminError(
        .timedOut,
        "\(first.key.name) has not saved its identity in the Secret \(ClusterIdentity.secret)")
    }
    return found
  }

  /// Returns the Pod that needs an admission; `nil` if both peers are members, whether they run or not.
  private func newcomer(in set: PeerSet, _ found: Presence) async throws -> ObjectKey? {
    guard set.replicas == 2 else { return Self.pod }
    let other = found.peer?.key == Self.pod ? PeerSet.pod(0) : Self.pod
    return try await isOutside(other, found) ? other : nil
  }

  /// Returns whether a Pod's peer has never joined, or is revoked.
  private func isOutside(_ pod: ObjectKey, _ found: Presence) async throws -> Bool {
    if found.savedKeys(of: pod).isEmpty { return true }
    guard let live = try await client.get(.pods, pod), try await !client.isOnDownNode(live)
    else { return false }
    return try await client.peer(in: pod)?.status.phase == .removed
  }

  private func admit(
    _ pod: ObjectKey, beside first: PeerPod, _ found: Presence, _ signer: Signer
  ) async throws {
    let (session, member) = signer
    let cluster = first.status.cluster
    let claim = NameClaim(of: found.identity, to: cluster, in: member.roster)
    guard claim.obstacle == nil else {
      throw AdminError(.failed, "another cluster has the name \(cluster), or a copy of its key")
    }
    // A revoked key may be in the wrong hands, so the Pod starts with a new one.
    if !found.savedKeys(of: pod).isDisjoint(with: member.roster.revoked.subtracting(claim.held)) {
      guard pod == Self.pod else { throw AdminError(.failed, "the key of \(pod.name) is revoked") }
      try await discard()
    }
    var admitted: Set<PublicKey> = []
    do {
      try await session.checkRightToAdmit(to: cluster, at: member.address)
      let status = try await start(pod)
      if status.phase == .waiting {
        try await session.retirePeers(
          claim.lost.subtracting([status.key]), of: cluster, at: member.address)
        let record = InstallRecord(uid: facts.uid, peer: first.status.key, second: status.key)
        let peer = NewPeer(cluster: cluster, key: status.key, fields: record.fields)
        admitted = [status.key]
        let signed = try await session.admitOnce(peer, at: member.address)
        try await client.push(admission: session.file(of: signed), to: pod)
      }
      try await waitUntilReady(pod)
      progress.step(
        "\(client.context): the second peer has joined, fingerprint \(status.key.fingerprint)")
    } catch  where pod == Self.pod {
      try await client.scalePeers(to: 1)
      try await session.retirePeers(admitted, of: cluster, at: member.address)
      // A member keeps its key for the next attempt.
      if found.savedKeys(of: pod).isDisjoint(with: claim.held) { try await discard() }
      throw error
    }
  }

  private func start(_ pod: ObjectKey) async throws -> APIStatus {
    try await client.scalePeers(to: 2)
    try await wait(for: pod, Self.placementLimit, "has no node") { K8s.Pod($0).nodeName != nil }
    return try await client.peer(in: pod, [.waiting, .joined], within: Installation.startLimit)
      .status
  }

  private func waitUntilReady(_ pod: ObjectKey) async throws {
    try await wait(for: pod, Self.limit, "is not ready") { $0.isReady }
  }

  private func wait(
    for key: ObjectKey, _ limit: Duration, _ failure: String,
    until isDone: (KubernetesObject) -> Bool
  ) async throws {
    var complaint = "it does not exist"
    let done = try await client.wait(limit) { () async throws -> Bool? in
      guard let pod = try await client.peerPods(only: key).first else { return nil }
      complaint = pod.complaint
      return isDone(pod) ? true : nil
    }
    guard done == true else {
      throw AdminError(.timedOut, "the Pod \(key.name) \(failure): \(complaint)")
    }
  }

  // MARK: - Removing

  /// Stops a second peer that is revoked, or that an interrupted command has started and not admitted.
  func stopIfNotAdmitted() async throws {
    let set = try await peerSet()
    guard set.isManaged, set.replicas == 2,
      try await client.get(.pods, Self.pod)?.isReady != true,
      try await isOutside(Self.pod, try await presence())
    else { return }
    try await client.scalePeers(to: 1)
    progress.step("\(client.context): stopped \(Self.pod.name), which is not a member")
  }

  /// Revokes a stopped second peer, and deletes its data. Without a key that can sign, it prints the command.
  func retire(signer: (Presence) async throws -> Signer) async throws {
    let found = try await presence()
    let keys = found.savedKeys(of: Self.pod)
    guard let cluster = found.identity.name, !keys.isEmpty else { return }
    do {
      let (session, member) = try await signer(found)
      try await session.retirePeers(keys, of: cluster, at: member.address)
    } catch let error as AdminError {
      progress.step(
        "\(client.context): warning: the stopped second peer is still a member: \(error.message)")
      for key in keys.sorted() {
        progress.step(
          "To remove it: starling revoke \(key.short) --keep all --context \(client.context.shellWord)"
        )
      }
      return
    }
    try await discard()
    progress.step("\(client.context): revoked the second peer")
  }

  /// Stops the second Pod, and deletes the two places that hold its key.
  private func discard() async throws {
    try await client.scalePeers(to: 1)
    try await waitUntilGone(.pods, Self.pod)
    let claim = PeerSet.claim(of: Self.pod)
    try await client.delete(.claims, claim)
    try await waitUntilGone(.claims, claim)
    var entries = JSON.empty
    entries[PeerSet.entry(of: Self.pod)] = JSON.null
    try await client.patch(ObjectID(.secrets, ClusterIdentity.secret), ["data": entries])
  }

  private func waitUntilGone(_ type: ResourceType, _ key: ObjectKey) async throws {
    let isGone = try await client.wait(Self.limit) { () async throws -> Bool? in
      try await client.releasePodsOfDownNodes()
      return try await client.get(type, key) == nil ? true : nil
    }
    guard isGone == true else {
      throw AdminError(
        .timedOut, "\(client.context): the \(type.kind) \(key) is still being deleted")
    }
  }
}
