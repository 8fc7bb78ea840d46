public import Base
public import Slices

/// The service that a DNS name stands for, and the endpoints that this cluster uses.
public struct ResolvedService: Sendable {
  public let slice: SliceView
  public let service: ServiceImport
  /// The exporters whose endpoints are in the answer, ascending.
  public let clusters: [String]
  /// Whether the name is that of the whole service, in the standard form.
  public let isStandard: Bool
  /// The exporter whose copy the name stands for; `nil` for other names.
  let copy: String?
  /// The name as Kubernetes reads it, if it is not a name of the ClusterSet.
  private(set) var ordinary: OrdinaryName?

  /// Finds a service by its name, its ordinary name, an alias, or the name of a cluster's copy or of an endpoint.
  public init?(_ name: String, in local: ClusterCondition) {
    if let found = Self(ofClusterSet: name, in: local) {
      self = found
      return
    }
    guard let ordinary = OrdinaryName(name, domain: local.services?.domain) else { return nil }
    self.init(ofClusterSet: ordinary.standardName, in: local)
    self.ordinary = ordinary
  }

  private init?(ofClusterSet name: String, in local: ClusterCondition) {
    let name = name.lowercased().split(separator: ".").joined(separator: ".")
    let zones = local.zones + [NameRules.clustersetZone]
    let suffixes = zones.flatMap { [".svc.\($0)", ".\($0)"] }
    let stem = suffixes.first(where: name.hasSuffix).map { String(name.dropLast($0.count)) }
    for slice in local.view.slices(of: local.cluster) {
      let labels = stem?.split(separator: ".").map(String.init) ?? []
      var candidates = slice.aliases.filter { $0.name == name || $0.name == stem }.map(\.service)
      for labels in [labels] + (labels.last == slice.name ? [Array(labels.dropLast())] : [])
      where labels.count > 1 {
        candidates.append(
          ServiceName(namespace: labels[labels.count - 1], name: labels[labels.count - 2]))
      }
      guard let service = candidates.compactMap(slice.service).first else { continue }
      (self.slice, self.service) = (slice, service)
      isStandard = zones.contains {
        name == "\(service.service.name).\(service.service.namespace).svc.\($0)"
      }
      let parents = local.zones.flatMap { zone in
        ["svc", slice.name].map {
          ".\(service.service.name).\(service.service.namespace).\($0).\(zone)"
        }
      }
      copy = service.clusters.first { cluster in parents.contains { name == cluster + $0 } }
      clusters = copy.map { [$0] } ?? local.selection(of: service, in: slice).clusters
      return
    }
    return nil
  }

  /// The first TCP port, else the first UDP port.
  public var port: ServicePort? {
    service.ports.first { $0.transport == .tcp } ?? service.ports.first { $0.transport == .udp }
  }

  /// Up to four ready endpoints of each cluster in the answer.
  public var addresses: [IPAddress] {
    clusters.flatMap {
      service.export(of: $0)?.endpoints.filter(\.ready).prefix(4).map(\.address) ?? []
    }
  }
}
