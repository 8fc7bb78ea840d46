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

      /// The ranges of the rule's `ipBlock`s. `except` is not read.
      public var ranges: [IPPrefix] {
        json.items(peers).compactMap { $0.at("ipBlock", "cidr")?.string.flatMap { IPPrefix($0) } }
      }

      private static func matchesAll(_ peer: JSON) -> Bool {
        let range = peer.at("ipBlock", "cidr")?.string
        return range == "0.0.0.0/0" || range == "::/0"
          || (peer["namespaceSelector"] == .empty && (peer["podSelector"] ?? .empty) == .empty)
      }
    }
  }
}
