import Base
import Slices
import Testing

/// The choice of cluster a if no exporter is in good health.
@Suite struct LastResortTests {
  @Test(arguments: [(EndpointHealth.answering, "b"), (.recovering, "b"), (.failing, "a")])
  func aTerminatingPodComesOnlyBeforeAFailingEndpoint(health: EndpointHealth, expected: String)
    throws
  {
    let name = ServiceName(namespace: "shop", name: "web")
    var other = ServiceEndpoint(address: IPAddress(v4: 2))
    other.health = health
    let exports = [
      ServiceExport(
        cluster: "a", service: name,
        endpoints: [ServiceEndpoint(address: IPAddress(v4: 1), isTerminating: true)]),
      ServiceExport(cluster: "b", service: name, endpoints: [other]),
    ]
    let selection = EndpointSelection(
      try #require(ServiceImport(merging: exports)), in: SliceView(name: "blue"),
      reachability: Reachability(local: "a", reachable: ["b"]))
    #expect(selection.clusters == [expected])
  }

  @Test(arguments: [
    (TrafficPolicy(weights: ["a": 1, "b": 9]), ["a"]),
    (TrafficPolicy(order: [.rest]), ["a"]),
    (TrafficPolicy(order: [.local, .rest]), ["a"]),
    (TrafficPolicy(order: [.cluster("b"), .local]), ["a"]),
    (TrafficPolicy(weights: ["b": 1, "c": 1]), ["a"]),
    (TrafficPolicy(order: [.remote]), ["b", "c"]),
  ])
  func localTerminatingPodsShareWithNoRemoteOnes(policy: TrafficPolicy, expected: [String]) throws {
    let name = ServiceName(namespace: "shop", name: "web")
    var slice = SliceView(name: "blue")
    slice.traffic.policies = [policy]
    slice.traffic.policies[0].services = ["shop/web"]
    var reachability = Reachability(local: "a", reachable: ["b", "c"])
    reachability.capacities[name] = ["a": Capacity(usual: 6, steady: 0)]
    func select(_ type: ServiceType = .clusterSetIP, isTerminating: Bool) throws
      -> EndpointSelection
    {
      let exports = ["a", "b", "c"].map { cluster in
        ServiceExport(
          cluster: cluster, service: name, type: type,
          endpoints: [1, 2].map {
            ServiceEndpoint(address: IPAddress(v4: $0), isTerminating: isTerminating)
          })
      }
      return EndpointSelection(
        try #require(ServiceImport(merging: exports)), in: slice, reachability: reachability)
    }
    #expect(try select(isTerminating: false).clusters.contains("b"))
    let selection = try select(isTerminating: true)
    #expect(selection.clusters == expected)
    #expect(selection.shares.allSatisfy { $0.count == 2 })
    #expect(selection.shares.allSatisfy { $0.cluster != "a" || $0.reason == "local, terminating" })
    #expect(try select(.headless, isTerminating: true).clusters.contains("b"))
  }

  @Test func aFlappingEndpointDoesNotDisplaceADemotedCluster() throws {
    let name = ServiceName(namespace: "shop", name: "web")
    var flapping = ServiceEndpoint(address: IPAddress(v4: 2))
    flapping.health = .recovering
    let exports = [
      ServiceExport(cluster: "b", service: name, endpoints: [.init(address: IPAddress(v4: 1))]),
      ServiceExport(cluster: "c", service: name, endpoints: [flapping]),
    ]
    var reachability = Reachability(local: "a", reachable: ["b", "c"])
    reachability.demoted = ["b"]
    let selection = EndpointSelection(
      try #require(ServiceImport(merging: exports)), in: SliceView(name: "blue"),
      reachability: reachability)
    #expect(selection.clusters == ["b"])
  }
}
