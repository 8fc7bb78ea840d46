public import Base
public import Slices

/// The part that one node, or one gateway, has in a slice. NodeNetworks and the agents' documents both consist of these.
public struct SlicePart: Hashable, Sendable {
  public enum Overlay: String, Hashable, Sendable { case service, pod }

  public struct Endpoint: Hashable, Sendable {
    public var address: IPAddress
    public var target: IPAddress
    /// The ports that clients may use; empty allows every port.
    public var ports: [ServicePort]
    public var service: ServiceName?
    public var hostname = ""
    /// Overlay `pod`: `namespace/name` of the Pod, which has an address in the slice by itself.
    public var pod = ""
    /// Whether the endpoint is outside the cluster, and has no route to the slice.
    public var isOutside = false
    /// Whether the target sends from `address`.
    public var isSource = false
    /// See `MemberSource.peers`.
    public var peers: [IPAddress] = []
    /// False if the slice's `traffic.skipProbes` selects the service.
    public var isProbed = true

    public init(address: IPAddress, target: IPAddress, ports: [ServicePort]) {
      self.address = address
      self.target = target
      self.ports = ports
    }
  }

  /// One port of an imported service, at a gateway.
  public struct Import: Hashable, Sendable {
    /// The gateway's port, one of `GatewayImportPorts.range`.
    public var port: UInt16
    public var transport: TransportProtocol
    /// The service's endpoints in other clusters.
    public var targets: [IPEndpoint]
    public var weights = ClusterWeights()
    public var sessions: Sessions
    public var service: ServiceName?
    public var servicePort: UInt16?

    public init(
      port: UInt16, transport: TransportProtocol, targets: [IPEndpoint], sessions: Sessions
    ) {
      self.port = port
      self.transport = transport
      self.targets = targets
      self.sessions = sessions
    }
  }

  public var name: String
  public var overlay: Overlay
  public var cidr: IPPrefix
  /// The prefix of the IPv6 twins, in a dual-stack slice.
  public var ipv6Cidr: IPPrefix?
  /// This cluster's.
  public var block: IPPrefix
  public var furtherBlocks: [IPPrefix] = []
  public var nodeAddress: IPAddress
  /// VXLAN network identifier, the same on all nodes of the cluster.
  public var network: UInt32
  /// The size of the largest packet that a tunnel carries, in bytes.
  public var tunnelMTU: Int
  public var gateways: [Neighbour] = []
  /// The other nodes, and what lies behind each. Only a document has them.
  public var nodes: [Neighbour] = []
  /// Real addresses on this node that may enter the slice.
  public var sources: [IPAddress] = []
  /// The addresses of the node's Pods that are outside of the slice. Only exclusive diversions need them.
  public var outsiders: [IPAddress] = []
  public var endpoints: [Endpoint] = []
  /// Overlay `pod`: whose Pods get an address.
  public var namespaces: [String] = []
  /// Overlay `pod`: `namespace/name` of Pods that opted out by their label.
  public var optedOut: [String] = []
  /// Overlay `pod`: `namespace/name` of Pods that may open no connection until their own endpoint is known.
  public var waiting: [String] = []
  /// Overlay `pod`: this node's addresses for Pods.
  public var chunk: IPPrefix?
  /// The filter; `nil` if the slice has no access rules in force.
  public var access: AccessFilter?
  /// The ports at which a gateway takes the calls of Pods; `nil` unless it translates.
  public var imports: [Import]?
  public var diversions: [NodeDiversion] = []
  /// Only a document has them.
  public var fallbacks: [NodeFallback] = []
  public var doors: [NodeDoor] = []
  /// A document has them, and the NodeNetwork of a gateway that translates.
  public var resets: [ServiceResets] = []
  /// The cluster's records. The NodeNetworks store them, and a node closes each service whose record does not serve.
  public var primaries: [ServiceName: PrimaryRecord] = [:]
  /// True if a Pod of the slice on this node may send from an address that `sources` lacks so far. Closed doors wait then.
  public var expectsSources = false
  /// The `TableShard.revision` that this part of a NodeNetwork goes with.
  public var revision: String?
  /// The name of the `TableRules` that complete `access` in a NodeNetwork.
  public var rules: String?

  public init(
    name: String, overlay: Overlay, cidr: IPPrefix, block: IPPrefix, nodeAddress: IPAddress,
    network: UInt32, tunnelMTU: Int
  ) {
    self.name = name
    self.overlay = overlay
    self.cidr = cidr
    self.block = block
    self.nodeAddress = nodeAddress
    self.network = network
    self.tunnelMTU = tunnelMTU
  }

  public var family: IPAddress.Family { cidr.network.family }

  /// All of the cluster's blocks.
  public var blocks: [IPPrefix] { [block] + furtherBlocks }

  /// Returns true if the slice may not call a service in this cluster.
  public func isClosed(_ service: ServiceName?) -> Bool {
    service.flatMap { primaries[$0] }?.isServing == false
  }

  /// Returns this node as the others have to know it.
  public func neighbour(at underlay: IPAddress) -> Neighbour {
    let hosts = endpoints.compactMap { IPPrefix($0.address, length: $0.address.family.bits) }
    return Neighbour(
      address: nodeAddress, underlay: underlay, behind: hosts + (chunk.map { [$0] } ?? []))
  }
}

/// Another node, or a gateway.
public struct Neighbour: Hashable, Sendable {
  /// The neighbour's address in the slice.
  public var address: IPAddress
  /// The node's or the gateway Pod's, between which VXLAN packets go.
  public var underlay: IPAddress
  public var behind: [IPPrefix]
  /// A gateway that has had no tunnel yet: nodes send through the others.
  public var isNew: Bool
  /// The underlay address of a gateway's node.
  public var node: IPAddress?

  public init(
    address: IPAddress, underlay: IPAddress, behind: [IPPrefix] = [], isNew: Bool = false,
    node: IPAddress? = nil
  ) {
    self.address = address
    self.underlay = underlay
    self.behind = behind
    self.isNew = isNew
    self.node = node
  }
}
