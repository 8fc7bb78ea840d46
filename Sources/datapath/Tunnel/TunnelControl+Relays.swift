internal import Base

extension TunnelControl {
  /// Whether the gateway of one link may relay datagrams to another's. It has a direct session
  /// in the same slice, so nothing ever goes over two relays.
  func isRelay(_ relay: Int, for number: Int) -> Bool {
    guard relay != number, relay < links.count, number < links.count, let link = links[relay],
      link.config.id.slice == links[number]?.config.id.slice,
      let session = session(link.active), session.target.relay == nil
    else { return false }
    return true
  }

  /// Returns the round trip of a link that could be one half of a relayed way. A narrow path counts as a long one.
  private func cost(_ number: Int) -> Duration? {
    guard let session = session(links[number]?.active), session.target.relay == nil,
      session.liveness.answers
    else { return nil }
    return (session.liveness.smoothed ?? .seconds(1)) + .seconds(isNarrow(session) ? 2 : 0)
  }

  /// Returns the slice's other links that answer directly, the nearest first.
  func neighbours(of number: Int) -> [Int] {
    (links[number].flatMap { slices[$0.config.id.slice]?.links } ?? []).compactMap { relay in
      isRelay(relay, for: number) ? cost(relay).map { ($0, relay) } : nil
    }.sorted(by: <).map(\.1)
  }

  /// Returns the cost of the whole way through a relay that has made an offer.
  private func cost(of link: Link, through relay: Int) -> Duration? {
    guard let rest = link.relays.cost(from: relay), let first = cost(relay) else { return nil }
    return first + rest
  }

  private func offering(_ link: Link, among neighbours: [Int]) -> [Int] {
    neighbours.compactMap { relay in cost(of: link, through: relay).map { ($0, relay) } }
      .sorted(by: <).map(\.1)
  }

  /// Returns the first `fixed` of a list, and as many of the rest as make `count`, which take turns.
  private static func choose(_ count: Int, of list: [Int], fixed: Int, turn: Int) -> [Int] {
    guard list.count > count else { return list }
    let (rest, wanted) = (Array(list.dropFirst(fixed)), count - fixed)
    return list.prefix(fixed) + (0..<wanted).map { rest[(turn * wanted + $0) % rest.count] }
  }

  // MARK: Hellos

  /// Whether a link whose session answers should take a relay, or another one.
  func wantsRelay(_ link: Link, _ now: Instant) -> Bool {
    guard link.responding == nil else { return false }
    return leavesNarrowPath(link, now) || shorterRelay(link, now) != nil
  }

  /// A stream gets `relayAfter` to open first.
  private func leavesNarrowPath(_ link: Link, _ now: Instant) -> Bool {
    guard let since = link.narrowSince, since + timing.relayAfter <= now else { return false }
    return session(link.active).map(isNarrow) ?? false
  }

  private func shorterRelay(_ link: Link, _ now: Instant) -> Int? {
    guard let (relay, until) = link.relays.shorter, now < until,
      let current = session(link.active)?.target.relay, current != relay
    else { return nil }
    return relay
  }

  /// Whether the hellos of an attempt go through relays by now.
  private func callsRelays(_ handshake: Handshake, _ link: Link, _ now: Instant) -> Bool {
    guard needsSession(link, now) else { return leavesNarrowPath(link, now) }
    return session(link.active)?.target.relay != nil
      || age(of: handshake, link, now) >= timing.relayAfter
  }

  /// Returns how long the far side has had to answer. On a starved machine it may have had no turn yet.
  func age(of handshake: Handshake, _ link: Link, _ now: Instant) -> Duration {
    now - handshake.startedAt - lateness(of: link, now) * 30
  }

  /// Returns the relays for a hello: those with the shortest whole way, and others in turn, because an offer may be
  /// false. Gateways of earlier releases make no offers, and all take turns.
  mutating func relayTargets(
    _ handshake: Handshake, _ number: Int, _ link: Link, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) -> [TunnelTarget] {
    let (isDue, age) = (callsRelays(handshake, link, now), age(of: handshake, link, now))
    var relays = shorterRelay(link, now).map { [$0] } ?? []
    if isDue || !handshake.isOptional && age >= timing.relayAfter / 2 {
      let neighbours = neighbours(of: number)
      if isDue {
        let (count, turn) = (TunnelLimits.relays, link.relays.calls)
        let earlier = neighbours.filter { links[$0]?.traits.contains(.extended) == false }
        relays =
          Self.choose(count, of: offering(link, among: neighbours), fixed: count - 1, turn: turn)
          + Self.choose(count, of: earlier, fixed: 1, turn: turn)
        links[number]?.relays.calls += 1
      }
      let isUrgent = age < timing.strangerRetryMost && lateness(of: link, now) == late.own(now)
      var count = min(isUrgent ? TunnelLimits.urgentSeeks : TunnelLimits.seeks, neighbours.count)
      if isQuiet(link, now), !quietSeeks.take(count, of: TunnelLimits.quietSeeks, now: now) {
        count = TunnelLimits.leastSeeks
      }
      seek(number, at: count, of: neighbours, &effects)
    }
    return relays.map { .relay(link: $0, addressee: link.address) }
  }

  // MARK: Offers

  private mutating func seek(
    _ number: Int, at count: Int, of neighbours: [Int], _ effects: inout [TunnelEffect]
  ) {
    guard let link = links[number] else { return }
    var able = neighbours.filter { links[$0]?.traits.contains(.extended) == true }
    // Neighbours behind one NAT are near, and reach no more than this gateway does.
    able =
      able.filter { links[$0]?.relays.isHelpful == true }
      + able.filter { links[$0]?.relays.isHelpful == false }
    links[number]?.relays.seeks += 1
    for relay in Self.choose(count, of: able, fixed: count / 2, turn: link.relays.seeks) {
      guard let id = links[relay]?.active else { continue }
      links[number]?.relays.asked(relay)
      effects.append(.sendMessage(id, SessionMessage.seek(link.address).encoded))
    }
  }

  /// One end of a relayed link looks for a shorter way.
  func seekDeadline(_ link: Link) -> Instant {
    guard link.initiates, let session = session(link.active), session.target.relay != nil,
      session.liveness.alive
    else { return .distantFuture }
    return link.relays.seekAt
  }

  mutating func tickSeek(_ number: Int, _ now: Instant, _ effects: inout [TunnelEffect]) {
    guard let link = links[number], seekDeadline(link) <= now else { return }
    let pause = isQuiet(link, now) ? timing.quietSeekEvery : timing.seekEvery
    let next = nextTurn(.seek, of: link, after: pause, now)
    links[number]?.relays.seekAt = next
    seek(number, at: TunnelLimits.seeks, of: neighbours(of: number), &effects)
  }

  /// Answers a gateway that looks for a relay.
  func sought(_ address: RelayAddress, by session: Session, _ effects: inout [TunnelEffect]) {
    guard let number = relayAddresses[address], isRelay(session.link, for: number),
      let cost = cost(number)
    else { return }
    let milliseconds = UInt16(clamping: cost.nanoseconds / 1_000_000)
    let answer = SessionMessage.reach(address, milliseconds: milliseconds)
    effects.append(.sendMessage(session.id, answer.encoded))
  }

  mutating func offered(
    _ address: RelayAddress, cost rest: Duration, by relay: Int, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) {
    guard let number = relayAddresses[address], isRelay(relay, for: number) else { return }
    let isNew = links[number]?.relays.cost(from: relay) == nil
    links[number]?.relays.offered(by: relay, cost: rest)
    links[relay]?.relays.isHelpful = true
    links[relay]?.hasRelayed = true
    touch(number)
    guard let link = links[number], let cost = cost(of: link, through: relay) else { return }
    if var attempt = link.initiating, attempt.phase == .hello, callsRelays(attempt, link, now) {
      guard isNew else { return }
      guard offering(link, among: link.relays.relays).prefix(TunnelLimits.relays).contains(relay)
      else { return }
      let hello = attempt.seal(.hello, keys: link.keys, crypto: crypto)
      links[number]?.initiating = attempt
      effects.append(.send(hello, to: .relay(link: relay, addressee: link.address)))
    } else if link.initiates, let session = session(link.active), let current = session.target.relay
    {
      let present = self.cost(of: link, through: current) ?? session.liveness.smoothed ?? .zero
      let best = shorterRelay(link, now).flatMap { self.cost(of: link, through: $0) }
      // Small differences come and go.
      guard cost + .milliseconds(10) < present * 2 / 3, cost < best ?? present else { return }
      links[number]?.relays.shorter = (relay, now + timing.directFor)
    }
  }

  // MARK: Tables

  /// Ourselves in every slice, and the gateways of all links.
  var relayEntries: [RelayEntry] {
    var entries: [RelayAddress: RelayEntry] = [:]
    for (slice, own) in slices.sorted(by: { $0.key < $1.key }) where !own.links.isEmpty {
      let address = RelayAddress(slice: slice, gateway: name, crypto)
      entries[address] = RelayEntry(address: address, slice: slice, link: nil)
      for number in own.links {
        guard let address = links[number]?.address, entries[address] == nil else { continue }
        entries[address] = RelayEntry(address: address, slice: slice, link: number)
      }
    }
    return entries.values.sorted()
  }
}
