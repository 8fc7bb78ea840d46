public import Base

/// What the core tells the tables and its owner: routes, sizes, reachable clusters, and the status of tunnels.
extension TunnelControl {
  /// Sessions of the gateways that serve one block.
  private struct Targets {
    private var answering: [SessionID] = []
    private var suspect: [SessionID] = []
    private var dead: [SessionID] = []
    private(set) var isSilent = true
    private(set) var isLost = true

    mutating func add(_ facts: LinkFacts) {
      isSilent = isSilent && facts.isSilent
      isLost = isLost && facts.isLost
      guard let session = facts.session else { return }
      if !facts.isAlive {
        dead.append(session)
      } else if facts.isSuspect {
        suspect.append(session)
      } else {
        answering.append(session)
      }
    }

    /// With none that answers the packets still go: one direction may work.
    var best: [SessionID] {
      !answering.isEmpty ? answering : !suspect.isEmpty ? suspect : dead
    }
  }

  struct LinkFacts: Equatable, Sendable {
    var session: SessionID?
    var isSilent: Bool
    var isLost: Bool
    var isAlive = false
    var isSuspect = false
    /// Also while a stream that was cut is expected back.
    var isStream = false
    var pathLimit = 0
    /// `nil` until the far side has sent a probe.
    var takesParts: Bool?
  }

  /// A gateway that starts again has as long as one that falls silent.
  private func silentAt(_ link: Link) -> Instant {
    link.heldAt + timing.probeInterval * timing.missedProbes
  }

  /// Returns the time at which the facts of a link without a session change.
  func reportDeadline(_ link: Link) -> Instant {
    guard let facts = link.reported, facts.session == nil, !facts.isLost else {
      return .distantFuture
    }
    return facts.isSilent ? link.heldAt + timing.giveUpAfter : silentAt(link)
  }

  private func facts(of link: Link, _ now: Instant) -> LinkFacts {
    guard let session = session(link.active) else {
      return LinkFacts(
        isSilent: now >= silentAt(link), isLost: now - link.heldAt >= timing.giveUpAfter)
    }
    return LinkFacts(
      session: session.id, isSilent: session.liveness.dead, isLost: session.liveness.isLost,
      isAlive: session.liveness.alive, isSuspect: session.liveness.suspect,
      isStream: isStream(session.target) || link.stream.isInterrupted,
      pathLimit: session.path.limit,
      takesParts: link.hasTraits ? link.traits.contains(.extended) : nil)
  }

  /// Tells what has changed of one link.
  mutating func report(_ number: Int, _ now: Instant, _ effects: inout [TunnelEffect]) {
    if links[number]?.reported?.session != nil, session(links[number]?.active) == nil {
      links[number]?.heldAt = now
    }
    guard let link = links[number] else { return }
    let facts = facts(of: link, now)
    if let session = session(link.active) {
      let most = max(link.config.mtu, link.config.largestMTU ?? 0) + PacketHeader.overhead
      let limit = facts.takesParts == true && facts.pathLimit < most ? facts.pathLimit : nil
      if limit != session.toldLimit {
        sessions[session.id.slot]?.toldLimit = limit
        effects.append(.limit(session.id, datagram: limit))
      }
    }
    links[number]?.resizeAt = .distantFuture
    guard facts != link.reported else { return }
    // A far side can change these two with each message.
    var resized = link.reported
    resized?.pathLimit = facts.pathLimit
    resized?.takesParts = facts.takesParts
    if resized == facts, links[number]?.resizes.take(of: TunnelLimits.resizes, now: now) == false {
      links[number]?.resizeAt = now + link.resizes.wait(for: 1, of: TunnelLimits.resizes, now: now)
      return
    }
    links[number]?.reported = facts
    touchedSlices.insert(link.config.id.slice)
    if facts.session != link.reported?.session {
      effects.append(.active(link: number, facts.session))
    }
    if facts.isStream != (link.reported?.isStream ?? false) {
      effects.append(.event(.streaming(link.config.id, facts.isStream)))
    }
  }

  /// Tells the routes, the reachable clusters and the MTU of a slice, where they have changed.
  mutating func report(_ name: String, _ effects: inout [TunnelEffect]) {
    guard let told = slices[name] else { return }
    var blocks: [IPPrefix: Targets] = [:]
    var slice = Slice(links: told.links)
    var sizes = DeviceSize()
    for number in told.links {
      guard let facts = links[number]?.reported, let config = links[number]?.config else {
        continue
      }
      if facts.isAlive { slice.reachable.insert(config.id.cluster) }
      for block in config.remoteBlocks { blocks[block, default: Targets()].add(facts) }
      sizes.add(facts, usual: config.mtu)
    }
    slice.mtu = sizes.mtu
    slice.routes = blocks.sorted { $0.key < $1.key }.map {
      TransmitTable.Route(
        prefix: $0.key, targets: $0.value.best, isSilent: $0.value.isSilent, isLost: $0.value.isLost
      )
    }
    slices[name] = slice.links.isEmpty ? nil : slice
    if slice.routes != told.routes { effects.append(.routes(slice: name, slice.routes)) }
    for cluster in told.reachable.symmetricDifference(slice.reachable).sorted() {
      let isReachable = slice.reachable.contains(cluster)
      effects.append(.event(.reachability(slice: name, cluster: cluster, reachable: isReachable)))
    }
    if let mtu = slice.mtu, mtu != told.mtu { effects.append(.mtu(slice: name, mtu)) }
  }

  /// One device serves all paths of a slice. Usually the narrowest counts, and the kernel tells senders what fits.
  ///
  /// If a path carries large frames, the widest counts, and the gateway tells the senders on each other path. That
  /// needs far sides that take parts, for the packets that are too large all the same.
  private struct DeviceSize {
    private var narrowest: Int?
    private var widest = 0
    private var allTakeParts = true

    mutating func add(_ facts: LinkFacts, usual: Int) {
      let carried = facts.session == nil ? usual : facts.pathLimit - PacketHeader.overhead
      let least =
        facts.takesParts == true ? TunnelLimits.leastMTU : PathSearch.base - PacketHeader.overhead
      narrowest = min(narrowest ?? usual, usual, max(carried, least))
      if carried > usual { widest = max(widest, carried) }
      if facts.takesParts == false { allTakeParts = false }
    }

    var mtu: Int? { widest > 0 && allTakeParts ? widest : narrowest }
  }

  /// Returns every tunnel in the order of the ids, with its link's number in the tables, which count its packets.
  public func status(_ now: Instant) -> [(link: Int, status: TunnelStatus)] {
    numbers.sorted { $0.key < $1.key }.compactMap { _, number in
      links[number].map { (number, status($0, now)) }
    }
  }

  private func status(_ link: Link, _ now: Instant) -> TunnelStatus {
    let session = session(link.active)
    let connecting = link.initiating != nil || [.queued, .flights].contains(link.responding?.phase)
    var error = link.lastError
    if session?.liveness.dead ?? (error == nil), let attempt = link.initiating,
      attempt.phase == .hello, now - attempt.startedAt >= .seconds(1)
    {
      let seconds = (now - attempt.startedAt).components.seconds
      let places = link.config.endpoints.map(\.description).joined(separator: ", ")
      let whom = places.isEmpty ? "relays" : places
      // Readers log each new text, so that of a lost session stays the same.
      error =
        error.map { "\($0); no answer from \(whom)" }
        ?? "no answer from \(whom) in \(seconds) s (\(attempt.hellos) tries)"
    }
    var out = TunnelStatus(link.config.id, state: connecting ? .connecting : .waiting)
    out.endpoint = (session?.target ?? link.initiating?.target)?.endpoint
    if out.endpoint.map(streamPlaces.contains) == true {
      out.stream = TunnelStream()
    } else if let closed = link.stream.closedPlace, out.endpoint == closed {
      out.endpoint = link.config.endpoints.first
    }
    (out.handshakes, out.failedHandshakes) = (link.handshakes, link.failedHandshakes)
    (out.rekeys, out.lastError) = (link.rekeys, error)
    guard let session else { return out }
    let liveness = session.liveness
    out.state = liveness.alive ? .established : liveness.dead ? .unreachable : .connecting
    out.relay = session.target.relay.flatMap { links[$0]?.config.id.cluster }
    (out.observed, out.pathSize) = (session.observed, session.path.limit)
    (out.cipher, out.keyExchange) = (session.peer.cipher, session.peer.keyExchange)
    out.localCertificateExpiry = session.peer.localExpiry
    out.remoteCertificateExpiry = session.peer.remoteExpiry
    (out.epoch, out.keyAge) = (session.epochs.epoch, now - session.epochs.startedAt)
    out.sessionAge = now - session.createdAt
    (out.roundTripTime, out.jitter) = (liveness.smoothed, liveness.jitter)
    out.loss = liveness.loss(now)
    return out
  }
}
