import Base
import Tunnel

/// Gateways, and datagrams between them that get lost, repeated and reordered as one seed says.
struct SimulatedNetwork {
  struct Weather {
    var loss = 0.0
    var duplication = 0.0
    var delay: Duration = .milliseconds(5)
    /// Added at random: packets overtake one another.
    var spread: Duration = .zero
    /// Larger datagrams vanish without a word.
    var pathSize = Int.max
  }

  struct Flying {
    var at: Instant
    var order: Int
    var to: IPEndpoint
    var from: IPEndpoint
    var bytes: [UInt8]
  }

  var gateways: [SimulatedGateway] = []
  var weather = Weather()
  /// Gateways that neither hear nor say anything.
  var silent: Set<IPEndpoint> = []
  /// Pairs of addresses between which nothing passes, the smaller first.
  var blocked: Set<[IPEndpoint]> = []
  /// Addresses whose datagrams arrive nowhere, though they receive.
  var oneWay: Set<IPEndpoint> = []
  /// Flows that get nowhere, as source and destination. The sets above apply to all ports of a gateway.
  var stuck: Set<[IPEndpoint]> = []
  /// The largest datagram from one gateway to another.
  var sizes: [[IPEndpoint]: Int] = [:]
  /// The delay of a gateway's own line, in addition to the weather's.
  var lines: [IPEndpoint: Duration] = [:]
  /// The additional delay between two gateways, the smaller first.
  var detours: [[IPEndpoint]: Duration] = [:]
  /// The NAT in front of a gateway. Gateways behind the same one reach each other at their own addresses.
  var nats: [IPEndpoint: SimulatedNAT] = [:]
  /// The data lanes of gateways that are made from now on.
  var lanes = 1
  var isRecording = true
  /// Every datagram that was sent, for those who replay.
  var recorded: [(bytes: [UInt8], from: IPEndpoint, to: IPEndpoint)] = []
  var now = Instant(nanoseconds: 1_000_000_000)
  var flying: [Flying] = []
  var order = 0
  var streams = SimulatedStreams()
  var rng: SeededGenerator
  var ledger = NonceLedger()

  init(seed: UInt64) {
    rng = SeededGenerator(seed: seed)
  }

  var time: Now { Now(instant: now, wallMilliseconds: 0) }

  static func endpoint(_ index: Int) -> IPEndpoint {
    IPEndpoint(IPAddress(v4: 0x0a00_0001 + UInt32(index)), port: 7_900)
  }

  static func name(_ index: Int) -> GatewayName {
    GatewayName(cluster: "c\(index)", replica: "0")
  }

  static func staticKey(_ index: Int) -> [UInt8] {
    ToyCrypto.bytes(UInt64(2 * index + 12_345_678_901), 32)
  }

  static func block(_ index: Int) -> IPPrefix {
    // Constant and in range.
    IPPrefix(IPAddress(v4: 0x0a0b_0000 + UInt32(index) << 12), length: 20)
      ?? IPPrefix(IPAddress(v4: 0), length: 0).unsafelyUnwrapped
  }

  static func config(from local: Int, to remote: Int) -> LinkConfig {
    LinkConfig(
      id: LinkID(slice: "blue", cluster: name(remote).cluster, replica: name(remote).replica),
      endpoints: [endpoint(remote)], staticKey: ToyCrypto.publicKey(staticKey(remote)),
      trust: Array("ca-\(remote)".utf8), localBlocks: [block(local)],
      remoteBlocks: [block(remote)])
  }

  /// Returns the links of one of `count` gateways to all others, in each slice.
  static func configs(_ index: Int, of count: Int, slices: Int) -> [LinkConfig] {
    (0..<count).filter { $0 != index }.flatMap { other in
      (0..<slices).map { slice in
        var config = Self.config(from: index, to: other)
        if slice > 0 { config.id.slice = "slice-\(slice)" }
        return config
      }
    }
  }

  func makeGateway(
    _ index: Int, identity: String? = nil, timing: TunnelTiming = .init(), boot: UInt64 = 0
  ) -> SimulatedGateway {
    let own = identity ?? "id-c\(index)"
    let (seed, flights) = (UInt64(index) << 32 | boot, FlightCounter())
    return SimulatedGateway(
      name: Self.name(index), endpoint: Self.endpoint(index),
      control: TunnelControl(
        name: Self.name(index), staticKey: Self.staticKey(index), sendLanes: lanes, timing: timing,
        crypto: ToyCrypto.make(seed: seed, ledger: ledger),
        provider: TLSProvider { role, link in
          let tlsSeed = ToyCrypto.hash([Array("\(seed) \(link) \(role)".utf8)])
          let tls = ToyTLS(role: role, own: own, expected: "id-\(link.cluster)", seed: tlsSeed)
          return .success(tls.engine(counting: flights))
        },
        seed: seed), ledger: ledger, flights: flights)
  }

  /// Two gateways that know each other.
  static func pair(
    seed: UInt64, timing: TunnelTiming = .init(), weather: Weather = .init(),
    identities: [String?] = [nil, nil]
  ) -> SimulatedNetwork {
    var network = SimulatedNetwork(seed: seed)
    network.weather = weather
    for index in 0..<2 {
      network.gateways.append(
        network.makeGateway(index, identity: identities[index], timing: timing))
    }
    for index in 0..<2 {
      network.gateways[index].handle(
        .configure([config(from: index, to: 1 - index)]), network.time)
    }
    network.collect()
    return network
  }

  /// Gateways that all know each other; the pairs in `apart` know no address of one another.
  static func mesh(
    _ count: Int, seed: UInt64, timing: TunnelTiming = .init(), apart: Set<[Int]> = []
  ) -> SimulatedNetwork {
    var network = SimulatedNetwork(seed: seed)
    for index in 0..<count { network.gateways.append(network.makeGateway(index, timing: timing)) }
    for index in 0..<count { network.configure(index, apart: apart) }
    return network
  }

  mutating func configure(_ index: Int, apart: Set<[Int]> = []) {
    let others = gateways.indices.filter { $0 != index }
    let configs = others.map { other in
      var config = Self.config(from: index, to: other)
      if apart.contains([index, other].sorted()) { config.endpoints = [] }
      return config
    }
    gateways[index].handle(.configure(configs), time)
    collect()
  }

  static func packet(from source: Int, to destination: Int, number: UInt32) -> [UInt8] {
    var writer = ByteWriter()
    writer.u8(0x45)
    writer.u8(0)
    writer.u16(28)
    writer.u32(0)
    writer.u32(0x4011_0000)
    writer.raw((block(source).address(at: 5) ?? IPAddress(v4: 0)).bytes)
    writer.raw((block(destination).address(at: 9) ?? IPAddress(v4: 0)).bytes)
    writer.u32(number)
    writer.u32(0)
    return writer.bytes
  }

  static func number(_ packet: [UInt8]) -> UInt32 {
    packet[20..<24].reduce(0) { $0 << 8 | UInt32($1) }
  }

  /// Puts everything that gateways want to send into the air.
  mutating func collect() {
    for index in gateways.indices {
      gateways[index].tellWoken(time)
      let outbox = gateways[index].outbox
      gateways[index].outbox = []
      for (place, hops) in gateways[index].openings {
        let inner = gateways[index].endpoint
        guard let nat = nats[inner], hops > nat.kind.depth else { continue }
        let source = nat.outbound(from: inner, to: place, now: now)
        // One router is between the sites.
        guard hops > nat.kind.depth + 1 else { continue }
        _ = routers[place.address]?.inbound(from: source, to: place, now: now)
      }
      gateways[index].openings = []
      for (bytes, from, to) in outbox where !carry(bytes, from: index, to: to) {
        send(bytes, from: from, to: to)
      }
      answerCalls(of: index)
    }
  }

  /// Returns the listening address of the gateway that an address may belong to.
  private func owner(_ place: IPEndpoint) -> IPEndpoint {
    place.port > 32_767 ? IPEndpoint(place.address, port: Self.endpoint(0).port) : place
  }

  mutating func send(_ bytes: [UInt8], from: IPEndpoint, to: IPEndpoint) {
    if isRecording { recorded.append((bytes, from, to)) }
    let (sender, receiver) = (owner(from), owner(to))
    let isInside = nats[sender] === nats[receiver]
    let source = isInside ? from : nats[sender]?.outbound(from: from, to: to, now: now) ?? from
    guard isInside || nats[receiver] == nil, !silent.contains(sender), !silent.contains(receiver),
      !blocked.contains([sender, receiver].sorted()), !oneWay.contains(sender),
      !stuck.contains([from, to]), bytes.count <= sizes[[sender, receiver]] ?? weather.pathSize
    else {
      return
    }
    let pair = [sender, receiver].sorted()
    let lines = pair.compactMap { self.lines[$0] }.reduce(detours[pair] ?? .zero, +)
    let delay = isInside && nats[sender] != nil ? .microseconds(200) : weather.delay + lines
    let copies = Double.random(in: 0..<1, using: &rng) < weather.duplication ? 2 : 1
    for _ in 0..<copies where Double.random(in: 0..<1, using: &rng) >= weather.loss {
      let extra = Int64.random(in: 0...weather.spread.nanoseconds, using: &rng)
      flying.append(
        Flying(
          at: now + delay + .nanoseconds(extra), order: order, to: to, from: source, bytes: bytes))
      order += 1
    }
  }

  /// Hands a datagram to its gateway, if the NAT in front of it lets it in.
  mutating func deliver(_ datagram: Flying, behind routers: [IPAddress: SimulatedNAT]) {
    var to: IPEndpoint? = datagram.to
    if let nat = routers[datagram.to.address] {
      to = nat.inbound(from: datagram.from, to: datagram.to, now: now)
    }
    guard let to, !silent.contains(owner(to)),
      let index = gateways.firstIndex(where: { $0.endpoint.address == to.address })
    else { return }
    gateways[index].arrive(datagram.bytes, from: datagram.from, port: to.port, time)
  }

  /// The NATs, keyed by their present outer address.
  var routers: [IPAddress: SimulatedNAT] {
    Dictionary(nats.values.map { ($0.address, $0) }) { first, _ in first }
  }

  /// Runs until then, delivering datagrams and timers in order.
  mutating func run(until end: Instant) {
    collect()
    let routers = routers
    while true {
      var timers: (at: Instant, gateway: Int)?
      for index in gateways.indices where !silent.contains(gateways[index].endpoint) {
        let due = max(gateways[index].nextDeadline, now)
        if due < timers?.at ?? .distantFuture { timers = (due, index) }
      }
      let arrival = flying.indices.min {
        (flying[$0].at, flying[$0].order) < (flying[$1].at, flying[$1].order)
      }
      let call = streams.nextCall
      let next = min(
        timers?.at ?? .distantFuture,
        min(arrival.map { flying[$0].at } ?? .distantFuture, call ?? .distantFuture))
      guard next <= end else { break }
      now = next
      if call == next {
        connectStream()
      } else if let arrival, flying[arrival].at == next {
        deliver(flying.remove(at: arrival), behind: routers)
      } else if let timers {
        let gateway = timers.gateway
        // A tick may make the other links of a pair due, and those the links that they relay.
        for _ in 0..<4 where gateways[gateway].control.nextDeadline <= now {
          gateways[gateway].handle(.tick, time)
        }
        gateways[gateway].release(time)
        precondition(gateways[gateway].nextDeadline > now, "a tick must make progress")
      }
      collect()
    }
    now = end
  }

  /// Does all that is due, at that one moment. With many gateways this is much faster than `run`.
  mutating func step(to time: Instant) {
    now = time
    let (due, routers) = (flying.filter { $0.at <= time }, routers)
    flying.removeAll { $0.at <= time }
    for datagram in due { deliver(datagram, behind: routers) }
    for index in gateways.indices
    where !silent.contains(gateways[index].endpoint) && gateways[index].nextDeadline <= now {
      gateways[index].handle(.tick, self.time)
    }
    collect()
  }

  mutating func run(for duration: Duration) {
    run(until: now + duration)
  }

  var established: Bool {
    gateways.allSatisfy { $0.link(now)?.state == .established }
  }
}
