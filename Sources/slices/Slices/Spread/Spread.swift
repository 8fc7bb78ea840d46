internal import Base

/// A Deployment's namespace and name, which are the same in every cluster.
public typealias DeploymentName = ServiceName

/// The section `slice/<s>/spread/<namespace>/<name>`: how many replicas of a Deployment run, and in which clusters.
public struct Spread: Hashable, Sendable {
  /// The behaviour of a cluster when it has lost every other member of the slice.
  public enum WhenAlone: String, CaseIterable, Hashable, Sendable { case takeOver, hold }

  public var deployment: DeploymentName
  /// The total of all clusters.
  public var replicas: Int
  /// Only `cluster` and `rest`: the other places differ between clusters, and all have to compute the same shares.
  public var order: [TrafficPolicy.Place] = [.rest]
  /// Weights keyed by cluster. They replace `order`; clusters without weight are the reserve.
  public var weights: [String: Int] = [:]
  public var perCluster: ClosedRange<Int> = 0...Spread.replicaLimit
  /// How long gossip and tunnels are silent before a cluster's share starts elsewhere.
  public var lostAfter = TimeSpan.seconds(60)
  /// How long Pods find no room, or do not get ready, before they start elsewhere.
  public var pendingAfter = TimeSpan.seconds(90)
  /// How long replicas have been spare before they end.
  public var shrinkAfter = TimeSpan.seconds(300)
  public var whenAlone = WhenAlone.takeOver

  /// The label or annotation with which a cluster's owners consent. Its value is the cap.
  public static let consent = "starling.dev/spread-max"
  public static let entryLimit = 256
  public static let replicaLimit = 100_000
  /// Gossip notices a silent cluster well within the shortest wait.
  public static let waits = TimeSpan.seconds(10)...TimeSpan.seconds(86_400)

  public init(_ deployment: DeploymentName, replicas: Int) {
    self.deployment = deployment
    self.replicas = replicas
  }

  /// The clusters that it names.
  package var clusters: [String] { TrafficPolicy(order: order, weights: weights).clusters }

  /// Returns the groups of clusters in the order in which they fill up, each with the weights of its clusters.
  func tiers(of members: [String]) -> [[String: Int]] {
    var left = Set(members)
    func take(_ weights: [String: Int]) -> [String: Int] {
      weights.filter { $0.value > 0 && left.remove($0.key) != nil }
    }
    func rest() -> [String: Int] { take(left.reduce(into: [:]) { $0[$1] = 1 }) }
    guard weights.isEmpty else { return [take(weights), rest()] }
    return order.map { if case .cluster(let name) = $0 { take([name: 1]) } else { rest() } }
  }
}

extension Spread: SliceSection {
  package init(reading reader: inout FieldReader) {
    let rule = "namespace/name, each \(NameRules.labelRule)"
    let name = reader.parsed("deployment", allowed: rule) { text -> DeploymentName? in
      let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
      guard parts.count == 2, parts.allSatisfy({ NameRules.isLabel($0) }) else { return nil }
      return DeploymentName(namespace: parts[0], name: parts[1])
    }
    if reader.isAbsent("deployment") { reader.missing("deployment", allowed: rule) }
    if reader.isAbsent("replicas") {
      reader.missing("replicas", allowed: "0 to \(Self.replicaLimit)")
    }
    self.init(
      name ?? DeploymentName(namespace: "", name: ""),
      replicas: reader.integer("replicas", in: 0...Self.replicaLimit) ?? 0)
    readPlaces(&reader)
    if var bounds = reader.map("perCluster") {
      let least = bounds.integer("min", in: perCluster) ?? 0
      perCluster =
        least...(bounds.integer("max", in: least...Self.replicaLimit) ?? Self.replicaLimit)
      bounds.refuseUnknownFields()
    }
    for (name, path) in Self.waitFields {
      guard let wait = reader.duration(name) else { continue }
      if Self.waits.contains(wait) {
        self[keyPath: path] = wait
      } else {
        reader.report(name, "\(wait) is out of range", allowed: "10s to 24h")
      }
    }
    whenAlone = reader.choice("whenAlone", of: WhenAlone.self) ?? whenAlone
  }

  private static var waitFields: [(String, WritableKeyPath<Spread, TimeSpan>)] {
    [("lostAfter", \.lostAfter), ("pendingAfter", \.pendingAfter), ("shrinkAfter", \.shrinkAfter)]
  }

  private mutating func readPlaces(_ reader: inout FieldReader) {
    let places = reader.texts("order", limit: 256, allowed: "cluster/NAME or rest") {
      TrafficPolicy.Place($0)
    }
    for place in places {
      switch place {
      case .cluster, .rest: break
      default:
        reader.report(
          "order", "\"\(place)\" means other clusters for each caller",
          allowed: "cluster/NAME or rest")
      }
    }
    if !places.isEmpty { order = places }
    weights = TrafficPolicy.readWeights(&reader, hasOrder: !places.isEmpty)
  }

  package func write(_ writer: inout FieldWriter) {
    let standard = Spread(deployment, replicas: replicas)
    writer.put("deployment", .string("\(deployment)"))
    writer.put("replicas", .integer(Int64(replicas)))
    if order != standard.order { writer.put("order", order.map(\.description)) }
    if !weights.isEmpty {
      writer.put("weights", .map(fields: weights.mapValues { .integer(Int64($0)) }))
    }
    var bounds = FieldWriter(withDefaults: false)
    bounds.put("min", perCluster.lowerBound, default: 0)
    bounds.put("max", perCluster.upperBound, default: Self.replicaLimit)
    if !bounds.fields.isEmpty { writer.put("perCluster", bounds.value) }
    for (name, path) in Self.waitFields {
      writer.put(name, self[keyPath: path], default: standard[keyPath: path]) { .string("\($0)") }
    }
    writer.put("whenAlone", whenAlone, default: standard.whenAlone)
  }

  /// Reads a manifest's list. Members are only warned of: an entry must not keep a cluster from leaving.
  static func readAll(_ spec: inout FieldReader) -> [Spread] {
    var paths: [DeploymentName: String] = [:]
    return spec.list("spread", limit: entryLimit).map { value, path in
      var reader = FieldReader(value, at: path, errors: spec.errors)
      let spread = Spread(reading: &reader)
      reader.refuseUnknownFields()
      guard !spread.deployment.name.isEmpty else { return spread }
      if let first = paths[spread.deployment] {
        reader.report("deployment", "\(spread.deployment) already has an entry in \(first)")
      }
      paths[spread.deployment] = paths[spread.deployment] ?? path
      return spread
    }.sorted { $0.deployment < $1.deployment }
  }
}
