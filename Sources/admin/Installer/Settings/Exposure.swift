internal import Base
public import Kubernetes

/// Decides on the Services at which other clusters reach the peers and the gateways of one cluster.
///
/// The platform's defaults apply only until a Service works, because a changed annotation can replace its load balancer and
/// so its address.
public struct Exposure: Hashable, Sendable {
  /// The name of the Service that gives all gateways one load balancer.
  public static let gateways = ObjectKey(
    namespace: ClusterSurvey.namespace, name: "starling-gateways")

  private let facts: ClusterFacts
  private let choices: ExposureChoices
  private let installed: InstallSettings

  public init(_ facts: ClusterFacts, _ choices: ExposureChoices) {
    self.facts = facts
    self.choices = choices
    installed = InstallSettings(adopting: facts)
  }

  private var balancers: LoadBalancers { LoadBalancers(facts) }
  private var isFirstInstall: Bool { PeerAddresses(facts).earlier == nil }

  /// The problems that prevent these choices.
  public var problems: [InstallProblem] {
    guard let name = choices.loadBalancerClass else { return [] }
    let balanced = [
      balancesPeers ? PeerSet.key : nil, choices.gatewayType == .nodePort ? nil : Self.gateways,
    ]
    return facts.services.filter {
      balanced.contains($0.key) && $0.spec["type"] == "LoadBalancer"
        && $0.spec["loadBalancerClass"]?.string != name
    }.map {
      .init(
        "the Service \($0.name) cannot change its load balancer class to \(name)",
        fix: "Delete it first, which changes its address: "
          + "kubectl -n \($0.namespace) delete service \($0.name)")
    }
  }

  // MARK: - Peers

  private var peerType: String {
    choices.serviceType?.rawValue ?? installed.peerService?.type
      ?? (Platform(facts).balancesOnLocalhost ? "NodePort" : "LoadBalancer")
  }

  private var balancesPeers: Bool { peerType == "LoadBalancer" }

  /// The peers' Service of an earlier install, if it has worked and keeps its type.
  private var settledPeers: ServiceSettings? {
    guard installed.peerService?.type == peerType,
      !isFirstInstall || facts.peerService?.loadBalancerAddresses.isEmpty == false
    else { return nil }
    return installed.peerService
  }

  private var peerAnnotations: [String: String] {
    let defaults = settledPeers == nil && balancesPeers ? balancers.annotations : [:]
    return LoadBalancers.editing(
      defaults.merging(installed.peerService?.annotations ?? [:]) { $1 }, by: choices.annotations)
  }

  /// - Parameter addresses: at which other clusters reach the peers.
  func peerService(at addresses: [String]) -> ServiceSettings {
    var out = installed.peerService ?? ServiceSettings()
    out.type = peerType
    out.balancerClass = balancesPeers ? choices.loadBalancerClass ?? out.balancerClass : nil
    out.annotations = peerAnnotations
    out.isTCPOnly =
      choices.protocols.map { $0 == .tcp } ?? settledPeers?.isTCPOnly
      ?? (balancesPeers && !balancers.takesBothProtocols)
    // Otherwise the policy `Local` stays. With it the port of a living node never leads to a peer on a dead one.
    if let live = facts.peerService, PeerAddresses(facts).needForwarding(at: addresses, of: live) {
      out.trafficPolicy = "Cluster"
    }
    return out
  }

  /// Returns the prospect of an address for the peers' Service as it is now.
  public func prospect(of service: KubernetesObject) -> LoadBalancers.Prospect {
    if choices.serviceType == .loadBalancer || choices.loadBalancerClass != nil { return .required }
    // A controller that takes a Service adds a finalizer, also before it has an address to give.
    return max(balancers.prospect, service.finalizers.isEmpty ? .unknown : .likely)
  }

  /// Whether to wait for a load balancer. If an earlier install gave up on one, only a flag starts another attempt.
  public var awaitsBalancer: Bool {
    let hasGivenUp = settledPeers != nil && PeerAddresses(facts).wereNodePorts
    let isAsked =
      choices.serviceType != nil || choices.protocols != nil || !choices.annotations.isEmpty
    return balancesPeers && (isAsked || !hasGivenUp)
  }

  // MARK: - Gateways

  /// Whether the gateways share a load balancer; `nil` if neither a flag nor an earlier install has decided that.
  var chosenForGateways: Bool? {
    if let chosen = choices.gatewayType { return chosen == .loadBalancer }
    return installed.gatewayService != nil ? true : isFirstInstall ? nil : false
  }

  /// Returns whether the gateways share a load balancer.
  ///
  /// - Parameters:
  ///   - peers: their Service once the wait for its address has ended; `nil` predicts the outcome.
  ///   - isFixed: whether an admin chose the peers' addresses, so that their load balancer is not in use.
  public func balancesGateways(peers: KubernetesObject?, isFixed: Bool = false) -> Bool {
    if let chosenForGateways { return chosenForGateways }
    guard balancesPeers, !isFixed else { return false }
    guard let peers else { return balancers.givesOwnAddresses || choices.loadBalancerClass != nil }
    return !peers.loadBalancerAddresses.isEmpty && !balancers.listsNodes(peers)
  }

  var gatewayService: ServiceSettings {
    // Only the peers' Service has two ports with one number, for which its manifest has this annotation.
    let ofPeers = peerAnnotations.filter { $0.key != "argocd.argoproj.io/sync-options" }
    var out =
      installed.gatewayService
      ?? ServiceSettings(
        balancerClass: installed.peerService?.balancerClass,
        annotations: balancers.annotations.merging(balancers.udpAnnotations) { $1 }
          .merging(ofPeers) { $1 })
    if choices.gatewayType == .loadBalancer { out.type = "LoadBalancer" }
    out.balancerClass = choices.loadBalancerClass ?? out.balancerClass
    out.annotations = LoadBalancers.editing(
      LoadBalancers.editing(out.annotations, by: choices.annotations),
      by: choices.gatewayAnnotations)
    return out
  }
}
