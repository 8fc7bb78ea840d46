import Base
import Tunnel

/// A gateway of the simulation: the control core, both tables, and toy ciphers beside them, wired
/// as the real gateway wires them.
struct SimulatedGateway {
  let name: GatewayName
  var endpoint: IPEndpoint
  var control: TunnelControl
  var receive = ReceiveTable()
  var transmit = TransmitTable()
  var openers: [Int: LaneKey] = [:]
  var sealers: [Int: LaneKey] = [:]
  /// Where sessions send to.
  var places: [SessionID: TunnelTarget] = [:]
  var events: [TunnelEvent] = []
  var delivered: [[UInt8]] = []
  /// Of its device.
  var mtu = 0
  let ledger: NonceLedger
  var flights = FlightCounter()

  /// It offers to relay, and drops what it gets for that.
  var dropsRelayed = false
  /// Its probes look like those of an earlier release, and it ignores the traits of others.
  var hidesTraits = false
  /// The first bytes of the session messages that it has sent.
  var messageKinds: Set<UInt8> = []

  /// Holds packets of the device back, if there.
  var queue: SimulatedQueue?

  /// The largest datagram that its own link takes.
  var routeSize = 1_472
  /// The answers to effects, for when all are carried out.
  var answers: [TunnelInput] = []

  /// When keys for data were installed and first used, and how much was sealed past the hard stop.
  var born: [[UInt8]: Instant] = [:]
  var firstUsed: [[UInt8]: Instant] = [:]
  var overdue = 0
  var clock = Instant.zero

  /// What leaves the gateway.
  var outbox: [(bytes: [UInt8], from: IPEndpoint, to: IPEndpoint)] = []
  /// The addresses toward which it opens its NAT.
  var openings: [(place: IPEndpoint, hops: Int)] = []
  /// The UDP ports of the spare ports, and the last one that was handed out.
  var spares: [Int: UInt16] = [:]
  var lastPort: UInt16 = 32_767
  /// The requested operations on TLS streams.
  var calls: [TunnelEffect] = []

  mutating func handle(_ input: TunnelInput, _ now: Now) {
    var effects: [TunnelEffect] = []
    clock = now.instant
    control.handle(input, now: now, effects: &effects)
    for effect in effects { perform(effect) }
    for answer in exchange(&answers, with: []) { handle(answer, now) }
  }

  mutating func perform(_ effect: TunnelEffect) {
    switch effect {
    case .send(let bytes, let target):
      send(bytes, to: target)
    case .sendMessage(let id, let message):
      let bytes = withoutHiddenTraits(message)
      messageKinds.insert(bytes[0])
      if case .seal(let ticket) = transmit.admitControl(id, count: bytes.count) {
        seal(bytes, ticket)
      }
    case .probeLane(let id, let bytes, let lane):
      let admission = transmit.admitControl(id, count: bytes.count, flags: PacketHeader.lanePort)
      if case .seal(let ticket) = admission { seal(bytes, ticket, at: target(id, lane: lane)) }
    case .lanes(let id, let open):
      transmit.setLanes(id, open: open)
    case .measure(let id):
      var traffic = transmit.takeTraffic(id)
      traffic.add(receive.traffic(id))
      answers.append(.traffic(id, traffic))
    case .challenge(let id, let bytes, let place, let local):
      if case .seal(let ticket) = transmit.admitControl(id, count: bytes.count) {
        seal(bytes, ticket, at: .address(place, from: local))
      }
    case .openNAT(let place, let hops):
      openings.append((place, hops))
    case .renewPort(let spare):
      lastPort = lastPort == Self.port(ofLane: 0) - 1 ? 32_768 : lastPort + 1
      spares[spare] = lastPort
    case .limit(let id, let datagram):
      receive.setLimit(id, datagram: datagram)
      transmit.setLimit(id, datagram: datagram)
    case .retarget(let id, let target):
      transmit.retarget(id, target)
      places[id] = target
      answers.append(.route(id, datagram: routeSize))
    case .relays(let entries):
      receive.setRelays(entries)
    case .active(let link, let id):
      transmit.setActive(link, id)
    case .tags(let tags):
      receive.setTags(tags)
    case .openLink(let link, let id):
      receive.openLink(link, cluster: id.cluster)
      transmit.openLink(link)
    case .open(let opening):
      receive.open(opening, device: 0)
      transmit.open(opening)
      places[opening.id] = opening.target
      answers.append(.route(opening.id, datagram: routeSize))
    case .close(let id):
      for index in receive.close(id) { openers[index] = nil }
      for index in transmit.close(id) { sealers[index] = nil }
      places[id] = nil
    case .setBlocks(let id, let local, let remote):
      receive.setBlocks(id, local: local, remote: remote)
    case .installReceive(let id, let epoch, let keys):
      guard let first = receive.install(id, epoch: epoch) else { return }
      for (lane, key) in keys.enumerated() { openers[first + lane] = key }
    case .installSend(let id, let epoch, let keys):
      guard let (first, obsolete) = transmit.install(id, epoch: epoch) else { return }
      for index in obsolete { sealers[index] = nil }
      for (lane, key) in keys.enumerated() { sealers[first + lane] = key }
      for key in keys { born[key.key] = clock }
    case .removeReceive(let id, let epoch):
      for index in receive.remove(id, epoch: epoch) { openers[index] = nil }
    case .halt(let id):
      transmit.halt(id)
    case .dial, .hangUp, .trust: calls.append(effect)
    case .mtu(_, let mtu): self.mtu = mtu
    case .routes(let slice, let routes):
      // Only this slice has a device.
      if slice == "blue" { transmit.setRoutes(routes, device: 0) }
    case .event(let event):
      events.append(event)
    }
  }

  /// Returns the UDP port of a lane. It is none of the spare ports.
  static func port(ofLane lane: Int) -> UInt16 { 65_000 + UInt16(lane) }

  private func target(_ id: SessionID, lane: Int) -> TunnelTarget? {
    guard case .address(let place, _)? = places[id] else { return nil }
    return .address(place, from: LocalEnd(port: Int(Self.port(ofLane: lane))))
  }

  private func withoutHiddenTraits(_ message: [UInt8]) -> [UInt8] {
    guard hidesTraits, message.count > 9, message[0] == 1 else { return message }
    return message[..<9] + [0] + message[10...]
  }

  private mutating func seal(
    _ text: [UInt8], _ ticket: TransmitTable.Ticket, at place: TunnelTarget? = nil,
    number: Int = 0
  ) {
    var place = place ?? places[ticket.session]
    if ticket.header.kind == .data, ticket.header.flags & PacketHeader.lanePort != 0 {
      place = self.target(ticket.session, lane: Int(ticket.header.lane))
    }
    guard let key = sealers[ticket.cipher], let target = place else { return }
    if ticket.header.kind == .data, let born = born[key.key] {
      let (used, timing) = (firstUsed[key.key] ?? clock, TunnelTiming())
      firstUsed[key.key] = used
      if clock - born > timing.hardStopAfter,
        clock - used > timing.hardStopAfter - timing.rekeyAfter
      {
        overdue += 1
      }
    }
    var header = [UInt8](repeating: 0, count: PacketHeader.size)
    var fields = ticket.header
    fields.counter += UInt64(number)
    header.withUnsafeMutableBytes { fields.write(to: $0) }
    let nonce = key.iv.nonce(fields.counter).bytes
    ledger.use(key.key, nonce)
    send(header + ToyCrypto.seal(key.key, nonce, header, text), to: target)
  }

  private mutating func send(_ datagram: [UInt8], to target: TunnelTarget) {
    switch target {
    case .address(let place, let local):
      let port = spares[local.port] ?? (local.port == 0 ? endpoint.port : UInt16(local.port))
      outbox.append((datagram, IPEndpoint(endpoint.address, port: port), place))
    case .relay(let link, let addressee):
      relay(addressee.wrap(datagram), link, others: false)
    }
  }

  private mutating func relay(_ content: [UInt8], _ link: Int, others: Bool) {
    let admission = transmit.admitRelayed(
      link, lane: 0, segments: 1, bytes: content.count, others: others,
      isData: content.withUnsafeBytes(RelayAddress.hasData))
    if case .seal(let ticket) = admission { seal(content, ticket) }
  }

  /// An inner packet from the slice's device; false where it was dropped.
  @discardableResult
  mutating func inject(_ packet: [UInt8]) -> Bool {
    let admission = packet.withUnsafeBytes { transmit.admit($0, device: 0, lane: 0) }
    guard case .seal(let ticket) = admission else { return false }
    guard let limit = transmit.limit(of: ticket.session),
      packet.count + PacketHeader.overhead > limit
    else {
      seal(packet, ticket)
      return true
    }
    let parts = PacketParts.cut(packet, limit: limit)
    guard case .seal(let first) = transmit.admit(parts: parts, of: ticket) else {
      return false
    }
    for (number, part) in parts.enumerated() { seal(part, first, number: number) }
    return true
  }

  /// An inner packet from the device of a slice that may be held back.
  mutating func inject(_ packet: [UInt8], _ now: Now) {
    guard let queue else {
      inject(packet)
      return
    }
    queue.offer(packet, now.instant)
    release(now)
  }

  /// Seals what may go by now.
  mutating func release(_ now: Now) {
    for packet in queue?.take(now.instant) ?? [] { inject(packet) }
  }

  /// Tells the core which sessions have begun to send.
  mutating func tellWoken(_ now: Now) {
    for id in transmit.takeWoken() { handle(.woken(id), now) }
  }

  var nextDeadline: Instant { min(control.nextDeadline, queue?.wakeAt ?? .distantFuture) }

  /// A datagram from the network, for the listening port or a spare one.
  mutating func arrive(
    _ datagram: [UInt8], from source: IPEndpoint, port: UInt16? = nil, _ now: Now
  ) {
    let isListening = port == nil || port == endpoint.port
    guard let number = isListening ? 0 : spares.first(where: { $0.value == port })?.key else {
      return
    }
    arrive(datagram, from: .address(source, at: LocalEnd(port: number)), now)
  }

  private mutating func arrive(_ datagram: [UInt8], from source: TunnelSource, _ now: Now) {
    switch datagram.withUnsafeBytes({ receive.admit($0) }) {
    case .drop:
      return
    case .handshake:
      handle(.datagram(datagram, from: source), now)
    case .open(let ticket):
      let header = Array(datagram.prefix(PacketHeader.size))
      let sealed = Array(datagram.dropFirst(PacketHeader.size))
      guard let key = openers[ticket.cipher],
        let text = ToyCrypto.open(
          key.key, key.iv.nonce(ticket.header.counter).bytes, header, sealed)
      else { return receive.reject(ticket) }
      var heard = false
      let epoch = receive.epoch(of: ticket)
      let acceptance = text.withUnsafeBytes { receive.accept(ticket, content: $0, heard: &heard) }
      text.withUnsafeBytes { receive.note(ticket, content: $0, now: now.instant) }
      if heard { handle(.heard(ticket.session, epoch: epoch), now) }
      if case .address(let place, let local) = source, receive.isNewest(ticket),
        ticket.header.flags & PacketHeader.lanePort == 0,
        case .address(let known, _)? = places[ticket.session], known != place
      {
        handle(.moved(ticket.session, from: place, at: local), now)
      }
      switch acceptance {
      case .drop: return
      case .deliver: delivered.append(text)
      case .part:
        guard let packet = text.withUnsafeBytes({ receive.join(ticket, part: $0) }),
          case .deliver = packet.withUnsafeBytes({ receive.acceptInner(ticket, content: $0) })
        else { return }
        delivered.append(packet)
      case .control:
        guard receive.mayTakeMessage(ticket, now: now.instant) else { return }
        handle(.message(ticket.session, withoutHiddenTraits(text)), now)
      case .relayed(let link):
        arrive(Array(text.dropFirst(RelayAddress.size)), from: .relay(link: link), now)
      case .forward(let link):
        if !dropsRelayed, receive.mayForward(ticket, bytes: text.count, now: now.instant) {
          relay(text, link, others: true)
        }
      }
    }
  }

  func drops(_ reason: TunnelDrop) -> UInt64 {
    (receive.links + transmit.links + [receive.strays, transmit.strays])
      .reduce(0) { $0 + $1.drops[reason.rawValue] }
  }

  /// The newest status of the only link.
  func link(_ now: Instant) -> TunnelStatus? { control.status(now).first?.status }

  func link(to index: Int, _ now: Instant) -> TunnelStatus? {
    control.status(now).first { $0.status.cluster == SimulatedNetwork.name(index).cluster }?.status
  }
}
