package import Base
internal import Identity
internal import Logging
internal import Membership
internal import NIOCore
internal import POSIX
package import Peer
internal import Replication
internal import Sockets
internal import Synchronization
internal import Wire

/// Between the core and the sockets.
extension PeerEngine {
  // MARK: In

  package func receive(_ datagrams: [ReceivedDatagram]) {
    var replies: [OutgoingDatagram] = []
    for datagram in datagrams {
      let opened = bound.value.sessions.open(
        datagram.bytes, from: datagram.from, now: SystemClock.now.instant, into: &replies)
      switch opened {
      case .message(let sender, let bytes):
        followSource(of: sender)
        deliver(bytes, from: sender)
      case .handshake: break
      case .dropped(let reason):
        if !relay(datagram, reason) { metrics.droppedDatagram(reason) }
      }
    }
    metrics.sent(datagrams: replies)
    transports.withLock { $0 }?.datagrams.send(replies)
    scheduleWake()
  }

  private func deliver(_ bytes: [UInt8], from sender: NodeID) {
    do throws(WireError) {
      let messages = try EnvelopeCodec.decode(bytes, crypto: .sodium)
      bound.value.silence.datagram(from: sender, now: SystemClock.now.instant)
      for case .streamPing(let nonce) in messages { wasAskedToConnect(by: sender, nonce: nonce) }
      receiveQueries(messages, from: sender, by: .datagram)
      receiveBoxes(messages, from: sender)
      deliver(messages, in: bytes, from: sender)
    } catch {
      metrics.malformed("datagram")
      logger.debug("datagram refused", metadata: ["from": "\(sender)", "error": "\(error)"])
    }
  }

  private func deliver(_ messages: [PeerMessage], in bytes: [UInt8], from sender: NodeID) {
    let unknown = unknownChangesets(messages)
    guard !unknown.isEmpty else { return handle(.received(from: sender, messages)) }
    let copy = HeldCopies.Copy(sender: sender, bytes: bytes, messages: messages, unknown: unknown)
    if bound.value.copies.hold(copy) { return }
    guard !bound.value.checks.isFull(.datagrams(sender)) else {
      return metrics.uncheckedInput("datagram")
    }
    bound.value.copies.begin(unknown)
    // Decoded already, to find the new changesets.
    check(bytes, in: .datagrams(sender), decode: { _, decoding in decoding.checked(messages) }) {
      result in
      let copies = self.bound.value.copies.finish(unknown)
      if case .success(let messages) = result {
        self.handle(.received(from: sender, messages))
      }
      for copy in copies { self.deliver(copy.messages, in: copy.bytes, from: copy.sender) }
    }
  }

  /// Those with signatures to check. The core checks none of a changeset that it holds.
  private func unknownChangesets(_ messages: [PeerMessage]) -> [Digest] {
    messages.flatMap { message in
      message.changesets.map(\.id).filter { id in withPeer { $0.state.changeset(id) == nil } }
    }
  }

  package func receive(_ event: StreamEvent) {
    switch event {
    case .opened(let stream, let identity, let direction, let remote):
      bound.value.streams[stream] = OpenStream(
        remote: remote.address, direction: direction, node: identity.node)
      if direction == .outbound { introduceSelf(on: stream, to: identity) }
      if let node = identity.node { opened(direction, with: node) }
      if let node = identity.node { receiveOnStream([], from: node) }
    case .identified(let stream, let identity):
      bound.value.streams[stream]?.node = identity.node
      if let node = identity.node { receiveOnStream([], from: node) }
    case .frame(let stream, let identity, let bytes):
      receive(frame: bytes, on: stream, from: identity)
    case .closed(let stream, _, _):
      bound.value.streams[stream] = nil
    case .unreachable(let node, let reason, _):
      logger.debug("stream failed", metadata: ["to": "\(node)", "reason": "\(reason)"])
      introduceToUnvouched(node)
      askToConnect(node)
      handle(.streamProbe(node, reachable: false))
    case .addressUnreachable(let address, let reason):
      logger.info("seed does not answer", metadata: ["seed": "\(address)", "reason": "\(reason)"])
      if bound.value.peer.isJoining {
        note(.delayed("The seed \(address) does not answer: \(reason)."))
      }
    case .dropped(let node, let bytes):
      guard mayReport(.peer(node)) else { return }
      logger.warning("frame dropped", metadata: ["to": "\(node)", "bytes": "\(bytes)"])
    case .refused(let refusal, _):
      metrics.refusedStream(refusal)
    }
  }

  /// Longer frames are decoded on a worker thread, regardless of content.
  private static let shortFrame = 2_048

  private func receive(frame: [UInt8], on stream: StreamID, from identity: StreamIdentity) {
    guard let open = bound.value.streams[stream] else { return }
    let lane = open.node.map(CheckQueue.Lane.frames) ?? .stream(stream)
    // What needs no check takes no detour, unless it would overtake earlier frames of this stream.
    if open.stranger == nil, frame.count <= Self.shortFrame,
      !bound.value.checks.isBusy(lane)
    {
      do throws(WireError) {
        let messages = try EnvelopeCodec.decode(frame, crypto: .sodium)
        if unknownChangesets(messages).isEmpty {
          return receive(messages, on: stream, from: identity, at: open.remote)
        }
      } catch {
        return refuse(stream, .malformed(error))
      }
    }
    let count = frame.count
    guard bound.value.checks.bytes(in: lane) + count <= CheckQueue.mostLaneBytes else {
      metrics.uncheckedInput("frame")
      transports.withLock { $0 }?.streams.close(stream)
      return
    }
    if let stranger = open.stranger, !strangers.reserve(count, for: stranger) {
      return refuse(stream, .busy)
    }
    check(
      frame, in: lane, stranger: open.stranger, decode: CheckedDecoding.messages
    ) { result in
      if let stranger = open.stranger { self.strangers.release(count, for: stranger) }
      switch result {
      case .success(let messages):
        self.receive(messages, on: stream, from: identity, at: open.remote)
      case .failure(let error): self.refuse(stream, error)
      }
    }
    if open.node != nil { pauseReading(stream, lane) }
  }

  private func refuse(_ stream: StreamID, _ error: CheckError) {
    let streams = transports.withLock { $0 }?.streams
    switch error {
    case .malformed:
      metrics.malformed("frame")
      streams?.close(stream)
    case .busy:
      metrics.uncheckedInput("frame")
      let reason = "the peer is busy; try again in a moment"
      streams?.send(EnvelopeCodec.encode([.refused(reason)]), on: stream)
    }
  }

  private func receive(
    _ messages: [PeerMessage], on stream: StreamID, from identity: StreamIdentity,
    at remote: IPAddress
  ) {
    if let node = identity.node {
      return receiveOnStream(messages, from: node, reply: stream)
    }
    // Each may cost an answer. An honest peer sends one message a frame before it is known, or with a join
    // request the chain of its token.
    let isAnswer = bound.value.streams[stream]?.direction == .outbound
    for message in messages.prefix(2) {
      switch message {
      case .introduce(let changesets):
        handle(.introduced(stream, changesets, isAnswer: isAnswer), from: remote)
      case .join: handle(.joining(stream, message), from: remote)
      case .joinRefused, .refused:
        guard bound.value.peer.isJoining else {
          if case .refused(let reason) = message { recordRefusal(reason, on: stream) }
          continue
        }
        // Any host can connect and refuse: only the peer that was asked is believed, and once.
        guard stream == bound.value.joiningOn, bound.value.streams[stream]?.wasRefused == false
        else {
          metrics.malformed("unadmitted")
          continue
        }
        bound.value.streams[stream]?.wasRefused = true
        handle(.joining(stream, message), from: remote)
      default: metrics.malformed("unadmitted")
      }
    }
    // The received data may prove the remote peer's identity.
    transports.withLock { $0 }?.streams.identify(stream)
  }

  private func receiveOnStream(
    _ messages: [PeerMessage], from node: NodeID, reply: StreamID? = nil
  ) {
    let now = SystemClock.now.instant
    bound.value.silence.frame(from: node, now: now)
    for case .datagramsLost in messages { bound.value.silence.lossReported(by: node, now: now) }
    receiveQueries(messages, from: node, by: .stream)
    receiveBoxes(messages, from: node)
    handle(.received(from: node, messages), reply: reply)
  }

  // MARK: Out

  package func send(_ messages: [PeerMessage], to node: NodeID) {
    sendOnStreamIfSilent(messages, to: node)
    sendDatagram(messages, to: node)
  }

  func sendDatagram(_ messages: [PeerMessage], to node: NodeID) {
    let places = endpoints(of: node)
    var out: [OutgoingDatagram] = []
    bound.value.sessions.seal(
      EnvelopeCodec.encode(messages), to: node, at: places, now: SystemClock.now.instant,
      into: &out)
    metrics.sent(datagrams: out)
    transports.withLock { $0 }?.datagrams.send(out)
  }

  /// Beside the datagram, which tells when the way is open again.
  private func sendOnStreamIfSilent(_ messages: [PeerMessage], to node: NodeID) {
    let now = SystemClock.now.instant
    let silence = bound.value.silence.silence(of: node, now: now)
    guard silence != nil || bound.value.silence.hasReportedLoss(node, now: now) else { return }
    sendFrame(silence == nil ? messages : messages + [.datagramsLost], to: node)
    metrics.streamed(messages.count)
    guard let silence, silence >= DatagramSilence.patience, now >= bound.value.nextSilenceWarning,
      !isTCPOnly
    else { return }
    bound.value.nextSilenceWarning = now + .seconds(60)
    let cluster = cluster(of: node)
    let addresses = addresses(of: node).joined(separator: ",")
    logger.warning(
      "no UDP arrives from a peer, only TCP; allow UDP in both directions",
      metadata: ["cluster": "\(cluster)", "addresses": "\(addresses)"])
  }

  func sendFrame(_ messages: [PeerMessage], to node: NodeID) {
    let bytes = EnvelopeCodec.encode(messages)
    metrics.sent(frameBytes: bytes.count)
    transports.withLock { $0 }?.streams.send(
      bytes, to: node, addresses: addresses(of: node), of: cluster(of: node))
  }

  package func cluster(of node: NodeID) -> String {
    bound.value.peer.admitted[node]?.cluster ?? trust.withLock { $0[node]?.cluster } ?? "?"
  }
}
