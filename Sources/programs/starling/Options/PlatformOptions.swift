import Admin
import ArgumentParser
import Installer
import Operator
import Slices

/// The flags of `starling install` that override what it detects about a platform.
struct PlatformOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Type of the peers' Service: LoadBalancer or NodePort. Default: LoadBalancer, and outside of clouds its NodePort if it gets no address.",
      valueName: "type"))
  var serviceType: String?

  @Option(
    help: ArgumentHelp(
      "Protocols of the peers' Service: both or tcp. Default: tcp if the load balancer refuses two, as on AWS and Google Cloud.",
      valueName: "protocols"))
  var peerProtocols: String?

  @Option(
    help: ArgumentHelp(
      "How other clusters reach the gateways: LoadBalancer, one for all, or NodePort. Default: LoadBalancer if the peers got one.",
      valueName: "type"))
  var gatewayType: String?

  @Option(
    help: ArgumentHelp(
      "Annotation of the peers' and the gateways' Service; KEY- removes one. May be given several times.",
      valueName: "key=value"))
  var serviceAnnotation: [String] = []

  @Option(
    help: ArgumentHelp(
      "Like --service-annotation, for the gateways' Service alone.", valueName: "key=value"))
  var gatewayAnnotation: [String] = []

  @Option(
    help: ArgumentHelp(
      "Class of the load balancers. It cannot change later. Default: none.", valueName: "name"))
  var loadBalancerClass: String?

  @Option(
    help: ArgumentHelp(
      "How Pods reach the gateways: nodes, through an agent on each node, or gateways, which needs no agent. Default: detected.",
      valueName: "path"))
  var dataPath: String?

  @Option(
    help: ArgumentHelp(
      "ConfigMap in kube-system that configures the cluster's DNS. Default: detected.",
      valueName: "name"))
  var dnsConfigMap: String?

  @Option(
    help: ArgumentHelp("The nodes' directory of CNI plugins. Default: detected.", valueName: "path")
  )
  var cniBinDir: String?

  @Option(
    help: ArgumentHelp(
      "The nodes' directory of CNI configuration. Default: detected.", valueName: "path"))
  var cniConfDir: String?

  @Flag(
    inversion: .prefixedNo,
    help:
      "Whether node agents mount the CNI directories, which only slices with `overlay: pod` need. Agents stay privileged. Default: yes, or as installed."
  )
  var cniPlugin: Bool?

  @Flag(
    name: .customLong("udp-gro-forwarding"), inversion: .prefixedNo,
    help:
      "Whether node agents turn on rx-udp-gro-forwarding on the nodes that run a gateway, which speeds up bulk transfers. Default: no, or as installed."
  )
  var udpGROForwarding: Bool?

  @Option(
    help: ArgumentHelp(
      "Annotation that a webhook may add to the objects of Starling's peers. May be given several times.",
      valueName: "key"))
  var allowAnnotation: [String] = []

  private static let nameRule =
    "an optional DNS name and a slash, then up to 63 letters, digits, dashes, underscores and dots"

  func validate() throws {
    _ = (try exposure(), try choices())
  }

  func exposure() throws -> ExposureChoices {
    var out = ExposureChoices()
    out.serviceType = try Self.choice(serviceType, "--service-type")
    out.protocols = try Self.choice(peerProtocols, "--peer-protocols")
    out.gatewayType = try Self.choice(gatewayType, "--gateway-type")
    out.annotations = try Self.edits(serviceAnnotation, "--service-annotation")
    out.gatewayAnnotations = try Self.edits(gatewayAnnotation, "--gateway-annotation")
    out.loadBalancerClass = loadBalancerClass
    if let name = loadBalancerClass, !LabelRules.isKey(name) {
      throw ValidationError("--load-balancer-class takes \(Self.nameRule).")
    }
    if loadBalancerClass != nil, out.serviceType == .nodePort, out.gatewayType != .loadBalancer {
      throw ValidationError(
        "--load-balancer-class needs a load balancer: leave out --service-type NodePort.")
    }
    if !gatewayAnnotation.isEmpty, out.gatewayType == .nodePort {
      throw ValidationError(
        "--gateway-annotation needs a load balancer: leave out --gateway-type NodePort.")
    }
    return out
  }

  func choices() throws -> PlatformChoices {
    var out = PlatformChoices()
    out.dataPath = try Self.choice(dataPath, "--data-path")
    out.dnsConfigMap = dnsConfigMap
    out.cniBinFolder = cniBinDir
    out.cniConfFolder = cniConfDir
    out.allowsPlugin = cniPlugin
    out.allowsGROForwarding = udpGROForwarding
    out.allowedAnnotations = allowAnnotation
    return out
  }

  /// Returns the adapter that `--dns` or `--dns-config-map` names.
  func adapter(_ dns: String?) throws(AdminError) -> ClusterDNSPlanner.Adapter? {
    guard let dns else { return dnsConfigMap == nil ? nil : .coredns }
    guard let adapter = ClusterDNSPlanner.Adapter(rawValue: dns) else {
      let names = ClusterDNSPlanner.Adapter.allCases.map(\.rawValue).joined(separator: ", ")
      throw .usage("--dns \(dns) is not known", fix: "Allowed: \(names).")
    }
    guard dnsConfigMap == nil || adapter == .coredns || adapter == .custom else {
      throw .usage(
        "--dns \(dns) edits no Corefile, and --dns-config-map names one", fix: "Leave one out.")
    }
    return adapter
  }

  private static func choice<Choice: CaseIterable & RawRepresentable<String>>(
    _ text: String?, _ flag: String
  ) throws -> Choice? {
    guard let text else { return nil }
    guard
      let found = Choice.allCases.first(where: { $0.rawValue.lowercased() == text.lowercased() })
    else {
      let names = Choice.allCases.map(\.rawValue).joined(separator: " or ")
      throw ValidationError("\(flag) takes \(names).")
    }
    return found
  }

  private static func edits(_ texts: [String], _ flag: String) throws -> [AnnotationEdit] {
    try texts.map { text in
      guard let edit = AnnotationEdit(text) else {
        throw ValidationError(
          "\(flag) takes KEY=VALUE, or KEY- to remove one. A key is \(nameRule).")
      }
      return edit
    }
  }
}
