internal import Base

extension TunnelControl {
  /// TLS is finished: keys of epoch 0, and a session that waits to be heard. False if TLS gives
  /// no keying material.
  mutating func openSession(
    _ handshake: Handshake, _ number: Int, _ peer: TLSPeer, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) -> Bool {
    guard let link = links[number], let remoteIndex = handshake.remoteSession,
      let target = handshake.target
    else { return false }
    let remote = GatewayName(cluster: link.config.id.cluster, replica: link.config.id.replica)
    let client = handshake.role == .client
    let context = KeySchedule.context(
      slice: link.config.id.slice, initiator: client ? name : remote,
      responder: client ? remote : name,
      initiatorIndex: client ? handshake.session.index : remoteIndex,
      responderIndex: client ? remoteIndex : handshake.session.index)
    guard let secret = handshake.tls?.export(KeySchedule.exporterLabel, context, 32) else {
      return false
    }
    let lifetime = timing.sessionLifetime
    let session = Session(
      id: handshake.session, link: number, role: handshake.role, target: target,
      receiveLanes: handshake.remoteLanes, sendLanes: sendLanes, peer: peer,
      begunAt: handshake.startedAt, createdAt: now,
      epochs: EpochMachine(
        role: handshake.role, secret: secret, timing: timing, now: now, rng: &rng),
      liveness: Liveness(timing: timing, now: now),
      path: path(of: link, target, now),
      renewAt: now + jittered(lifetime * 7 / 8))
    sessions[session.id.slot] = session
    links[number]?.sessions.append(session.id)
    effects.append(
      .open(
        SessionOpening(
          id: session.id, remoteIndex: remoteIndex, link: number, slice: link.config.id.slice,
          receiveLanes: session.receiveLanes, sendLanes: session.sendLanes, target: target,
          localBlocks: link.config.localBlocks, remoteBlocks: link.config.remoteBlocks)))
    apply(
      [.installReceive(epoch: 0, secret: secret), .installSend(epoch: 0, secret: secret)],
      session.id, &effects)
    return true
  }

  /// The state of the link's path, or nothing.
  func path(of link: Link, _ target: TunnelTarget, _ now: Instant) -> PathSearch {
    var usual = link.config.mtu + PacketHeader.overhead
    if let relay = target.relay.flatMap({ links[$0] }).flatMap({ session($0.active) }) {
      usual = min(usual, relay.path.limit - RelayAddress.overhead)
    }
    if let active = session(link.active), active.target.endpoint == target.endpoint,
      active.target.relay == target.relay, active.path.usual == usual
    {
      return active.path
    }
    return PathSearch(usual: usual, timing: timing, now: now)
  }

  /// The first authentic packet of an epoch.
  mutating func heard(
    _ id: SessionID, _ epoch: UInt64, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    guard let session = session(id) else { return }
    var actions: [EpochMachine.Action] = []
    sessions[id.slot]?.epochs.heard(
      epoch, now: now, probeTimeout: session.liveness.probeTimeout, rng: &rng, actions: &actions)
    apply(actions, id, &effects)
    if !session.confirmed { confirm(session, now, &effects) }
  }

  /// Both sides hold the session's keys: it may carry traffic.
  private mutating func confirm(
    _ session: Session, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    sessions[session.id.slot]?.confirmed = true
    if let place = session.target.endpoint {
      heard(session, from: place, now, &effects)
      noteAnswer(from: .udp(place), link: session.link, now)
    }
    guard let link = links[session.link] else { return }
    let alive = self.session(link.active)?.liveness.alive ?? false
    sessions[session.id.slot]?.liveness.begin(now, alive: alive)
    if link.initiating?.session == session.id { links[session.link]?.initiating = nil }
    if link.responding?.session == session.id { links[session.link]?.responding = nil }
    links[session.link]?.handshakes += 1
    links[session.link]?.failures = 0
    links[session.link]?.lastError = nil
    effects.append(.event(.established(link.config.id)))
    if !alive { for other in siblings(of: session.link) { callAgain(other, now) } }
    if let active = self.session(link.active), prefers(active, over: session, link) {
      retire(session.id, now)
      return
    }
    noteWay(session.link, from: self.session(link.active)?.target, to: session.target, now)
    // Its session would count as one of a handshake that crossed this one.
    if links[session.link]?.initiating?.isOptional == true, link.initiating?.isEarly == true {
      abandon(\.initiating, session.link, &effects)
    }
    if let active = link.active { retire(active, now) }
    links[session.link]?.active = session.id
    limitSessions(session.link, &effects)
  }

  /// The newer session wins, unless both come of handshakes that crossed: then the one that the
  /// smaller name initiated does, so that both sides keep the same.
  private func prefers(
    _ active: Session, over session: Session, _ link: Link
  ) -> Bool {
    guard active.role != session.role, active.liveness.alive,
      session.begunAt < active.createdAt
    else { return false }
    return (active.role == .client) == link.initiates
  }

  private mutating func retire(_ id: SessionID, _ now: Instant) {
    guard isOpen(id) else { return }
    sessions[id.slot]?.closesAt = now + timing.sessionOverlap
  }

  private mutating func limitSessions(_ number: Int, _ effects: inout [TunnelEffect]) {
    let own = links[number]?.sessions.compactMap(session) ?? []
    guard own.count > TunnelLimits.sessionsPerLink else { return }
    let draining = own.filter { $0.closesAt != nil }.min {
      ($0.createdAt, $0.id) < ($1.createdAt, $1.id)
    }
    if let draining { closeSession(draining.id, tell: nil, &effects) }
  }

  /// A session message, already opened and new.
  mutating func receive(
    _ bytes: [UInt8], on id: SessionID, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    guard let session = session(id) else { return }
    guard let message = try? SessionMessage(decoding: bytes) else {
      effects.append(.event(.refusedDatagram(.malformed)))
      return
    }
    var actions: [EpochMachine.Action] = []
    let timeout = session.liveness.probeTimeout
    switch message {
    case .nothing:
      break
    case .probe(let number, let traits):
      if session.closesAt == nil { take(traits, of: session, now) }
      let observed = isStream(session.target) ? nil : session.target.endpoint
      let answer = SessionMessage.answer(number: number, observed: observed)
      effects.append(.sendMessage(id, answer.encoded))
    case .answer(let number, _) where number >= StreamPath.Test.numbers:
      _ = returned({ $0.number == number }, session, now, &effects)
    case .answer(let number, _) where number >= PathSearch.numbers:
      _ = sessions[id.slot]?.path.answered(number, now: now)
    case .answer(let number, _) where number >= LanePorts.numbers:
      sessions[id.slot]?.lanes.answered(number, timing, now)
    case .answer(let number, let observed):
      if let known = session.observed, let observed, known != observed { outerAddressChanged(now) }
      sessions[id.slot]?.observed = observed
      if let delay = session.liveness.delay(of: number, now: now),
        let cluster = links[session.link]?.config.id.cluster
      {
        late.answerWaited(delay, at: cluster, timing, now)
      }
      let revived = sessions[id.slot]?.liveness.answered(number, now: now) ?? false
      if revived, links[session.link]?.active == id {
        links[session.link]?.lastError = nil
        for other in session.liveness.dead ? siblings(of: session.link) : [] {
          callAgain(other, now)
        }
      }
    case .propose(let epoch, let share):
      sessions[id.slot]?.epochs.proposed(epoch, share: share, crypto: crypto, actions: &actions)
    case .accept(let epoch, let share):
      sessions[id.slot]?.epochs.accepted(
        epoch, share: share, now: now, probeTimeout: timeout, crypto: crypto, rng: &rng,
        actions: &actions)
    case .ask(let epoch):
      sessions[id.slot]?.epochs.asked(for: epoch)
    case .challenge(let token):
      effects.append(.sendMessage(id, SessionMessage.response(token: token).encoded))
    case .response(let token):
      answered(token, id, now, &effects)
    case .seek(let address):
      sought(address, by: session, &effects)
    case .reach(let address, let milliseconds):
      offered(address, cost: .milliseconds(milliseconds), by: session.link, now, &effects)
    case .punch(let places, let isReply):
      punched(session.link, at: places, isReply: isReply, now, &effects)
    case .close(let reason):
      closed(session, reason, now, &effects)
      return
    }
    apply(actions, id, &effects)
    tickSession(id, now, &effects)
  }

  private mutating func take(_ traits: ProbeTraits, of session: Session, _ now: Instant) {
    links[session.link]?.traits = traits
    links[session.link]?.hasTraits = true
    fitCeiling(of: session.id, now)
    if traits.contains(.narrow) { sessions[session.id.slot]?.path.watch(now) }
    // A far side that was given up and sends probes may be back.
    if traits.contains(.unanswered) && session.liveness.alive || session.liveness.isLost {
      sessions[session.id.slot]?.liveness.demand(now)
    }
  }

  /// The far side ended the session.
  private mutating func closed(
    _ session: Session, _ reason: String, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    let wasActive = links[session.link]?.active == session.id
    closeSession(session.id, tell: nil, &effects)
    guard wasActive, let link = links[session.link] else { return }
    links[session.link]?.lastError = "closed by the remote gateway: \(reason)"
    links[session.link]?.nextAttempt =
      now + (link.initiates ? timing.retryAfter : timing.initiativeDelay * 2)
  }

  /// Ends a session at once. What was draining may carry traffic again.
  mutating func closeSession(
    _ id: SessionID, tell reason: String?, _ effects: inout [TunnelEffect]
  ) {
    guard let session = session(id) else { return }
    if let reason { effects.append(.sendMessage(id, SessionMessage.close(reason).encoded)) }
    effects.append(.close(id))
    sessions[id.slot] = nil
    links[session.link]?.sessions.removeAll { $0 == id }
    releaseSlot(id)
    // An attempt that it came of holds the slot no longer.
    for attempt in [\Link.initiating, \Link.responding]
    where links[session.link]?[keyPath: attempt]?.session == id {
      links[session.link]?[keyPath: attempt]?.holdsSlot = false
    }
    guard links[session.link]?.active == id else { return }
    let other = links[session.link]?.sessions.compactMap(self.session).last(where: \.confirmed)
    links[session.link]?.active = other?.id
    if let other {
      sessions[other.id.slot]?.closesAt = nil
      // The far side may have closed it too.
      sessions[other.id.slot]?.liveness.check(.zero)
    }
  }

  /// Epochs, probes and the end of a session.
  mutating func tickSession(
    _ id: SessionID, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    guard isOpen(id), let number = sessions[id.slot]?.link else { return }
    let lateness = late.any(now) == .zero ? nil : links[number].map { self.lateness(of: $0, now) }
    sessions[id.slot]?.liveness.lateness = lateness ?? .zero
    guard let session = session(id) else { return }
    if let closesAt = session.closesAt {
      if closesAt <= now { closeSession(id, tell: "another session took over", &effects) }
      return
    }
    guard let probe = sessions[id.slot]?.liveness.tick(now) else { return }
    let isMute = hasLostAddress(session, now)
    if let number = probe.probe, !isMute {
      if session.liveness.alive, let place = session.target.endpoint {
        noteAnswer(from: .udp(place), link: session.link, now)
      }
      let traits = traits(of: sessions[id.slot] ?? session)
      effects.append(.sendMessage(id, SessionMessage.probe(number: number, traits: traits).encoded))
    }
    if probe.failed { spreadDoubt(from: session, now) }
    if probe.died, let link = links[session.link], link.active == id {
      links[session.link]?.lastError = "the remote gateway stopped answering probes"
      // Its next session is made at once, by the side whose turn it is.
      links[session.link]?.nextAttempt = link.initiates ? now : now + timing.initiativeDelay
    }
    guard session.confirmed else { return }
    tickChallenge(id, now, &effects)
    tickTraffic(id, now, &effects)
    var actions: [EpochMachine.Action] = []
    sessions[id.slot]?.epochs.tick(
      now, probeTimeout: session.liveness.probeTimeout, crypto: crypto, actions: &actions)
    if isMute { actions.removeAll { if case .send = $0 { true } else { false } } }
    apply(actions, id, &effects)
    let answers = sessions[id.slot]?.liveness.answers ?? false
    let path = sessions[id.slot]?.path.tick(
      now, probeTimeout: session.liveness.probeTimeout, answers: answers)
    noteWidth(of: id, now)
    if let path {
      let traits = traits(of: session)
      let message = SessionMessage.padded(probe: path.number, traits: traits, datagram: path.size)
      effects.append(.sendMessage(id, message))
      if path.isDoubted {
        let control = SessionMessage.probe(number: path.number + 1, traits: traits)
        effects.append(.sendMessage(id, control.encoded))
        // If the far side is gone, only probes of liveness end the search.
        if now - session.liveness.probedAt >= timing.probeInterval {
          sessions[id.slot]?.liveness.check(now + .milliseconds(1))
        }
      }
    }
  }

  /// Turns decisions about epochs into keys and messages.
  private mutating func apply(
    _ actions: [EpochMachine.Action], _ id: SessionID, _ effects: inout [TunnelEffect]
  ) {
    guard let session = session(id) else { return }
    for action in actions {
      switch action {
      case .installReceive(let epoch, let secret):
        let keys = KeySchedule.lanes(
          secret, sender: session.role.peer, lanes: session.receiveLanes, crypto: crypto)
        effects.append(.installReceive(id, epoch: epoch, keys))
      case .installSend(let epoch, let secret):
        let keys = KeySchedule.lanes(
          secret, sender: session.role, lanes: session.sendLanes, crypto: crypto)
        effects.append(.installSend(id, epoch: epoch, keys))
        guard epoch > 0, let link = links[session.link] else { continue }
        links[session.link]?.rekeys += 1
        effects.append(.event(.rekeyed(link.config.id, epoch: epoch)))
      case .removeReceive(let epoch):
        effects.append(.removeReceive(id, epoch: epoch))
      case .send(let message):
        effects.append(.sendMessage(id, message.encoded))
      case .halt:
        effects.append(.halt(id))
      }
    }
  }
}
