internal import Base
internal import Kubernetes

/// How a borrowed endpoint appears in the EndpointSlices. The sources are in kubernetes/kubernetes, `pkg/proxy`.
enum BorrowedListing: Comparable {
  /// Only its object exists, which shows that another cluster could take over.
  case withheld
  /// kube-proxy ignores it. `ReserveKeeper` can make it ready without a peer.
  case dormant
  /// kube-proxy never chooses it, and keeps its UDP flows. It ends each flow whose endpoint is not listed as serving
  /// (`CleanStaleEntries` in `conntrack/cleanup.go`).
  case flowsOnly
  /// kube-proxy uses it, together with terminating Pods, once the Service has no ready endpoint (`CategorizeEndpoints` in
  /// `topology.go`).
  /// Calico's eBPF mode ignores it, according to its sources.
  case serving
  case ready

  var conditions: JSON {
    .object([
      "ready": .bool(self == .ready), "serving": .bool(self > .dormant),
      // Envoy Gateway ignores `ready` if both others are set (`getIREndpointsFromEndpointSlice`).
      "terminating": self == .flowsOnly ? nil : .bool(self != .ready),
    ])
  }
}

extension K8s.EndpointSlice {
  /// kube-proxy does not watch an EndpointSlice with this label, whatever its Service is (kubernetes/kubernetes,
  /// `noHeadlessEndpoints` in `cmd/kube-proxy/app/server.go`). Programs that also serve headless Services have to read it.
  static let hidingLabel = "service.kubernetes.io/headless"
  /// Marks the copy of hidden endpoints by which kube-proxy keeps their UDP flows.
  static let flowsLabel = "starling.dev/holds-flows"

  var isHiddenFromProxy: Bool { labels[Self.hidingLabel] != nil }
}
