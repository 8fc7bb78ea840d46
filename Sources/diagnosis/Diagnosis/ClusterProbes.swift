public import Base
public import Kubernetes
internal import Slices

/// The results of a peer's requests to its own Kubernetes cluster. A request that was not made leaves the default.
public struct ClusterProbes: Sendable {
  /// Selects the namespaces of slices that a Flux Kustomization deploys.
  public static let fluxSelector = "\(NamespaceLabels.name),\(GitOpsTool.kustomizationLabel)"
  /// kube-proxy's health port.
  public static let kubeProxyPort: UInt16 = 10256

  public var hasOpenWatch = true
  /// The watches that fail now.
  public var watchFailures: [ResourceType: WatchFailure] = [:]
  public var now = Instant.zero
  /// The access reviews that the API server answered.
  public var reviews: [(right: String, isAllowed: Bool)]?
  /// The answer of the Pods' resolver for the zone of the ClusterSet.
  public var zone: ProbeResult?
  /// The first reverse zone of a slice that the Pods' resolver does not forward to the peers.
  public var missingZone: String?
  public var kubeProxies: [(node: String, contact: Silence.Contact)] = []
  /// The namespaces of `fluxSelector`, with their managed fields.
  public var fluxNamespaces: [JSON] = []

  /// What no node can make up for while no leader writes.
  static let staleImports =
    "the cluster's clients can get remote Pods that have gone, above all with UDP and headless Services"

  public init() {}

  public var findings: [Finding] {
    var out: [Finding] = []
    if reviews?.isEmpty ?? !hasOpenWatch {
      let cause = reviews == nil ? "no watch is open" : "it does not answer"
      out.append(
        Finding(
          .apiServerUnreachable, "apiserver",
          "\(cause); if no other peer reaches it, \(Self.staleImports), and a Service that gets its first Pod can refuse some clients outside of the slice"
        ))
    }
    let lasting = watchFailures.filter { now - $0.value.since >= WatchFailure.patience }
    // If the API server is unreachable, all watches fail for that reason.
    for (type, failure) in lasting.sorted(by: { $0.key < $1.key }) where out.isEmpty || hasOpenWatch
    {
      out.append(
        Finding(
          .watchFailing, "watch/\(type.plural)",
          "\(failure.reason); the peer misses changes of this type, so no change counts as in force"
        ))
    }
    if let missing = reviews?.filter({ !$0.isAllowed }).map(\.right), !missing.isEmpty {
      out.append(
        Finding(
          .rightsMissing, "serviceaccount/starling", "it may not \(missing.joined(separator: ", "))"
        ))
    }
    if let zone, zone.outcome != .passed {
      out.append(Finding(.clusterDNSNotForwarding, "zone/clusterset.local", zone.detail))
    } else if let missingZone {
      out.append(
        Finding(
          .reverseZoneMissing, "zone/\(missingZone)",
          "the cluster's DNS does not give the peers' answers, so reverse lookups of other clusters' Pods fail"
        ))
    }
    // Some CNIs replace kube-proxy, so a port that is closed on all nodes says nothing.
    if kubeProxies.contains(where: { $0.contact == .accepted }) {
      out += kubeProxies.filter { $0.contact == .refused }.map {
        Finding(.kubeProxyDown, "node/\($0.node)", "port \(Self.kubeProxyPort) is closed")
      }
    }
    for metadata in fluxNamespaces.compactMap({ $0["metadata"] })
    where metadata["deletionTimestamp"] == nil {
      let labels = (metadata["labels"]?.members ?? []).map(\.name).filter {
        [ObjectNames.slice, ObjectNames.span].contains($0) || $0.hasPrefix(ObjectNames.standInWish)
      }
      for label in labels
      where GitOpsTool.fluxRemoves(label: label, from: metadata) {
        out.append(
          Finding(
            .labelNotInGit, "namespace/\(metadata["name"]?.string ?? "")",
            "kubectl set its label \(label), which Flux removes at its next run"))
      }
    }
    return out
  }
}
