import Foundation
import Testing
import TunnelIO

@testable import Fixtures

@Suite(.blockingAdapter, .unless(GatewayLab.obstacle))
struct GatewayStopTests {
  @Test func packetsThatCrossTheGoodbyeArrive() throws {
    let pair = try GatewayPair()
    let file = try pair.lab.socket(
      pair.lab.a, Int32(SOCK_DGRAM.rawValue), bind: GatewayLab.outerA, port: 9_900)
    let relay = DatagramRelay(
      file: file, a: (GatewayLab.outerA, GatewayPair.port),
      b: (GatewayLab.outerB, GatewayPair.port))
    for index in 0..<2 {
      try pair.start(index, via: ["\(GatewayLab.outerA):9900"])
    }
    try #require(pair.eventually { pair.established })
    let flows = try NumberedFlows(pair, count: 1)
    let sent = [Array(0..<10)]
    #expect(flows.exchange(10) == sent)
    relay.loseAllFromB()
    var arrived: [[Int]] = []
    pair.b?.stop { arrived = flows.exchange(10) }
    #expect(arrived == sent)
    flows.close()
    pair.stop()
    relay.stop()
  }
}
