public import Base
public import Slices

/// The services and gateways of this cluster, as its platform knows them.
public struct LocalCluster: Sendable {
  /// Services with the endpoints behind them. `nil`: not known yet, so nothing is published or withdrawn.
  public var services: LocalServices?
  /// The services whose exports are compared; `nil`: all. `services` has every compared service that exists.
  public var compared: Set<ServiceName>?
  /// Whether `services` is complete. If `false`, a service that is not in `services` may still exist, so no export is
  /// withdrawn.
  public var isComplete = true
  /// Gateways that work, in the order of their replicas.
  public var gateways: [LocalGateway] = []
  /// Replicas that there should be: registers of others are deleted. `nil`: nothing is written about gateways.
  public var replicas: Set<String>?
  /// Addresses that this cluster has for imported services, by slice; `nil`: it gives them none.
  public var serviceAddresses: [String: [ServiceName: [IPAddress]]]?
  /// Endpoints of this cluster's own exports, if clients reach them at other addresses than the slice's.
  public var reached: [ServiceName: [ServiceEndpoint]] = [:]
  /// Services whose `serviceAddresses` or `reached` changed since the last pass.
  public var readdressed: Set<ServiceName> = []
  public var clients = Clients.workloads
  /// Slices whose ranges lead into this cluster's own networks, not into tunnels: they have no names here.
  public var withheld: Set<String> = []

  /// The clients that can resolve the names of a slice.
  public enum Clients: Hashable, Sendable {
    /// Workloads of namespaces that take part in the slice, by their address.
    case workloads
    /// Every client of the cluster's name server: their addresses do not reach it.
    case all
  }

  public init(services: LocalServices? = nil) {
    self.services = services
  }
}

/// A gateway that this cluster runs.
public struct LocalGateway: Hashable, Sendable {
  public var replica: String
  /// The endpoints at which other gateways reach this gateway.
  public var endpoints: [IPEndpoint]
  /// The endpoints at which this gateway accepts TLS streams.
  public var streams: [IPEndpoint]
  /// Static X25519 public key, 32 bytes.
  public var key: [UInt8]

  public init(
    replica: String, endpoints: [IPEndpoint], streams: [IPEndpoint] = [], key: [UInt8]
  ) {
    self.replica = replica
    self.endpoints = endpoints
    self.streams = streams
    self.key = key
  }
}
