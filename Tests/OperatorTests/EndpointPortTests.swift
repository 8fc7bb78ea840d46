import Base
import Kubernetes
import Operator
import Slices
import Testing

@Suite("Ports of endpoints")
struct EndpointPortTests {
  /// Two Pods of one Service have other ports behind the same number, so each port leads only to the Pod that has it.
  @Test func eachEndpointHasItsOwnPorts() throws {
    var world = try MCSWorld()
    world.export(
      "web", in: "b",
      ports: [
        ["name": "web", "port": 80, "targetPort": "http"],
        ["name": "admin", "port": 81, "targetPort": "admin"],
      ])
    func slice(_ name: String, _ address: String, _ ports: JSON) {
      world.put(
        .endpointSlices, "shop", name, labels: [ObjectNames.serviceName: "web"],
        [
          "addressType": "IPv4", "ports": ports,
          "endpoints": [
            [
              "addresses": [.string(address)], "hostname": .string(name),
              "conditions": ["ready": true],
            ]
          ],
        ], in: "b")
    }
    world.remove(.endpointSlices, "web-x", in: "b")
    slice("web-1", "192.168.0.1", [["name": "web", "port": 3000, "protocol": "TCP"]])
    slice("web-2", "192.168.0.2", [["name": "admin", "port": 3000, "protocol": "TCP"]])
    slice("web-3", "192.168.0.3", [["name": "web", "port": 9090, "protocol": "TCP"]])
    world.settle()
    for cluster in ["a", "b"] {
      let found = world.slices(of: "web", in: cluster).map { slice in
        let pods = (slice.json["endpoints"]?.array ?? []).compactMap { $0["hostname"]?.string }
        let ports = (slice.json["ports"]?.array ?? []).map {
          "\($0["name"]?.string ?? "")=\($0["port"]?.integer ?? 0)"
        }
        return (pods + ports).joined(separator: " ")
      }
      #expect(
        found.sorted() == ["web-1 web=3000", "web-2 admin=3000", "web-3 web=9090"], "\(cluster)")
    }
  }

  /// Only the exporter's nodes have endpoints of their own. Elsewhere the policy would leave none, so the derived Service
  /// does not take it over.
  @Test func aLocalTrafficPolicyLeavesAnImportItsEndpoints() throws {
    var world = try MCSWorld()
    world.export("web", in: "b", spec: ["internalTrafficPolicy": "Local"])
    world.settle()
    let service = ServiceName(namespace: "shop", name: "web")
    let derived = world[.services, service.derivedName, in: "a"]
    #expect(derived != nil && derived?.spec["internalTrafficPolicy"] == nil)
    #expect(world[.serviceImports, "web", in: "a"]?.spec["internalTrafficPolicy"] == "Local")
  }
}
