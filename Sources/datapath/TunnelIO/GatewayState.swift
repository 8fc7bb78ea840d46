internal import Base
internal import CLinux
internal import Glibc
internal import POSIX
internal import Synchronization
package import Tunnel

/// What the control lock guards: the core, the slices, and events that wait to be told.
package struct GatewayState {
  var control: TunnelControl
  private let port: TunnelPort
  private let receive: ReceivePlane
  private let transmit: [TransmitPlane]
  private let streams: StreamCarrier
  private(set) var slices: ServedSlices
  private var services = ServiceRows()
  /// By the number that the planes know them by.
  private var links: [Int: LinkID] = [:]
  private(set) var events: [GatewayEvent] = [
    .cipher(library: PacketCipherLibrary.inUse.name, reason: PacketCipherLibrary.obstacle)
  ]
  /// Handshake datagrams that the core refused.
  private(set) var refused = TrafficCounters()
  /// The local address and port that datagrams to an endpoint leave from.
  private(set) var sources: [IPEndpoint: IPEndpoint] = [:]
  /// Addresses that handshakes cannot be sent to, and why.
  private var unreachable: [IPEndpoint: Int32] = [:]
  /// The addresses of gateways that have both IP families. A host with one family has no route to half of them.
  private var dualStack: Set<IPEndpoint> = []
  /// The answers to effects. The core gets them when all effects of its input are carried out.
  private var answers: [TunnelInput] = []
  private var configured: [LinkConfig] = []

  package init(
    control: TunnelControl, port: TunnelPort, receive: ReceivePlane, transmit: [TransmitPlane],
    streams: StreamCarrier
  ) {
    self.control = control
    self.port = port
    self.receive = receive
    self.transmit = transmit
    self.streams = streams
    slices = ServedSlices(receive: receive, transmit: transmit)
    if let bytes = port.smallBuffer { events.append(.smallBuffer(bytes: bytes)) }
  }

  /// Makes the devices of these slices, and releases the others.
  mutating func setSlices(_ configs: [TunnelSliceConfig], linkKbps: Int = 0) {
    slices.set(configs, linkKbps: linkKbps, events: &events)
  }

  /// Looks after devices that others of this machine may have changed.
  ///
  /// - Returns: whether there are events.
  mutating func tendDevices() -> Bool {
    slices.tend(events: &events)
    return !events.isEmpty
  }

  /// Gives one input to the core and carries out its effects.
  mutating func handle(_ input: TunnelInput) {
    if case .configure(let links) = input {
      // Most passes change no link.
      guard exchange(&configured, with: links) != links else { return }
      let lists = links.map(\.endpoints).filter { Set($0.map(\.address.family)).count > 1 }
      dualStack = Set(lists.joined())
    }
    var effects: [TunnelEffect] = []
    control.handle(input, now: SystemClock.now, effects: &effects)
    for effect in effects { perform(effect) }
    for answer in exchange(&answers, with: []) { handle(answer) }
  }

  /// Says goodbye on every session, calls `lingering` while the sessions still take packets, and closes them.
  mutating func stop(lingering: () -> Void) {
    var effects: [TunnelEffect] = []
    var rest: [TunnelEffect] = []
    control.handle(.stop, now: SystemClock.now, effects: &effects)
    for effect in effects {
      if case .sendMessage = effect { perform(effect) } else { rest.append(effect) }
    }
    lingering()
    for effect in rest { perform(effect) }
  }

  mutating func takeEvents() -> [GatewayEvent] {
    defer { events = [] }
    return events
  }

  /// Counts the traffic of these services from now on; those that stay keep their figures.
  mutating func setServices(_ configs: [TunnelServiceConfig], cluster: String) {
    let update = services.update(
      configs, links: links, devices: slices.numbers, cluster: cluster)
    guard let (table, origin) = update else { return }
    receive.update { $0.table.setServices(table, origin: origin) }
    transmit.update { $0.table.setServices(table, origin: origin) }
  }

  var serviceTraffic: [ServiceTraffic] {
    func sum(_ tables: [[TrafficCount]]) -> [TrafficCount] {
      tables.dropFirst().reduce(into: tables[0]) { sum, more in
        for row in sum.indices { sum[row].add(more[row]) }
      }
    }
    return services.traffic(
      sent: sum(transmit.map { $0.state.withLock { $0.table.serviceCounts } }),
      received: sum(receive.shards.map { $0.state.withLock { $0.table.serviceCounts } }))
  }

  /// Whether the far side sees this gateway elsewhere than it is; `nil` if that is not known.
  package func isTranslated(_ tunnel: TunnelStatus) -> Bool? {
    guard let observed = tunnel.observed, let endpoint = tunnel.endpoint,
      let source = sources[endpoint]
    else { return nil }
    return observed != source
  }

  // MARK: Effects

  private mutating func perform(_ effect: TunnelEffect) {
    switch effect {
    case .send(let bytes, .address(let endpoint, let local)):
      note(
        sending: bytes.count, to: endpoint, port.send(bytes, to: port.raw(endpoint, from: local)))
    case .openNAT(let endpoint, let hops):
      // The router at the last hop drops it (RFC 1812 section 5.3.1). An empty datagram is ignored where it does arrive.
      port.send([], to: port.raw(endpoint), hops: .init(hops))
    case .renewPort(let spare):
      port.renew(spare)
      transmit[0].wake(of: .receiving).signal()
    case .send(let bytes, .relay(let link, let addressee)):
      send { $0.relay(addressee.wrap(bytes), link) }
    case .sendMessage(let id, let bytes):
      send { $0.seal(bytes, id) }
    case .probeLane(let id, let bytes, let lane):
      guard let socket = port.socket(ofLane: lane) else { return }
      transmit.update { $0.laneSockets[lane] = socket + 1 }
      send { $0.seal(bytes, id, from: socket) }
    case .lanes(let id, let open):
      transmit.update { $0.table.setLanes(id, open: open) }
    case .measure(let id):
      var traffic = SessionTraffic()
      transmit.update { traffic.add($0.table.takeTraffic(id)) }
      receive.update { traffic.add($0.table.traffic(id)) }
      answers.append(.traffic(id, traffic))
    case .challenge(let id, let bytes, let place, let local):
      let target = port.raw(place, from: local)
      send { state in state.seal(direct: bytes, id).map { ($0, target) } }
    case .retarget(let id, let target):
      setTarget(target, id)
    case .relays(let entries):
      receive.update { $0.table.setRelays(entries) }
    case .active(let link, let id):
      transmit.update { $0.table.setActive(link, id) }
    case .tags(let tags):
      receive.update { $0.table.setTags(tags) }
    case .openLink(let link, let id):
      links[link] = id
      receive.update { $0.table.openLink(link, cluster: id.cluster) }
      transmit.update { $0.table.openLink(link) }
    case .open(let opening):
      open(opening)
    case .close(let id):
      receive.update { $0.ciphers.free($0.table.close(id)) }
      transmit.update { $0.ciphers.free($0.table.close(id)) }
    case .setBlocks(let id, let local, let remote):
      receive.update { $0.table.setBlocks(id, local: local, remote: remote) }
    case .installReceive(let id, let epoch, let keys):
      receive.update { state in
        guard let first = state.table.install(id, epoch: epoch) else { return }
        state.ciphers.install(keys, at: first)
      }
    case .installSend(let id, let epoch, let keys):
      transmit.update { $0.install(keys, id, epoch: epoch) }
    case .removeReceive(let id, let epoch):
      receive.update { $0.ciphers.free($0.table.remove(id, epoch: epoch)) }
    case .halt(let id):
      transmit.update { $0.table.halt(id) }
    case .limit(let id, let datagram):
      receive.update { $0.table.setLimit(id, datagram: datagram) }
      transmit.update { $0.table.setLimit(id, datagram: datagram) }
    case .routes(let slice, let routes):
      guard let number = slices.numbers[slice] else { return }
      transmit.update { $0.table.setRoutes(routes, device: number) }
    case .mtu(let slice, let mtu):
      slices.setMTU(mtu, slice, events: &events)
    case .dial(let link, let endpoints): streams.give(.dial(link, endpoints))
    case .hangUp(let link): streams.give(.hangUp(link))
    case .trust(let place): streams.give(.trust(place))
    case .event(let event):
      note(event)
    }
  }

  private mutating func open(_ opening: SessionOpening) {
    let device = slices.numbers[opening.slice] ?? 0
    receive.update { $0.table.open(opening, device: device) }
    transmit.update { $0.table.open(opening) }
    setTarget(opening.target, opening.id)
  }

  private mutating func setTarget(_ target: TunnelTarget, _ id: SessionID) {
    var (raw, expected) = (starling_endpoint(), starling_endpoint())
    if case .address(let endpoint, let local) = target {
      let (routed, datagram) = port.route(to: endpoint)
      answers.append(.route(id, datagram: datagram))
      expected = port.raw(endpoint, from: local)
      // The route's own choice is left to it, so that the session survives the loss of that address.
      raw =
        local.address == routed ? port.raw(endpoint, from: LocalEnd(port: local.port)) : expected
      if sources.count >= TunnelLimits.sessions { sources = [:] }
      sources[endpoint] = (local.address ?? routed).map {
        IPEndpoint($0, port: port.number(of: local.port))
      }
    }
    receive.update { $0.setSource(expected, id) }
    transmit.update {
      $0.table.retarget(id, target)
      $0.setTarget(raw, id)
    }
  }

  /// What the stream thread has to say.
  package mutating func take(_ report: StreamCarrier.Report) {
    switch report {
    case .change(let change): handle(.stream(change))
    case .trouble(let endpoint, let reason): note(endpoint, reason)
    }
  }

  /// Reports once why an address is not reachable.
  mutating func note(_ endpoint: IPEndpoint, _ reason: String) {
    events.append(.unreachable(endpoint: endpoint, reason: reason))
  }

  /// Says once why an address cannot be sent to, and forgets it when it can.
  private mutating func note(sending bytes: Int, to endpoint: IPEndpoint, _ code: Int32) {
    guard code != 0 else {
      // Smaller datagrams pass a narrow link.
      if unreachable[endpoint] != EMSGSIZE { unreachable[endpoint] = nil }
      return
    }
    if dualStack.contains(endpoint), [ENETUNREACH, EAFNOSUPPORT, EADDRNOTAVAIL].contains(code) {
      return
    }
    let reason =
      code == EMSGSIZE
      ? "the network to \(endpoint) does not carry datagrams of \(bytes) bytes: its MTU is too small"
      : "cannot send to \(endpoint): \(GatewayError.text(code))"
    guard unreachable[endpoint] != code else { return }
    if unreachable.count >= TunnelLimits.links { unreachable = [:] }
    unreachable[endpoint] = code
    events.append(.unreachable(endpoint: endpoint, reason: reason))
  }

  /// Sends what the first worker seals, where it can.
  private func send(
    _ seal: (inout TransmitState) -> (datagram: [UInt8], to: starling_endpoint)?
  ) {
    guard let (datagram, target) = transmit[0].state.withLock({ seal(&$0) }) else { return }
    port.send(datagram, to: target)
  }

  private mutating func note(_ event: TunnelEvent) {
    switch event {
    case .reachability(let slice, let cluster, let reachable):
      events.append(.reachability(slice: slice, cluster: cluster, reachable: reachable))
      slices.note(slice, cluster, isReachable: reachable)
    case .established(let link):
      slices.noteSession(link.slice)
      events.append(
        .established(slice: link.slice, cluster: link.cluster, replica: link.replica))
    case .handshakeFailed(let link, let reason):
      events.append(
        .handshakeFailed(
          slice: link.slice, cluster: link.cluster, replica: link.replica, reason: reason))
    case .refusedDatagram(let reason):
      refused.drop(reason)
    case .streaming(let link, let isStreaming):
      events.append(
        .streaming(
          slice: link.slice, cluster: link.cluster, replica: link.replica, isStreaming))
    case .roamed(let link, let endpoint):
      events.append(
        .roamed(
          slice: link.slice, cluster: link.cluster, replica: link.replica, endpoint: endpoint))
    case .rekeyed:
      break
    }
  }
}

extension TunnelPeerConfig {
  var link: LinkID {
    LinkID(slice: slice, cluster: cluster, replica: replica)
  }
}
