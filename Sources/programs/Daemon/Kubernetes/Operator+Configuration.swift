internal import Base
internal import Controller
internal import Identity
internal import Kubernetes
internal import Operator
internal import PeerIO
internal import Replication
internal import Slices
internal import Tunnel
internal import TunnelIO

extension Operator.Configuration {
  /// - Parameter namespace: the peer's namespace.
  init(_ configuration: DaemonConfiguration, _ engine: PeerEngine, namespace: String) {
    let (options, gateway, identity) = (
      configuration.kubernetes, configuration.gateway, engine.identity
    )
    let listen = gateway.listen ?? IPEndpoint(IPAddress(v4: 0), port: 0)
    var gateways = Operator.Gateways(
      replicas: listen.port == 0 ? 0 : options.gatewayReplicas,
      workloads: GatewayWorkloads.Configuration(
        namespace: namespace, image: options.gatewayImage, nodeImage: options.gatewayNodeImage,
        port: Int(listen.port), streamPort: gateway.streamListen.map { Int($0.port) }),
      tunnels: GatewayPlanner(configuration, identity).configuration, listen: listen)
    gateways.workloads.translates = options.dataPath == "gateways"
    (gateways.streamListen, gateways.workers) = (gateway.streamListen, gateway.workers)
    (gateways.advertised, gateways.advertisedStreams) = (gateway.advertise, gateway.streamAdvertise)
    gateways.names = gateway.names
    self.init(
      cluster: ClusterPlanner.Configuration(
        cluster: identity.cluster, clusterSet: identity.genesis.name, namespace: namespace,
        dns: ClusterDNSPlanner.Adapter(rawValue: options.dnsAdapter) ?? .none,
        dnsConfigMaps: options.dnsConfigMaps,
        zones: identity.genesis.zones + [NameRules.clustersetZone]),
      gateways: gateways, consent: ExportReader.Consent(rawValue: options.consent) ?? .labelled,
      node: engine.nodeID)
    dataPath = DataPath(rawValue: options.dataPath) ?? .nodes
    fillsNodeCopies = options.fillsNodeCopies
  }
}

extension GatewayCodec {
  /// The plan files and certificates that gateway processes read.
  static let standard = GatewayCodec(
    decode: { try? GatewayPlanFile(json: $0) },
    encode: { try? $0.encoded(within: GatewayWorkloads.planLimit) },
    digest: { GatewayPlanFile.digest(of: $0) }, publicKey: { Gateway.publicKey(of: $0) },
    inspect: { leaf, identity, authority in
      LeafInspection(
        certificate: leaf.certificate, privateKey: leaf.privateKey, of: identity,
        authority: authority
      ).map {
        GatewayPlanner.Leaf(
          identity: leaf, issuedMilliseconds: $0.issuedMilliseconds,
          expiresMilliseconds: $0.expiresMilliseconds)
      }
    })
}
