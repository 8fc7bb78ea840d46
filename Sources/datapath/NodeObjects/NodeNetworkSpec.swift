public import Base

/// The spec of a NodeNetwork: what is on one node. In a cluster without node agents each gateway has one, for all nodes.
public struct NodeNetworkSpec: Hashable, Sendable {
  /// The gateway that the object belongs to.
  public struct Gateway: Hashable, Sendable {
    public var pod: String
    public var addresses: [IPAddress]
    /// Whether imports may lead to the Pod.
    public var isReady: Bool

    public init(pod: String, addresses: [IPAddress], isReady: Bool) {
      self.pod = pod
      self.addresses = addresses
      self.isReady = isReady
    }

    public init(_ json: JSON) {
      self.init(
        pod: json["pod"]?.string ?? "",
        addresses: json.strings("addresses").compactMap { IPAddress($0) },
        isReady: json["ready"] == true)
    }
  }

  /// The place where a node finds the diversions and the remote addresses of its filters.
  public enum TableUse: String, Hashable, Sendable {
    /// In the NodeTables alone.
    case shared = "Shared"
    /// In its own object too.
    case copied = "Copied"
  }

  /// The address for VXLAN packets.
  public var underlay: IPAddress
  public var gateway: Gateway?
  /// The use of NodeTables. Without one the object has copies, and the routes follow from all NodeNetworks.
  public var table: TableUse?
  public var slices: [SlicePart]
  /// The peer's copy of the status field `reusedAddresses`; `nil` if the peer makes none. See `PodAddresses`.
  public var confirmedAddresses: [String]?

  public init(underlay: IPAddress, slices: [SlicePart] = []) {
    self.underlay = underlay
    self.slices = slices
  }

  public init(_ json: JSON) throws(FieldProblem) {
    underlay = try json.parsed("underlay") { IPAddress($0) }
    gateway = json["gateway"].map(Gateway.init)
    table = json["table"] == nil ? nil : try json.parsed("table") { TableUse(rawValue: $0) }
    slices = try json.list("slices", SlicePart.init)
    confirmedAddresses = json["confirmedAddresses"]?.array?.compactMap(\.string)
  }

  public var json: JSON {
    .object([
      "underlay": .text(underlay), "table": table.map { .string($0.rawValue) },
      "gateway": gateway.map {
        ["pod": .string($0.pod), "addresses": .list($0.addresses), "ready": .bool($0.isReady)]
      },
      "slices": .array(slices.map(\.json)),
      "confirmedAddresses": confirmedAddresses.map { .list($0) },
    ])
  }
}
