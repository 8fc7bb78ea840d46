internal import Base
internal import Logging
internal import Membership
internal import NIOCore
internal import POSIX
internal import Peer
internal import Sockets
internal import Synchronization
internal import Wire

/// Where members are, and what to do if connections come about in one direction alone.
extension PeerEngine {
  /// Few: a member's record may list any number. Without addresses of this host, since several sites may have a bridge
  /// with the same one.
  func addresses(of node: NodeID) -> [String] {
    var others = published(by: node).filter { text in IPEndpoint(text).map { !isOwn($0) } ?? true }
    if let siblings = bound.value.siblings.current, cluster(of: node) == identity.cluster {
      // A shared address may lead back to this peer, or to a dead one.
      let inside = siblings.endpoints.map(\.description)
      let excluded = inside + advertised
      others = inside + others.filter { !excluded.contains($0) }
    }
    return Array(others.prefix(ReachableAddresses.limit))
  }

  /// The same as far as names are resolved. Every datagram needs them, so numeric ones are parsed once.
  func endpoints(of node: NodeID) -> [IPEndpoint] {
    refreshOwnAddresses()
    let all = published(by: node)
    if let known = bound.value.endpoints[node], known.addresses == all { return known.endpoints }
    let hasIPv6 = transports.withLock { $0?.datagrams.localAddress.address.family == .v6 }
    let cluster = cluster(of: node)
    let found = addresses(of: node).flatMap {
      (try? resolver.known($0, of: cluster)?.get()) ?? []
    }
    let others = found.filter {
      ($0.address.family == .v4 || hasIPv6) && !isOwn($0)
    }
    let out = Array(others.prefix(ReachableAddresses.limit))
    if all.allSatisfy({ IPEndpoint($0) != nil }) { bound.value.endpoints[node] = (all, out) }
    return out
  }

  func published(by node: NodeID) -> [String] {
    if let addresses = withPeer({ $0.membership.member(node)?.addresses }), !addresses.isEmpty {
      return addresses
    }
    // A peer that this very input expelled still gets the reason.
    return bound.value.peer.admitted[node]?.addresses ?? trust.withLock { $0[node]?.addresses }
      ?? []
  }

  private func isOwn(_ endpoint: IPEndpoint) -> Bool {
    refreshOwnAddresses()
    return bound.value.own.contains(endpoint)
  }

  private func refreshOwnAddresses() {
    let now = SystemClock.instant
    guard bound.value.ownUntil <= now,
      let listen = transports.withLock({ $0?.datagrams.localAddress })
    else { return }
    let own = ReachableAddresses.own(listen)
    if own != bound.value.own { (bound.value.own, bound.value.endpoints) = (own, [:]) }
    bound.value.ownUntil = now + .seconds(10)
  }

  // MARK: One direction alone

  /// A ping that comes as a datagram asks for its answer over a stream: this peer opens one, if there is none.
  func askToConnect(_ node: NodeID) {
    guard bound.value.peer.membership.state(of: node).isPresent,
      bound.value.reachability.failed(to: node, now: SystemClock.now.instant)
    else { return }
    let hasMoved = bound.value.reachability.hasMoved(node)
    send([.streamPing(hasMoved ? Self.movedNonce : Self.namingNonce)], to: node)
    retrySoon(node)
  }

  private func retrySoon(_ node: NodeID) {
    guard bound.value.reachability.isWorthRetrying(node) else { return }
    loop.scheduleTask(in: TimeAmount(Reachability.firstAskInterval)) { [weak self] in
      guard let self, bound.value.reachability.isClosed(node) else { return }
      dial(node)
    }
  }

  /// Makes a member that cannot be called use its connection. Only that reopens a router which has forgotten the flow.
  func askToUseConnection(_ node: NodeID) {
    guard bound.value.reachability.isClosed(node) else { return }
    sendDatagram([.streamPing(Self.namingNonce)], to: node)
  }

  /// Replaces the connections of a member whose datagrams come from a new address.
  ///
  /// Behind NAT a member does not see that its outer address has changed, and TCP needs many seconds to notice.
  func followSource(of node: NodeID) {
    guard let new = bound.value.sessions.lastSource(of: node)?.address,
      bound.value.siblings.current?.includes(new) != true,
      let old = bound.value.reachability.heard(node, at: new)
    else { return }
    let streams = bound.value.streams.filter { $0.value.node == node }
    let left = streams.filter { $0.value.remote == old }.keys
    let published = endpoints(of: node).map(\.address)
    guard !left.isEmpty, !streams.values.contains(where: { $0.remote == new }),
      !(published.contains(old) && published.contains(new)),
      bound.value.reachability.moved(node, now: SystemClock.instant)
    else { return }
    for stream in left { transports.withLock { $0 }?.streams.doubt(stream) }
    if bound.value.reachability.isClosed(node) { askToConnect(node) }
    dial(node)
  }

  /// Marks the request of a peer that names the peer that it calls. Earlier releases send 0.
  private static let namingNonce: UInt32 = 1
  /// The same, from a peer that sees the asked one at another address than its connection has.
  private static let movedNonce: UInt32 = 2

  /// A member cannot connect to this peer.
  func wasAskedToConnect(by node: NodeID, nonce: UInt32) {
    let now = SystemClock.now.instant
    if nonce == Self.movedNonce { dial(node) }
    let duration = bound.value.reachability.missed(by: node, now: now)
    // A call without a name may have reached a sibling, and any call fails while a sibling restarts.
    guard !sharesAddress || [Self.namingNonce, Self.movedNonce].contains(nonce),
      duration >= (sharesAddress ? Reachability.sharedAddressGrace : Reachability.grace),
      bound.value.reachability.reported(by: node, now: now)
    else { return }
    logger.warning(
      "another peer cannot connect to this one: open the port, TCP and UDP, or set `advertise`",
      metadata: [
        "cluster": "\(cluster(of: node))",
        "addresses": "\(advertised.joined(separator: ","))",
      ])
  }

  func opened(_ direction: StreamDirection, with node: NodeID) {
    switch direction {
    case .outbound: bound.value.reachability.connected(to: node)
    case .inbound:
      if bound.value.reachability.connected(from: node, now: SystemClock.now.instant) {
        logger.notice("other peers can connect to this one again")
      }
      retrySoon(node)
    }
  }

  func keepConnections() {
    let now = SystemClock.now.instant
    let membership = bound.value.peer.membership
    bound.value.reachability.retain(now: now) { membership.state(of: $0).isPresent }
    for node in bound.value.reachability.dependents(now: now) {
      send([], to: node)
      sendFrame([.streamPing(0)], to: node)
    }
    for node in bound.value.reachability.retries(now: now) { dial(node) }
    dialSuccessorsSoon()
  }

  /// Tests the ports of this peer's successors, once the changes of members within a second have passed.
  func dialSuccessorsSoon() {
    guard !bound.value.isDialScheduled else { return }
    bound.value.isDialScheduled = true
    loop.scheduleTask(in: .seconds(1)) { [weak self] in
      guard let self else { return }
      bound.value.isDialScheduled = false
      let (own, membership) = (bound.value.peer.id, bound.value.peer.membership)
      let present = bound.value.peer.admitted.values.map(\.id).filter {
        membership.state(of: $0).isPresent
      }
      for node in bound.value.reachability.untried(of: present, after: own) { dial(node) }
    }
  }

  func dial(_ node: NodeID) {
    transports.withLock { $0 }?.streams.connect(
      to: node, addresses: addresses(of: node), of: cluster(of: node))
  }

  /// Clusters whose peers cannot connect to this one, ascending.
  package func clustersUnableToConnect() async -> [String] {
    let clusters = try? await loop.submit {
      let nodes = self.bound.value.reachability.unable(now: SystemClock.now.instant)
      return Set(nodes.map { self.cluster(of: $0) }).sorted()
    }.get()
    return clusters ?? []
  }
}
