internal import Base

extension TunnelControl {
  /// Makes the links what the state says. Idempotent.
  mutating func configure(
    _ configs: [LinkConfig], _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    var wanted: [LinkID: LinkConfig] = [:]
    for config in configs where wanted[config.id] == nil {
      var config = config
      config.endpoints = Array(config.endpoints.prefix(TunnelLimits.endpoints))
      config.streams = Array(config.streams.prefix(TunnelLimits.streamEndpoints))
      config.localBlocks = Array(config.localBlocks.prefix(TunnelLimits.blocks))
      config.remoteBlocks = Array(config.remoteBlocks.prefix(TunnelLimits.blocks))
      wanted[config.id] = config
    }
    // Another key or another trust is another far side: nothing of the old one stays.
    let gone = numbers.filter { id, number in
      wanted[id]?.staticKey != links[number]?.config.staticKey
        || wanted[id]?.trust != links[number]?.config.trust
    }
    for (_, number) in gone.sorted(by: { $0.key < $1.key }) {
      removeLink(number, "the link was removed or its keys were replaced", &effects)
    }
    let known = numbers.count
    let changed = wanted.filter { id, config in numbers[id].flatMap { links[$0]?.config } != config
    }
    for (id, config) in changed.sorted(by: { $0.key < $1.key }) {
      if let number = numbers[id] {
        update(number, config, now, &effects)
      } else {
        addLink(config, now, &effects)
      }
    }
    if !gone.isEmpty || numbers.count > known {
      let clusters = Set(wanted.keys.map(\.cluster))
      budgets = budgets.filter { clusters.contains($0.key) || !$0.value.isIdle(now: now) }
      effects.append(.tags(links.compactMap { $0?.keys.tag }))
      effects.append(.relays(relayEntries))
    }
    tick(touched, now, &effects)
  }

  private mutating func addLink(
    _ config: LinkConfig, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    let remote = GatewayName(cluster: config.id.cluster, replica: config.id.replica)
    guard remote != name else { return }
    guard numbers.count < TunnelLimits.links else {
      let reason = "this gateway has \(TunnelLimits.links) tunnels already, which is its limit"
      return effects.append(.event(.handshakeFailed(config.id, reason: reason)))
    }
    let keys = LinkKeys(
      privateKey: staticKey, publicKey: config.staticKey, slice: config.id.slice, local: name,
      remote: remote, crypto: crypto)
    guard let keys, tags[keys.receiveTag] == nil else {
      let reason = "the static key of the far side is not a usable X25519 key"
      effects.append(.event(.handshakeFailed(config.id, reason: reason)))
      return
    }
    let number = freeNumbers.popLast() ?? links.count
    if number == links.count { links.append(nil) }
    let initiates = name < remote
    links[number] = Link(
      config: config, keys: keys,
      address: RelayAddress(slice: config.id.slice, gateway: remote, crypto),
      initiates: initiates, heldAt: now,
      nextAttempt: initiates ? now : now + timing.initiativeDelay + late.any(now) * 10,
      directAt: now)
    numbers[config.id] = number
    tags[keys.receiveTag] = number
    if let address = links[number]?.address { relayAddresses[address] = number }
    slices[config.id.slice, default: Slice()].links.append(number)
    join(number, toPair: remote, now)
    touch(number)
    effects.append(.openLink(number, config.id))
  }

  private mutating func update(
    _ number: Int, _ config: LinkConfig, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    guard let old = links[number]?.config, old != config else { return }
    links[number]?.config = config
    touch(number)
    touchedSlices.insert(config.id.slice)
    if old.isDoubted != config.isDoubted || old.endpoints != config.endpoints {
      doubt(number, now)
      if !config.isDoubted { callAgain(number, now) }
    }
    if old.largestMTU != config.largestMTU, let id = links[number]?.active {
      fitCeiling(of: id, now)
      // The probe tells the far side.
      doubt(number, now)
    }
    if old.endpoints != config.endpoints, let link = links[number] {
      // A new address is tried at once, not when the old one's turn comes: by an attempt that is under
      // way, or beside a session that goes through a relay.
      if link.initiating?.phase == .hello { links[number]?.initiating?.helloAt = now }
      links[number]?.narrowSince = nil
      tryBetterWay(number, at: link.initiates ? now : now + timing.initiativeDelay)
    }
    guard old.localBlocks != config.localBlocks || old.remoteBlocks != config.remoteBlocks else {
      return
    }
    for id in links[number]?.sessions ?? [] {
      effects.append(.setBlocks(id, local: config.localBlocks, remote: config.remoteBlocks))
    }
  }

  private mutating func removeLink(
    _ number: Int, _ reason: String, _ effects: inout [TunnelEffect]
  ) {
    guard let link = links[number] else { return }
    // The goodbye first: the far side may have heard a session that we have not heard yet.
    for id in link.sessions { closeSession(id, tell: reason, &effects) }
    // Its number may soon be another's: nothing goes through it any more.
    for other in link.hasRelayed ? slices[link.config.id.slice]?.links ?? [] : [] {
      touch(other)
      for id in links[other]?.sessions ?? [] where sessions[id.slot]?.target.relay == number {
        closeSession(id, tell: nil, &effects)
      }
      links[other]?.relays.forget(number)
      for attempt in [\Link.initiating, \Link.responding]
      where links[other]?[keyPath: attempt]?.target?.relay == number {
        abandon(attempt, other, &effects)
      }
    }
    abandon(\.initiating, number, &effects)
    abandon(\.responding, number, &effects)
    if link.stream.phase != .closed { effects.append(.hangUp(link.config.id)) }
    if link.reported?.session != nil { effects.append(.active(link: number, nil)) }
    slices[link.config.id.slice]?.links.removeAll { $0 == number }
    touchedSlices.insert(link.config.id.slice)
    leave(number, pair: link.remote)
    touch(number)
    freeNumbers.append(number)
    tags[link.keys.receiveTag] = nil
    relayAddresses[link.address] = nil
    numbers[link.config.id] = nil
    links[number] = nil
  }

  /// Drops an attempt, and a session that came of it and was never heard.
  mutating func abandon(
    _ attempt: WritableKeyPath<Link, Handshake?>, _ number: Int,
    _ effects: inout [TunnelEffect]
  ) {
    guard let handshake = links[number]?[keyPath: attempt] else { return }
    links[number]?[keyPath: attempt] = nil
    // A renewal that did not come through is still wanted.
    if handshake.renews { links[number]?.wantsRenewal = true }
    if isOpen(handshake.session) {
      closeSession(handshake.session, tell: nil, &effects)
    } else if handshake.holdsSlot {
      releaseSlot(handshake.session)
    }
  }

  /// Whether a link has reason to make a new session.
  func needsHandshake(_ link: Link, _ now: Instant) -> Bool {
    needsSession(link, now) || wantsDirect(link, now) || wantsRelay(link, now)
  }

  /// Without counting that a link should take a better way.
  func needsSession(_ link: Link, _ now: Instant) -> Bool {
    guard link.responding.map({ Self.isRefused($0) }) ?? true else { return false }
    guard !link.wantsRenewal, let session = session(link.active) else { return true }
    return session.liveness.dead || session.handshakeDueAt(timing) <= now
      || session.epochs.epoch >= TunnelLimits.epochs
  }

  static func isRefused(_ handshake: Handshake) -> Bool {
    if case .refused = handshake.phase { true } else { false }
  }

  /// Begins, repeats and gives up handshakes.
  mutating func tickLink(_ number: Int, _ now: Instant, _ effects: inout [TunnelEffect]) {
    tickAttempt(\.initiating, number, now, &effects)
    tickAttempt(\.responding, number, now, &effects)
    tickBetterWay(number, now, &effects)
    tickPunch(number, now, &effects)
    tickSeek(number, now, &effects)
    tickStream(number, now, &effects)
    guard let link = links[number] else { return }
    if link.initiating == nil {
      guard now >= link.nextAttempt, needsHandshake(link, now) else { return }
      initiate(number, now, &effects)
      // Without a UDP address the attempt needs its stream at once.
      if link.config.endpoints.isEmpty { tickStream(number, now, &effects) }
    } else if link.initiating?.isEarly == true, !needsHandshake(link, now) {
      abandon(\.initiating, number, &effects)
    }
  }

  private mutating func tickAttempt(
    _ attempt: WritableKeyPath<Link, Handshake?>, _ number: Int, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) {
    guard let link = links[number], var handshake = link[keyPath: attempt] else { return }
    if let deadline = handshake.deadline, deadline <= now {
      if Self.isRefused(handshake) {
        abandon(attempt, number, &effects)
      } else {
        let seconds = (now - handshake.startedAt).components.seconds
        fail(attempt, number, "no answer within \(seconds) s", tell: false, now, &effects)
      }
      return
    }
    if handshake.phase == .hello {
      guard handshake.helloAt <= now else { return }
      sayHello(&handshake, number, link, now, &effects)
    } else if handshake.phase == .queued {
      guard handshake.nextDeadline <= now else { return }
      // The initiator would give up its place.
      handshake.stream.hurry(now)
      handshake.remindAt = now + timing.handshakeTimeout
      send(&handshake, link, now, &effects)
    } else if let due = handshake.stream.deadline, due <= now {
      send(&handshake, link, now, &effects)
    }
    links[number]?[keyPath: attempt] = handshake
  }

  mutating func initiate(
    _ number: Int, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    guard let link = links[number],
      !link.config.endpoints.isEmpty || !link.config.streams.isEmpty
        || streamTarget(link, now) != nil || !neighbours(of: number).isEmpty,
      let id = allocateSession()
    else {
      // The other side has to begin, or a relay has to come.
      links[number]?.nextAttempt = now + timing.relayAfter
      return
    }
    var handshake = Handshake(
      initiating: id, keys: link.keys,
      roundTripTime: session(link.active)?.liveness.smoothed, timing: timing, now: now,
      crypto: crypto)
    if !needsSession(link, now) {
      handshake.isOptional = true
      let isEager = link.isEager || wantsRelay(link, now)
      handshake.helloInterval = isEager ? HolePunch.helloInterval : timing.helloIntervalMost
    }
    sayHello(&handshake, number, link, now, &effects)
    links[number]?.initiating = handshake
  }

  /// Within a quarter around it, so that gateways that failed together do not try together.
  mutating func jittered(_ delay: Duration) -> Duration {
    let quarter = max(1, delay.nanoseconds / 4)
    return delay + .nanoseconds(Int64.random(in: -quarter...quarter, using: &rng))
  }
}
