import Base
import Slices
import Testing

/// The choice of cluster a among exporters, of which b is demoted.
@Suite struct DemotionTests {
  private var slice = SliceView(name: "blue")
  private var reachability = Reachability(local: "a", reachable: ["b", "c"])

  init() { reachability.demoted = ["b"] }

  private func select(_ exporters: String..., affinity: EndpointAffinity? = nil) throws
    -> EndpointSelection
  {
    let exports = exporters.enumerated().map { number, cluster in
      ServiceExport(
        cluster: cluster, service: ServiceName(namespace: "shop", name: "web"), affinity: affinity,
        endpoints: [ServiceEndpoint(address: IPAddress(v4: 0x0a00_0001 + UInt32(number)))])
    }
    return EndpointSelection(
      try #require(ServiceImport(merging: exports)), in: slice, reachability: reachability)
  }

  @Test(arguments: [
    TrafficPolicy(services: ["*"], order: [.rest]),
    TrafficPolicy(services: ["*"], order: [.cluster("b"), .cluster("c")]),
    TrafficPolicy(services: ["*"], weights: ["b": 90, "c": 10]),
    TrafficPolicy(services: ["*"], weights: ["b": 100]),
  ])
  mutating func itComesLastInEveryPolicy(policy: TrafficPolicy) throws {
    slice.traffic.policies = [policy]
    #expect(try select("b", "c").clusters == ["c"])
    #expect(try select("b").clusters == ["b"])
  }

  @Test func itComesLastWithAnAffinity() throws {
    #expect(try select("a", "b", affinity: .remote).clusters == ["a"])
  }

  @Test mutating func aClusterOutsideOfThePolicyIsNoSubstitute() throws {
    slice.traffic.policies = [TrafficPolicy(services: ["*"], order: [.cluster("b")])]
    #expect(try select("b", "c").clusters == ["b"])
  }

  @Test mutating func aDrainedClusterIsNoSubstituteAndStaysDrained() throws {
    reachability.drained = ["c"]
    #expect(try select("b", "c").clusters == ["b"])
    reachability.drained = ["b"]
    #expect(try select("b").clusters == [])
  }

  @Test mutating func anUnreachableClusterIsNoSubstitute() throws {
    slice.dns.keepLast = true
    reachability.reachable = ["b"]
    #expect(try select("b", "c").clusters == ["b"])
    reachability.reachable = []
    #expect(try select("b", "c").clusters == ["b", "c"])
  }

  @Test func theReasonSaysSo() throws {
    #expect(
      try select("b", "c").evenSplit.summary == [
        "c 100% (remote)", "b 0% (its peers are not heard)",
      ])
    #expect(
      try select("b").evenSplit.summary == ["b 100% (remote, last resort: its peers are not heard)"]
    )
  }
}
