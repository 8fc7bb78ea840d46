public import Base

/// A service of a slice, put together from its exports by the rules of KEP-1645.
public struct ServiceImport: Hashable, Sendable {
  public var service: ServiceName
  public var type: ServiceType
  /// The union of all exports' ports; of two that clash that of the export that comes first. In the order of the
  /// exports, then as listed.
  public var ports: [ServicePort]
  public var sessionAffinity: SessionAffinity
  public var internalTrafficPolicy: String
  public var trafficDistribution: String
  public var ipFamilies: [IPAddress.Family]
  public var labels: [String: String]
  public var annotations: [String: String]
  /// The union of all exports' aliases, ascending.
  public var aliases: [String]
  /// The first one wins conflicts: see `precedence`.
  public var exports: [ServiceExport]
  /// The conflicts between the exports, in the order of the API's reasons; shown on every export of the service.
  public var conflicts: [ExportConflict]

  /// Clusters that export it, ascending.
  public var clusters: [String] { exports.map(\.cluster).sorted() }

  public func export(of cluster: String) -> ServiceExport? {
    exports.first { $0.cluster == cluster }
  }

  /// Returns how many of the first ports have SRV records, for a name with this number of targets.
  ///
  /// The records are the product of targets and ports, and an exporter chooses both. With this limit they grow with the sum.
  public func srvPortLimit(targets: Int) -> Int { 16 + 2 * ports.count / max(1, targets) }

  /// Returns the service with other endpoints in one cluster's export.
  public func replacingEndpoints(of cluster: String, with endpoints: [ServiceEndpoint]) -> Self {
    guard let index = exports.firstIndex(where: { $0.cluster == cluster }) else { return self }
    var out = self
    out.exports[index].endpoints = endpoints
    return out
  }

  /// Merges the exports of one service, or returns `nil` if `exports` is empty.
  ///
  /// - Parameter ranks: of clusters, in the order of joining that the slice's admin signed.
  public init?(merging exports: [ServiceExport], ranks: [String: Int] = [:]) {
    let exports = Self.precedence(exports, ranks)
    guard let oldest = exports.first else { return nil }
    service = oldest.service
    type = oldest.type
    // An export without families serves all, and a later one does not narrow that.
    ipFamilies = oldest.ipFamilies
    let model = exports.first(where: \.hasTraits) ?? oldest
    sessionAffinity = model.sessionAffinity
    internalTrafficPolicy = model.internalTrafficPolicy
    trafficDistribution = model.trafficDistribution
    labels = model.labels
    annotations = model.annotations
    aliases = Set(exports.flatMap(\.aliases)).sorted()
    ports = Self.union(of: exports)
    self.exports = exports
    conflicts = ExportConflict.find(in: Self.sharingAppProtocols(exports))
  }

  /// An export comes after those that were there before it, as it says itself, and the ranks decide the rest. So an
  /// exporter can only place itself behind others.
  private static func precedence(
    _ exports: [ServiceExport], _ ranks: [String: Int]
  ) -> [ServiceExport] {
    var left = exports.sorted {
      (ranks[$0.cluster] ?? .max, $0.cluster) < (ranks[$1.cluster] ?? .max, $1.cluster)
    }
    guard left.contains(where: { $0.after?.isEmpty == false }) else { return left }
    var waiting = Set(left.map(\.cluster))
    var out: [ServiceExport] = []
    while !left.isEmpty {
      // Exports that name one another are in no order: the ranks decide.
      let next =
        left.firstIndex { export in
          export.after?.contains { $0 != export.cluster && waiting.contains($0) } != true
        } ?? 0
      out.append(left.remove(at: next))
      waiting.remove(out[out.count - 1].cluster)
    }
    return out
  }

  /// Gives each port without an `appProtocol` that of the first export which has one for it, for the comparison
  /// only: a proxy must not speak a later export's protocol to the Pods of the first.
  private static func sharingAppProtocols(_ exports: [ServiceExport]) -> [ServiceExport] {
    guard exports.count > 1 else { return exports }
    let named = exports.flatMap(\.ports).filter { !$0.appProtocol.isEmpty }
    guard !named.isEmpty else { return exports }
    let protocols = Dictionary(named.map { ($0.key, $0.appProtocol) }) { first, _ in first }
    return exports.map { export in
      var out = export
      for (index, port) in export.ports.enumerated() where port.appProtocol.isEmpty {
        out.ports[index].appProtocol = protocols[port.key] ?? ""
      }
      return out
    }
  }

  private static func union(of exports: [ServiceExport]) -> [ServicePort] {
    guard exports.count > 1 || exports[0].ports.count > 1 else { return exports[0].ports }
    var taken: Set<String> = []
    return exports.flatMap(\.ports).filter { port in
      let names = [port.label, port.key]
      guard taken.isDisjoint(with: names) else { return false }
      taken.formUnion(names)
      return true
    }
  }

  /// Of exports in any order; ascending by service.
  static func all(
    merging exports: [ServiceExport], ranks: [String: Int]
  ) -> [ServiceImport] {
    Dictionary(grouping: exports, by: \.service).values
      .compactMap { ServiceImport(merging: $0, ranks: ranks) }
      .sorted { $0.service < $1.service }
  }
}

/// The reason why exports of one service do not agree, with the reason's name in the MCS API.
public struct ExportConflict: Hashable, Sendable {
  public enum Reason: String, CaseIterable, Hashable, Sendable {
    /// `Conflict=True`. The exports differ in their ports.
    case port = "PortConflict"
    /// `Conflict=True`. The exports differ in whether they are headless.
    case type = "TypeConflict"
    /// `Conflict=True`. The exports differ in `sessionAffinity`.
    case sessionAffinity = "SessionAffinityConflict"
    /// `Conflict=True`. The exports differ in `sessionAffinityConfig`.
    case sessionAffinityConfig = "SessionAffinityConfigConflict"
    /// `Conflict=True`. The exports differ in `exportedAnnotations`.
    case annotations = "AnnotationsConflict"
    /// `Conflict=True`. The exports differ in `exportedLabels`.
    case labels = "LabelsConflict"
    /// `Conflict=True`. The exports differ in `internalTrafficPolicy`.
    case internalTrafficPolicy = "InternalTrafficPolicyConflict"
    /// `Conflict=True`. The exports differ in `trafficDistribution`.
    case trafficDistribution = "TrafficDistributionConflict"
    /// `Conflict=True`. The exports differ in their IP families.
    case ipFamily = "IPFamilyConflict"
  }

  public static let noConflicts = "NoConflicts"

  public var reason: Reason
  /// The cluster whose value is in force.
  public var winner: String
  /// Clusters that differ from it, ascending.
  public var losers: [String]

  public var description: String {
    "\(reason.rawValue): the export of \(winner) decides, and differs from that of \(losers.joined(separator: ", "))"
  }

  /// The condition's reason for a list of conflicts.
  public static func conditionReason(_ conflicts: [ExportConflict]) -> String {
    conflicts.isEmpty ? noConflicts : conflicts.map(\.reason.rawValue).joined(separator: ",")
  }

  static func find(in exports: [ServiceExport]) -> [ExportConflict] {
    guard exports.count > 1 else { return [] }
    return Reason.allCases.compactMap { reason in
      let rivals = exports.filter { $0.hasValue(for: reason) }
      guard let oldest = rivals.first else { return nil }
      let losers = rivals.dropFirst().filter { differs($0, from: oldest, by: reason) }
      let names = losers.map(\.cluster).sorted()
      return names.isEmpty
        ? nil : ExportConflict(reason: reason, winner: oldest.cluster, losers: names)
    }
  }

  private static func differs(
    _ a: ServiceExport, from b: ServiceExport, by reason: Reason
  ) -> Bool {
    switch reason {
    case .port: Set(a.ports.map(\.face)) != Set(b.ports.map(\.face))
    case .type: a.type != b.type
    case .sessionAffinity: a.sessionAffinity.name != b.sessionAffinity.name
    case .sessionAffinityConfig:
      a.sessionAffinity.name == b.sessionAffinity.name && a.sessionAffinity != b.sessionAffinity
    case .annotations: a.annotations != b.annotations
    case .labels: a.labels != b.labels
    case .internalTrafficPolicy: a.internalTrafficPolicy != b.internalTrafficPolicy
    case .trafficDistribution: a.trafficDistribution != b.trafficDistribution
    case .ipFamily: a.ipFamilies != b.ipFamilies
    }
  }
}

extension ServiceExport {
  /// False for the export of a host, whose file has no `LocalService.Traits`. The API server gives each Service some.
  var hasTraits: Bool {
    !internalTrafficPolicy.isEmpty || !ipFamilies.isEmpty || sessionAffinity != .none
      || !trafficDistribution.isEmpty || !labels.isEmpty || !annotations.isEmpty
  }

  /// An unset value conflicts with nothing. For a Service, no affinity or no labels is a value.
  fileprivate func hasValue(for reason: ExportConflict.Reason) -> Bool {
    switch reason {
    case .port, .type: true
    case .ipFamily: !ipFamilies.isEmpty
    case .sessionAffinity, .sessionAffinityConfig, .annotations, .labels, .internalTrafficPolicy,
      .trafficDistribution:
      hasTraits
    }
  }

}
