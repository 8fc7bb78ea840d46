public import Base

extension K8s {
  /// A NetworkPolicy (`NetworkPolicySpec` of k8s.io/api/networking/v1).
  public struct NetworkPolicy: ObjectView {
    public static let resource = ResourceType.networkPolicies
    public let object: KubernetesObject

    public init(_ object: KubernetesObject) { self.object = object }

    /// The annotation by which the policy's owner accepts that it adds up with what a slice allows.
    public static let wideningKey = "starling.dev/widening"
    public var acceptsWidening: Bool { annotations[Self.wideningKey] == "accepted" }

    /// The ingress rules, then the egress rules.
    public var rules: [Rule] {
      object.spec.items("ingress").map { Rule(json: $0, peers: "from") }
        + object.spec.items("egress").map { Rule(json: $0, peers: "to") }
    }

    /// True if the policy isolates its Pods for ingress. That is the default of `policyTypes`.
    public var limitsIngress: Bool {
      object.spec["policyTypes"]?.array?.contains("Ingress") ?? true
    }

    /// The addresses that ingress rules admit at some port. Selectors are not read.
    public var sources: [Block] {
      object.spec.items("ingress").map { $0.items("from") }.flatMap { peers in
        peers.isEmpty ? [Block()] : peers.compactMap { $0["ipBlock"].flatMap(Block.init) }
      }
    }

    /// An `IPBlock`, or all addresses.
    public struct Block: Hashable, Sendable {
      private var range: IPPrefix?
      private var exceptions: [IPPrefix] = []

      init() {}

      init?(_ json: JSON) {
        guard let range = json["cidr"]?.string.flatMap({ IPPrefix($0) }) else { return nil }
        self.range = range
        exceptions = json.items("except").compactMap(\.string).compactMap { IPPrefix($0) }
      }

      public func overlaps(_ other: IPPrefix) -> Bool {
        range?.overlaps(other) != false && !exceptions.contains { $0.contains(other) }
      }

      public func contains(_ address: IPAddress) -> Bool {
        range?.contains(address) != false && !exceptions.contains { $0.contains(address) }
      }
    }

    /// A rule that allows traffic (`NetworkPolicyIngressRule` or `NetworkPolicyEgressRule`).
    public struct Rule: Sendable {
      let json: JSON
      /// The name of the member that lists the peers.
      let peers: String

      /// True if the rule lists no ports.
      public var matchesAllPorts: Bool { json.items("ports").isEmpty }

      /// True if the rule lists no peers, or lists all addresses or all Pods of all namespaces. `except` is not read.
      public var matchesAllPeers: Bool {
        let list = json.items(peers)
        return list.isEmpty || list.contains(where: Self.matchesAll)
      }

      private static func matchesAll(_ peer: JSON) -> Bool {
        let range = peer.at("ipBlock", "cidr")?.string
        return range == "0.0.0.0/0" || range == "::/0"
          || (peer["namespaceSelector"] == .empty && (peer["podSelector"] ?? .empty) == .empty)
      }
    }
  }
}
