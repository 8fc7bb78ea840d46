package import Base
internal import Membership
internal import NIOCore
internal import POSIX
internal import Peer
internal import Sockets
internal import Synchronization
internal import Wire

/// Several peers of one cluster behind one address. See "A shared address" in docs/internals/protocol.md.
extension PeerEngine {
  struct SiblingState {
    /// The argument of the last `setSiblings`.
    var addresses: [IPAddress] = []
    var current: Siblings?
    var relay: SiblingRelay?
    var contacts: RepeatedTask?
    /// The time of the last join request, or of the last call to a sibling as a seed.
    var contactedAt: Instant?
    var contactCount = 0
    var hasLeft = false
  }

  /// The time that a seed has for its answer before this peer calls a sibling, which ends the earlier join request.
  private static let contactInterval: Duration = .seconds(2)

  /// Sets the addresses of the cluster's other peers, which listen on this peer's port. Any thread may call it, also
  /// while the peer is joining.
  package func setSiblings(_ addresses: [IPAddress]) {
    loop.execute {
      guard addresses != self.bound.value.siblings.addresses else { return }
      self.bound.value.siblings.addresses = addresses
      self.applySiblings()
    }
  }

  /// Makes the transports follow `SiblingState.addresses`.
  func applySiblings() {
    guard let transports = transports.withLock({ $0 }) else { return }
    let state = bound.value.siblings
    let next = Siblings(
      state.hasLeft ? [] : state.addresses, listen: transports.datagrams.localAddress)
    guard next != state.current else { return }
    state.relay?.closeAllFlows()
    state.contacts?.cancel()
    let gone = Set(state.current?.endpoints ?? []).subtracting(next?.endpoints ?? [])
    if !gone.isEmpty, !state.hasLeft { bypassSiblings() }
    bound.value.siblings.current = next
    bound.value.sessions.siblings = next?.endpoints.map(\.address) ?? []
    bound.value.endpoints = [:]
    guard let next else {
      (bound.value.siblings.relay, bound.value.siblings.contacts) = (nil, nil)
      return transports.streams.setRouter(nil)
    }
    bound.value.siblings.relay = SiblingRelay(to: next, from: transports.datagrams, on: loop)
    transports.streams.setRouter(
      StreamRouter(siblings: next) { [weak self] in self?.sibling(forServerName: $0) })
    bound.value.siblings.contacts = loop.scheduleRepeatedTask(
      initialDelay: .zero, delay: .milliseconds(500)
    ) { [weak self] task in
      guard let self, self.withPeer({ $0.isBare }) else { return task.cancel() }
      self.contactSiblingIfDue()
    }
    for node in siblingNodes { send([], to: node) }
  }

  /// The other admitted peers of this cluster.
  private var siblingNodes: [NodeID] {
    withPeer { peer in
      peer.admitted.values.filter { $0.cluster == identity.cluster && $0.id != peer.id }.map(\.id)
    }
  }

  private func isPresent(_ node: NodeID) -> Bool {
    withPeer { $0.membership.state(of: node).isPresent }
  }

  /// Whether another peer of this cluster advertises an address of this peer.
  var sharesAddress: Bool { siblingNodes.contains(where: sharesAddress(with:)) }

  private func sharesAddress(with node: NodeID) -> Bool {
    published(by: node).contains(where: advertised.contains)
  }

  /// Uses the siblings as seeds of a bare peer. In a ClusterSet of one cluster they are the only source of admission and state.
  private func contactSiblingIfDue() {
    let (state, now) = (bound.value.siblings, SystemClock.now.instant)
    guard let endpoints = state.current?.endpoints,
      state.contactedAt.map({ now - $0 >= Self.contactInterval }) ?? true
    else { return }
    if withPeer({ $0.isJoining }) {
      guard withPeer({ !$0.joinMessages.isEmpty }) else { return }
    } else if siblingNodes.contains(where: isPresent) {
      return
    }
    bound.value.siblings.contactedAt = now
    bound.value.siblings.contactCount += 1
    let seed = endpoints[state.contactCount % endpoints.count]
    transports.withLock { $0 }?.streams.contact(seed.description, joining: true)
  }

  // MARK: Relaying

  /// Relays a datagram that this peer has not opened. Returns `false` if the datagram is dropped.
  func relay(_ datagram: ReceivedDatagram, _ reason: SealedDrop) -> Bool {
    guard reason.mayBeForAnotherPeer, let relay = bound.value.siblings.relay,
      relay.relay(datagram, now: SystemClock.now.instant)
    else { return false }
    metrics.relayed("datagram")
    return true
  }

  /// Returns the sibling that gets an inbound connection, or `nil` for this peer.
  private func sibling(forServerName name: String?) -> IPEndpoint? {
    guard let siblings = bound.value.siblings.current else { return nil }
    let node: NodeID?
    if let name, StreamTLS.isServerName(name) {
      node = ([nodeID] + siblingNodes).first { StreamTLS.serverName(of: $0) == name }
    } else if withPeer({ $0.admitted[$0.id] != nil }) {
      // A seed's caller accepts any peer. A caller of an earlier release names none, and tries again if the choice is wrong.
      node = ([nodeID] + siblingNodes.filter { isPresent($0) && sharesAddress(with: $0) })
        .randomElement()
    } else {
      node = nil
    }
    guard node != nodeID else { return nil }
    metrics.relayed("connection")
    let known = node.flatMap { bound.value.sessions.lastSource(of: $0) }
    return siblings.endpoints.first { $0 == known } ?? siblings.endpoints.randomElement()
  }

  /// Stops relying on the siblings if one of them is no longer alive.
  func bypassIfSibling(_ node: NodeID) {
    if bound.value.siblings.current != nil, cluster(of: node) == identity.cluster {
      bypassSiblings()
    }
  }

  /// Replaces the paths through siblings. The load balancer may send to a dead sibling for many seconds, so this
  /// peer calls the other clusters: they answer at the source of its datagrams, and on its connections.
  private func bypassSiblings() {
    guard let siblings = bound.value.siblings.current else { return }
    bound.value.sessions.forgetRelayedPaths()
    let remotes = withPeer { $0.admitted.values.filter { $0.cluster != identity.cluster } }
    for remote in remotes where isPresent(remote.id) { send([], to: remote.id) }
    for (id, stream) in bound.value.streams
    where stream.direction == .inbound && siblings.includes(stream.remote) {
      guard let node = stream.node, cluster(of: node) != identity.cluster else { continue }
      transports.withLock { $0 }?.streams.close(id)
      dial(node)
    }
  }
}
