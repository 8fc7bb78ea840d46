internal import Base
internal import Replication
internal import Slices

extension SliceManifest {
  private static let deliveryWarningLimit = 16

  /// Names the services whose clients would get other shares than the manifest's policies ask for.
  func deliveryWarnings(in source: some RegisterSource) -> [String] {
    guard !traffic.policies.isEmpty else { return [] }
    var slice = SliceView(name: name, network: network)
    (slice.traffic, slice.dns) = (traffic, dns)
    let all = services(in: source).flatMap { service in
      traffic.policy(for: service).map { Self.warnings(about: service, $0, in: slice) } ?? []
    }
    let more = all.count - Self.deliveryWarningLimit
    return all.prefix(Self.deliveryWarningLimit)
      + (more > 0 ? ["and \(more) more of this kind"] : [])
  }

  private static func warnings(
    about service: ServiceImport, _ policy: TrafficPolicy, in slice: SliceView
  )
    -> [String]
  {
    func selection(for cluster: String) -> EndpointSelection {
      EndpointSelection(
        service, in: slice,
        reachability: Reachability(local: cluster, reachable: Set(service.clusters)))
    }
    let exports = service.exports.sorted { $0.cluster < $1.cluster }
    var out = exports.compactMap { export -> String? in
      guard let obstacle = export.obstacle, slice.dns.ordinaryNames else { return nil }
      let (chosen, cluster) = (selection(for: export.cluster), export.cluster)
      // A headless name lists the other clusters' selected endpoints too.
      let own = chosen.shares.first { $0.cluster == cluster }
      let leaves =
        obstacle == .headless
        ? own.map { $0.count < $0.ready } ?? true : chosen.wantedSplit[cluster] < 1
      let isServed = export.endpoints.contains(where: \.ready)
      return chosen.excludesLocal || (isServed && leaves)
        ? obstacle.warning(about: service.service, in: cluster) : nil
    }
    guard !policy.weights.isEmpty, let chosen = exports.first.map({ selection(for: $0.cluster) }),
      chosen.evenSplit.differs(from: chosen.wantedSplit)
    else { return out }
    let shares = chosen.evenSplit.parts.map { "\($0.cluster) \($0.percent)" }.joined(
      separator: ", ")
    out.append(
      "\(service.service) gets \(shares) where kube-proxy or DNS chooses, because those give each endpoint the same share: "
        + "at \(service.service.clustersetName), on hosts and behind a front door")
    return out
  }

  /// Returns the services that the members export now, ascending. Damaged registers are left out.
  private func services(in source: some RegisterSource) -> [ServiceImport] {
    let (scope, clusters) = (Scope.slice(name), Set(members.map(\.cluster)))
    var exports: [ServiceName: [String: ServiceExport]] = [:]
    var endpoints: [ServiceName: [String: [ServiceEndpoint]]] = [:]
    for path in source.paths(withPrefix: "slice/\(name)/export/", in: scope) {
      guard let value = source.value(path, in: scope) else { continue }
      switch SlicePath(path) {
      case .export(_, let cluster, let service)? where clusters.contains(cluster):
        exports[service, default: [:]][cluster] = try? ServiceExport.read(value)
      case .exportShard(_, let cluster, let service, _)?:
        endpoints[service, default: [:]][cluster, default: []] +=
          (try? ExportShard(value))?.endpoints ?? []
      default: break
      }
    }
    return exports.sorted { $0.key < $1.key }.compactMap { service, found in
      ServiceImport(
        merging: found.sorted { $0.key < $1.key }.map { cluster, export in
          var out = export
          (out.cluster, out.service, out.endpoints) = (
            cluster, service, endpoints[service]?[cluster] ?? []
          )
          return out
        })
    }
  }
}
