internal import Base

/// The links to one remote gateway, one for each slice. What is sent without traffic is sent once for all of them.
struct GatewayPair: Sendable {
  /// The searches in which quiet links take turns.
  enum Search: Hashable, Sendable { case hello, direct, seek, punch }

  /// The first of them has the pair's timer.
  var links: [Int] = []
  var keepAliveAt: Instant
  /// Whether a link did not go through a relay at the last keep-alive.
  var isDirect = false
  /// The end of the last turn that a link has taken in each search.
  var turns: [Search: Instant] = [:]
  var reach = HolePunch.Reach()
}

extension TunnelControl {
  mutating func join(_ number: Int, toPair remote: GatewayName, _ now: Instant) {
    pairs[remote, default: GatewayPair(keepAliveAt: now + timing.keepAliveLeast)].links.append(
      number)
  }

  mutating func leave(_ number: Int, pair remote: GatewayName) {
    pairs[remote]?.links.removeAll { $0 == number }
    if let first = pairs[remote]?.links.first { return touch(first) }
    if pairs.removeValue(forKey: remote)?.isDirect == true { directPairs -= 1 }
  }

  func siblings(of number: Int) -> [Int] {
    links[number].flatMap { pairs[$0.remote]?.links.filter { $0 != number } } ?? []
  }

  func isQuiet(_ link: Link, _ now: Instant) -> Bool {
    link.usedAt.map { now - $0 >= timing.quietAfter } ?? true
  }

  /// Returns the time of a link's next search. A quiet link waits behind those of its pair that search too.
  mutating func nextTurn(
    _ search: GatewayPair.Search, of link: Link, after pause: Duration,
    lasting length: Duration = .zero, _ now: Instant
  ) -> Instant {
    let next = now + jittered(pause)
    guard isQuiet(link, now), let pair = pairs[link.remote] else { return next }
    let longest = (pause + length) * (pair.links.count - 1)
    let queue = min(max((pair.turns[search] ?? now) - now, .zero), longest)
    pairs[link.remote]?.turns[search] = next + queue + length
    return next + queue
  }

  // MARK: Quiet paths

  func keepAliveDeadline(_ number: Int, _ link: Link) -> Instant {
    guard let pair = pairs[link.remote], pair.links.first == number else { return .distantFuture }
    return pair.keepAliveAt
  }

  /// Sends one probe on each path of the pair, in the session that has had none for the longest time.
  mutating func tickKeepAlive(_ number: Int, _ now: Instant) {
    guard let link = links[number], keepAliveDeadline(number, link) <= now,
      let pair = pairs[link.remote]
    else { return }
    var oldest: [TunnelTarget?: Session] = [:]
    for case let session? in pair.links.map({ self.session(links[$0]?.active) })
    where session.liveness.alive {
      let path = session.target.endpoint.map {
        TunnelTarget.address($0, from: LocalEnd(port: session.target.local.port))
      }
      if session.liveness.probedAt < oldest[path]?.liveness.probedAt ?? .distantFuture {
        oldest[path] = session
      }
    }
    let isDirect = oldest.keys.contains { $0 != nil }
    directPairs += (isDirect ? 1 : 0) - (pair.isDirect ? 1 : 0)
    // A site behind NAT has few direct pairs, and only it can bring them back after the far side has restarted.
    let share = timing.keepAlivePerPair * (isDirect ? directPairs : pairs.count)
    let interval = min(max(share, timing.keepAliveLeast), timing.keepAliveMost)
    let next = now + jittered(interval)
    pairs[link.remote]?.keepAliveAt = next
    pairs[link.remote]?.isDirect = isDirect
    for session in oldest.values where now - session.liveness.probedAt >= timing.probeInterval {
      sessions[session.id.slot]?.liveness.check(now)
      touch(session.link)
    }
  }

  // MARK: What one link tells the others

  /// Makes a link that counts as alive prove it.
  mutating func doubt(_ number: Int, _ now: Instant) {
    guard let session = session(links[number]?.active), session.liveness.alive else { return }
    sessions[session.id.slot]?.liveness.demand(now)
    touch(number)
  }

  /// A link has stopped answering: so may the others of its pair, its relay, and those that it relays.
  mutating func spreadDoubt(from session: Session, _ now: Instant) {
    guard let link = links[session.link], link.active == session.id else { return }
    let relayed = (link.hasRelayed ? slices[link.config.id.slice]?.links ?? [] : []).filter {
      self.session(links[$0]?.active)?.target.relay == session.link
    }
    for other in siblings(of: session.link) + relayed + [session.target.relay].compactMap({ $0 }) {
      doubt(other, now)
    }
  }

  /// Makes a link that is down call at once, because the far side may be back.
  mutating func callAgain(_ number: Int, _ now: Instant) {
    guard let link = links[number], link.initiating?.phase == .hello, needsSession(link, now) else {
      return
    }
    let next = link.initiates ? now : now + timing.initiativeDelay
    links[number]?.initiating?.helloAt = min(link.initiating?.helloAt ?? next, next)
    touch(number)
  }
}
