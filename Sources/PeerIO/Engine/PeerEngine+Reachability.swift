internal import Base
internal import Logging
internal import Membership
internal import NIOCore
internal import POSIX
internal import Peer
internal import Sockets
internal import Synchronization

/// Where members are, and what to do if connections come about in one direction alone.
extension PeerEngine {
  /// Few: a member's record may list any number. Without addresses of this host, since several sites may have a bridge
  /// with the same one.
  func addresses(of node: NodeID) -> [String] {
    let all: [String]
    if let member = bound.value.peer.membership.member(node), !member.addresses.isEmpty {
      all = member.addresses
    } else {
      // A peer that this very input expelled still gets the reason.
      all =
        bound.value.peer.admitted[node]?.addresses
        ?? trust.withLock { $0[node]?.addresses } ?? []
    }
    let others = all.lazy.filter { text in IPEndpoint(text).map { !self.isOwn($0) } ?? true }
    return Array(others.prefix(ReachableAddresses.limit))
  }

  /// The same as far as names are resolved.
  func endpoints(of node: NodeID) -> [IPEndpoint] {
    let cluster = cluster(of: node)
    let found = addresses(of: node).flatMap {
      (try? resolver.known($0, of: cluster)?.get()) ?? []
    }
    let hasIPv6 = transports.withLock { $0?.datagrams.localAddress.address.family == .v6 }
    let others = found.lazy.filter {
      ($0.address.family == .v4 || hasIPv6) && !self.isOwn($0)
    }
    return Array(others.prefix(ReachableAddresses.limit))
  }

  private func isOwn(_ endpoint: IPEndpoint) -> Bool {
    let now = SystemClock.now.instant
    if bound.value.ownUntil <= now, let listen = transports.withLock({ $0?.datagrams.localAddress })
    {
      bound.value.own = ReachableAddresses.own(listen)
      bound.value.ownUntil = now + .seconds(10)
    }
    return bound.value.own.contains(endpoint)
  }

  // MARK: One direction alone

  /// A ping that comes as a datagram asks for its answer over a stream: this peer opens one, if there is none.
  func askToConnect(_ node: NodeID) {
    guard bound.value.peer.membership.state(of: node).isPresent,
      bound.value.reachability.failed(to: node, now: SystemClock.now.instant)
    else { return }
    send([.streamPing(0)], to: node)
  }

  /// A member cannot connect to this peer.
  func wasAskedToConnect(by node: NodeID) {
    guard bound.value.reachability.reported(by: node, now: SystemClock.now.instant) else { return }
    logger.warning(
      "another peer cannot connect to this one: open the port, TCP and UDP, or set `advertise`",
      metadata: [
        "cluster": "\(cluster(of: node))",
        "addresses": "\(bound.value.peer.configuration.addresses.joined(separator: ","))",
      ])
  }

  func opened(_ direction: StreamDirection, with node: NodeID) {
    switch direction {
    case .outbound: bound.value.reachability.connected(to: node)
    case .inbound:
      guard bound.value.reachability.connected(from: node, now: SystemClock.now.instant) else {
        return
      }
      logger.notice("other peers can connect to this one again")
    }
  }

  func keepConnections() {
    let now = SystemClock.now.instant
    let membership = bound.value.peer.membership
    bound.value.reachability.retain(now: now) { membership.state(of: $0).isPresent }
    for node in bound.value.reachability.unable(now: now) {
      send([], to: node)
      sendFrame([.streamPing(0)], to: node)
    }
    let own = bound.value.peer.id
    let present = bound.value.peer.admitted.values.map(\.id).filter {
      $0 != own && membership.state(of: $0).isPresent
    }
    let untried = bound.value.reachability.untried(of: present)
    for node in bound.value.reachability.retries(now: now) + untried {
      transports.withLock { $0 }?.streams.connect(
        to: node, addresses: addresses(of: node), of: cluster(of: node))
    }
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
