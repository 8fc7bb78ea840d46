import Base
import Testing

@testable import Nodes

@Suite struct GRODevicesTests {
  private func devices(gatewayAt node: JSON) throws -> [String] {
    let gateways: JSON = [["address": "10.11.16.1", "underlay": "10.244.1.5", "node": node]]
    let slice: JSON = [
      "name": "blue", "overlay": "service", "cidr": "10.11.0.0/16", "block": "10.11.16.0/20",
      "network": 7, "nodeAddress": "10.11.16.40", "gateways": gateways,
    ]
    let addresses: JSON = [
      ["ifname": "br0", "addr_info": [["local": "192.0.2.11"]]],
      ["ifname": "bond0.7", "link": "bond0", "master": "br0"], ["ifname": "bond0"],
      ["ifname": "eno1", "master": "bond0"], ["ifname": "eno2"], ["ifname": "eno3"],
      ["ifname": "veth1", "master": "br0", "link_netnsid": 1],
    ]
    let routes: JSON = [["dst": "default", "dev": "eno2"], ["dst": "10.0.0.0/8", "dev": "eno3"]]
    return GRODevices.of(
      try NodeDocument(["underlay": "192.0.2.11", "slices": [slice]]), addresses: addresses,
      defaults: GRODevices.ofDefaultRoutes([routes]))
  }

  @Test func theCardsBelowTheUplinksOfAGatewaysNodeCount() throws {
    #expect(try devices(gatewayAt: "192.0.2.11") == ["bond0", "bond0.7", "br0", "eno1", "eno2"])
    #expect(try devices(gatewayAt: "192.0.2.12").isEmpty)
  }
}
