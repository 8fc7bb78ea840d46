internal import Base
internal import CLinux
internal import Glibc
internal import Synchronization
internal import Tunnel

/// The replay windows, ciphers and figures of some lanes of all sessions.
///
/// The lock is taken once a batch; the control path takes it for moments, to install or free keys.
final class ReceiveShard: Sendable {
  let state: Mutex<ReceiveState>

  init(_ state: consuming sending ReceiveState) {
    self.state = Mutex(state)
  }

  deinit {
    state.withLock { $0.ciphers.freeAll() }
  }
}

/// UDP to TUN: threads that open what `ReceiveTable` admits, merge segments, and write them to the slice's device as
/// soon as the socket's messages are done.
///
/// Each thread has a socket and a shard, and the kernel gives it the lanes of that shard. Datagrams that the kernel has
/// joined, and relayed ones, may belong to another shard; the thread then takes that one's lock.
package final class ReceivePlane: Sendable {
  let shards: [ReceiveShard]
  private let port: TunnelPort
  private let inbox: ControlInbox
  private let stop: WakeEvent
  private let transmit: [TransmitPlane]

  init(
    port: TunnelPort, inbox: ControlInbox, stop: WakeEvent, transmit: [TransmitPlane],
    seed: UInt64
  ) {
    self.port = port
    self.inbox = inbox
    self.stop = stop
    self.transmit = transmit
    let count = port.shared.count + 1
    shards = (0..<count).map {
      ReceiveShard(ReceiveState(port: port, shard: $0, of: count, seed: seed))
    }
  }

  /// Tells each shard.
  func update(_ body: (inout ReceiveState) -> Void) {
    for shard in shards { shard.state.withLock { body(&$0) } }
  }

  /// The life of one thread: until `stop` is signalled. The first also serves the spare ports, and quiet devices.
  func run(thread: Int) {
    guard let receiver = DatagramReceiver() else { return }
    defer { receiver.destroy() }
    let sockets = thread == 0 ? port.descriptors : [port.shared[thread - 1]]
    let (others, planes) = (sockets + [stop.descriptor], thread == 0 ? transmit : [])
    guard var pumps = DevicePumps(planes, as: .receiving, beside: others) else { return }
    defer { pumps.destroy() }
    guard var forwarder = PacketForwarder(transmit[0]) else { return }
    var results = ReceiveResults()
    // Joined datagrams are many already: fewer messages stay in the cache.
    var messages = GatewayLimits.messages
    while !stop.isSignalled {
      pumps.turn()
      for index in sockets.indices where pumps.isReady(index) {
        let count = receiver.receive(sockets[index], atMost: messages)
        guard count > 0 else { continue }
        let joined = shards[thread].state.withLock { state in
          let joined = state.process(receiver, count, &results)
          state.exchangeForwards(&forwarder.batch)
          return joined
        }
        forwarder.send()
        while !results.strays.isEmpty { handOver(&results, &forwarder) }
        messages = joined ? GatewayLimits.joinedMessages : GatewayLimits.messages
        deliver(&results.inputs)
      }
    }
  }

  private func handOver(_ results: inout ReceiveResults, _ forwarder: inout PacketForwarder) {
    let strays = exchange(&results.strays, with: [])
    for index in shards.indices where strays.contains(where: { $0.shard == index }) {
      shards[index].state.withLock { state in
        state.process(strays, &results)
        state.exchangeForwards(&forwarder.batch)
      }
      forwarder.send()
    }
  }

  private func deliver(_ inputs: inout [ControlQueue.Item]) {
    guard !inputs.isEmpty else { return }
    let dropped = inbox.push(inputs)
    inputs.removeAll(keepingCapacity: true)
    guard dropped > 0 else { return }
    shards[0].state.withLock { state in
      for _ in 0..<dropped { state.table.count(.queueFull) }
    }
  }
}
