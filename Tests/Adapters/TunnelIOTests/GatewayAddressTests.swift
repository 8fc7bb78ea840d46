import Base
import Testing
import Tunnel
import TunnelIO

@testable import Fixtures

/// The addresses and routes of a device follow the plan.
@Suite(.serialized, .blockingAdapter, .unless(GatewayLab.obstacle))
struct GatewayAddressTests {
  @Test(arguments: [false, true]) func whatAPlanDropsLeavesTheDevice(isShared: Bool) throws {
    let pair = try GatewayPair()
    defer { pair.stop() }
    var plan = try pair.plan(0)
    plan.slices[0].isShared = isShared
    try pair.start(0, plan: plan, listen: "\(GatewayLab.outerA):\(GatewayPair.port)")
    let gateway = try #require(pair.a)
    func lines(_ command: String) -> [String] {
      GatewayLab.output("ip -n \(pair.lab.a) \(command)").text.split(separator: "\n").map {
        String($0)
      }.sorted()
    }
    func index() -> [String] { lines("-o link show slice0 | cut -d: -f1") }
    let first = index()
    let four = ("10.77.0.1", 16, "10.77.0.0/16")
    let six = ("fd77::1", 64, "fd77::/64")
    let steps = [
      [four, six], [four, ("fd78::1", 64, "fd78::/64")], [four],
      [("10.77.0.1", 18, "10.77.0.0/18")], [("10.78.0.1", 16, "10.78.0.0/16")], [six],
    ]
    for step in steps {
      plan.slices[0].addresses = try step.map {
        .init(try #require(IPAddress($0.0)), prefixLength: $0.1)
      }
      let next = plan
      try pair.lab.inside(pair.lab.a) { _ = gateway.apply(next) }
      let addresses = lines("-o addr show slice0 scope global | awk '{print $4}' | cut -d/ -f1")
      let routes = ["-4", "-6"].flatMap {
        lines("\($0) route show dev slice0 proto boot | cut -d' ' -f1")
      }
      #expect(addresses == step.map(\.0) && routes == step.map(\.2))
    }
    #expect(index() == first)
  }
}
