internal import Base
internal import CLinux
internal import Glibc
internal import POSIX
internal import Tunnel

/// What the lock of a `ReceiveShard` guards.
struct ReceiveState: ~Copyable {
  var table = ReceiveTable()
  /// Its number, and how many there are.
  private let shard: Int
  private let shards: Int
  private let port: TunnelPort
  private var limiter: SourceLimiter
  /// Beside the table, by its cipher index.
  var ciphers = PacketCiphers()
  /// By device number.
  private var devices = [Device](repeating: Device(), count: GatewayLimits.devices)
  private var coalescer = Coalescer()
  private var answers: PacketAnswers
  /// By session slot, from where its packets come.
  private var sources: [Source] = []
  /// Datagrams to relay.
  private var forwards = ForwardBatch()

  private struct Device {
    /// −1 if there is none.
    var descriptor: Int32 = -1
    var mergesUDP = false
    var mtu = 0
    var closed = ClosedAddresses()
    /// Takes the answers to what `closed` refuses.
    var replies: Int32 = -1
  }

  private struct Source {
    var endpoint = starling_endpoint()
    /// Told of another one: once for a while.
    var toldAt = Instant.zero
  }

  /// How often the control path hears of packets of a session from elsewhere.
  private static let moveInterval: Duration = .milliseconds(100)

  init(port: TunnelPort, shard: Int, of shards: Int, seed: UInt64) {
    (self.shard, self.shards) = (shard, shards)
    self.port = port
    limiter = .tunnel(secret: seed)
    answers = PacketAnswers(key: seed)
  }

  /// Where the packets of a slice go from now on; `nil`: nowhere.
  mutating func setDevice(
    _ device: TunnelDevice?, _ config: TunnelSliceConfig, mtu: Int, number: Int
  ) {
    devices[number] =
      device.map {
        Device(
          descriptor: $0.descriptor, mergesUDP: $0.mergesUDP, mtu: mtu,
          closed: ClosedAddresses(config), replies: $0.replies.inlet)
      }
      ?? Device()
  }

  /// A session's packets are expected from there; a length of 0: through a relay.
  mutating func setSource(_ endpoint: starling_endpoint, _ id: SessionID) {
    while sources.count <= id.slot { sources.append(Source()) }
    sources[id.slot] = Source(endpoint: endpoint)
  }

  /// Exchanges the datagrams to relay for an empty batch.
  mutating func exchangeForwards(_ empty: inout ForwardBatch) {
    if forwards.count > 0 { swap(&forwards, &empty) }
  }

  /// Takes received messages; gives whether any of them was several datagrams.
  mutating func process(
    _ receiver: DatagramReceiver, _ count: Int, _ results: inout ReceiveResults
  ) -> Bool {
    let now = SystemClock.instant
    var joined = false
    for index in 0..<count {
      guard let message = receiver.message(index) else { continue }
      if message.segment < message.count { joined = true }
      var start = 0
      while start < message.count {
        let size = min(message.segment, message.count - start)
        let datagram = UnsafeMutableRawBufferPointer(start: message.bytes + start, count: size)
        let origin = Origin(
          receiver: receiver, message: index, outer: message.trafficClass, now: now)
        take(datagram, origin, &results)
        start += size
      }
    }
    flush()
    return joined
  }

  /// Takes those of the datagrams of other threads that belong here.
  mutating func process(_ strays: [ReceiveResults.Stray], _ results: inout ReceiveResults) {
    for stray in strays where stray.shard == shard { take(stray.datagram, stray.origin, &results) }
    flush()
  }

  /// Where a datagram came from: a message, and the link that handed it on, if one did.
  struct Origin {
    var receiver: DatagramReceiver
    var message: Int
    /// Of the outer IP header.
    var outer: UInt8
    var now: Instant
    var relay: Int?
  }

  /// One datagram, in place.
  private mutating func take(
    _ datagram: UnsafeMutableRawBufferPointer, _ origin: Origin, _ results: inout ReceiveResults
  ) {
    let owner = PacketHeader.table(of: UnsafeRawBufferPointer(datagram), among: shards)
    guard owner == shard else {
      return results.strays.append(.init(shard: owner, datagram: datagram, origin: origin))
    }
    switch table.admit(UnsafeRawBufferPointer(datagram)) {
    case .drop: return
    case .handshake: admitHandshake(datagram, origin, &results)
    case .open(let ticket):
      guard let cipher = ciphers.cipher(ticket.cipher), let start = datagram.baseAddress else {
        return
      }
      let length = datagram.count - PacketHeader.overhead
      let packet = start.assumingMemoryBound(to: UInt8.self)
      guard cipher.open(packet, length: length, counter: ticket.header.counter) else {
        return table.reject(ticket)
      }
      let content = UnsafeMutableRawBufferPointer(
        start: start + PacketHeader.size, count: length)
      accept(content, ticket, origin, &results)
    }
  }

  /// Takes what an authentic datagram contained.
  private mutating func accept(
    _ content: UnsafeMutableRawBufferPointer, _ ticket: ReceiveTable.Ticket, _ origin: Origin,
    _ results: inout ReceiveResults
  ) {
    var heard = false
    let bytes = UnsafeRawBufferPointer(content)
    let acceptance = table.accept(ticket, content: bytes, heard: &heard)
    if heard {
      results.inputs.append(.init(.heard(ticket.session, epoch: table.epoch(of: ticket))))
    }
    table.note(ticket, content: bytes, now: origin.now)
    if origin.relay == nil, ticket.header.flags & PacketHeader.lanePort == 0 {
      watch(ticket, origin, &results)
    }
    switch acceptance {
    case .drop:
      return
    case .control:
      guard table.mayTakeMessage(ticket, now: origin.now) else { return }
      // The rest is padding behind a probe.
      let message = Array(bytes.prefix(TunnelLimits.sessionMessage))
      results.inputs.append(
        .init(.message(ticket.session, message), from: table.cluster(of: ticket)))
    case .deliver(let inner, let device, let link):
      deliver(content, inner, ticket, origin, device: device, link: link)
    case .part:
      join(bytes, ticket, origin)
    case .relayed(let link):
      var inner = origin
      inner.relay = link
      // Never a relayed packet again: that is not a valid datagram here.
      take(UnsafeMutableRawBufferPointer(rebasing: content[RelayAddress.size...]), inner, &results)
    case .forward(let link):
      guard table.mayForward(ticket, bytes: bytes.count, now: origin.now) else { return }
      if !forwards.append(bytes, link: link, trafficClass: origin.outer) {
        table.dropDelivered(.queueFull, link: link)
      }
    }
  }

  @inline(__always)
  private mutating func deliver(
    _ content: UnsafeMutableRawBufferPointer, _ inner: InnerPacket, _ ticket: ReceiveTable.Ticket,
    _ origin: Origin, device: Int, link: Int
  ) {
    var inner = inner
    let bytes = UnsafeRawBufferPointer(content)
    guard origin.outer == 0 || ECN.combine(content, &inner, outer: origin.outer) else {
      return table.dropDelivered(.congestion, link: link)
    }
    guard !devices[device].closed.refuses(bytes, inner) else {
      refuse(content, at: devices[device], now: origin.now)
      return table.dropDelivered(.badDestination, link: link)
    }
    if coalescer.isFull { flush() }
    let isPartial = ticket.header.flags & PacketHeader.partialChecksum != 0
    let mtu = min(devices[device].mtu, table.mtu(of: ticket))
    SegmentSizeClamp.apply(content, inner, mtu: mtu, isPartial: isPartial)
    let taken = coalescer.add(
      content, inner, isPartial: isPartial, device: device,
      mergesUDP: devices[device].mergesUDP, link: link)
    if !taken { table.dropDelivered(.badInnerPacket, link: link) }
  }

  /// The coalescer keeps no copy, so a packet that came in parts is written at once.
  private mutating func join(
    _ part: UnsafeRawBufferPointer, _ ticket: ReceiveTable.Ticket, _ origin: Origin
  ) {
    guard var packet = table.join(ticket, part: part) else { return }
    packet.withUnsafeMutableBytes { content in
      let acceptance = table.acceptInner(ticket, content: UnsafeRawBufferPointer(content))
      guard case .deliver(let inner, let device, let link) = acceptance else { return }
      deliver(content, inner, ticket, origin, device: device, link: link)
      flush()
    }
  }

  /// Answers as a closed port does, so that the sender need not wait.
  private mutating func refuse(
    _ content: UnsafeMutableRawBufferPointer, at device: Device, now: Instant
  ) {
    guard let packet = OutboundPacket(VirtioHeader(), content, mtu: device.mtu) else { return }
    answers.answer(packet, segment: 0, .closedPort, now: now) {
      _ = write(device.replies, $0.baseAddress, $0.count)
    }
  }

  /// Tells the control path where the newest packet came from, if that is new.
  private mutating func watch(
    _ ticket: ReceiveTable.Ticket, _ origin: Origin, _ results: inout ReceiveResults
  ) {
    let slot = ticket.session.slot
    guard slot < sources.count, sources[slot].endpoint.length > 0 else { return }
    var source = origin.receiver.source(origin.message)
    guard starling_endpoint_equal(&source, &sources[slot].endpoint) == 0, table.isNewest(ticket),
      origin.now - sources[slot].toldAt >= Self.moveInterval,
      let place = TunnelPort.endpoint(source)
    else { return }
    sources[slot].toldAt = origin.now
    let move = TunnelInput.moved(ticket.session, from: place, at: port.end(of: source))
    results.inputs.append(.init(move, from: table.cluster(of: ticket)))
  }

  private mutating func admitHandshake(
    _ datagram: UnsafeMutableRawBufferPointer, _ origin: Origin, _ results: inout ReceiveResults
  ) {
    // For relayed ones too: the relay answers for its prefix.
    let raw = origin.receiver.source(origin.message)
    guard let source = TunnelPort.endpoint(raw) else { return }
    guard
      limiter.admit(source.address, now: origin.now)
        || table.admitAuthentic(
          UnsafeRawBufferPointer(datagram), now: origin.now, crypto: TunnelOpenSSL.crypto)
    else { return table.count(.rateLimited) }
    let way: TunnelSource =
      origin.relay.map { .relay(link: $0) } ?? .address(source, at: port.end(of: raw))
    results.inputs.append(.init(.datagram(Array(datagram), from: way)))
  }

  /// Writes what was merged.
  private mutating func flush() {
    for index in 0..<coalescer.count {
      let (run, pieces) = coalescer.finish(index)
      let written = UnsafeRawPointer(pieces).withMemoryRebound(
        to: iovec.self, capacity: run.packets
      ) { writev(devices[run.device].descriptor, $0, Int32(run.packets)) }
      if written < 0 {
        table.dropDelivered(.deviceFailed, link: run.link, packets: run.packets)
      }
    }
    coalescer.removeAll()
  }
}

/// What a batch of datagrams leaves to do outside of the lock.
///
/// Unchecked: strays point into the buffers of the one thread that received them.
struct ReceiveResults: @unchecked Sendable {
  /// A datagram whose replay window is in another shard.
  struct Stray: @unchecked Sendable {
    var shard: Int
    var datagram: UnsafeMutableRawBufferPointer
    var origin: ReceiveState.Origin
  }

  var inputs: [ControlQueue.Item] = []
  var strays: [Stray] = []
}
