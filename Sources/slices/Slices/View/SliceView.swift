public import Base

/// A slice as every peer that holds the same registers sees it: its settings and its problems.
public struct SliceView: Hashable, Sendable {
  public var name: String
  /// The slice's network settings; `nil` while no valid `slice/<s>` register was ever seen: then nothing is acted on.
  public var network: SliceNetwork?
  public var isolation = SliceIsolation()
  public var rotation = SliceRotation()
  public var qos = SliceQoS()
  public var dns = SliceDNS()
  public var placement = SlicePlacement()
  public var exportRules = ExportRules()
  public var traffic = SliceTraffic()
  public var access = SliceAccess()
  /// The spreads, ascending by Deployment.
  public var spreads: [Spread] = []
  /// The names that have one primary. `traffic` begins with a policy for each.
  public var primaries: [ServiceName: PrimaryState] = [:]
  /// The published records, keyed by service, then by cluster.
  public var primaryRecords: [ServiceName: [String: PrimaryRecord]] = [:]
  public var takeovers: [ServiceName: Takeover] = [:]
  /// The drains of single services, keyed by service, then by cluster.
  public var drains: [ServiceName: [String: ServiceDrain]] = [:]
  /// The periods of the last `starling rebalance`, in milliseconds since 1970.
  public var rebalances: [ServiceName: Range<UInt64>] = [:]
  /// Members that publish more exports than `exportRules` allows.
  public var clustersOverExportLimit: Set<String> = []
  /// The slice members, ascending by cluster.
  public var members: [MemberView] = []
  /// The active members, ascending, if the slice has tunnels.
  public var linked: [String] = []
  /// The imported services, put together from the exports of active members, ascending.
  public var services: [ServiceImport] = []
  /// Extra names with the service that has each, ascending by name.
  public var aliases: [ServiceAlias] = []
  /// The slice's problems, ascending by path, then reason.
  public var problems: [ViewProblem] = []

  public init(name: String, network: SliceNetwork? = nil) {
    self.name = name
    self.network = network
  }

  public func member(_ cluster: String) -> MemberView? {
    members.first { $0.cluster == cluster }
  }

  /// Exports of active members, ascending by service, then age.
  public var exports: [ServiceExport] { services.flatMap(\.exports) }

  public func service(_ name: ServiceName) -> ServiceImport? {
    let index = place(of: name)
    return index < services.count && services[index].service == name ? services[index] : nil
  }

  /// Where a service stands among the services, or would.
  func place(of name: ServiceName) -> Int { services.lowerBound { $0.service < name } }

  /// Whether it exports more services than the slice lets it.
  func hasReachedExportLimit(_ cluster: String) -> Bool {
    let path = SlicePath.member(slice: name, cluster: cluster).text
    return problems.contains { $0.reason == .exportLimit && $0.path == path }
  }

  /// Pairs of active members that have a tunnel, ascending. Their number is the square of the members', so no pass asks.
  public var links: [ClusterPair] { network?.topology.links(among: linked) ?? [] }

  /// Pairs of active members that have one through a common neighbour only, ascending.
  public var relayed: [ClusterPair] { network?.topology.relayed(among: linked) ?? [] }

  /// Active members that `cluster` has a tunnel to, ascending.
  public func neighbours(of cluster: String) -> [MemberView] {
    let others = network?.topology.neighbours(of: cluster, among: Set(linked)).direct ?? []
    return members.filter { others.contains($0.cluster) }
  }

  /// Active members that `cluster` has a tunnel to through a common neighbour only, ascending.
  public func relayedNeighbours(of cluster: String) -> [MemberView] {
    let others = network?.topology.neighbours(of: cluster, among: Set(linked)).relayed ?? []
    return members.filter { others.contains($0.cluster) }
  }

  /// Whether `cluster` takes part and nothing holds it.
  public func isActive(_ cluster: String) -> Bool {
    network != nil && member(cluster)?.isActive == true
  }
}

/// A member of a slice, resolved.
public struct MemberView: Hashable, Sendable {
  public var cluster: String
  /// The namespaces in force: consented, and held by no other slice of the cluster. Ascending; or
  /// `SliceMember.everyNamespace` alone, see `includes`.
  public var namespaces: [String]
  /// The namespaces that other slices of the cluster name: not in this one, even if `namespaces` lists them.
  public var namespacesElsewhere: Set<String> = []
  /// The entries of `namespaces` that do not carry the slice's label in their cluster, so they do not take part yet.
  public var unlabelled: [String] = []
  public var gatewaySettings: MemberGateway
  public var blockIndex: Int?
  /// The member's block; `nil` with overlay `none` or if the block index does not exist.
  public var block: IPPrefix?
  /// The further blocks that are in force.
  public var furtherBlocks: [IPPrefix] = []
  /// The address ranges in which the member's endpoints may be.
  public var endpointRanges = EndpointRanges()
  /// The member's position in the order of joining, from 0.
  public var rank = 0
  /// The records that the cluster's gateways have published, ascending by replica; empty until they have.
  public var gateways: [GatewayRecord]
  /// Whether the member is active. If `false`, the member is held and its traffic does not flow; see the slice's
  /// problems.
  public var isActive: Bool

  public init(
    cluster: String, namespaces: [String] = [], gatewaySettings: MemberGateway = MemberGateway(),
    blockIndex: Int? = nil, block: IPPrefix? = nil, gateways: [GatewayRecord] = [],
    isActive: Bool = true
  ) {
    self.cluster = cluster
    self.namespaces = namespaces
    self.gatewaySettings = gatewaySettings
    self.blockIndex = blockIndex
    self.block = block
    self.gateways = gateways
    self.isActive = isActive
  }

  /// Whether a namespace of the cluster takes part, as far as the signed state has it.
  public func includes(namespace: String) -> Bool {
    if namespaces.contains(namespace) { return true }
    return namespaces == [SliceMember.everyNamespace] && !namespacesElsewhere.contains(namespace)
      && !NameRules.isSystemNamespace(namespace)
  }

  /// All its blocks, `block` first.
  public var blocks: [IPPrefix] { block.map { [$0] + furtherBlocks } ?? [] }

  /// The first gateway that has published where it is.
  public var gateway: GatewayRecord? { gateways.first }
}

/// A part of the converged state that is not acted on, and why.
public struct ViewProblem: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Only a view with an `Importer` has `endpointOverlap`. `exportConflict` follows KEP-1645.
  public enum Reason: String, Hashable, Sendable {
    /// A section is invalid. The last valid one still applies. *Fix:* Apply the manifest again.
    case invalidSection = "InvalidSection"
    /// A CIDR is used twice. *Fix:* Choose another `block`, `furtherBlocks` or `cidr`. Starling never renumbers a member.
    case addressConflict = "AddressConflict"
    /// The namespace belongs to another slice. *Fix:* Remove it from one slice.
    case namespaceConflict = "NamespaceConflict"
    /// The cluster has not allowed a namespace. *Fix:* [Label the namespace](docs/reference/kubernetes.md#namespaces).
    case notConsented = "NotConsented"
    /// A member is not in the ClusterSet. *Fix:* Let the cluster join, or remove the member.
    case notAdmitted = "NotAdmitted"
    /// The topology names a cluster that is not a member. *Fix:* Correct `topology`.
    case invalidLink = "InvalidLink"
    /// An endpoint is outside of its cluster's addresses. *Fix:* With overlay `none`, set `ranges.pods` and `ranges.nodes`.
    case invalidEndpoint = "InvalidEndpoint"
    /// An endpoint's address belongs to this cluster or to an earlier member. *Fix:* See [overlay
    /// `none`](docs/reference/slices.md#overlay-none).
    case endpointOverlap = "EndpointOverlap"
    /// Two services claim an alias. The first holder keeps it. *Fix:* Rename one alias.
    case aliasConflict = "AliasConflict"
    /// The slice does not allow this cluster's export. *Fix:* Change `exports.rules`.
    case notPermitted = "NotPermitted"
    /// A cluster exports too many services. Kubernetes clusters write its imports at 20 requests a second. *Fix:* Raise
    /// `exports.servicesPerCluster`.
    case exportLimit = "ExportLimit"
    /// Exports of one service differ. The oldest wins. *Fix:* Make the Services equal.
    case exportConflict = "ExportConflict"
  }

  /// The register.
  public var path: String
  public var reason: Reason
  public var message: String

  public init(path: String, reason: Reason, message: String) {
    self.path = path
    self.reason = reason
    self.message = message
  }

  public static func < (a: Self, b: Self) -> Bool {
    (a.path, a.reason.rawValue, a.message) < (b.path, b.reason.rawValue, b.message)
  }

  public var description: String { "\(path): \(reason.rawValue): \(message)" }
}
