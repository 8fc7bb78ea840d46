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
