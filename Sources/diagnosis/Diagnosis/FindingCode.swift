/// The kind of a finding. The names are stable across releases, and `docs/reference/doctor.md` describes each.
public enum FindingCode: String, CaseIterable, Sendable {
  // Between peers.
  case peerUnreachable = "PeerUnreachable"
  case peerDegraded = "PeerDegraded"
  case clusterRebuilt = "ClusterRebuilt"
  case gossipUDPBlocked = "GossipUDPBlocked"
  case gossipTCPBlocked = "GossipTCPBlocked"
  case clockOffset = "ClockOffset"
  case versionSkew = "VersionSkew"
  case stateDiffers = "StateDiffers"

  // Tunnels.
  case gatewayDown = "GatewayDown"
  case gatewayDegraded = "GatewayDegraded"
  case tunnelDown = "TunnelDown"
  case tunnelDegraded = "TunnelDegraded"
  case tunnelDetour = "TunnelDetour"
  case pathMTULow = "PathMTULow"
  case certificateInvalid = "CertificateInvalid"

  // A peer.
  case notJoined = "NotJoined"
  case duplicateIdentity = "DuplicateIdentity"
  case storageFailing = "StorageFailing"
  case storageLow = "StorageLow"
  case nameServerSilent = "NameServerSilent"
  case stateUnconfirmed = "StateUnconfirmed"
  case noDataPath = "NoDataPath"

  // Signed state.
  case trustAlarm = "TrustAlarm"
  case editConflict = "EditConflict"
  case sliceInvalid = "SliceInvalid"
  case sliceNotServed = "SliceNotServed"
  case clusterNotJoined = "ClusterNotJoined"
  case clusterInNoSlice = "ClusterInNoSlice"
  case clusterDrained = "ClusterDrained"
  case olderSigner = "OlderSigner"
  case signerExpired = "SignerExpired"
  case quotaNearlyFull = "QuotaNearlyFull"
  case quotaFull = "QuotaFull"
  case blockUnsupported = "BlockUnsupported"
  case accessUnsupported = "AccessUnsupported"

  // Services.
  case connectionsFailing = "ConnectionsFailing"
  case connectionsDenied = "ConnectionsDenied"
  case connectionsNotCounted = "ConnectionsNotCounted"
  case namespaceNotInSlice = "NamespaceNotInSlice"
  case exportRefused = "ExportRefused"
  case exportConflict = "ExportConflict"
  case endpointOverlap = "EndpointOverlap"
  case noReadyEndpoints = "NoReadyEndpoints"
  case endpointUnreachable = "EndpointUnreachable"
  case checkFailing = "CheckFailing"
  case probeFailing = "ProbeFailing"
  case probeNeverAnswered = "ProbeNeverAnswered"
  case exportUnreachable = "ExportUnreachable"
  case noRouteBack = "NoRouteBack"
  case servicesFileInvalid = "ServicesFileInvalid"
  case databaseSplit = "DatabaseSplit"
  case noPrimary = "NoPrimary"
  case primaryNotEnforced = "PrimaryNotEnforced"
  case primaryNotDeclared = "PrimaryNotDeclared"
  case spreadShort = "SpreadShort"
  case spreadLimited = "SpreadLimited"

  // Standalone hosts.
  case capabilityMissing = "CapabilityMissing"
  case probesUnavailable = "ProbesUnavailable"
  case addressMissing = "AddressMissing"
  case packetRulesMissing = "PacketRulesMissing"
  case forwardingOff = "ForwardingOff"
  case firewallDropsForwarding = "FirewallDropsForwarding"
  case firewallDropsConnections = "FirewallDropsConnections"
  case routeConflict = "RouteConflict"
  case rangeOverlap = "RangeOverlap"
  case resolverNotForwarding = "ResolverNotForwarding"
  case resolverNotAllowed = "ResolverNotAllowed"

  // Kubernetes.
  case apiServerUnreachable = "APIServerUnreachable"
  case watchFailing = "WatchFailing"
  case objectIgnored = "ObjectIgnored"
  case endpointsStale = "EndpointsStale"
  case failbackStalled = "FailbackStalled"
  case rightsMissing = "RightsMissing"
  case crdMissing = "CRDMissing"
  case objectRefused = "ObjectRefused"
  case namespaceUnlabelled = "NamespaceUnlabelled"
  case labelNotInGit = "LabelNotInGit"
  case sliceMissing = "SliceMissing"
  case sliceStalled = "SliceStalled"
  case annotationIgnored = "AnnotationIgnored"
  case nameAmbiguous = "NameAmbiguous"
  case limitReached = "LimitReached"
  case reverseZoneMissing = "ReverseZoneMissing"
  case clusterDNSNotForwarding = "ClusterDNSNotForwarding"
  case loadBalancerPending = "LoadBalancerPending"
  case nodeAgentMissing = "NodeAgentMissing"
  case nodeAgentFailing = "NodeAgentFailing"
  case gatewaysUnreachable = "GatewaysUnreachable"
  case gatewayNotAnswering = "GatewayNotAnswering"
  case kubeProxyDown = "KubeProxyDown"

  // Redundancy on Kubernetes.
  case singlePeer = "SinglePeer"
  case peerNotAdmitted = "PeerNotAdmitted"
  case peersOnOneNode = "PeersOnOneNode"
  case gatewaysOnOneNode = "GatewaysOnOneNode"
  case standbyDNSDown = "StandbyDNSDown"
  case stateNotSaved = "StateNotSaved"

  public var severity: Finding.Severity {
    switch self {
    case .gossipUDPBlocked, .gossipTCPBlocked, .versionSkew, .gatewayDegraded, .tunnelDetour,
      .pathMTULow, .storageLow, .editConflict, .clusterNotJoined, .clusterDrained, .exportConflict,
      .resolverNotForwarding, .namespaceUnlabelled, .nodeAgentMissing, .kubeProxyDown,
      .peerDegraded, .stateUnconfirmed, .tunnelDegraded, .singlePeer, .peerNotAdmitted,
      .peersOnOneNode,
      .gatewaysOnOneNode, .standbyDNSDown, .stateNotSaved, .spreadShort, .spreadLimited,
      .olderSigner, .signerExpired, .quotaNearlyFull, .labelNotInGit, .reverseZoneMissing,
      .sliceMissing, .sliceStalled, .annotationIgnored, .nameAmbiguous, .limitReached,
      .checkFailing, .probeFailing, .probeNeverAnswered, .probesUnavailable, .connectionsDenied,
      .connectionsNotCounted, .endpointsStale, .objectIgnored, .databaseSplit, .primaryNotDeclared,
      .gatewayNotAnswering, .clusterInNoSlice:
      .warning
    default: .error
    }
  }

  /// Whether a host with this finding loses packets between its workloads and the tunnels.
  public var stopsForwarding: Bool {
    [
      .firewallDropsForwarding, .forwardingOff, .packetRulesMissing, .capabilityMissing,
      .nodeAgentFailing, .gatewaysUnreachable,
    ].contains(self)
  }

  /// Whether it says that connections between clusters fail although their tunnels work.
  public var breaksConnections: Bool {
    [.firewallDropsForwarding, .firewallDropsConnections, .noRouteBack, .exportUnreachable]
      .contains(self)
  }

  /// Whether the asked peer or the admin's machine finds it, so that no other peer can claim it.
  var isCommon: Bool {
    [
      .clusterDrained, .clusterNotJoined, .sliceInvalid, .editConflict, .trustAlarm,
      .clusterRebuilt, .spreadShort, .spreadLimited, .olderSigner, .signerExpired,
      .blockUnsupported, .accessUnsupported, .connectionsFailing, .connectionsDenied,
      .endpointsStale, .failbackStalled, .databaseSplit, .noPrimary, .primaryNotEnforced,
      .primaryNotDeclared, .clusterInNoSlice,
    ].contains(self)
  }

  /// Whether it concerns only the peer that reports it. All peers of a cluster report the other codes alike.
  var concernsOnePeer: Bool {
    [.storageFailing, .storageLow, .nameServerSilent, .apiServerUnreachable, .watchFailing]
      .contains(self)
  }

  /// Whether its findings can name services, which only members of a slice may know.
  var namesServices: Bool {
    [
      .namespaceNotInSlice, .exportRefused, .exportConflict, .noReadyEndpoints,
      .endpointOverlap, .endpointUnreachable, .servicesFileInvalid, .objectRefused, .sliceStalled,
      .annotationIgnored, .nameAmbiguous, .limitReached, .checkFailing, .probeFailing,
      .probeNeverAnswered, .objectIgnored,
    ].contains(self)
  }
}
