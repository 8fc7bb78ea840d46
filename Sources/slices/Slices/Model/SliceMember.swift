internal import Base

/// How a cluster's gateways are reached.
public struct MemberGateway: Hashable, Sendable {
  public enum Exposure: String, CaseIterable, Hashable, Sendable {
    /// A port of the nodes. The default.
    case nodePort = "NodePort"
    case loadBalancer = "LoadBalancer"
    case hostNetwork = "HostNetwork"
    /// No path of its own: through a common member.
    case relay = "Relay"
  }

  public var type: Exposure
  /// The number of gateway replicas: 1...8, default 2.
  public var replicas: Int
  /// The labels of the nodes that may run gateways. It is the member's field `gatewayNodes`, because release 0.1.0 refuses
  /// new fields inside `gateway`.
  public var nodeLabels: [String: String] = [:]

  public static let replicaRange = 1...8
  public static let defaultReplicas = 2

  public init(type: Exposure = .nodePort, replicas: Int = defaultReplicas) {
    self.type = type
    self.replicas = replicas
  }
}

/// The section `slice/<s>/member/<c>`.
public struct SliceMember: Hashable, Sendable {
  /// Stands in the manifest and in the register's path, not in its value.
  public var cluster: String
  /// The member's namespaces, ascending, each once; or `everyNamespace` alone. Empty: the cluster takes part with no
  /// namespace yet.
  public var namespaces: [String]
  public var gateway: MemberGateway
  /// Index of the block. In a manifest `nil` leaves the choice to the plan.
  public var block: Int?
  /// Indices of the blocks that the member uses when `block` runs out. In a manifest `nil` keeps those that it has.
  public var furtherBlocks: [Int]?
  /// Order of joining, from 1: of two exports of one service that began at the same time, that of the lower rank wins
  /// conflicts. In a manifest `nil` leaves it to the plan; members from release 0.1.0 have none and come first.
  public var rank: Int?

  public static let namespaceLimit = 256
  /// A tunnel takes 16 ranges: these, the first block, and their IPv6 twins.
  public static let furtherBlockLimit = 7
  package static let greatestRank = 1 << 30
  /// Stands for each namespace that no slice of the cluster names and that is not the cluster's own.
  public static let everyNamespace = "*"

  public init(
    cluster: String, namespaces: [String] = [], gateway: MemberGateway = MemberGateway(),
    block: Int? = nil, rank: Int? = nil
  ) {
    self.cluster = cluster
    self.namespaces = namespaces.sorted()
    self.gateway = gateway
    self.block = block
    self.rank = rank
  }
}

extension SliceMember: SliceSection {
  package init(reading reader: inout FieldReader) {
    self.init(cluster: "", reading: &reader)
  }

  init(cluster: String, reading reader: inout FieldReader) {
    self.cluster = cluster
    namespaces = reader.texts(
      "namespaces", limit: Self.namespaceLimit, allowed: NameRules.labelRule + "; or * alone"
    ) { NameRules.isLabel($0) || $0 == Self.everyNamespace ? $0 : nil }.sorted()
    if namespaces.count > 1, namespaces.contains(Self.everyNamespace) {
      reader.report(
        "namespaces",
        "\"\(Self.everyNamespace)\" cannot be combined with other names, because it means all namespaces"
      )
    }
    for namespace in namespaces where NameRules.isSystemNamespace(namespace) {
      reader.report("namespaces", "\"\(namespace)\" belongs to the cluster itself")
    }
    block = reader.integer("block", in: 0...BlockLayout.clusterRange.upperBound - 1)
    furtherBlocks = reader.integers(
      "furtherBlocks", limit: Self.furtherBlockLimit,
      in: 0...BlockLayout.clusterRange.upperBound - 1)
    rank = reader.integer("rank", in: 1...Self.greatestRank)
    gateway = MemberGateway()
    gateway.nodeLabels = reader.textMap("gatewayNodes", limit: 16)
    if !gateway.nodeLabels.allSatisfy({ LabelRules.isKey($0.key) && LabelRules.isValue($0.value) })
    {
      reader.report("gatewayNodes", "is not valid", allowed: "Kubernetes labels")
    }
    if var gateway = reader.map("gateway") {
      self.gateway.type = gateway.choice("type", of: MemberGateway.Exposure.self) ?? .nodePort
      self.gateway.replicas =
        gateway.integer("replicas", in: MemberGateway.replicaRange)
        ?? MemberGateway.defaultReplicas
      gateway.refuseUnknownFields()
    }
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("namespaces", namespaces)
    if let block { writer.put("block", .integer(Int64(block))) }
    if let furtherBlocks {
      writer.put("furtherBlocks", .list(furtherBlocks.map { .integer(Int64($0)) }))
    }
    if let rank { writer.put("rank", .integer(Int64(rank))) }
    writer.put("gatewayNodes", gateway.nodeLabels)
    writer.put("gateway", gateway, default: MemberGateway()) {
      ["type": .string($0.type.rawValue), "replicas": .integer(Int64($0.replicas))]
    }
  }

  /// As an item of `spec.members`.
  func manifestValue(withDefaults: Bool) -> Value {
    var writer = FieldWriter(withDefaults: withDefaults)
    writer.put("cluster", .string(cluster))
    write(&writer)
    return writer.value
  }
}
