internal import Base

/// The ways of a link, best first: UDP from the listening port, UDP from a spare port, a stream, a relay.
///
/// Hellos go down this ladder while a link has no session that answers. A link on a lower rung tries the higher ones
/// every few seconds, beside its session.
extension TunnelControl {
  func isUDP(_ target: TunnelTarget) -> Bool { target.relay == nil && !isStream(target) }

  // MARK: Down

  mutating func sayHello(
    _ handshake: inout Handshake, _ number: Int, _ link: Link, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) {
    var targets: [TunnelTarget] = []
    if needsSession(link, now) || wantsDirect(link, now) {
      if !avoidsUDP(link) { targets = udpTargets(handshake, number, link, now, &effects) }
      if let stream = streamTarget(link, now) { targets.append(stream) }
    }
    targets += relayTargets(handshake, number, link, now, &effects)
    for target in targets {
      effects.append(.send(handshake.seal(.hello, keys: link.keys, crypto: crypto), to: target))
    }
    if !targets.isEmpty { handshake.hellos += 1 }
    let pause = max(handshake.helloInterval, lateness(of: link, now) * 10)
    if !handshake.isOptional, now - handshake.startedAt >= timing.giveUpAfter {
      handshake.helloAt = nextTurn(.hello, of: link, after: pause, now)
    } else {
      handshake.helloAt = now + jittered(pause)
    }
    // The far side may still have the session.
    if let session = session(link.active), session.liveness.isLost {
      sessions[session.id.slot]?.liveness.hurry(now)
    }
    handshake.helloInterval = min(handshake.helloInterval * 2, timing.helloIntervalMost)
  }

  private mutating func udpTargets(
    _ handshake: Handshake, _ number: Int, _ link: Link, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) -> [TunnelTarget] {
    let current = session(link.active).flatMap { $0.liveness.alive ? $0.target : nil }
    let isRelayed = current?.relay != nil
    var places = link.config.endpoints
    // A link without addresses may be one that the slice's topology leads through a hub.
    if let home = link.stream.home, !places.isEmpty, !places.contains(home),
      hasAnswered(home, link: number, now)
    {
      places.append(home)
    }
    let punched = links[number]?.punch.takeHello() ?? []
    var targets = punched.map { TunnelTarget.address($0) }
    for place in admitDatagrams(to: places.filter { !punched.contains($0) }, of: link, now) {
      let asked = place == current?.endpoint ? current?.local.address : nil
      let usual = TunnelTarget.address(place, from: LocalEnd(address: asked))
      let triesSpare =
        handshake.isOptional
        ? isRelayed && hasAnswered(place, link: number, now)
        : age(of: handshake, link, now) >= timing.sparePortAfter
      if triesSpare, !admitDatagrams(to: [place], of: link, now).isEmpty {
        targets += [usual, .address(place, from: sparePort(now, &effects))]
      } else if triesSpare, rng.next() % 3 == 0 {
        targets.append(.address(place, from: sparePort(now, &effects)))
      } else {
        targets.append(usual)
      }
    }
    return targets
  }

  // MARK: Up

  /// Whether the link's session is on a rung from which a handshake leads up.
  func hasBetterWay(_ link: Link) -> Bool {
    guard let target = session(link.active)?.target else { return false }
    guard target.relay != nil else { return target.local.port != 0 }
    return !link.config.endpoints.isEmpty || !link.config.streams.isEmpty
  }

  func wantsDirect(_ link: Link, _ now: Instant) -> Bool {
    link.directAt <= now && now < link.directAt + timing.directFor && link.responding == nil
      && hasBetterWay(link)
  }

  /// Returns the time at which a try of a better way begins or ends.
  func wayDeadline(_ link: Link, _ now: Instant) -> Instant {
    if let attempt = link.initiating, attempt.isOptional, attempt.phase != .finished,
      needsSession(link, now)
    {
      return now
    }
    var soonest = Instant.distantFuture
    if hasBetterWay(link) {
      soonest = link.directAt > now ? link.directAt : link.directAt + timing.directFor
    }
    if let since = link.narrowSince, since + timing.relayAfter > now {
      soonest = min(soonest, since + timing.relayAfter)
    }
    return soonest
  }

  /// Brings the next try forward, because something has changed.
  mutating func tryBetterWay(_ number: Int, at time: Instant) {
    guard let link = links[number] else { return }
    links[number]?.directAt = time
    links[number]?.isEager = true
    touch(number)
    guard hasBetterWay(link) else { return }
    links[number]?.nextAttempt = min(link.nextAttempt, time)
    guard link.initiating?.phase == .hello, link.initiating?.isOptional == true else { return }
    links[number]?.initiating?.helloAt = time
    links[number]?.initiating?.helloInterval = HolePunch.helloInterval
  }

  mutating func tickBetterWay(_ number: Int, _ now: Instant, _ effects: inout [TunnelEffect]) {
    guard let link = links[number] else { return }
    if let attempt = link.initiating, attempt.isOptional, attempt.phase != .finished,
      needsSession(link, now)
    {
      // Its hellos are rare, and do not take every way.
      abandon(\.initiating, number, &effects)
    }
    guard link.directAt + timing.directFor <= now else { return }
    let isSpare = session(link.active).map { $0.target.local.port != 0 } ?? false
    let pause = isSpare ? timing.listeningPortEvery : timing.directEvery
    let next =
      hasBetterWay(link)
      ? nextTurn(.direct, of: link, after: pause, lasting: timing.directFor, now) : now + pause
    links[number]?.directAt = next
    links[number]?.isEager = false
    links[number]?.punch.endRound()
    if hasBetterWay(link) { links[number]?.stream.redial(by: next) }
  }

  /// A session took over the link, or moved to another address.
  mutating func noteWay(
    _ number: Int, from old: TunnelTarget?, to new: TunnelTarget, _ now: Instant
  ) {
    if isUDP(new) { links[number]?.stream.home = new.endpoint }
    guard (old?.relay == nil) != (new.relay == nil) || old?.local.port != new.local.port else {
      return
    }
    links[number]?.directAt = now + timing.directEvery
    links[number]?.isEager = false
    links[number]?.relays.seekAt = now + timing.seekEvery
    let isFirst = links[number]?.initiates == true
    links[number]?.punch.begin(at: isFirst ? now : now + timing.relayAfter)
    // The other links of the pair need not wait for their turns to find this way.
    for other in new.relay == nil ? siblings(of: number) : []
    where links[other].map(hasBetterWay) == true {
      if isUDP(new) { links[other]?.stream.home = new.endpoint }
      tryBetterWay(other, at: isFirst ? now : now + timing.initiativeDelay)
    }
  }

  // MARK: Narrow paths

  /// Whether a session's path answers probes and drops data.
  func isNarrow(_ session: Session) -> Bool {
    links[session.link]?.narrowSince != nil && isUDP(session.target)
  }

  /// Whether the link has left a narrow path. Small datagrams would lead it back there.
  func avoidsUDP(_ link: Link) -> Bool {
    guard link.narrowSince != nil, let session = session(link.active) else { return false }
    return session.liveness.alive && !isUDP(session.target)
  }

  mutating func noteWidth(of id: SessionID, _ now: Instant) {
    guard let session = session(id), links[session.link]?.active == id, isUDP(session.target) else {
      return
    }
    if session.path.isWide {
      links[session.link]?.narrowSince = nil
    } else if session.path.isNarrow, links[session.link]?.narrowSince == nil {
      links[session.link]?.narrowSince = now
    }
  }

  func traits(of session: Session) -> ProbeTraits {
    var traits: ProbeTraits = [.extended, .quiet]
    if isNarrow(session) { traits.insert(.narrow) }
    if session.liveness.missesAnswers { traits.insert(.unanswered) }
    if links[session.link]?.config.largestMTU != nil { traits.insert(.large) }
    return traits
  }
}
