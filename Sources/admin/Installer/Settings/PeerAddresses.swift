internal import Base
public import Kubernetes

/// The addresses, as `host:port`, at which other clusters reach the peers of one cluster.
public struct PeerAddresses: Hashable, Sendable {
  /// The option that lets peers follow the addresses of their Service.
  static let serviceOption = "STARLING_KUBERNETES_ADVERTISE_SERVICE"
  static let addressOption = "STARLING_ADVERTISE"
  /// Nodes whose ports other clusters try, in a cluster without a load balancer. Peers use no more addresses than
  /// `ReachableAddresses.limit`.
  private static let nodeLimit = 8
  private static let port = 7946

  private let facts: ClusterFacts

  public init(_ facts: ClusterFacts) {
    self.facts = facts
  }

  /// The addresses that an earlier install found or was given; `nil` if none came that far.
  public var earlier: [String]? {
    facts.options[Self.addressOption]?.split(separator: ",").map(String.init)
  }

  /// Whether `earlier` are ports of this cluster's nodes, of which some may be gone.
  var wereNodePorts: Bool {
    guard let earlier, let service = facts.peerService, let number = service.nodePort else {
      return false
    }
    return earlier.allSatisfy { $0.hasSuffix(":\(number)") && !$0.contains("=") }
      && (facts.options[Self.serviceOption] != nil
        || earlier.contains(where: onAllNodes(of: service).contains))
  }

  /// Returns the addresses that an admin chose, now or before; `nil` if the peers follow their Service.
  ///
  /// Earlier releases wrote the addresses that they found in the same way as an admin's, so those are compared with the
  /// Service.
  public func fixed(given: [String]) -> [String]? {
    guard given.isEmpty else { return given }
    guard let earlier, facts.options[Self.serviceOption] == nil, !wereNodePorts else { return nil }
    let balanced = facts.peerService.map(Self.balanced(of:)) ?? []
    return earlier.allSatisfy(balanced.contains) ? nil : earlier
  }

  /// Returns the addresses of a Service whose wait for a load balancer has ended.
  public func found(at service: KubernetesObject) -> [String] {
    let balanced = Self.balanced(of: service)
    return balanced.isEmpty ? onNodes(of: service) : balanced
  }

  /// Returns the addresses at a load balancer, once it has given the Service one.
  public static func balanced(of service: KubernetesObject) -> [String] {
    service.loadBalancerAddresses.map { endpoint($0, port) }
  }

  /// Returns the addresses at node ports. With the traffic policy `Local`, only the nodes that run a peer answer.
  public func onNodes(of service: KubernetesObject) -> [String] {
    Array(onAllNodes(of: service).prefix(Self.nodeLimit))
  }

  /// Returns whether `addresses` are the ports of only some nodes. Those nodes then have to forward to the peers on the
  /// others.
  public func needForwarding(at addresses: [String], of service: KubernetesObject) -> Bool {
    let nodes = onAllNodes(of: service)
    let used = addresses.prefix(Self.nodeLimit)
    return used.contains(where: nodes.contains) && !nodes.allSatisfy(used.contains)
  }

  private func onAllNodes(of service: KubernetesObject) -> [String] {
    guard let number = service.nodePort else { return [] }
    return facts.nodes.filter(\.isReady).compactMap { node in
      (node.addresses("ExternalIP") + node.addresses("InternalIP")).first.map {
        Self.endpoint($0.description, Int(number))
      }
    }
  }

  private static func endpoint(_ host: String, _ port: Int) -> String {
    host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
  }
}

extension KubernetesObject {
  fileprivate var nodePort: Int64? { ports.first?["nodePort"]?.integer }
}
