import Base
import Planning
import Replication
import Slices
import Testing

/// What `plan` says of policies for shop/web, which a and b export with two endpoints each.
@Suite struct DeliveryWarningTests {
  private func notes(_ policy: [String: Value], obstacle: PolicyObstacle? = nil) throws -> [String]
  {
    var world = World(clusters: ["a", "b"])
    var spec: [String: Value] = [
      "cidr": "10.11.0.0/16", "dns": ["ordinaryNames": true],
      "members": [
        ["cluster": "a", "namespaces": ["shop"]], ["cluster": "b", "namespaces": ["shop"]],
      ],
    ]
    try world.apply(SliceManifest(document(.map(fields: spec))))
    for cluster in ["a", "b"] {
      let block = try #require(world.view.slices["blue"]?.member(cluster)?.block)
      var export = ServiceExport(
        cluster: cluster, service: ServiceName(namespace: "shop", name: "web"),
        ports: [ServicePort(port: 80)])
      export.obstacle = cluster == "a" ? obstacle : nil
      let endpoints = [block.address(at: 40), block.address(at: 41)].compactMap { $0 }.map {
        ServiceEndpoint(address: $0)
      }
      let path = "slice/blue/export/\(cluster)/shop/web"
      world.set(path, export.value, in: .slice("blue"))
      world.set("\(path)/0", ExportShard(endpoints: endpoints).value, in: .slice("blue"))
    }
    spec["traffic"] = [
      "policies": [.map(fields: policy.merging(["services": ["shop/web"]]) { $1 })]
    ]
    let plan = try SlicePlan(applying: SliceManifest(document(.map(fields: spec))), to: world.table)
    return plan.notes.filter { $0.contains("web") }
  }

  @Test func itPrintsTheSharesThatKubeProxyAndDNSGive() throws {
    let found = try notes(["weights": ["a": 99, "b": 1]])
    #expect(
      found.count == 1
        && found[0].hasPrefix("shop/web gets a 67%, b 33% where kube-proxy or DNS chooses"))
    #expect(try notes(["weights": ["a": 50, "b": 50]]) == [])
  }

  @Test func itNamesAServiceWhoseClientsStayAndTheNameThatWorks() throws {
    let expected = PolicyObstacle.translatedFirst.warning(
      about: ServiceName(namespace: "shop", name: "web"), in: "a")
    for policy: [String: Value] in [
      ["order": ["cluster/b"]], ["order": ["cluster/b", "local"]], ["weights": ["a": 1, "b": 1]],
    ] {
      #expect(try notes(policy, obstacle: .translatedFirst) == [expected])
      #expect(try notes(policy) == [])
    }
    #expect(try notes(["order": ["local", "rest"]], obstacle: .translatedFirst) == [])
  }
}
