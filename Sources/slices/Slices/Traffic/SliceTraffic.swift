internal import Base

/// The section `slice/<s>/traffic`: which clusters serve which services. `docs/guides/failover.md` has examples.
public struct SliceTraffic: Hashable, Sendable {
  /// The first policy that selects a service decides. Without one, affinity and `dns.policy` decide.
  public var policies: [TrafficPolicy]
  /// Whether exports say how many Pods their owners ask for, so that a scale-down does not count as a loss.
  public var followsReplicas = false
  /// Whether a Service may let clients outside of the slice reach its endpoints in other clusters.
  public var allowsFrontDoors = false
  /// Patterns of the services whose endpoints are not probed.
  public var skipsProbes: [String] = []
  /// How long a cluster or a node is lost before callers reset their connections to it; 0: never.
  public var resetAfter = TimeSpan.seconds(0)
  /// The names that only one cluster serves. They come before `policies`.
  public var primaries: [SlicePrimary] = []

  /// The values of `resetAfter` besides 0. A shorter time would end connections during the restart of a gateway.
  static let resetTimes = TimeSpan.seconds(3)...TimeSpan.seconds(3_600)

  public init(policies: [TrafficPolicy] = []) { self.policies = policies }

  public func probes(_ service: ServiceName) -> Bool {
    skipsProbes.isEmpty
      || !ServicePattern.all(matching: service).contains(where: skipsProbes.contains)
  }

  /// Returns true if the slice says how a service is served. A wildcard does not count.
  public func names(_ service: ServiceName) -> Bool {
    primaries.contains { $0.service == service }
      || policies.contains { $0.services.contains("\(service)") }
  }

  /// Adds a policy that names a service, and selects what is selected now.
  public mutating func name(_ service: ServiceName, dns: SliceDNS) {
    guard !names(service) else { return }
    var policy = policy(for: service, isHeadless: false) ?? TrafficPolicy(dns.policy, affinity: nil)
    policy.services = ["\(service)"]
    policies.insert(policy, at: 0)
  }

  public func policy(for service: ServiceImport) -> TrafficPolicy? {
    policy(for: service.service, isHeadless: service.type == .headless)
  }

  /// A headless name lists all endpoints (KEP-1645), so no wildcard narrows it.
  public func policy(for service: ServiceName, isHeadless: Bool) -> TrafficPolicy? {
    guard !policies.isEmpty else { return nil }
    let patterns = ServicePattern.all(matching: service).prefix(isHeadless ? 1 : 3)
    return policies.first { patterns.contains(where: $0.services.contains) }
  }
}

/// An order of places, or weights of clusters, and the capacity below which traffic spills over.
public struct TrafficPolicy: Hashable, Sendable {
  /// A group of clusters, as a client's cluster sees them.
  public enum Place: Hashable, Sendable, CustomStringConvertible {
    case local, zone, region, remote
    /// Each remaining cluster by itself, the shortest round trip first.
    case nearest
    case rest
    case cluster(String)

    fileprivate static let words: [String: Place] = [
      "local": .local, "zone": .zone, "region": .region, "remote": .remote, "nearest": .nearest,
      "rest": .rest,
    ]

    init?(_ text: String) {
      let name = String(text.dropFirst("cluster/".count))
      let isCluster = text.hasPrefix("cluster/") && NameRules.isLabel(name)
      guard let place = isCluster ? .cluster(name) : Self.words[text] else { return nil }
      self = place
    }

    public var description: String {
      if case .cluster(let name) = self { return "cluster/\(name)" }
      return Self.words.first { $0.value == self }?.key ?? ""
    }

    /// Returns true if a cluster is in this place, for the clients in `reachability.local`.
    public func contains(_ cluster: String, _ reachability: Reachability) -> Bool {
      switch self {
      case .local: cluster == reachability.local
      case .zone: reachability.zone.contains(cluster)
      case .region: reachability.region.contains(cluster)
      case .remote, .nearest: cluster != reachability.local
      case .rest: true
      case .cluster(let name): cluster == name
      }
    }
  }

  /// Patterns: `namespace/name`, `namespace/*` or `*`.
  public var services: [String]
  /// A cluster in none of these places gets no traffic.
  public var order: [Place]
  /// Weights from 0 to 1,000, keyed by cluster. They replace `order`; clusters without weight are the reserve.
  public var weights: [String: Int]
  /// The share of its usual endpoints that a place needs, 0 to 100. Envoy's overprovisioning factor gives about 70 too.
  public var minReadyPercent: Int
  /// The least number of endpoints that serve, whatever the usual number is.
  public var minReadyEndpoints = 0

  public static let defaultOrder: [Place] = [.local, .zone, .region, .rest]
  public static let defaultPercent = 70

  public init(
    services: [String] = [], order: [Place] = defaultOrder, weights: [String: Int] = [:],
    minReadyPercent: Int = defaultPercent
  ) {
    self.services = services
    self.order = order
    self.weights = weights
    self.minReadyPercent = minReadyPercent
  }

  /// The policy of a service that the section does not select. An affinity holds while any endpoint is ready.
  init(_ policy: SliceDNS.Policy, affinity: EndpointAffinity?) {
    let others: Place = policy == .nearest ? .nearest : .remote
    switch affinity {
    case .remote?: self.init(order: [others, .local], minReadyPercent: 0)
    case .local?: self.init(order: [.local, others], minReadyPercent: 0)
    case nil where policy != .all: self.init(order: [.local, others])
    default: self.init(order: [.rest])
    }
  }

  /// Returns true if the order gives the clients of a cluster none of that cluster's endpoints. Weights exclude no cluster.
  public func excludes(_ cluster: String) -> Bool {
    weights.isEmpty
      && order.allSatisfy { place in
        switch place {
        case .local, .zone, .region, .rest: false
        case .remote, .nearest: true
        case .cluster(let name): name != cluster
        }
      }
  }

  /// The clusters that it names.
  package var clusters: [String] {
    weights.keys.sorted()
      + order.compactMap { if case .cluster(let name) = $0 { name } else { nil } }
  }
}

extension SliceTraffic: SliceSection {
  package init(reading reader: inout FieldReader) {
    policies = reader.list("policies", limit: 256).map { value, path in
      var item = FieldReader(value, at: path, errors: reader.errors)
      defer { item.refuseUnknownFields() }
      return TrafficPolicy(reading: &item)
    }
    followsReplicas = reader.bool("followReplicas") ?? false
    allowsFrontDoors = reader.bool("frontDoor") ?? false
    skipsProbes = reader.texts(
      "skipProbes", limit: 256, allowed: ServicePattern.rule, ServicePattern.valid)
    resetAfter = reader.duration("resetAfter") ?? .seconds(0)
    if resetAfter.milliseconds > 0, !Self.resetTimes.contains(resetAfter) {
      reader.report("resetAfter", "\(resetAfter) is out of range", allowed: "0s, or 3s to 1h")
    }
    primaries = SlicePrimary.readList(&reader)
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("policies", policies, default: []) { .list($0.map { $0.value() }) }
    writer.put("followReplicas", followsReplicas, default: false)
    writer.put("frontDoor", allowsFrontDoors, default: false)
    if !skipsProbes.isEmpty { writer.put("skipProbes", skipsProbes) }
    if resetAfter.milliseconds > 0 { writer.put("resetAfter", .string("\(resetAfter)")) }
    if !primaries.isEmpty { writer.put("primaries", .list(primaries.map(\.value))) }
  }
}

extension TrafficPolicy: SliceSection {
  package init(reading reader: inout FieldReader) {
    self.init(
      services: reader.texts(
        "services", limit: 64, allowed: ServicePattern.rule, ServicePattern.valid))
    if reader.isAbsent("services") { reader.missing("services", allowed: "[namespace/name, ...]") }
    let places = reader.texts(
      "order", limit: 64, allowed: "local, zone, region, nearest, remote, rest or cluster/NAME"
    ) { Place($0) }
    if !places.isEmpty { order = places }
    weights = Self.readWeights(&reader, hasOrder: !places.isEmpty)
    minReadyPercent = reader.integer("minReadyPercent", in: 0...100) ?? Self.defaultPercent
    minReadyEndpoints =
      reader.integer("minReadyEndpoints", in: 0...LocalServices.endpointLimit) ?? 0
  }

  static func readWeights(_ reader: inout FieldReader, hasOrder: Bool) -> [String: Int] {
    var weights: [String: Int] = [:]
    for (cluster, text) in reader.textMap("weights", limit: 256).sorted(by: <) {
      guard NameRules.isLabel(cluster), let weight = Int(text), (0...1000).contains(weight) else {
        reader.report(
          "weights.\(FieldReader.bare(cluster))", "is not valid",
          allowed: "a cluster's bare name with 0 to 1000, as in {eu-1: 2}")
        continue
      }
      weights[cluster] = weight
    }
    if hasOrder, !weights.isEmpty {
      reader.report("weights", "cannot be combined with order")
    }
    return weights
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("services", services)
    if order != Self.defaultOrder { writer.put("order", order.map(\.description)) }
    writer.put("weights", weights, default: [:]) {
      .map(fields: $0.mapValues { .integer(Int64($0)) })
    }
    writer.put("minReadyPercent", minReadyPercent, default: Self.defaultPercent)
    writer.put("minReadyEndpoints", minReadyEndpoints, default: 0)
  }
}
