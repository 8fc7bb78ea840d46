import Base
import NodeObjects
import Slices
import Testing

@testable import Nodes

@Suite struct PodAddressesTests {
  private let address = IPAddress(v4: 0x0a64_0002)
  private var pods = PodAddresses()

  private mutating func update(
    _ links: PodAddresses.Links, at seconds: Int = 0, confirmed: JSON? = [], isListed: Bool = true
  ) throws {
    let part: JSON = [
      "name": "blue", "overlay": "service", "cidr": "10.11.0.0/16", "block": "10.11.16.0/20",
      "nodeAddress": "10.11.16.40", "network": 5, "sources": isListed ? ["10.100.0.2"] : [],
    ]
    let json = JSON.object([
      "underlay": "192.0.2.11", "slices": [part], "confirmedAddresses": confirmed,
    ])
    pods.update(try NodeDocument(json), links: links, now: .zero + .seconds(seconds))
  }

  @Test mutating func anAddressEndsWithItsLinkAndReturnsWhenAPeerConfirms() throws {
    try update(["1": [address]])
    #expect(pods.ended == [])
    try update([:], at: 1)
    #expect(pods.ended == [address] && pods.reused == [])
    try update(["2": [address]], at: 2)
    #expect(pods.ended == [address] && pods.reused == [])
    try update(["2": [address]], at: 4)
    #expect(pods.ended == [address] && pods.reused == ["10.100.0.2 2"])
    // The confirmation is for one Pod.
    try update(["3": [address]], at: 5, confirmed: ["10.100.0.2 2"])
    #expect(pods.ended == [address])
    try update(["3": [address]], at: 8, confirmed: ["10.100.0.2 3"])
    #expect(pods.ended == [] && pods.reused == [])
    try update(["3": [address]], at: 9)
    #expect(pods.ended == [])
  }

  @Test mutating func anAddressThatTheDocumentHadDroppedNeedsNoConfirmation() throws {
    try update(["1": [address]])
    try update([:], isListed: false)
    try update(["2": [address]])
    #expect(pods.ended == [])
  }

  @Test mutating func aPodThatEndedDuringARestartIsNoticed() throws {
    try update(["1": [address]])
    pods = PodAddresses(pods.json)
    try update(["2": [address]])
    #expect(pods.ended == [address])
  }

  @Test mutating func aPodThatEndedBeforeItsDocumentCameLeavesNoRights() throws {
    try update([:], at: 0)
    try update([:], at: 60)
    #expect(pods.ended == [] && pods.reused == [])
    try update(["2": [address]], at: 61)
    #expect(pods.ended == [address])
  }

  @Test mutating func aNextPodWhoseLinkShowsNoAddressIsConfirmedToo() throws {
    try update(["1": [address]])
    try update(["2": []], at: 1)
    try update(["2": []], at: 5)
    #expect(pods.ended == [address] && pods.reused == [])
    try update(["2": []], at: 11)
    try update(["2": []], at: 12, confirmed: .array(pods.reused.map(JSON.string)))
    #expect(pods.ended == [] && pods.reused == [])
  }

  @Test mutating func nothingEndsWithoutProofOrUnderAnOlderPeer() throws {
    // A listing of the addresses can fail.
    try update(["1": [address]])
    try update(["1": []])
    #expect(pods.ended == [])
    try update(["2": [address]], confirmed: nil)
    #expect(pods.ended == [])
  }
}

@Suite struct TranslationProbeTests {
  @Test func onlyProofChangesTheResultAndUnseenProbesBecomeRare() {
    var probe = TranslationProbe()
    func pause(after outcome: TranslationProbe.Outcome?, times: Int = 1) -> Duration {
      for _ in 0..<times { probe.record(outcome, now: .zero) }
      return probe.due - .zero
    }
    #expect(pause(after: nil, times: 9) == .seconds(4) && probe.seesClusterIPs == nil)
    #expect(pause(after: .seen, times: 9) == .seconds(4) && probe.seesClusterIPs == true)
    #expect(pause(after: .unanswered, times: 20) == .seconds(256) && probe.seesClusterIPs == true)
    #expect(pause(after: .bypassed) == .zero && probe.seesClusterIPs == true)
    #expect(pause(after: .seen) == .seconds(4))
    #expect(pause(after: .bypassed) == .zero && probe.seesClusterIPs == true)
    #expect(pause(after: .bypassed) == .seconds(8) && probe.seesClusterIPs == false)
    #expect(pause(after: .bypassed, times: 20) == .seconds(256))
  }
}

@Suite struct ClusterWeightsTests {
  @Test(arguments: [(990, 10), (500, 500)]) func aSampleKeepsEachClustersShare(
    first: Int, second: Int
  ) throws {
    let blocks = try ["10.11.32.0/20", "10.11.48.0/20"].map { try #require(IPPrefix($0)) }
    let targets = try zip(blocks, [3, 900]).flatMap { block, count in
      try (1...count).map { IPEndpoint(try #require(block.address(at: .init($0))), port: 80) }
    }
    var diversion = NodeDiversion(
      service: nil, clusterIP: IPEndpoint(IPAddress(v4: 1), port: 80), transport: .tcp,
      permille: 1_000,
      sessions: Sessions(), targets: targets, local: [])
    diversion.weights = ClusterWeights(
      zip(blocks, [first, second]).map { .init(ranges: [$0], weight: $1) })
    let sample = try NodeDiversion(diversion.sample(NodeDiversion.endpointLimit, for: "node").json)
    let parts = sample.weights.parts(of: sample.targets)
    let share = parts.reduce(0) { $0 + (blocks[0].contains($1.target.address) ? $1.part : 0) }
    #expect(sample.targets.count <= NodeDiversion.endpointLimit)
    #expect(abs(1_000 * share / parts.reduce(0) { $0 + $1.part } - first) <= 1)
  }
}
