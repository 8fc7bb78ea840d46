internal import Base
internal import Replication
internal import Slices

extension SliceManifest {
  /// Names the services whose outside clients would not follow where the manifest moves traffic or replicas.
  func outsideWarnings(in source: some RegisterSource) -> [String] {
    let scope = Scope.slice(name)
    let spread = Set(spreads.map(\.deployment.namespace))
    let warnings = source.paths(withPrefix: "slice/\(name)/export/", in: scope).compactMap {
      path -> String? in
      guard case .export(_, let cluster, let service) = SlicePath(path),
        let reach = source.value(path, in: scope)?["outside"]?.string
      else { return nil }
      var export = ServiceExport(cluster: cluster, service: service)
      export.outside = OutsideReach(rawValue: reach)
      let patterns = ServicePattern.all(matching: service)
      let isConcerned =
        export.outside == .frontDoor || spread.contains(service.namespace)
        || traffic.policies.contains { patterns.contains(where: $0.services.contains) }
      return isConcerned && export.strandsOutsideClients(under: traffic)
        ? export.strandingWarning : nil
    }
    return Array(warnings.sorted().prefix(16))
  }
}
