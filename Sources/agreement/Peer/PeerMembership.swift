public import Base
internal import Membership
internal import Replication

extension Peer {
  mutating func member(_ input: Membership.Input, now: Now, effects: inout [Effect]) {
    var out: [Membership.Effect] = []
    membership.handle(input, now: now, effects: &out)
    for effect in out { perform(effect, now: now, effects: &effects) }
  }

  private mutating func perform(
    _ effect: Membership.Effect, now: Now, effects: inout [Effect]
  ) {
    switch effect {
    case .send(let to, let messages):
      effects.append(
        .datagram(to: to, messages.map { .membership(attaching(to: to, $0, now: now)) }))
    case .sendStream(let to, let message):
      effects.append(.frame(to: to, .membership(message)))
    case .streamProbe(let to):
      effects.append(.probeStream(to))
    case .contactSeed(let address):
      // A refused peer has nothing to say to a seed.
      guard !joining.isRefused else { break }
      effects.append(.contactSeed(address, .introduce(introduction())))
    case .persistBootEpoch(let epoch):
      effects.append(.persistBootEpoch(epoch))
    case .event(.attachment(let from, let bytes)):
      compare(bytes, from: from, now: now, effects: &effects)
    case .event(.pingThrough(let relay, let node, let sequence)):
      effects.append(.relay(to: node, through: relay, [.streamPing(sequence)], isReliable: false))
    case .event(let event):
      if case .probed(let node, _) = event { forwarding.returns[node] = nil }
      effects.append(.event(.membership(event)))
      if case .state(let node, let old, let new) = event {
        presenceChanged(of: node, from: old, to: new, now: now, effects: &effects)
      }
    }
  }

  /// Whether this peer hears the member, or is it: present and not silent. Where no tunnel says what can
  /// be reached, this decides.
  public func hears(_ node: NodeID, now: Instant) -> Bool {
    node == id
      || (membership.state(of: node).isPresent && !membership.isSilent(node, now: now))
  }

  /// Whether it hears any peer of a cluster.
  public func hears(cluster: String, now: Instant) -> Bool {
    admitted.values.contains { $0.cluster == cluster && hears($0.id, now: now) }
  }

  /// Whether a peer of another cluster answers. Each change comes with an event of membership.
  public var reachesOtherCluster: Bool {
    admitted.values.contains {
      $0.cluster != configuration.cluster
        && [.alive, .degraded].contains(membership.state(of: $0.id))
    }
  }

  /// Clusters of which it hears a peer, its own included.
  public func heardClusters(now: Instant) -> Set<String> {
    Set(admitted.values.lazy.filter { hears($0.id, now: now) }.map(\.cluster))
  }

  /// Pings carry the digests of shared scopes; acks need not, since all members ping.
  private mutating func attaching(
    to node: NodeID, _ message: Membership.Message, now: Now
  ) -> Membership.Message {
    guard case .ping(var ping) = message else { return message }
    if let clock = clocks.sample(to: node, now: now) {
      ping.attachment = clock
      return .ping(ping)
    }
    let shared = scopes(sharedWith: node)
    var attachment = attachment
    ping.attachment = attachment.next(shared, digest: { antiEntropy.digest($0) }) { scope in
      ScopeAttachment.name(held[scope]?.name ?? 0, isSynced: isConfirmed(in: scope))
    }
    self.attachment = attachment
    return .ping(ping)
  }

  mutating func compare(
    _ bytes: [UInt8], from node: NodeID, now: Now, effects: inout [Effect]
  ) {
    let delay = (membership.estimatedRTT(to: node) ?? .zero) / 2
    if clocks.learn(bytes, from: node, delay: delay, now: now) { return }
    guard let digests = try? ScopeAttachment.read(bytes) else { return }
    let known = scopes(sharedWith: node)
    var named: [ScopeDigest] = []
    for (name, digest) in digests {
      for scope in known {
        let isSynced = held[scope]?.name == name
        guard isSynced || held[scope]?.name == ScopeAttachment.name(name, isSynced: false) else {
          continue
        }
        note(node, isSynced: isSynced, in: scope)
        // Equal digests, which is what idle peers tell one another, need no more work than this.
        if recovery != nil || confirmation != nil
          || !antiEntropy.agrees(with: node, on: digest, in: scope)
        {
          named.append(ScopeDigest(scope: scope, digest: digest))
        }
      }
    }
    guard !named.isEmpty else { return }
    recover(named, from: node, now: now, effects: &effects)
    if recovery != nil || membership.admit(.state, now: now.instant) {
      sync(.digests(named, from: node), now: now, effects: &effects)
    }
  }

  /// A peer that has its grant may have lost the register that admits its cluster, and only others can return it.
  /// They decide by their own state whether to answer.
  private var sharesState: Bool { admitted[id] != nil || (!isJoining && ownGrant != nil) }

  private mutating func presenceChanged(
    of node: NodeID, from old: MemberState, to new: MemberState, now: Now,
    effects: inout [Effect]
  ) {
    guard old.isPresent != new.isPresent, sharesState else { return }
    let peer = SyncPeer(id: node, roundTrip: membership.estimatedRTT(to: node))
    var out: [SyncEffect] = []
    for scope in scopes(sharedWith: node) {
      antiEntropy.handle(
        new.isPresent ? .joined(scope, peer) : .left(scope, node), source: state, now: now,
        effects: &out)
      dissemination.handle(
        new.isPresent ? .joined(scope, peer) : .left(scope, node), source: state, now: now,
        effects: &out)
    }
    perform(out, now: now, effects: &effects)
    if new.isPresent {
      clocks.greet(node)
      overlayDue = min(overlayDue, now.instant + Self.overlayDelay)
      sync(.contact(node), now: now, effects: &effects)
    }
  }

  /// Does what changes of the state ask of this peer: knows who its peers are, and keeps its own record.
  ///
  /// - Parameter isUrgent: the answer to a new peer depends on it.
  mutating func followState(isUrgent: Bool = false, now: Now, effects: inout [Effect]) {
    followTrust(isUrgent: isUrgent, now: now, effects: &effects)
    guard recordIsDue else { return }
    keepRecord(now: now, effects: &effects)
    followTrust(isUrgent: isUrgent, now: now, effects: &effects)
  }

  /// Follows the state where it admits other peers now, or other clusters take part in slices, or records of
  /// clusters changed, which have the CAs of their peers.
  ///
  /// Looks through all peers. So it follows many changes in a row at a steady pace: a member could change its
  /// record thousands of times.
  private mutating func followTrust(isUrgent: Bool, now: Now, effects: inout [Effect]) {
    guard trustIsDue, isUrgent || trustDue <= now.instant else { return }
    trustPace = max(trustPace, now.instant) + Self.trustInterval
    let before = admitted
    adopt(Groundwork.admission(state, crypto, known: admitted), now: now, effects: &effects)
    if recordsChanged, admitted === before { effects.append(.peersChanged) }
    (trustIsDue, recordsChanged) = (false, false)
  }

  /// When the state's changes of trust may be followed next.
  var trustDue: Instant { trustPace + Self.trustInterval * -64 }

  mutating func adopt(_ next: Admission, now: Now, effects: inout [Effect]) {
    let isFirst = admitted.count == 0
    if next !== admitted || isFirst {
      admitted = next
      clocks.retain { next[$0] != nil }
      member(.admission(next), now: now, effects: &effects)
      effects.append(.peersChanged)
    }
    refreshHolders(now: now, effects: &effects)
  }

  /// Tells dissemination and anti-entropy who holds which scope, and how far away they are.
  mutating func refreshHolders(now: Now, effects: inout [Effect]) {
    var next: [Scope: HeldScope] = [.clusterset: HeldScope(.clusterset, clusters: nil, crypto)]
    for slice in state.slices {
      let members = state.members(of: slice)
      guard members.contains(configuration.cluster) else { continue }
      next[.slice(slice)] = HeldScope(.slice(slice), clusters: members, crypto)
    }
    var out: [SyncEffect] = []
    for scope in held.keys.sorted() where next[scope] == nil {
      antiEntropy.handle(.scopeDropped(scope), source: state, now: now, effects: &out)
      dissemination.handle(.scopeDropped(scope), source: state, now: now, effects: &out)
      wanted = wanted.filter { $0.key.scope != scope }
    }
    held = next
    heldScopes = next.keys.sorted()
    confirmation?.hasChanged = true
    guard sharesState else { return perform(out, now: now, effects: &effects) }
    for scope in heldScopes {
      guard let held = next[scope] else { continue }
      var holders = Holders(roster: admitted.roster)
      membership.forEachPresent { place, roundTrip in
        guard held.clusters == nil || held.admits(admitted.values[place].cluster) else { return }
        holders.insert(at: place, roundTrip)
      }
      antiEntropy.handle(.holders(scope, holders), source: state, now: now, effects: &out)
      dissemination.handle(.holders(scope, holders), source: state, now: now, effects: &out)
    }
    perform(out, now: now, effects: &effects)
  }

  /// Scopes that this peer and another one hold, ascending.
  func scopes(sharedWith node: NodeID) -> [Scope] {
    // Every peer holds the first of all scopes, and often only that one.
    if heldScopes.count == 1 { return admitted.roster.contains(node) ? heldScopes : [] }
    guard let cluster = admitted[node]?.cluster else { return [] }
    return heldScopes.filter { held[$0]?.admits(cluster) == true }
  }

  /// Who else may hold a scope, ascending.
  func holders(of scope: Scope) -> [NodeID] {
    guard let held = held[scope] else { return [] }
    return admitted.values.filter { $0.id != id && held.admits($0.cluster) }.map(\.id)
  }
}

/// A scope that this peer holds: who else may, and how pings call it.
struct HeldScope: Sendable {
  /// `nil`: all.
  let clusters: Set<String>?
  /// The leading bytes of the hash of its name.
  let name: UInt32

  init(_ scope: Scope, clusters: Set<String>?, _ crypto: Crypto) {
    self.clusters = clusters
    name = UInt32(
      truncatingIfNeeded: crypto.sha256(Array(scope.description.utf8)).words.0 >> 32)
  }

  func admits(_ cluster: String) -> Bool { clusters?.contains(cluster) ?? true }
}
