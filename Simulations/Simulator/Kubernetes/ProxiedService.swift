internal import Base
internal import Kubernetes

/// What kube-proxy makes of a Service with one port. The sources are in kubernetes/kubernetes, `pkg/proxy`.
struct ProxiedService: Equatable, CustomStringConvertible {
  var name: String
  /// `nil` for a headless Service, whose clients get `backends` from the cluster's DNS.
  var clusterIP: IPAddress?
  /// The endpoints that get new connections, at the ClusterIP and at the node port.
  var backends: [IPAddress]
  /// The endpoints whose UDP flows are kept (`CleanStaleEntries` in `conntrack/cleanup.go`).
  var serving: Set<IPAddress>

  /// Returns the Services of a namespace, ascending by name.
  static func all(in namespace: String, of server: SimulatedAPIServer) -> [ProxiedService] {
    let slices = Dictionary(
      grouping: server.all(.endpointSlices).filter { $0.namespace == namespace }
    ) { $0.metadata.at("labels", "kubernetes.io/service-name")?.string }
    return server.all(.services).filter { $0.namespace == namespace }.map {
      ProxiedService($0, slices[$0.name] ?? [])
    }
  }

  private init(_ service: KubernetesObject, _ slices: [KubernetesObject]) {
    name = service.name
    clusterIP = service.spec["clusterIP"]?.address
    // `endpointslicecache.go`: ports match by name and protocol, and an absent `ready` or `serving` is true.
    let port = service.spec["ports"]?.array?.first
    // `cmd/kube-proxy/app/server.go`: its watch leaves out the objects with this label.
    let watched =
      clusterIP == nil
      ? slices : slices.filter { $0.labels["service.kubernetes.io/headless"] == nil }
    let endpoints = watched.filter { slice in
      (slice.json["ports"]?.array ?? []).contains {
        $0["name"] == port?["name"] && $0["protocol"] == port?["protocol"]
      }
    }.flatMap { $0.json["endpoints"]?.array ?? [] }
    func addresses(where holds: (JSON) -> Bool) -> Set<IPAddress> {
      Set(
        endpoints.filter { holds($0["conditions"] ?? .empty) }
          .compactMap { $0["addresses"]?.array?.first?.address })
    }
    serving = addresses { $0["serving"] != false }
    // `CategorizeEndpoints` in `topology.go`. The cluster's DNS has no such fallback.
    let ready = addresses { $0["ready"] != false }
    let draining = addresses { $0["serving"] != false && $0["terminating"] == true }
    backends = (ready.isEmpty && clusterIP != nil ? draining : ready).sorted()
  }

  var description: String { "\(name) \(clusterIP.map { "\($0) " } ?? "")\(backends)" }
}
