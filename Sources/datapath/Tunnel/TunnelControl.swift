public import Base

/// The control half of a gateway's tunnels: which links exist, their handshakes, sessions, epochs
/// and probes. It seals no data packet: it tells the tables (`ReceiveTable`, `TransmitTable`) which
/// keys are in force, and hears from them what was authentic.
public struct TunnelControl: Sendable {
  let name: GatewayName
  let staticKey: [UInt8]
  /// Data lanes that this gateway sends with.
  let sendLanes: Int
  let timing: TunnelTiming
  let crypto: TunnelCrypto
  let provider: TLSProvider
  let cookies: CookieJar
  var rng: SeededGenerator

  /// By number; a number is used again once its link is gone.
  var links: [Link?] = []
  var numbers: [LinkID: Int] = [:]
  var tags: [UInt64: Int] = [:]
  var relayAddresses: [RelayAddress: Int] = [:]
  var sparePorts = SparePorts()
  var outer = OuterAddresses()
  /// By slot.
  var sessions: [Session?] = []
  /// Slots that a handshake or a session holds.
  var slotsInUse: [Bool] = []
  private var freeSlots: [Int] = []
  var freeNumbers: [Int] = []
  var slices: [String: Slice] = [:]
  var pairs: [GatewayName: GatewayPair] = [:]
  /// The number of pairs with `isDirect`.
  var directPairs = 0
  /// The handshakes that this gateway initiates, and those that it responds to.
  var calls = HandshakeQueue()
  var callers = HandshakeQueue()
  /// The questions for relays that quiet links ask beyond the least.
  var quietSeeks = TokenBucket()
  private var deadlines = Deadlines()
  var late = Lateness()
  /// The links that the present input has changed. No input looks at the others, but for a new plan.
  private(set) var touched: [Int] = []
  /// The slices whose routes, reachable clusters or MTU the present input may have changed.
  var touchedSlices: Set<String> = []
  /// Addresses that stand for TLS streams.
  var streamPlaces: Set<IPEndpoint> = []
  /// Those of them that an authentic packet came out of.
  var trustedStreams: Set<IPEndpoint> = []
  /// By cluster. A budget outlives the cluster's links.
  var budgets: [String: AddressBudget<Destination>] = [:]

  /// The links of one slice, and what was last told of it, so that only changes are.
  struct Slice: Sendable {
    var links: [Int] = []
    var routes: [TransmitTable.Route] = []
    var reachable: Set<String> = []
    var mtu: Int?
  }

  /// One remote gateway in one slice.
  struct Link: Sendable {
    var config: LinkConfig
    var keys: LinkKeys
    /// Of the remote gateway in relayed packets.
    let address: RelayAddress
    /// The smaller name is the one that initiates.
    var initiates: Bool
    /// Counts handshakes that began as responder: ends the validity of older cookies.
    var generation: UInt64 = 0
    /// The salt of the attempt that was last responded to.
    var respondedTo: [UInt8]?
    var initiating: Handshake?
    var responding: Handshake?
    /// The session that carries the link's traffic.
    var active: SessionID?
    /// All its sessions, oldest first.
    var sessions: [SessionID] = []
    /// When it last sent data.
    var usedAt: Instant?
    /// Whether its gateway was ever asked or used as a relay.
    var hasRelayed = false
    /// The facts from which the last report was made.
    var reported: LinkFacts?
    var resizes = TokenBucket()
    /// When a change of its packet size is reported that came too soon after others.
    var resizeAt = Instant.distantFuture
    var isTouched = false
    /// When it lost its last session, or was made.
    var heldAt: Instant
    /// A full handshake is wanted although there is a session.
    var wantsRenewal = false
    var nextAttempt: Instant
    /// When a better way is tried again while the link is relayed or on a spare port.
    var directAt: Instant
    /// That try is likely to succeed, so its hellos follow each other closely.
    var isEager = false
    /// Since when UDP is known to drop large datagrams.
    var narrowSince: Instant?
    /// From the far side's latest probe.
    var traits: ProbeTraits = []
    var hasTraits = false
    var stream = StreamPath()
    var relays = RelayOffers()
    var punch = HolePunch()
    var failures = 0
    var handshakes: UInt64 = 0
    var failedHandshakes: UInt64 = 0
    var rekeys: UInt64 = 0
    var lastError: String?

    var remote: GatewayName { GatewayName(cluster: config.id.cluster, replica: config.id.replica) }
  }

  struct Session: Sendable {
    let id: SessionID
    let link: Int
    let role: TLSRole
    var target: TunnelTarget
    /// Another address that the session may move to.
    var challenge: PathChallenge?
    /// Our address as the far side sees it.
    var observed: IPEndpoint?
    let receiveLanes: Int
    let sendLanes: Int
    let peer: TLSPeer
    /// When its handshake began here, and when it was finished.
    let begunAt: Instant
    let createdAt: Instant
    var epochs: EpochMachine
    var liveness: Liveness
    var path: PathSearch
    var lanes = LanePorts()
    /// From `TunnelInput.route`.
    var routeLimit: Int?
    /// When its traffic is measured; `nil` while it is quiet.
    var measureAt: Instant?
    /// The last `.limit` and `.lanes` effects.
    var toldLimit: Int?
    var toldLanes: UInt16 = 0
    /// Something authentic was heard under it.
    var confirmed = false
    let renewAt: Instant
    /// Another session took over: open for packets in flight, until then.
    var closesAt: Instant?

    /// A session that drains does nothing but wait for its end.
    var deadline: Instant {
      if let closesAt { return closesAt }
      guard confirmed else { return liveness.deadline }
      return min(
        epochs.deadline, liveness.deadline, liveness.answers ? path.deadline : .distantFuture,
        challenge?.deadline ?? .distantFuture, measureAt ?? .distantFuture)
    }

    func handshakeDueAt(_ timing: TunnelTiming) -> Instant {
      min(renewAt, epochs.time(atAge: timing.handshakeAfterStalledRekey))
    }
  }

  /// `staticKey` is the gateway's X25519 private key, 32 bytes.
  public init(
    name: GatewayName, staticKey: [UInt8], sendLanes: Int = 1, timing: TunnelTiming = .init(),
    crypto: TunnelCrypto, provider: TLSProvider, seed: UInt64
  ) {
    self.name = name
    self.staticKey = staticKey
    self.sendLanes = min(max(sendLanes, 1), TunnelLimits.lanes)
    self.timing = timing
    self.crypto = crypto
    self.provider = provider
    cookies = CookieJar(crypto)
    rng = SeededGenerator(seed: seed)
  }

  /// Takes one input. Nothing that comes from outside traps, and unauthenticated input changes
  /// nothing.
  public mutating func handle(
    _ input: TunnelInput, now: Now, effects: inout [TunnelEffect]
  ) {
    let instant = now.instant
    if nextDeadline < instant { late.timerWasLate(by: instant - nextDeadline, timing, instant) }
    if let link = session(input.session)?.link { touch(link) }
    switch input {
    case .configure(let configs): configure(configs, instant, &effects)
    case .datagram(let bytes, let source): receive(bytes, from: source, instant, &effects)
    case .heard(let id, let epoch): heard(id, epoch, instant, &effects)
    case .moved(let id, let endpoint, let local):
      challenge(id, at: endpoint, from: local, instant, &effects)
    case .message(let id, let bytes): receive(bytes, on: id, instant, &effects)
    case .worn(let id):
      if isOpen(id) { sessions[id.slot]?.epochs.want() }
      tickSession(id, instant, &effects)
    case .woken(let id): woken(id, instant)
    case .traffic(let id, let traffic): measured(id, traffic, instant, &effects)
    case .route(let id, let datagram):
      if isOpen(id) { sessions[id.slot]?.routeLimit = datagram }
      fitCeiling(of: id, instant)
    case .rekey:
      for slot in sessions.indices { sessions[slot]?.epochs.want() }
      tick(links.indices, instant, &effects)
    case .renew(let slice):
      let own = slices[slice]?.links ?? []
      for number in own {
        links[number]?.wantsRenewal = true
        links[number]?.nextAttempt = instant
      }
      tick(own, instant, &effects)
    case .stream(let change):
      take(change, instant, &effects)
      tick(links.indices, instant, &effects)
    case .tick:
      tickOuterAddresses(instant)
      tick(deadlines.takeDue(instant), instant, &effects)
    case .stop: configure([], instant, &effects)
    }
    admitHandshakes(instant, &effects)
    for number in exchange(&touched, with: []) {
      links[number]?.isTouched = false
      report(number, instant, &effects)
      deadlines.set(max(instant, deadline(of: number, instant)), of: number)
    }
    for slice in exchange(&touchedSlices, with: []).sorted() { report(slice, &effects) }
  }

  // MARK: Timers

  /// The time at which a `tick` is due next.
  public var nextDeadline: Instant {
    min(deadlines.next, calls.deadline, callers.deadline, outer.deadline)
  }

  /// Has a link's report and its deadline made again at the end of this input.
  mutating func touch(_ number: Int) {
    guard links[number]?.isTouched != true else { return }
    links[number]?.isTouched = true
    touched.append(number)
  }

  mutating func tick(
    _ numbers: some Sequence<Int>, _ now: Instant, _ effects: inout [TunnelEffect]
  ) {
    for number in numbers where links[number] != nil {
      touch(number)
      tickKeepAlive(number, now)
      for id in links[number]?.sessions ?? [] { tickSession(id, now, &effects) }
      tickLink(number, now, &effects)
    }
  }

  private func deadline(of number: Int, _ now: Instant) -> Instant {
    guard let link = links[number] else { return .distantFuture }
    var soonest = min(
      keepAliveDeadline(number, link), streamDeadline(link, now), punchDeadline(link),
      seekDeadline(link), wayDeadline(link, now), reportDeadline(link), link.resizeAt)
    for id in link.sessions { soonest = min(soonest, sessions[id.slot]?.deadline ?? soonest) }
    if let handshake = link.responding {
      soonest = min(soonest, handshake.nextDeadline)
      // While it goes on, nothing else is begun.
      if !Self.isRefused(handshake), link.initiating == nil { return soonest }
    }
    if let handshake = link.initiating {
      let isNeedless = handshake.isEarly && !needsHandshake(link, now)
      return min(soonest, isNeedless ? now : handshake.nextDeadline)
    }
    if needsHandshake(link, now) { return min(soonest, link.nextAttempt) }
    return min(soonest, session(link.active)?.handshakeDueAt(timing) ?? soonest)
  }

  // MARK: Slots

  mutating func allocateSession() -> SessionID? {
    let slot = freeSlots.popLast() ?? slotsInUse.count
    guard slot < TunnelLimits.sessions else { return nil }
    if slot == slotsInUse.count {
      slotsInUse.append(false)
      sessions.append(nil)
    }
    slotsInUse[slot] = true
    return SessionID(slot: slot, random: crypto.random(4).reduce(0) { $0 << 8 | UInt32($1) })
  }

  mutating func releaseSlot(_ id: SessionID) {
    if exchange(&slotsInUse[id.slot], with: false) { freeSlots.append(id.slot) }
  }

  func isOpen(_ id: SessionID) -> Bool {
    id.slot < sessions.count && sessions[id.slot]?.id == id
  }

  func session(_ id: SessionID?) -> Session? {
    guard let id, isOpen(id) else { return nil }
    return sessions[id.slot]
  }
}

extension TunnelInput {
  fileprivate var session: SessionID? {
    switch self {
    case .moved(let id, _, _), .heard(let id, _), .message(let id, _), .worn(let id),
      .woken(let id), .traffic(let id, _), .route(let id, _):
      id
    case .configure, .datagram, .rekey, .renew, .stream, .tick, .stop: nil
    }
  }
}
