internal import Base
internal import Replication
internal import Slices

/// Divides two limits of a cluster among its namespaces: the number of exports in a slice, and its part of the replicated state.
///
/// The other peers enforce both without regard to namespaces. While only one namespace exports, this is left to them.
struct ExportShares: Sendable {
  /// The services that get no room, as the platform gave them.
  private(set) var refused: [ServiceName: LocalService] = [:]
  /// Keyed by slice.
  private var counts: [String: SharedRoom] = [:]
  private var bytes = SharedRoom()

  /// Returns the namespaces that ask for exports into a slice.
  func namespaces(in slice: String) -> [String] { counts[slice]?.namespaces ?? [] }

  /// Replaces the demands of the compared services.
  ///
  /// - Returns: the services that have gained or lost their room.
  mutating func update(
    _ services: [LocalService], _ compared: Changes<ServiceName>, _ view: ClustersetView,
    cluster: String
  ) -> Set<ServiceName> {
    var wanted: [ServiceName: LocalService] = [:]
    for service in services {
      let slice = service.export.flatMap { view.slices[$0.slice] }
      if slice?.allowsExport(of: service.service, by: cluster) == true {
        wanted[service.service] = service
      }
    }
    for name in compared.elements(or: Set(bytes.services).union(wanted.keys)) {
      let export = wanted[name]?.export
      let published = export.flatMap { view.slices[$0.slice]?.service(name)?.export(of: cluster) }
      // A service that holds an alias is the last of its namespace to be refused, because another could take the alias.
      let created =
        published?.aliases.isEmpty == false
        ? 0 : export?.traits.createdMilliseconds ?? published?.createdMilliseconds ?? .max
      for slice in Set(counts.keys).union([export?.slice].compactMap { $0 }) {
        counts[slice, default: SharedRoom()].claim(
          slice == export?.slice ? 1 : 0, for: name, created: created)
      }
      bytes.claim(wanted[name].map(Self.size) ?? 0, for: name, created: created)
    }
    var changed = bytes.settle(in: bytes.isShared ? Self.room(view) : .max)
    for slice in Array(counts.keys) {
      let limit =
        counts[slice]?.isShared == true ? view.slices[slice]?.exportRules.servicesPerCluster : nil
      changed.formUnion(counts[slice]?.settle(in: limit ?? .max) ?? [])
    }
    counts = counts.filter { !$0.value.namespaces.isEmpty }
    return changed
  }

  /// Returns the services that get room, and the reasons why the others do not.
  mutating func admit(
    _ services: [LocalService], _ compared: Changes<ServiceName>, _ view: ClustersetView
  )
    -> (admitted: [LocalService], refusals: [ServiceExportReconciler.Refusal])
  {
    refused = refused.filter { !compared.contains($0.key) }
    var refusals: [ServiceExportReconciler.Refusal] = []
    for service in services {
      guard let slice = service.export?.slice else { continue }
      let limit: String
      if counts[slice]?.refused.contains(service.service) == true {
        let count = view.slices[slice]?.exportRules.servicesPerCluster ?? 0
        limit = "the \(count) exports that slice \(slice) allows this cluster"
      } else if bytes.refused.contains(service.service) {
        limit = "this cluster's quota of replicated state"
      } else {
        continue
      }
      refused[service.service] = service
      refusals.append(
        .init(
          service: service.service, slice: slice,
          reason: "namespace \(service.service.namespace) has used its share of \(limit)"))
    }
    return (services.filter { refused[$0.service] == nil }, refusals)
  }

  /// An eighth of the quota is left for gateways, and for values that are replaced and not compacted yet.
  private static func room(_ view: ClustersetView) -> Int {
    let (limits, clusters) = (StateLimits(), view.clusters.values.count { $0.info != nil })
    return limits.clusterBytes / max(clusters, limits.leastClusters) / 8 * 7
  }

  /// Estimates `Changeset.heldBytes` of a service's registers, without building them.
  private static func size(of service: LocalService) -> Int {
    let traits = service.export?.traits
    var total = 3_000 + 330 * service.ports.count
    for (key, value) in [traits?.labels ?? [:], traits?.annotations ?? [:]].joined() {
      total += 140 + 2 * (key.utf8.count + value.utf8.count)
    }
    for endpoint in service.endpoints {
      let texts = endpoint.node.utf8.count + endpoint.hostname.utf8.count
      total += 260 + 2 * texts + 56 * endpoint.ports.numbers.count
    }
    return total
  }
}
