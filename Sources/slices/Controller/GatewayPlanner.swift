public import Base
public import Slices
public import Tunnel

/// Plans what each gateway of this cluster serves: the slices' devices, tunnels to other clusters, and the certificates
/// that it shows there.
public struct GatewayPlanner: Sendable {
  public struct Configuration: Sendable {
    public var cluster: String
    /// The ClusterSet's ID.
    public var clusterSet: Digest
    /// See `GatewayPlan`.
    public var linkKbps = 0
    public var relayKbps = 0
    public var proxy: HTTPProxy?
    /// Whether tunnels look for paths that carry large frames.
    public var takesLargeFrames = true

    public init(cluster: String, clusterSet: Digest) {
      self.cluster = cluster
      self.clusterSet = clusterSet
    }
  }

  /// A slice at one gateway.
  public struct Place: Hashable, Sendable {
    public var slice: String
    public var replica: String

    public init(slice: String, replica: String) {
      self.slice = slice
      self.replica = replica
    }
  }

  /// A certificate with its private key, and how long it is valid, milliseconds since 1970.
  public struct Leaf: Hashable, Sendable {
    public var identity: TunnelIdentity
    public var issuedMilliseconds: UInt64
    public var expiresMilliseconds: UInt64

    public init(identity: TunnelIdentity, issuedMilliseconds: UInt64, expiresMilliseconds: UInt64) {
      self.identity = identity
      self.issuedMilliseconds = issuedMilliseconds
      self.expiresMilliseconds = expiresMilliseconds
    }
  }

  public struct Certificates: Sendable {
    public var leaves: [Place: Leaf] = [:]
    /// The places whose leaves were issued in this pass, ascending by slice, then replica.
    public var issued: [Place] = []
    /// Places that have no new leaf although they need one.
    public var missing: [Place] = []
    /// The time when the next leaf is due, in milliseconds since 1970.
    public var nextMilliseconds: UInt64?
  }

  public let configuration: Configuration

  public init(_ configuration: Configuration) {
    self.configuration = configuration
  }

  /// The URI of the certificate that a gateway shows for a slice.
  public func identity(of place: Place) -> SPIFFEIdentity {
    identity(of: place, in: configuration.cluster)
  }

  private func identity(of place: Place, in cluster: String) -> SPIFFEIdentity {
    SPIFFEIdentity(
      clusterSet: configuration.clusterSet, cluster: cluster,
      role: .gateway(slice: place.slice, replica: place.replica))
  }

  /// Renews certificates as the slices' rotations want it, and drops those of slices that are no longer served.
  ///
  /// - Parameter issue: signs a new leaf that is valid for so long; `nil`: this is not possible now.
  public func certificates(
    _ gateway: GatewayState, _ view: ClustersetView, replicas: [String], present: [Place: Leaf],
    now milliseconds: UInt64, issue: (SPIFFEIdentity, Duration) -> TunnelIdentity?
  ) -> Certificates {
    var out = Certificates(leaves: present)
    let wanted = Dictionary(
      gateway.devices.map { ($0.slice, view.slices[$0.slice]?.rotation ?? SliceRotation()) },
      uniquingKeysWith: { first, _ in first })
    let plan = CertificateReconciler.plan(
      wanted: wanted, replicas: replicas,
      observed: present.map { place, leaf in
        CertificateReconciler.Leaf(
          slice: place.slice, replica: place.replica, issuedMilliseconds: leaf.issuedMilliseconds,
          expiresMilliseconds: leaf.expiresMilliseconds)
      }, now: milliseconds)
    out.nextMilliseconds = plan.nextMilliseconds
    for action in plan.actions {
      switch action {
      case .forget(let slice, let replica):
        out.leaves[Place(slice: slice, replica: replica)] = nil
      case .issue(let slice, let replica, let lifetime):
        let place = Place(slice: slice, replica: replica)
        guard let new = issue(identity(of: place), .milliseconds(lifetime)) else {
          out.missing.append(place)
          continue
        }
        out.issued.append(place)
        out.leaves[place] = Leaf(
          identity: new, issuedMilliseconds: milliseconds,
          expiresMilliseconds: milliseconds &+ UInt64(clamping: lifetime))
      }
    }
    return out
  }

  /// Returns the slices and tunnels that one gateway serves. A slice without a certificate is left out.
  ///
  /// - Parameters:
  ///   - address: the gateway's own address on a slice's device.
  ///   - isShared: see `TunnelSliceConfig`.
  public func plan(
    _ gateway: GatewayState, replica: String, leaves: [Place: TunnelIdentity],
    isShared: Bool = false, address: (GatewayDevice) -> IPAddress?
  ) -> GatewayPlan {
    var out = GatewayPlan(
      linkKbps: configuration.linkKbps, relayKbps: configuration.relayKbps,
      proxy: configuration.proxy)
    out.slices = gateway.devices.compactMap { device in
      guard let leaf = leaves[Place(slice: device.slice, replica: replica)],
        let address = address(device)
      else { return nil }
      var slice = TunnelSliceConfig(
        slice: device.slice, device: device.device,
        addresses: [.init(address, prefixLength: device.cidr.length)],
        localBlocks: ([device.block] + device.furtherBlocks).withTwins(in: device.ipv6Cidr),
        qos: TunnelQoS(device.qos), isShared: isShared,
        identity: leaf)
      slice.isClosed = true
      slice.largestMTU = configuration.takesLargeFrames ? TunnelLimits.largeMTU : nil
      if let prefix = device.ipv6Cidr {
        slice.addresses.append(
          .init(prefix.embedding(address), prefixLength: prefix.embedding(device.cidr).length))
      }
      return slice
    }
    let prefixes = Dictionary(gateway.devices.map { ($0.slice, $0.ipv6Cidr) }) { first, _ in first }
    out.peers = gateway.tunnels.map { tunnel in
      let remote = Place(slice: tunnel.slice, replica: tunnel.replica)
      let blocks = [tunnel.block] + tunnel.furtherBlocks
      var peer = TunnelPeerConfig(
        slice: tunnel.slice, cluster: tunnel.cluster, replica: tunnel.replica,
        endpoints: tunnel.endpoints, streams: tunnel.streams, staticKey: tunnel.key,
        certificateAuthority: tunnel.certificateAuthority,
        spiffeURI: identity(of: remote, in: tunnel.cluster).uri,
        remoteBlocks: blocks.withTwins(in: prefixes[tunnel.slice] ?? nil))
      peer.isDoubted = gateway.doubted.contains(tunnel.cluster)
      return peer
    }
    return out
  }

  /// Addresses of all services in these slices, for a gateway that counts their traffic.
  public static func services(
    _ view: ClustersetView, _ gateway: GatewayState
  ) -> [TunnelServiceConfig] {
    gateway.devices.flatMap { device in
      (view.slices[device.slice]?.exports ?? []).map { export in
        TunnelServiceConfig(
          slice: device.slice, cluster: export.cluster, namespace: export.service.namespace,
          name: export.service.name, addresses: export.vips + export.endpoints.map(\.address),
          isSubstitute: export.endpoints.contains {
            $0.ready && (export.type != .headless || $0.hostname.isEmpty)
          })
      }
    }
  }
}

extension TunnelQoS {
  /// `nil` if the slice's section says nothing.
  fileprivate init?(_ qos: SliceQoS) {
    guard qos != SliceQoS() else { return nil }
    self.init(
      ceilingKbps: qos.ceilingKbps, guaranteedKbps: qos.guaranteedKbps, priority: qos.priority,
      dscp: qos.dscp.codePoint)
  }
}
