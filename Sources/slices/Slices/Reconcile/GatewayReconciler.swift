public import Base
internal import Replication

/// A slice's device in the gateway of this cluster.
public struct GatewayDevice: Hashable, Sendable {
  public var slice: String
  /// The name of the device: at most 15 bytes, the kernel's limit.
  public var device: String
  /// The gateway's own address in this cluster's block.
  public var address: IPAddress
  /// The slice's address range: assigned with its length, the address brings the route to all members along.
  public var cidr: IPPrefix
  /// This cluster's blocks: the only inner destinations taken from tunnels.
  public var block: IPPrefix
  public var furtherBlocks: [IPPrefix] = []
  public var qos: SliceQoS
  /// See `SliceNetwork.ipv6Cidr`.
  public var ipv6Cidr: IPPrefix?

  public init(
    slice: String, device: String, address: IPAddress, cidr: IPPrefix, block: IPPrefix,
    qos: SliceQoS, ipv6Cidr: IPPrefix? = nil
  ) {
    self.ipv6Cidr = ipv6Cidr
    self.slice = slice
    self.device = device
    self.address = address
    self.cidr = cidr
    self.block = block
    self.qos = qos
  }

  public static let namePrefix = "sl-"

  /// `sl-blue`; a longer name keeps its beginning and gets a hash.
  public static func deviceName(of slice: String) -> String {
    let plain = "\(namePrefix)\(slice)"
    guard plain.utf8.count > 15 else { return plain }
    let hash = String(StableHash.of(slice) >> 40, radix: 16)
    return "\(namePrefix)\(slice.prefix(5))-" + String(repeating: "0", count: 6 - hash.utf8.count)
      + hash
  }
}

/// A tunnel that there should be.
public struct GatewayTunnel: Hashable, Sendable {
  public var slice: String
  /// The remote cluster and its gateway.
  public var cluster: String
  public var replica: String
  /// The remote gateway's endpoints, best first; empty: the other side has to begin, or it goes through a common
  /// neighbour.
  public var endpoints: [IPEndpoint]
  /// The endpoints at which the remote gateway takes TLS streams, best first.
  public var streams: [IPEndpoint]
  /// The controller adds the addresses of these names to `endpoints` and `streams`.
  public var names: GatewayNames
  /// The remote gateway's static X25519 key, 32 bytes.
  public var key: [UInt8]
  /// The remote cluster's CA, X.509 DER.
  public var certificateAuthority: [UInt8]
  /// The addresses routed to it, and the only inner sources taken from it.
  public var block: IPPrefix
  public var furtherBlocks: [IPPrefix] = []

  public init(
    slice: String, cluster: String, replica: String, endpoints: [IPEndpoint],
    streams: [IPEndpoint] = [], names: GatewayNames = GatewayNames(), key: [UInt8],
    certificateAuthority: [UInt8], block: IPPrefix
  ) {
    self.slice = slice
    self.cluster = cluster
    self.replica = replica
    self.endpoints = endpoints
    self.streams = streams
    self.names = names
    self.key = key
    self.certificateAuthority = certificateAuthority
    self.block = block
  }
}

/// Devices and tunnels as they should be.
public struct GatewayState: Hashable, Sendable {
  /// The devices, ascending by slice.
  public var devices: [GatewayDevice]
  /// The tunnels, ascending by slice, cluster, replica.
  public var tunnels: [GatewayTunnel]
  /// The clusters that gossip misses. Gateways send few probes on quiet paths, so they ask these at once.
  public var doubted: Set<String> = []

  public init(devices: [GatewayDevice] = [], tunnels: [GatewayTunnel] = []) {
    self.devices = devices
    self.tunnels = tunnels
  }
}

extension GatewayState {
  /// Removes slices whose range holds a router of the host: the route to the slice would cut the host off. The
  /// addresses that members publish are ignored, or one member could end a slice for all.
  ///
  /// - Returns: the reasons for removal, keyed by slice.
  public mutating func leaveReachable(_ routers: [IPAddress]) -> [String: String] {
    var out: [String: String] = [:]
    for device in devices {
      guard let router = routers.first(where: device.cidr.contains) else { continue }
      out[device.slice] =
        "\(device.cidr) holds \(router), a router of this host, which would become unreachable"
    }
    devices.removeAll { out[$0.slice] != nil }
    tunnels.removeAll { out[$0.slice] != nil }
    return out
  }
}

public enum GatewayReconciler {
  /// The reason why a tunnel that a cluster should have is missing: for `explain`.
  public struct Waiting: Hashable, Sendable {
    public var slice: String
    public var cluster: String
    public var reason: String
  }

  public static func desired(
    _ view: ClustersetView, cluster: String
  ) -> (state: GatewayState, waiting: [Waiting]) {
    var state = GatewayState()
    var waiting: [Waiting] = []
    for slice in view.slices(of: cluster) {
      guard slice.isActive(cluster), let cidr = slice.network?.cidr,
        slice.network?.overlay != SliceOverlay.none, let block = slice.member(cluster)?.block,
        let address = AddressAllocator.gateway(0, in: block)
      else { continue }
      var device = GatewayDevice(
        slice: slice.name, device: GatewayDevice.deviceName(of: slice.name), address: address,
        cidr: cidr, block: block, qos: slice.qos, ipv6Cidr: slice.network?.ipv6Cidr)
      device.furtherBlocks = slice.member(cluster)?.furtherBlocks ?? []
      state.devices.append(device)
      let relayed = slice.relayedNeighbours(of: cluster)
      let neighbours = (slice.neighbours(of: cluster) + relayed).sorted { $0.cluster < $1.cluster }
      for neighbour in neighbours {
        switch tunnels(to: neighbour, in: slice.name, view) {
        case .success(var tunnels):
          if relayed.contains(where: { $0.cluster == neighbour.cluster }) {
            for index in tunnels.indices {
              tunnels[index].endpoints = []
              tunnels[index].streams = []
              tunnels[index].names = GatewayNames()
            }
          }
          state.tunnels += tunnels
        case .failure(let reason):
          waiting.append(
            Waiting(slice: slice.name, cluster: neighbour.cluster, reason: reason.text))
        }
      }
    }
    return (state, waiting)
  }

  private struct NotYet: Error {
    var text: String
  }

  /// One to each gateway of a member; a flow takes one that answers.
  private static func tunnels(
    to member: MemberView, in slice: String, _ view: ClustersetView
  ) -> Result<[GatewayTunnel], NotYet> {
    guard let info = view.clusters[member.cluster]?.info, !info.certificateAuthority.isEmpty else {
      return .failure(NotYet(text: "\(member.cluster) has not joined yet"))
    }
    guard let gateway = member.gateway else {
      return .failure(NotYet(text: "\(member.cluster) has published no gateway yet"))
    }
    let gateways = member.gateways.filter { $0.block == member.blockIndex }
    guard let block = member.block, !gateways.isEmpty else {
      return .failure(
        NotYet(text: "\(member.cluster) still uses block \(gateway.block) instead of its new one"))
    }
    return .success(
      gateways.map {
        var tunnel = GatewayTunnel(
          slice: slice, cluster: member.cluster, replica: $0.replica, endpoints: $0.endpoints,
          streams: $0.streams, names: $0.names, key: $0.key,
          certificateAuthority: info.certificateAuthority,
          block: block)
        tunnel.furtherBlocks = member.furtherBlocks
        return tunnel
      })
  }

  /// The write that publishes a gateway of this cluster in a slice; `nil` if nothing changes.
  ///
  /// `since` stays while the block does: it is what keeps the block this cluster's.
  public static func publication(
    _ slice: SliceView, cluster: String, endpoints: [IPEndpoint], streams: [IPEndpoint] = [],
    names: GatewayNames = GatewayNames(), key: [UInt8], replica: String = GatewayRecord.first,
    now milliseconds: UInt64
  ) -> RegisterWrite? {
    guard let member = slice.member(cluster), member.isActive, let block = member.blockIndex else {
      return nil
    }
    let old = member.gateways.first { $0.replica == replica }
    let since = member.gateways.filter { $0.block == block }.map(\.sinceMilliseconds).min()
    let new = GatewayRecord(
      replica: replica, endpoints: endpoints.distinct(limit: GatewayRecord.endpointLimit),
      streams: streams.distinct(limit: GatewayRecord.streamLimit), names: names, key: key,
      block: block,
      sinceMilliseconds: since ?? milliseconds)
    guard new != old else { return nil }
    return RegisterWrite(
      scope: .slice(slice.name),
      path: SlicePath.gateway(slice: slice.name, cluster: cluster, replica: replica).text,
      value: new.value)
  }

  /// The writes that take back gateways of this cluster which it has no more, ascending by replica.
  public static func withdrawals(
    _ slice: SliceView, cluster: String, keeping replicas: Set<String>
  ) -> [RegisterWrite] {
    let known = slice.member(cluster)?.gateways.map(\.replica) ?? []
    return known.filter { !replicas.contains($0) }.map {
      RegisterWrite(
        scope: .slice(slice.name),
        path: SlicePath.gateway(slice: slice.name, cluster: cluster, replica: $0).text, value: nil)
    }
  }
}
