import Base
import Kubernetes
import Operator
import Slices
import Testing

@testable import Fixtures

/// Services from public bug reports of this field, through whole peers and their API servers.
@Suite(.serialized, .adapter) struct KubernetesServiceTests {
  /// Two Pods have other names for one port number, and a third has another number for the same name, as in a rollout.
  @Test(arguments: KubernetesLab.Servers.available)
  func eachPodIsReachedAtItsOwnPorts(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      let long = "tcp-prometheus-servicemonitor"
      let ports: JSON = [
        ["name": "web", "port": 80, "targetPort": "http", "protocol": "TCP"],
        ["name": .string(long), "port": 81, "targetPort": "admin", "protocol": "TCP"],
      ]
      try await lab.apply(.services, "web", ["spec": ["ports": ports]], in: 0)
      let pods: [(String, Int64)] = [("web", 3000), (long, 3000), ("web", 9090)]
      for (index, (name, port)) in pods.enumerated() {
        let endpoint: JSON = [
          "addresses": [.string("192.168.0.\(index + 1)")], "hostname": .string("pod-\(index)"),
          "conditions": ["ready": true],
        ]
        try await lab.apply(
          .endpointSlices, "web-\(index)", labels: [ObjectNames.serviceName: "web"],
          [
            "addressType": "IPv4", "endpoints": [endpoint],
            "ports": [["name": .string(name), "port": .integer(port), "protocol": "TCP"]],
          ], in: 0)
      }
      try await lab.export("web", in: 0)
      let expected = ["pod-0 web=3000", "pod-1 \(long)=3000", "pod-2 web=9090"]
      for index in 0..<2 {
        #expect(
          try await eventually {
            try await lab.slices(of: "web", in: index).map(Self.podsAndPorts).sorted() == expected
          })
      }
    }
  }

  private static func podsAndPorts(_ slice: KubernetesObject) -> String {
    let pods = (slice.json["endpoints"]?.array ?? []).compactMap { $0["hostname"]?.string }
    let ports = (slice.json["ports"]?.array ?? []).map {
      "\($0["name"]?.string ?? "")=\($0["port"]?.integer ?? 0)"
    }
    return (pods + ports).joined(separator: " ")
  }

  @Test(arguments: KubernetesLab.Servers.available)
  func namesThatJoinAlikeMakeTwoObjects(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers, names: ["eu-west", "west"]) { lab in
      let services = ["web", "web-eu"]
      for (index, service) in services.enumerated() {
        try await lab.service(service, in: index)
        try await lab.export(service, in: index)
      }
      for index in 0..<2 {
        #expect(
          try await eventually {
            var slices: [KubernetesObject] = []
            for service in services { slices += try await lab.slices(of: service, in: index) }
            return slices.map { $0.labels[MCS.sourceClusterLabel] } == ["eu-west", "west"]
              && slices[0].name != slices[1].name
          })
      }
    }
  }

  @Test(arguments: KubernetesLab.Servers.available)
  func aLocalTrafficPolicyDropsNoTraffic(_ servers: KubernetesLab.Servers) async throws {
    try await KubernetesLab.with(servers) { lab in
      let derived = ServiceName(namespace: lab.namespace, name: "web").derivedName
      // The second cluster uses remote Pods until it has its own.
      for exporter in 0..<2 {
        try await lab.service("web", spec: ["internalTrafficPolicy": "Local"], in: exporter)
        try await lab.export("web", in: exporter)
        #expect(
          try await eventually {
            let used = try await lab.slices(of: "web", in: 1).filter {
              $0.labels[ObjectNames.serviceName] == derived
                && $0.json["endpoints"]?.array?.count == 1
            }
            guard let service = try await lab.get(.services, derived, in: 1) else { return false }
            return used.map { $0.labels[MCS.sourceClusterLabel] } == ["c\(exporter)"]
              && service.spec["internalTrafficPolicy"] != "Local"
          })
      }
    }
  }
}
