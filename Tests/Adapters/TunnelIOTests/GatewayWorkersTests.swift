import Base
import Foundation
import Synchronization
import Testing
import Tunnel

@testable import Fixtures
@testable import TunnelIO

/// Gateways that send with several workers, on real devices.
@Suite(.serialized, .blockingAdapter, .unless(GatewayLab.obstacle))
struct GatewayWorkersTests {
  private func start(_ pair: GatewayPair, _ index: Int, workers: Int, via: String? = nil) throws {
    try pair.start(
      index, plan: pair.plan(index, via: via.map { [$0] }),
      listen: "\(GatewayPair.outer(index)):\(GatewayPair.port)", workers: workers)
  }

  /// Lanes of the data packets to b.
  private func lanes(_ datagrams: some Sequence<DatagramRelay.Seen>) -> Set<UInt8> {
    let headers = datagrams.filter(\.toB).compactMap { seen in
      seen.bytes.withUnsafeBytes { PacketHeader($0) }
    }
    return Set(headers.filter { $0.kind == .data }.map(\.lane))
  }

  private func isMultiQueue(_ pair: GatewayPair) -> Bool {
    GatewayLab.output("ip -n \(pair.lab.a) -d link show slice0").text.contains("multi_queue")
  }

  /// Flows use the lanes of both workers, and each arrives whole and in its order. A restart with one
  /// worker leaves one queue.
  @Test func flowsKeepTheirOrder() throws {
    let pair = try GatewayPair()
    let file = try pair.lab.socket(
      pair.lab.a, Int32(SOCK_DGRAM.rawValue), bind: GatewayLab.outerA, port: 9_900)
    let relay = DatagramRelay(
      file: file, a: (GatewayLab.outerA, GatewayPair.port),
      b: (GatewayLab.outerB, GatewayPair.port))
    for index in 0..<2 {
      try start(pair, index, workers: 2, via: "\(GatewayLab.outerA):9900")
    }
    try #require(pair.eventually { pair.established })
    #expect(isMultiQueue(pair))
    let flows = try NumberedFlows(pair, count: 8)
    GatewayLab.whole {
      #expect(flows.exchange(500) == Array(repeating: Array(0..<500), count: 8))
      // Both workers' figures in one.
      #expect(pair.tunnel(0)?.sentPackets ?? 0 >= 4_000)
    }
    #expect(Set(lanes(relay.recorded).map { $0 % 2 }) == [0, 1])

    pair.stop(0)
    let before = relay.recorded.count
    try start(pair, 0, workers: 1, via: "\(GatewayLab.outerA):9900")
    try #require(pair.eventually { pair.established })
    #expect(!isMultiQueue(pair))
    let (arrived, sent) = (flows.exchange(100), Array(repeating: Array(0..<100), count: 8))
    GatewayLab.whole { #expect(arrived.map { $0.sorted() } == sent) }
    // A flow moves when its lane opens. As after a change of route, it is in order on the old way and on the new.
    for flow in arrived {
      let isMovedOnce = (0..<100).contains { first in
        flow.filter { $0 < first } + flow.filter { $0 >= first } == flow.sorted()
      }
      #expect(isMovedOnce, "\(flow)")
    }
    #expect(lanes(relay.recorded.dropFirst(before)).contains(0))

    for index in 0..<2 { pair.stop(index) }
    for index in 0..<2 { try start(pair, index, workers: 1, via: "\(GatewayLab.outerA):9900") }
    try #require(pair.eventually { pair.established })
    GatewayLab.whole { #expect(flows.exchange(100) == sent) }
    flows.close()
    pair.stop()
    relay.stop()
  }

  /// Under load each worker has its thread.
  @Test func streamsArriveAsTheyWereSent() throws {
    let pair = try GatewayPair()
    for index in 0..<2 { try start(pair, index, workers: 2) }
    try #require(pair.eventually { pair.established })
    let drops = pair.tunnelDrops
    let whole = Atomic<Int>(0)
    let finished = DispatchSemaphore(value: 0)
    for port in 5_100..<5_104 {
      let stream = try EchoedStream(pair, port: UInt16(port))
      Thread {
        let isWhole = (try? stream.exchange(bytes: 2_000_000)) == true
        if isWhole { whole.add(1, ordering: .relaxed) }
        stream.close()
        finished.signal()
      }.start()
    }
    for _ in 0..<4 { finished.wait() }
    #expect(whole.load(ordering: .relaxed) == 4)
    #expect(pair.tunnelDrops == drops)
    pair.stop()
  }

  /// A slice's rate is that of all its flows together, whichever queue they come from.
  @Test func aCeilingHoldsForAllWorkers() throws {
    let pair = try GatewayPair()
    var plan = try pair.plan(0)
    plan.slices[0].qos = TunnelQoS(ceilingKbps: 800)
    try pair.start(
      0, plan: plan, listen: "\(GatewayPair.outer(0)):\(GatewayPair.port)", workers: 2)
    try start(pair, 1, workers: 2)
    try #require(pair.eventually { pair.established })
    let flows = try NumberedFlows(pair, count: 8)
    let start = ContinuousClock.now
    flows.send(0..<5_000)
    #expect(pair.eventually { pair.tunnel(1)?.receivedBytes ?? 0 >= 10_000 })
    // 100 kB a second and what a bucket saves up, of the 40 MB that were offered. No slowness fails this bound;
    // `ShaperTests` checks on a simulated clock that the rate is reached.
    let received = Double(pair.tunnel(1)?.receivedBytes ?? 0)
    let seconds: Double = start.duration(to: .now) / Duration.seconds(1)
    #expect(received < 100_000 * (seconds + 1))
    // Without the rate both workers have queues again.
    #expect(pair.eventually { pair.a?.status().queues.allSatisfy { $0.bytes == 0 } == true })
    plan.slices[0].qos = nil
    pair.a?.apply(plan)
    let later = try NumberedFlows(pair, count: 8, port: 5_500)
    #expect(later.exchange(100) == Array(repeating: Array(0..<100), count: 8))
    later.close()
    flows.close()
    pair.stop()
  }

  @Test(arguments: [(1, 1), (2, 1), (3, 1), (4, 2), (16, 8), (128, 8)])
  func workersFollowTheCores(cores: Int, lanes: Int) {
    #expect(GatewayConfiguration.threads(cores: cores) == lanes)
  }
}
