internal import Base
internal import CLinux
internal import Glibc
internal import Synchronization
internal import Tunnel

/// TUN to UDP: one worker, with lanes and keys of its own. While little is sent the first receiving
/// thread does it along the way: it is awake already when an answer comes back through the device,
/// so that no other thread has to be woken. Under load the worker's devices belong to its sending
/// thread.
package final class TransmitPlane: Sendable {
  enum Thread: Int, Sendable {
    case receiving, sending
  }

  struct Device: Sendable {
    var number: Int
    var mtu: Int
    /// The queue that this worker reads.
    var queue: Int32
    /// What keeps the queue open.
    var device: TunnelDevice
    /// Its packets may have to wait.
    var isShaped: Bool
  }

  private struct Devices {
    var list: [Device] = []
    var owner = Thread.receiving
  }

  let state: Mutex<TransmitState>
  let port: TunnelPort
  private let devices = Mutex(Devices())
  /// Changes with the list and its owner.
  private let changes = Atomic<Int>(0)
  private let inbox: ControlInbox
  private let stop: WakeEvent
  private let wakes: [WakeEvent]

  init(
    lane: Int, workers: Int, port: TunnelPort, inbox: ControlInbox, stop: WakeEvent
  ) throws(GatewayError) {
    self.port = port
    state = Mutex(TransmitState(lane: lane, workers: workers, isV6: port.isV6))
    self.inbox = inbox
    self.stop = stop
    wakes = [try WakeEvent(), try WakeEvent()]
  }

  deinit {
    state.withLock { $0.ciphers.freeAll() }
  }

  /// Reads these devices from now on; the threads release the others.
  func setDevices(_ list: [Device]) {
    devices.withLock { $0.list = list }
    changes.add(1, ordering: .acquiringAndReleasing)
    for wake in wakes { wake.signal() }
  }

  /// The owner's decision, after all that it read is sent: packets keep their order.
  func giveDevices(to thread: Thread) {
    devices.withLock { $0.owner = thread }
    changes.add(1, ordering: .acquiringAndReleasing)
    wake(of: thread).signal()
  }

  var version: Int { changes.load(ordering: .acquiring) }

  func devices(of thread: Thread) -> [Device] {
    devices.withLock { $0.owner == thread ? $0.list : [] }
  }

  func wake(of thread: Thread) -> WakeEvent { wakes[thread.rawValue] }

  func tell(worn session: SessionID) {
    _ = inbox.push([.init(.worn(session))])
  }

  /// Tells the control path of the sessions that have begun to send.
  func tellWoken() {
    let woken = state.withLock { $0.table.takeWoken() }
    if !woken.isEmpty { _ = inbox.push(woken.map { .init(.woken($0)) }) }
  }

  func fail(_ session: SessionID, _ packets: Int, _ code: Int32) {
    state.withLock {
      $0.table.sendFailed(session, tooBig: code == EMSGSIZE, packets: packets)
    }
  }

  /// The sending thread's life: until `stop` is signalled.
  func run() {
    guard var pumps = DevicePumps([self], as: .sending, beside: [stop.descriptor]) else { return }
    defer { pumps.destroy() }
    while !stop.isSignalled { pumps.turn() }
  }
}

/// All workers. The first one also seals what comes from no device: session messages, and what is
/// relayed for other gateways.
extension [TransmitPlane] {
  /// Tells each of them.
  func update(_ body: (inout TransmitState) -> Void) {
    for plane in self { plane.state.withLock { body(&$0) } }
  }
}
