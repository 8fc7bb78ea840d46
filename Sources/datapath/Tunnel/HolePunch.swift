internal import Base

/// The attempts of a relayed link to get through the NATs at both ends.
///
/// The ends tell each other their outer addresses through the relay, and then send hellos there. Each hello opens the
/// sender's NAT for the other's. That works if a NAT keeps one outer port for all destinations (RFC 4787 section 4.1).
struct HolePunch: Sendable {
  /// The first pause between the hellos of a round.
  static let helloInterval: Duration = .milliseconds(100)
  /// The hellos to one address in a round.
  static let hellos = 5
  /// The least time between two rounds that the far side begins, and that side's head start in each.
  fileprivate static let spacing: Duration = .seconds(1)

  /// The rounds that follow each other closely, in case that a datagram was lost.
  fileprivate static let quickRounds = 3
  /// The time from the start of a round until routers have forgotten it. Its hellos take 4 s, and Linux keeps a flow
  /// without answers for 30 s (`nf_conntrack_udp_timeout`).
  fileprivate static let forgottenAfter: Duration = .seconds(35)

  /// What the links of a pair share, because routers see one flow for all of them.
  ///
  /// The datagram that opens a site's NATs has to pass all of them, and must not reach those of the far side. Their number
  /// is unknown, so it goes a hop further in each round that no earlier one can spoil, and then begins again. So each further
  /// router costs about a minute, and more if the two sites differ in depth and are few hops apart.
  struct Reach: Sendable {
    private static let range = 2...5

    fileprivate private(set) var hops = range.lowerBound
    fileprivate var roundAt = Instant.zero

    fileprivate mutating func raise() {
      hops = hops < Self.range.upperBound ? hops + 1 : Self.range.lowerBound
    }
  }

  fileprivate var dueAt = Instant.zero
  fileprivate var rounds = 0
  fileprivate var joinedAt: Instant?
  fileprivate var awaitsReply = false
  /// The far side's latest outer addresses.
  fileprivate var named: [IPEndpoint] = []
  /// Those of them that the budget allows in this round.
  fileprivate var targets: [IPEndpoint] = []
  fileprivate var hellosLeft = 0

  /// Starts with short pauses again.
  mutating func begin(at time: Instant) {
    (dueAt, rounds) = (time, 0)
    endRound()
  }

  mutating func endRound() { hellosLeft = 0 }

  /// Returns the addresses for the next hello of the round.
  mutating func takeHello() -> [IPEndpoint] {
    guard hellosLeft > 0 else { return [] }
    hellosLeft -= 1
    return targets
  }

  private static let unusable = [
    "0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/96", "::ffff:0:0/96",
    "fe80::/10", "ff00::/8",
  ].compactMap { IPPrefix($0) }
  /// RFC 1918, RFC 6598 and RFC 4193.
  private static let inner = [
    "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7",
  ].compactMap { IPPrefix($0) }

  /// Whether an address can be that of another machine.
  static func isUsable(_ place: IPEndpoint) -> Bool {
    place.port != 0 && !unusable.contains { $0.contains(place.address) }
  }

  static func isInner(_ place: IPEndpoint) -> Bool {
    inner.contains { $0.contains(place.address) }
  }
}

extension TunnelControl {
  /// Returns the link's session if both ends may punch. Spokes of a hub have no addresses, and stay relayed.
  private func punchingSession(_ link: Link) -> Session? {
    guard link.traits.contains(.extended), !link.config.endpoints.isEmpty,
      let session = session(link.active), session.target.relay != nil, session.liveness.alive
    else { return nil }
    return session
  }

  func punchDeadline(_ link: Link) -> Instant {
    punchingSession(link) == nil ? .distantFuture : link.punch.dueAt
  }

  mutating func tickPunch(_ number: Int, _ now: Instant, _ effects: inout [TunnelEffect]) {
    guard let link = links[number], link.punch.dueAt <= now, let session = punchingSession(link)
    else { return }
    if link.punch.rounds >= HolePunch.quickRounds, let last = pairs[link.remote]?.reach.roundAt,
      now - last < HolePunch.forgottenAfter
    {
      let next = last + jittered(timing.punchMost)
      links[number]?.punch.dueAt = max(next, last + HolePunch.forgottenAfter)
      return
    }
    schedulePunch(number, now)
    links[number]?.punch.awaitsReply = true
    let message = SessionMessage.punch(outerAddresses(now), isReply: false)
    effects.append(.sendMessage(session.id, message.encoded))
  }

  /// Makes the next round due now, unless it comes soon anyway.
  mutating func hurryPunch(_ number: Int, _ now: Instant) {
    guard let link = links[number], punchingSession(link) != nil,
      link.punch.dueAt > now + timing.punchEvery
    else { return }
    links[number]?.punch.dueAt = now
    links[number]?.punch.rounds = min(link.punch.rounds, HolePunch.quickRounds - 1)
    touch(number)
  }

  private mutating func schedulePunch(_ number: Int, _ now: Instant) {
    guard let link = links[number] else { return }
    let rounds = min(link.punch.rounds, HolePunch.quickRounds)
    if rounds == HolePunch.quickRounds, let last = pairs[link.remote]?.reach.roundAt,
      now - last >= HolePunch.forgottenAfter
    {
      pairs[link.remote]?.reach.raise()
    }
    pairs[link.remote]?.reach.roundAt = now
    let pause =
      rounds + 1 < HolePunch.quickRounds ? timing.punchEvery * (1 << rounds) : timing.punchMost
    let next = nextTurn(.punch, of: link, after: pause, now)
    links[number]?.punch.dueAt = next
    links[number]?.punch.rounds = rounds + 1
  }

  /// Takes the far side's outer addresses. They may be those of any host, so the cluster's budget pays for the round.
  mutating func punched(
    _ number: Int, at named: [IPEndpoint], isReply: Bool, _ now: Instant,
    _ effects: inout [TunnelEffect]
  ) {
    guard let link = links[number], let session = punchingSession(link),
      isReply
        ? link.punch.awaitsReply
        : link.punch.joinedAt.map({ now - $0 >= HolePunch.spacing }) ?? true
    else { return }
    let blocks = link.config.localBlocks + link.config.remoteBlocks
    let targets = Set(named).sorted().filter { place in
      HolePunch.isUsable(place) && !blocks.contains { $0.contains(place.address) }
        && budgets[link.config.id.cluster, default: AddressBudget()]
          .admit(HolePunch.hellos + 1, to: .udp(place), now: now)
    }
    if link.punch.named.isEmpty == false, Set(link.punch.named).isDisjoint(with: named) {
      links[number]?.narrowSince = nil
    }
    links[number]?.punch.named = named
    links[number]?.punch.targets = targets
    links[number]?.punch.hellosLeft = HolePunch.hellos
    var start = now
    if isReply {
      links[number]?.punch.awaitsReply = false
    } else {
      // A Linux router that gets a datagram first tracks it as its own flow, and then gives ours another port. So
      // this side only opens its NAT, and calls once the far side has done so.
      schedulePunch(number, now)
      let hops = (pairs[link.remote]?.reach ?? HolePunch.Reach()).hops
      effects += targets.map { .openNAT(toward: $0, hops: hops) }
      let reply = SessionMessage.punch(outerAddresses(now), isReply: true)
      effects.append(.sendMessage(session.id, reply.encoded))
      links[number]?.punch.joinedAt = now
      start = now + max(session.liveness.probeTimeout, HolePunch.spacing)
    }
    if !targets.isEmpty { tryBetterWay(number, at: start) }
  }
}
