import Base
import Netlink
import NodeObjects
import Rulesets
import Testing

@testable import Nodes

/// What a node keeps for slices that it does not serve.
@Suite struct NodeGuardTests {
  private let range = "10.11.0.0/16"

  private func plan(
    _ more: [String: JSON] = [:], networks: [String] = [], routes: [String] = [],
    alreadyGuarded: [String] = [], withoutIPv6: String? = nil, withoutPlugin: PluginObstacle? = nil,
    attachments: [Nodes.Attachment] = []
  ) throws -> NodePlan {
    let slice: [String: JSON] = [
      "name": "blue", "overlay": "service", "cidr": .string(range), "block": "10.11.16.0/20",
      "nodeAddress": "10.11.16.40", "network": 5,
    ]
    func prefixes(_ texts: [String]) -> Set<IPPrefix> { Set(texts.compactMap { IPPrefix($0) }) }
    return NodePlan(
      try NodeDocument(["underlay": "192.0.2.11", "slices": [.object(slice.merging(more) { $1 })]]),
      nodeMTU: 1500, networks: prefixes(networks), routes: prefixes(routes),
      alreadyGuarded: prefixes(alreadyGuarded),
      withoutIPv6: withoutIPv6, withoutPlugin: withoutPlugin, dead: [:], attachments: attachments)
  }

  @Test func withoutSlicesANodeNeedsNothing() throws {
    let plan = NodePlan(
      try NodeDocument(["underlay": "192.0.2.11", "slices": []]), nodeMTU: 1500, dead: [:],
      attachments: [])
    #expect(plan.isIdle && !plan.needsPlugin && plan.guarded.isEmpty)
    #expect(plan.hostRules == HostRules.empty)
  }

  @Test func onlyOverlayPodNeedsThePlugin() throws {
    #expect(try !plan().needsPlugin)
    #expect(try plan(["overlay": "pod"]).needsPlugin)
    #expect(try !plan(["overlay": "pod"], networks: [range]).needsPlugin)
    #expect(try plan(withoutPlugin: .failed("no")).unserved.isEmpty)
  }

  @Test func aSliceWithoutItsPluginIsGuardedAndRunningPodsKeepTheirLinks() throws {
    let empty = try plan(["overlay": "pod"], withoutPlugin: .failed("the disk is full"))
    #expect(empty.unserved["blue"]?.contains("the disk is full") == true)
    #expect(empty.isIdle && empty.guarded.map(\.description) == [range])
    #expect(empty.hostRules.chains.map(\.name) == ["leaks"])
    let link = Nodes.Attachment(
      id: AttachmentID(container: "c", interface: "eth0"), network: "lab", namespace: "shop",
      pod: "web", slice: "blue", address: try #require(IPAddress("10.11.17.3")),
      cidr: try #require(IPPrefix(range)), mtu: 1420)
    let running = try plan(["overlay": "pod"], withoutPlugin: .failed("no"), attachments: [link])
    #expect(!running.isIdle && !running.routing.items.isEmpty && running.unserved["blue"] != nil)
  }

  @Test func theFamilyThatANodeLacksIsGuarded() throws {
    let plan = try plan(["ipv6Cidr": "fd11:11::/96"], withoutIPv6: "off")
    #expect(plan.unserved.isEmpty && !plan.usesIPv6)
    #expect(plan.guarded.map(\.network.family).sorted() == [.v4, .v6])
  }

  @Test func aLaterRouteTakesNoRangeAwayButTheClustersAddressesDo() throws {
    let route = ["10.11.32.0/24"]
    let later = try plan(routes: route, alreadyGuarded: [range])
    #expect(later.unserved.isEmpty && later.conflict?.contains(route[0]) == true)
    for plan in [try plan(routes: route), try plan(networks: route, alreadyGuarded: [range])] {
      #expect(plan.unserved["blue"] != nil && plan.guarded.isEmpty && plan.conflict == nil)
    }
  }
}
