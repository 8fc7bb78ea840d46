internal import Base
internal import Operator
internal import Slices

/// Finds the names and endpoints that a Kubernetes cluster goes without, although no object is wrong.
struct NameLimits {
  let view: ClustersetView
  let cluster: String

  private var slices: [SliceView] { view.slices(of: cluster).filter { $0.isActive(cluster) } }

  var findings: [Finding] { ambiguousNames + hiddenNames + fullExports + reverseZones }

  /// All Pods share one DNS, so one slice answers for a name that two have. A namespace of this cluster settles which.
  private var ambiguousNames: [Finding] {
    guard case let slices = slices, slices.count > 1 else { return [] }
    let labels = view.clusters[cluster]?.namespaces?.slices
    let members = slices.compactMap { $0.member(cluster) }
    var owners: [String: Set<String>] = [:]
    for slice in slices {
      for service in slice.services {
        for alias in service.aliases { owners["alias/\(alias)", default: []].insert(slice.name) }
        let namespace = service.service.namespace
        let isSettled =
          labels.map { $0[namespace] != nil }
          ?? members.contains { $0.includes(namespace: namespace) }
        if !isSettled { owners["service/\(service.service)", default: []].insert(slice.name) }
      }
    }
    return owners.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }.map {
      Finding(
        .nameAmbiguous, $0.key,
        "the slices \($0.value.sorted().joined(separator: ", ")) have this name, and only one answers for it"
      )
    }
  }

  /// A slice that lists `"*"` also owns the names in unlabelled namespaces, which hides other slices' services there.
  private var hiddenNames: [Finding] {
    guard case let slices = slices, slices.count > 1,
      let labels = view.clusters[cluster]?.namespaces?.slices
    else { return [] }
    return slices.flatMap { slice in
      var reported: Set<String> = []
      return slice.services.map(\.service).compactMap { service -> Finding? in
        guard labels[service.namespace] == nil else { return nil }
        let owners = slices.filter {
          $0.member(cluster)?.includes(namespace: service.namespace) == true
        }
        guard !owners.isEmpty, owners.allSatisfy({ $0.service(service) == nil }),
          reported.insert(service.namespace).inserted
        else { return nil }
        return Finding(
          .nameAmbiguous, "service/\(service)",
          "another slice has its namespace in this cluster, so the namespace's names below svc do not resolve",
          slice: slice.name)
      }
    }
  }

  private var fullExports: [Finding] {
    slices.flatMap { slice in
      slice.services.compactMap { service in
        loss(of: service).map {
          Finding(.limitReached, "service/\(service.service)", $0, slice: slice.name)
        }
      }
    }
  }

  private func loss(of service: ServiceImport) -> String? {
    guard let own = service.export(of: cluster) else { return nil }
    if own.endpoints.count >= LocalServices.endpointLimit {
      return "other clusters get only its first \(LocalServices.endpointLimit) endpoints"
    }
    guard service.type == .headless else { return nil }
    let limit = service.srvPortLimit(
      targets: service.exports.reduce(0) { $0 + $1.endpoints.count(where: \.ready) })
    return service.ports.count > limit ? "only its first \(limit) ports have SRV records" : nil
  }

  private var reverseZones: [Finding] {
    let routed = slices.filter { $0.network?.overlay != SliceOverlay.none }
    let forwarded = Set(ReverseZones.covering(routed.flatMap { $0.network?.ranges ?? [] }))
    return routed.filter {
      !forwarded.isSuperset(of: ReverseZones.covering($0.network?.ranges ?? []))
    }.map {
      Finding(
        .limitReached, "slice/\($0.name)",
        "the cluster's slices have too many reverse zones, so reverse lookups of this one fail",
        slice: $0.name)
    }
  }
}
