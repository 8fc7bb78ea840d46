internal import Base

/// The section `slice/<s>/exports`: which clusters may export which services, and how many.
public struct ExportRules: Hashable, Sendable {
  /// The first rule that covers a service decides. Where none does, every member may export it.
  public var rules: [Rule]
  /// Services that one cluster may export: 1 to 10,000, default 1,000. Of more, the oldest count.
  public var servicesPerCluster: Int

  public struct Rule: Hashable, Sendable {
    /// `namespace/name`, `namespace/*` or `*`.
    public var services: [String]
    /// Clusters that may export them; empty: none may.
    public var clusters: [String]

    public init(services: [String], clusters: [String]) {
      self.services = services
      self.clusters = clusters
    }

    fileprivate func covers(_ service: ServiceName) -> Bool {
      ServicePattern.all(matching: service).contains(where: services.contains)
    }
  }

  static let ruleLimit = 64
  static let entryLimit = 64
  public static let defaultServicesPerCluster = 1_000

  public init(rules: [Rule] = [], servicesPerCluster: Int = defaultServicesPerCluster) {
    self.rules = rules
    self.servicesPerCluster = servicesPerCluster
  }

  /// Clusters that may export a service; `nil`: every member.
  public func exporters(of service: ServiceName) -> [String]? {
    rules.first { $0.covers(service) }?.clusters
  }

  /// Why a cluster may not export a service; `nil`: it may.
  func objection(to service: ServiceName, of cluster: String, in slice: String) -> String? {
    guard let exporters = exporters(of: service), !exporters.contains(cluster) else { return nil }
    let others = exporters.isEmpty ? "no cluster" : "only \(exporters.joined(separator: ", "))"
    return "slice \(slice) allows \(others) to export \(service)"
  }
}

extension ExportRules: SliceSection {
  package init(reading reader: inout FieldReader) {
    self.init()
    for (value, path) in reader.list("rules", limit: Self.ruleLimit) {
      var rule = FieldReader(value, at: path, errors: reader.errors)
      let services = rule.texts(
        "services", limit: Self.entryLimit, allowed: ServicePattern.rule, ServicePattern.valid)
      if rule.isAbsent("services") { rule.missing("services", allowed: "[namespace/name, ...]") }
      let clusters = rule.texts("clusters", limit: Self.entryLimit, allowed: "names of clusters") {
        NameRules.isLabel($0) ? $0 : nil
      }
      if rule.isAbsent("clusters") {
        rule.missing("clusters", allowed: "[cluster, ...]; [] lets no cluster export them")
      }
      rule.refuseUnknownFields()
      rules.append(Rule(services: services, clusters: clusters))
    }
    servicesPerCluster =
      reader.integer("servicesPerCluster", in: 1...LocalServices.serviceLimit)
      ?? Self.defaultServicesPerCluster
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("rules", rules, default: []) { rules in
      .list(
        rules.map { rule in
          [
            "services": .list(rule.services.map { .string($0) }),
            "clusters": .list(rule.clusters.map { .string($0) }),
          ]
        })
    }
    writer.put(
      "servicesPerCluster", servicesPerCluster, default: Self.defaultServicesPerCluster)
  }
}
