import Base
import Kubernetes
import Netlink
import NodeObjects
import Rulesets
import Testing

@testable import Nodes

@Suite struct NodePlanTests {
  private func document(
    _ overlay: String = "service", isSecondNew: Bool = false
  ) throws -> NodeDocument {
    try NodeDocument([
      "role": "node", "underlay": "192.0.2.11",
      "slices": [
        [
          "name": "blue", "overlay": .string(overlay), "cidr": "10.11.0.0/16",
          "block": "10.11.16.0/20", "nodeAddress": "10.11.16.40", "network": 5,
          "gateways": [
            ["address": "10.11.16.1", "underlay": "192.0.2.2"],
            ["address": "10.11.16.2", "underlay": "192.0.2.3", "isNew": .bool(isSecondNew)],
          ],
          "nodes": [
            ["address": "10.11.16.41", "underlay": "192.0.2.12", "behind": ["10.11.16.77/32"]]
          ],
          "sources": ["10.100.0.2"],
          "endpoints": [
            [
              "address": "10.11.16.78", "target": "10.100.0.3",
              "ports": [["transport": "TCP", "port": 80]],
            ],
            [
              "address": "10.11.16.79", "target": "192.168.7.4", "outside": true,
              "ports": [["transport": "TCP", "port": 5432, "servicePort": 80]],
            ],
          ],
        ]
      ],
    ])
  }

  private func plan(_ dead: [String] = [], isSecondNew: Bool = false) throws -> NodePlan {
    NodePlan(
      try document(isSecondNew: isSecondNew), nodeMTU: 1500,
      dead: ["blue": Set(dead.compactMap { IPAddress($0) })], attachments: [])
  }

  private func hops(_ plan: NodePlan) -> [[String]] {
    plan.routing.items.compactMap {
      if case .route(let to, let hops, _) = $0, to.description == "10.11.0.0/16" {
        hops.map(\.description)
      } else {
        nil
      }
    }
  }

  @Test func aDeadGatewayIsNoHop() throws {
    #expect(try hops(plan()) == [["10.11.16.1", "10.11.16.2"]])
    #expect(try hops(plan(["10.11.16.1"])) == [["10.11.16.2"]])
    // While none answers, all stay.
    #expect(try hops(plan(["10.11.16.1", "10.11.16.2"])).first?.count == 2)
  }

  @Test func aNewGatewayIsNoHopBesideOthers() throws {
    #expect(try hops(plan(isSecondNew: true)) == [["10.11.16.1"]])
    #expect(try hops(plan(["10.11.16.1"], isSecondNew: true)).first?.count == 2)
  }

  @Test func threeQuestionsWithoutAnswerMakeDead() throws {
    let key = GatewayProbes.Key(slice: "blue", gateway: try #require(IPAddress("10.11.16.1")))
    var probes = GatewayProbes()
    probes.expect([key])
    for _ in 0..<3 {
      #expect(probes.ask() == [key])
      #expect(probes.dead.isEmpty)
    }
    _ = probes.ask()
    #expect(probes.dead == ["blue": [key.gateway]])
    probes.answered(key)
    #expect(probes.dead.isEmpty)
  }

  @Test func nothingIsDoneTwice() throws {
    let plan = try plan()
    #expect(
      KernelPlan.commands(desired: plan.routing.items, observed: plan.routing.items, namespace: "s")
        .isEmpty)
    let all = KernelPlan.commands(desired: plan.routing.items, observed: [], namespace: "s")
    #expect(all.first?.arguments.hasPrefix("link add sx-blue netns s mtu 1420") == true)
    #expect(all.first?.isInside == false)
  }

  /// Its routes went with the link, and it takes none until it is up.
  @Test func aDeviceThatIsDownIsMadeAgain() throws {
    let plan = try plan()
    func commands(_ flags: JSON) -> [String] {
      let link: JSON = [
        "ifname": "sx-blue", "mtu": 1420, "flags": flags,
        "linkinfo": ["info_data": ["id": 5, "local": "192.0.2.11"]],
      ]
      let observed = KernelReader.items(
        links: [link], addresses: [], routes: [], neighbours: [], forwarding: [])
      return KernelPlan.commands(desired: plan.routing.items, observed: observed, namespace: "s")
        .map(\.arguments).filter { $0.hasPrefix("link") }
    }
    #expect(commands(["BROADCAST", "UP"]).isEmpty)
    let made = commands(["BROADCAST"])
    #expect(made.first == "link del sx-blue")
    #expect(made.last == "link set sx-blue up")
  }

  @Test func aDeviceKeepsItsRoutesWhenItsMTUChanges() throws {
    var large = try document()
    large.slices[0].tunnelMTU = 8_920
    let wide = NodePlan(large, nodeMTU: 9_000, dead: [:], attachments: [])
    let commands = KernelPlan.commands(
      desired: wide.routing.items, observed: try plan().routing.items, namespace: "s")
    #expect(commands.map(\.arguments) == ["link set sx-blue mtu 8920"] && commands[0].isInside)
  }

  /// A gateway that is asked over another one would seem dead with it.
  @Test func neighboursAreMetStraight() throws {
    let lines = KernelPlan.commands(desired: try plan().routing.items, observed: [], namespace: "s")
      .map(\.arguments)
    let direct = lines.filter { $0.hasSuffix("proto 83 dev sx-blue") }
    #expect(
      direct
        == ["10.11.16.1", "10.11.16.2", "10.11.16.41"].map {
          "route replace \($0)/32 proto 83 dev sx-blue"
        })
    // IPv6 refuses a hop before there is a route to it.
    let behind = try #require(lines.firstIndex { $0.contains("10.11.16.77") })
    #expect(lines.lastIndex { direct.contains($0) }.map { $0 < behind } == true)
  }

  /// A hop that changes is replaced in one step; an obsolete one goes.
  @Test func changesAreSmall() throws {
    let before = try plan().routing.items
    let after = try plan(["10.11.16.1"]).routing.items
    let commands = KernelPlan.commands(desired: after, observed: before, namespace: "s")
    #expect(
      commands.map(\.arguments) == [
        "route replace 10.11.0.0/16 proto 83 via 10.11.16.2 dev sx-blue onlink"
      ])
    let gone = KernelPlan.commands(desired: [], observed: before, namespace: "s")
    #expect(gone.map(\.arguments) == ["link del sx-blue"])
  }

  @Test func aNewWayIsCompleteBeforeTheOldOneGoes() throws {
    func items(_ gateways: [String: String]) throws -> Set<KernelItem> {
      var (out, hops) = (Set<KernelItem>(), [IPAddress]())
      for (inner, outer) in gateways {
        let address = try #require(IPAddress(inner))
        let underlay = try #require(IPAddress(outer))
        let hardware = KernelPlan.hardware(of: underlay)
        out.insert(.neighbour(address, hardware: hardware, device: "sx"))
        out.insert(.forwarding(hardware: hardware, to: underlay, device: "sx"))
        hops.append(address)
      }
      let range = try #require(IPPrefix("10.11.0.0/16"))
      return out.union([.route(range, hops: hops.sorted(), device: "sx")])
    }
    func steps(to gateways: [String: String]) throws -> [String] {
      let before = try items(["10.11.16.1": "10.0.0.1", "10.11.16.2": "10.0.0.2"])
      return KernelPlan.commands(desired: try items(gateways), observed: before, namespace: "s")
        .map { $0.arguments.split(separator: " ").prefix(2).joined(separator: " ") }
    }
    let leaving = try steps(to: ["10.11.16.1": "10.0.0.1"])
    #expect(leaving == ["route replace", "neigh del", "fdb del"])
    let moving = try steps(to: ["10.11.16.1": "10.0.0.1", "10.11.16.2": "10.0.0.3"])
    #expect(moving == ["fdb replace", "neigh replace", "fdb del"])
  }

  @Test func rulesLetPassWhatIsNamedOnly() throws {
    let rules = try plan().rules.script
    #expect(rules.contains("priority 0; policy drop"))
    #expect(rules.contains("10.11.16.78 : 10.100.0.3"))
    #expect(rules.contains("10.11.16.78 . tcp . 80"))
    #expect(rules.contains("size set 1380"))
    #expect(rules.contains("10.11.16.79 . 80 : 192.168.7.4 . 5432"))
    let outside = try #require(IPPrefix("192.168.7.4/32"))
    let host = try plan().hostRules.chains.flatMap(\.rules)
    #expect(host.contains([.from("starling0"), .destination(outside), .masquerade]))
    #expect(rules.contains("iifname \"sx-blue\" goto arriving-blue"))
    #expect(rules.contains("meta nfproto ipv4 meta l4proto != tcp reject"))
    let pod = NodePlan(try document("pod"), nodeMTU: 1400, dead: [:], attachments: [])
    #expect(pod.mtu == ["blue": 1350])
    #expect(pod.rules.script.contains("iifname . ip saddr @pods-blue"))
    #expect(pod.rules.script.contains("10.11.0.0/16 meta l4proto != tcp reject"))
  }

  @Test func brokenDocumentsAreRefused() throws {
    for text in [
      "{}", #"{"underlay":"x","slices":[]}"#, #"{"underlay":"192.0.2.1","slices":[{}]}"#,
      #"{"underlay":"192.0.2.1","role":"x","slices":[]}"#,
    ] {
      let json = try JSON(parsing: text)
      #expect(throws: FieldProblem.self) { try NodeDocument(json) }
    }
  }
}
