import Base
import NodeObjects
import Slices
import Testing

@testable import Nodes

/// The node's cluster has the block 10.11.16.0/20; b has 32.0 and c has 48.0.
@Suite struct NodeFailoverTests {
  private let b = "10.11.32.7:80"
  private let c = "10.11.48.7:80"
  private let own = "10.11.16.78:80"

  private func slice(nodes: Int = 0) throws -> SlicePart {
    let tiers: [JSON] = [b, c, own].map { ["targets": [.string($0)]] }
    let neighbours: [JSON] = (0..<nodes).map {
      [
        "address": .string("10.11.16.\(100 + $0)"), "underlay": .string("192.0.2.\(100 + $0)"),
        "behind": [.string("10.11.17.\($0)/32")],
      ]
    }
    let part: JSON = [
      "name": "blue", "overlay": "service", "cidr": "10.11.0.0/16", "block": "10.11.16.0/20",
      "nodeAddress": "10.11.16.40", "network": 5, "nodes": .array(neighbours),
      "endpoints": [
        [
          "address": "10.11.16.78", "target": "10.100.0.3",
          "ports": [["transport": "TCP", "port": 80]],
        ]
      ],
      "diversions": [
        [
          "clusterIP": "10.96.0.20:80", "transport": "TCP", "permille": 1000,
          "targets": [.string(b)],
        ]
      ],
      "fallbacks": [
        [
          "service": "shop/web", "transport": "TCP", "port": 80, "tiers": .array(tiers),
          "probed": true,
        ]
      ],
    ]
    return try NodeDocument(["role": "node", "underlay": "192.0.2.11", "slices": [part]]).slices[0]
  }

  @Test(arguments: [true, false])
  func aWithdrawnEndpointStaysRedirectedWhileKubeProxyMayHaveIt(isSilent: Bool) throws {
    let answering = ["blue": try blocks(isSilent ? [48] : [32, 48])]
    func plan(_ slice: SlicePart) -> NodeFailover {
      var slices = [slice]
      return NodeFailover(&slices, answering: answering, attachments: [])
    }
    let old = try slice()
    var (new, withdrawn) = (old, WithdrawnChoices())
    let choice = TransportEndpoint(new.fallbacks[0].tiers.removeFirst()[0], .tcp)
    withdrawn.record(from: [old], to: [new], under: plan(old), now: .zero)
    let during = plan(withdrawn.added(to: new))
    #expect(during.targets(for: choice) == (isSilent ? new.fallbacks[0].tiers[0] : nil))
    withdrawn.record(from: [new], to: [new], under: during, now: .zero + .seconds(2))
    let ended = [2, 3].map { withdrawn.expire(now: .zero + .seconds($0)) }
    #expect(ended == [false, isSilent] && withdrawn == WithdrawnChoices())
  }

  private func blocks(_ thirds: [Int]) throws -> AnsweringBlocks {
    AnsweringBlocks(thirds.compactMap { IPPrefix("10.11.\($0).0/20") }, in: try slice())
  }

  /// Returns what takes the place of b's endpoint, and the share that stays diverted.
  private func outcome(answering thirds: [Int]?, failing: [String] = []) throws -> String {
    var slices = [try slice()]
    let failover = NodeFailover(
      &slices, answering: try thirds.map { ["blue": try blocks($0)] } ?? [:],
      failing: Set(failing.compactMap { IPEndpoint($0) }), attachments: [])
    let targets = failover.targets(for: .init(try #require(IPEndpoint(b)), .tcp))
    return "\(targets?.map(\.description).joined() ?? "itself") \(slices[0].diversions[0].permille)"
  }

  @Test func theFirstTierThatAnswersTakesOver() throws {
    #expect(try outcome(answering: [32, 48]) == "itself 1000")
    #expect(try outcome(answering: [48]) == "\(c) 1000")
    #expect(try outcome(answering: []) == "10.100.0.3:80 0")
  }

  /// The document may be older than the Service's first Pod, which only kube-proxy knows then.
  @Test(arguments: [TransportProtocol.tcp, .udp], [false, true])
  func silentTargetsComeAfterKubeProxyUnlessExclusive(
    transport: TransportProtocol, isExclusive: Bool
  ) throws {
    var slices = [try slice()]
    var diversion = slices[0].diversions[0]
    (diversion.transport, diversion.isAfterProxy) = (transport, true)
    diversion.isExclusive = isExclusive
    (slices[0].diversions, slices[0].fallbacks) = ([diversion], [])
    let failover = NodeFailover(&slices, answering: ["blue": try blocks([])], attachments: [])
    diversion.permille = isExclusive ? 1_000 : 0
    #expect(slices[0].diversions == [diversion])
    let endsFlows = transport == .udp && !isExclusive
    #expect(failover.dropped == (endsFlows ? [diversion.clusterIP: Set(diversion.targets)] : [:]))
  }

  @Test func aFailingEndpointCountsAsSilent() throws {
    #expect(try outcome(answering: nil, failing: [b]) == "\(c) 1000")
    #expect(try outcome(answering: [32], failing: [b]) == "10.100.0.3:80 0")
  }

  @Test func eachFamilyOfADualStackSliceRedirectsOnlyItsOwnEndpoints() throws {
    let other = try #require(IPEndpoint("[fd00::a0b:2007]:80"))
    var slices = [try slice()]
    slices[0].fallbacks[0].tiers[0].append(other)
    #expect(
      NodeFailover(&slices, answering: [:], failing: [other], attachments: []) == NodeFailover())
  }

  /// Returns the suspects after two rounds in which three endpoints left calls unanswered, and the one that may be probed.
  private func suspects() throws -> (SuspectEndpoints, IPEndpoint) {
    var out = SuspectEndpoints()
    out.expect([try slice()])
    let called = Set([b, own, "10.11.32.9:80"].compactMap { IPEndpoint($0) })
    for _ in 0..<2 {
      #expect(out.isIdle)
      out.update(waiting: called, answered: [], results: ProbeResults(), answering: [:])
    }
    return (out, try #require(IPEndpoint(b)))
  }

  @Test func onlyRemoteEndpointsOfAFallbackAreProbed() throws {
    let (suspects, endpoint) = try suspects()
    #expect(suspects.probes.map(\.name) == [endpoint] && suspects.failing.isEmpty)
  }

  @Test(arguments: ["a call", "a probe", "a silent cluster", "the leader"])
  func aSuspectFailsByItsProbesUntilItIsCleared(by cause: String) throws {
    var (suspects, endpoint) = try suspects()
    var results = ProbeResults()
    results.outcomes[endpoint] = .unanswered
    suspects.update(waiting: [], answered: [], results: results, answering: [:])
    #expect(suspects.failing == [endpoint])
    var part = try slice()
    part.fallbacks[0].isProbed = cause != "the leader"
    suspects.expect([part])
    if cause == "a probe" { results.outcomes[endpoint] = .answered }
    suspects.update(
      waiting: [], answered: cause == "a call" ? [endpoint] : [], results: results,
      answering: ["blue": try blocks(cause == "a silent cluster" ? [] : [32])])
    #expect(suspects.failing.isEmpty && suspects.isIdle)
  }

  @Test func withoutWordOfTheGatewaysNothingChanges() throws {
    #expect(try outcome(answering: nil) == "itself 1000")
  }

  @Test func aClusterAnswersIfAnyLiveGatewayReachesIt() throws {
    let keys = [1, 2].map { GatewayProbes.Key(slice: "blue", gateway: IPAddress(v4: $0)) }
    var probes = GatewayProbes()
    probes.expect(keys, in: ["blue"])
    probes.told(try blocks([32]), by: keys[0])
    #expect(probes.answering.isEmpty)
    let heard = AnsweringBlocks(payload: try blocks([48]).payload[...])
    probes.told(try #require(heard), by: keys[1])
    #expect(try probes.answering == ["blue": blocks([32, 48])])
    for _ in 0..<5 {
      _ = probes.ask()
      probes.answered(keys[1])
    }
    #expect(try probes.answering == ["blue": blocks([48])])
  }

  @Test(arguments: [[1], [], [2]] as [[UInt32]])
  func aLostClusterStaysLostWhenTheGatewaysStop(listed: [UInt32]) throws {
    func key(_ number: UInt32) -> GatewayProbes.Key {
      GatewayProbes.Key(slice: "blue", gateway: IPAddress(v4: number))
    }
    var probes = GatewayProbes()
    probes.expect([key(1)], in: ["blue"])
    probes.told(try blocks([48]), by: key(1))
    probes.answered(key(1))
    _ = probes.ask()
    probes.expect(listed.map(key), in: ["blue"])
    while probes.stranded.isEmpty {
      #expect(try probes.answering == ["blue": blocks([48])])
      _ = probes.ask()
    }
    probes.expect([key(3)], in: ["blue"])
    #expect(probes.answering == ["blue": AnsweringBlocks()])
  }

  @Test func aLostClusterStaysLostWhileANewGatewayStarts() throws {
    let keys = [1, 2].map { GatewayProbes.Key(slice: "blue", gateway: IPAddress(v4: $0)) }
    var probes = GatewayProbes()
    probes.expect([keys[0]], in: ["blue"])
    probes.told(try blocks([48]), by: keys[0])
    _ = probes.ask()
    probes.expect(keys, in: ["blue"])
    for _ in 0..<GatewayProbes.strandingLimit {
      #expect(try probes.answering == ["blue": blocks([48])])
      _ = probes.ask()
      for key in keys { probes.answered(key) }
    }
    // It still reports nothing, as a gateway of an earlier release does.
    #expect(probes.answering.isEmpty)
  }

  @Test func aNodeThatDoesNotKnowANewGatewayYetIsNotLost() throws {
    var probes = NodeProbes()
    let part = try slice(nodes: 6)
    probes.expect([part])
    for _ in 0..<100 {
      probes.ask { _ in true }
      for node in part.nodes.dropFirst() { probes.answered(node.address) }
    }
    #expect(probes.lost().isEmpty)
  }

  @Test(arguments: [(0, 0), (1, 1), (4, 4), (5, 0)])
  func aGatewayNamesLostNodesUnlessItMissesMost(silent: Int, named: Int) throws {
    var probes = NodeProbes()
    let part = try slice(nodes: 6)
    probes.expect([part])
    for round in 0..<6 {
      probes.ask { _ in true }
      for node in part.nodes.dropFirst(round == 0 ? 0 : silent) { probes.answered(node.address) }
    }
    #expect(probes.lost()["blue"] ?? [] == part.nodes.prefix(named).map(\.underlay))
  }
}
