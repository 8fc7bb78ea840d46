import Base
import Slices
import Testing

/// Cluster a has a terminating Pod that answers, and b an endpoint that probes speak against.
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
}
