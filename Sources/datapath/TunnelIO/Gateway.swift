internal import Base
internal import CLinux
internal import POSIX
internal import Synchronization
public import Tunnel

/// The gateway of one cluster: one listening UDP port, a TUN device a slice, a session per slice and remote
/// gateway. The `Tunnel` core decides everything that is not I/O; this type carries out its effects.
///
/// Threads: UDP to TUN and TUN to UDP (one each for each worker), control (handshakes, probes, rekeys), and one for TLS
/// streams where the plan has any. Calls from outside may come from any thread; they take the control lock for
/// moments.
public final class Gateway: Sendable {
  private let configuration: GatewayConfiguration
  private let port: TunnelPort
  private let receive: ReceivePlane
  private let transmit: [TransmitPlane]
  private let inbox: ControlInbox
  private let stopEvent: WakeEvent
  private let streams: StreamCarrier
  private let trust: TrustBook
  private let state: SharedGatewayState
  private let threads = Mutex<[GatewayThread]>([])

  /// Opens the UDP port and starts the threads, in the network namespace of the calling thread.
  public init(_ configuration: GatewayConfiguration) throws(GatewayError) {
    guard TunnelOpenSSL.publicKey(of: configuration.staticKey) != nil else {
      throw .refused("the gateway's static key is not an X25519 private key of 32 bytes")
    }
    self.configuration = configuration
    let workers = configuration.threads
    port = try TunnelPort(configuration.listen, receivers: workers)
    inbox = try ControlInbox()
    stopEvent = try WakeEvent()
    var transmit: [TransmitPlane] = []
    for lane in 0..<workers {
      transmit.append(
        try TransmitPlane(lane: lane, workers: workers, port: port, inbox: inbox, stop: stopEvent))
    }
    self.transmit = transmit
    receive = ReceivePlane(
      port: port, inbox: inbox, stop: stopEvent, transmit: transmit, seed: Self.seed())
    streams = try StreamCarrier(port, stop: stopEvent)
    let trust = TrustBook()
    self.trust = trust
    let control = TunnelControl(
      name: GatewayName(cluster: configuration.cluster, replica: configuration.replica),
      staticKey: configuration.staticKey, sendLanes: max(workers, TunnelLimits.leastLanes),
      timing: TunnelTiming(), crypto: TunnelOpenSSL.crypto,
      provider: TLSProvider { role, link in trust.engine(role, link) }, seed: Self.seed())
    state = SharedGatewayState(
      GatewayState(
        control: control, port: port, receive: receive, transmit: transmit, streams: streams))
    try startThreads()
  }

  deinit {
    stop()
  }

  /// The X25519 public key of a private one, for `slice/<s>/gateway/<c>`; `nil` unless 32 bytes.
  public static func publicKey(of staticKey: [UInt8]) -> [UInt8]? {
    TunnelOpenSSL.publicKey(of: staticKey)
  }

  /// A new static key for the data directory.
  public static func makeStaticKey() -> [UInt8] {
    TunnelOpenSSL.random(TunnelOpenSSL.keySize)
  }

  // MARK: What the owner asks

  /// Makes devices and sessions what the plan says. TUN devices are made in the network namespace
  /// of the calling thread. Idempotent: what failed is tried again; a changed identity is a
  /// rotation; an omitted tunnel ends at once.
  ///
  /// - Returns: by slice, why it cannot be served.
  @discardableResult
  public func apply(_ plan: GatewayPlan) -> [String: String] {
    let trouble = openStreams(plan)
    let failures = state.lock.withLock { state -> [String: String] in
      guard !stopEvent.isSignalled else { return [:] }
      if let trouble, let listen = plan.streamListen { state.note(listen, trouble) }
      let rotated = trust.update(plan)
      state.setSlices(plan.slices, linkKbps: plan.linkKbps)
      receive.update { $0.table.setRelayLimit(kilobits: plan.relayKbps) }
      state.handle(.configure(state.slices.links(of: plan)))
      state.setServices(plan.services, cluster: configuration.cluster)
      for slice in rotated { state.handle(.renew(slice: slice)) }
      return state.slices.failures
    }
    inbox.event.signal()
    return failures
  }

  /// Takes a new leaf for a slice: a full handshake beside each live session, then the switch.
  public func rotate(slice: String, identity: TunnelIdentity) {
    state.lock.withLock { state in
      guard trust.rotate(slice, identity) else { return }
      state.handle(.renew(slice: slice))
    }
    inbox.event.signal()
  }

  /// Starts an epoch rekey on every session now.
  public func rekey() {
    state.lock.withLock { $0.handle(.rekey) }
    inbox.event.signal()
  }

  /// Returns the current status of the gateway and its tunnels. Cheap enough to be asked every second.
  public func status() -> GatewayStatus {
    state.lock.withLock { state in
      let links = state.control.status(SystemClock.now.instant)
      let received = receive.shards.map { $0.state.withLock { ($0.table.links, $0.table.strays) } }
      let sent = transmit.map { $0.state.withLock { ($0.table.links, $0.table.strays) } }
      let tunnels = links.map { link, status in
        var out = status
        out.count(
          sent: sent.reduce(into: TrafficCounters()) { $0.add($1.0[link]) },
          received: received.reduce(into: TrafficCounters()) { $0.add($1.0[link]) })
        out.localCertificateExpiry = out.localCertificateExpiry ?? trust.localExpiry(out.slice)
        out.isTranslated = state.isTranslated(status)
        let stream = out.stream == nil ? nil : out.endpoint.flatMap { streams.figures($0) }
        (out.endpoint, out.stream) = (stream?.remote ?? out.endpoint, stream?.costs)
        return out
      }
      return GatewayStatus(
        replica: configuration.replica, listen: port.local, tunnels: tunnels,
        drops: DropCount.list([state.refused] + (received + sent).map(\.1)),
        queues: state.slices.queues,
        services: state.serviceTraffic, cipherLibrary: PacketCipherLibrary.inUse.name)
    }
  }

  /// Looks after what others of this machine may have changed; called about once a second.
  public func look() {
    if state.lock.withLock({ $0.tendDevices() }) { inbox.event.signal() }
  }

  /// Says goodbye on every session, removes the devices, joins the threads. The port closes with the last reference.
  public func stop() { stop(lingering: {}) }

  /// Stops, and runs `lingering` after the goodbye. Meanwhile the packets that remote gateways sent before they heard
  /// it are still delivered. `lingering` must not call this gateway.
  public func stop(lingering: () -> Void) {
    let running = threads.withLock { threads in
      defer { threads = [] }
      return threads
    }
    guard !running.isEmpty else { return }
    state.lock.withLock { state in
      state.stop(lingering: lingering)
      stopEvent.signal()
    }
    inbox.event.signal()
    for thread in running { thread.join() }
    state.lock.withLock { $0.setSlices([]) }
  }

  /// Takes and dials streams as the plan says. Gives why it cannot, where that is new.
  private func openStreams(_ plan: GatewayPlan) -> String? {
    guard !stopEvent.isSignalled else { return nil }
    let isNeeded = plan.streamListen != nil || plan.peers.contains { !$0.streams.isEmpty }
    do throws(GatewayError) {
      if isNeeded { try startStreams() }
      try streams.configure(listen: plan.streamListen, proxy: plan.proxy)
      return nil
    } catch {
      return error.description
    }
  }

  private func startStreams() throws(GatewayError) {
    try threads.withLock { threads throws(GatewayError) in
      guard threads.count == threadCount else { return }
      threads.append(
        try GatewayThread("tunnel-streams") { [streams, state, inbox] in
          streams.run { report in
            state.lock.withLock { $0.take(report) }
            // The control thread looks at its timers and events.
            inbox.event.signal()
          }
        })
    }
  }

  // MARK: Threads

  /// Without the one that carries streams.
  private var threadCount: Int { receive.shards.count + transmit.count + 1 }

  private static func seed() -> UInt64 {
    TunnelOpenSSL.random(8).reduce(0) { $0 << 8 | UInt64($1) }
  }

  private func startThreads() throws(GatewayError) {
    // None of them holds the gateway itself, so that letting go of it stops them.
    let loop = ControlLoop(
      state: state, inbox: inbox, stop: stopEvent, onEvent: configuration.onEvent)
    var started: [GatewayThread] = []
    do throws(GatewayError) {
      for thread in receive.shards.indices {
        started.append(
          try GatewayThread("tunnel-rx-\(thread)") { [receive] in receive.run(thread: thread) })
      }
      for (lane, plane) in transmit.enumerated() {
        started.append(try GatewayThread("tunnel-tx-\(lane)") { plane.run() })
      }
      started.append(try GatewayThread("tunnel-control") { loop.run() })
    } catch {
      stopEvent.signal()
      for thread in started { thread.join() }
      throw error
    }
    threads.withLock { $0 = started }
  }
}

/// The reason why an operation of a gateway failed, as a sentence.
public enum GatewayError: Error, Hashable, Sendable, CustomStringConvertible {
  case refused(String)

  public var description: String {
    switch self {
    case .refused(let reason): reason
    }
  }
}
