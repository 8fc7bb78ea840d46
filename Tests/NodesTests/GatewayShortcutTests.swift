import Base
import NodeObjects
import Rulesets
import Testing

@testable import Nodes

@Suite struct GatewayShortcutTests {
  private var shortcuts = GatewayShortcuts()
  private let own = IPAddress(v4: 0xc000_020b)
  private let slice: SlicePart

  private static func tunnels(_ device: JSON, other: JSON = "ether") -> PodTunnels {
    PodTunnels(
      addresses: [["ifname": "tunl0", "link_type": "ipip"], ["link_type": other]],
      vxlan: [["ifname": "flannel.1"]],
      routes: [[["dst": "10.244.1.0/24", "dev": device], ["dst": "192.0.2.0/24", "dev": "eth0"]]])
  }

  init() throws {
    let gateways: JSON = [
      ["address": "10.11.16.1", "underlay": "10.244.1.5", "node": "192.0.2.12"]
    ]
    slice = try SlicePart([
      "name": "blue", "overlay": "service", "cidr": "10.11.0.0/16", "block": "10.11.16.0/20",
      "network": 7, "nodeAddress": "10.11.16.40", "gateways": gateways,
    ])
    shortcuts.expect([slice], at: own, tunnels: Self.tunnels("flannel.1"))
  }

  /// Returns the number of probes.
  @discardableResult
  private mutating func run(rounds: Int, pings: Bool = true, probes: Bool = true) -> Int {
    let gateway: Set = [slice.gateways[0].address]
    return (0..<rounds).reduce(0) { count, _ in
      let sent = shortcuts.ask(identifier: 1).count / 2
      shortcuts.endRound(pings: pings ? gateway : [], probes: probes && sent > 0 ? gateway : [])
      return count + sent
    }
  }

  @Test mutating func aShortcutIsUsedFromItsProbesAnswerUntilAPingIsLost() {
    #expect(run(rounds: 50, pings: false) == 0)
    #expect(run(rounds: 2 * GatewayShortcuts.pause, probes: false) == 2)
    #expect(shortcuts.ways.used.isEmpty)
    #expect(run(rounds: 100) == 1)
    #expect(shortcuts.ways.used.map(\.node) == [slice.gateways[0].node])
    run(rounds: 1, pings: false)
    #expect(shortcuts.ways.used.isEmpty)
    #expect(run(rounds: GatewayShortcuts.pause) == 0)
  }

  @Test(arguments: [("flannel.1", 1), ("tunl0", 1), ("eth0", 0)])
  mutating func onlyAnUnencryptedTunnelIsBypassed(device: String, probes: Int) {
    shortcuts.expect([slice], at: own, tunnels: Self.tunnels(.string(device)))
    #expect(run(rounds: 3) == probes)
    shortcuts = GatewayShortcuts()
    shortcuts.expect([slice], at: own, tunnels: Self.tunnels(.string(device), other: "none"))
    #expect(run(rounds: 3) == 0)
  }

  @Test mutating func aNodeStillForwardsToAGatewayThatHasJustLeft() throws {
    let (node, tunnels) = (try #require(slice.gateways[0].node), Self.tunnels("flannel.1"))
    shortcuts.expect([], at: node, tunnels: tunnels)
    run(rounds: GatewayShortcuts.grace - 1)
    let chains = GatewayShortcuts.chains([], ways: shortcuts.ways, at: node, tunnels: tunnels)
    #expect(chains.map(\.name) == ["shortcuts", "shortcut-senders"])
    run(rounds: 1)
    #expect(GatewayShortcuts.chains([], ways: shortcuts.ways, at: node, tunnels: tunnels).isEmpty)
  }
}
