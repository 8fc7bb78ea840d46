internal import API
internal import Slices

/// The subject of `explain`, as the peer takes it.
public struct ExplainQuery: Hashable, Sendable {
  /// `name`, `slice`, `tunnel` or `spread`.
  private var kind: String
  private var text: String
  /// The port of a URL.
  public private(set) var port: UInt16?

  /// The DNS name; `nil` for other subjects.
  public var name: String? { kind == "name" ? text : nil }
  public var target: String { "/v1/explain?\(kind)=\(PeerAddress.percentEncoded(text))" }

  /// Reads `slice/blue`, `tunnel/us-1`, `tunnel/blue/us-1`, `cluster/us-1`, `spread/shop/web`, a DNS name, a URL or a
  /// service. A service stays `namespace/name` until `resolve`.
  public init(_ subject: String, namespace: String? = nil) throws(AdminError) {
    let address = TypedName.address(subject)
    let parts = (address?.host ?? subject).split(separator: "/", omittingEmptySubsequences: false)
    guard parts.allSatisfy({ !$0.isEmpty }) else {
      throw .usage("\"\(subject)\" is not a name, slice/NAME or tunnel/CLUSTER")
    }
    let rest = parts.dropFirst().joined(separator: "/")
    port = address?.port
    switch (parts[0], parts.count) {
    case (let name, 1) where name.contains(".") || namespace == nil:
      (kind, text) = ("name", String(name.hasSuffix(".") ? name.dropLast() : name))
    case ("slice", 2), ("name", 2), ("tunnel", 2), ("tunnel", 3), ("spread", 3):
      (kind, text) = (String(parts[0]), rest)
    case ("cluster", 2), ("member", 2): (kind, text) = ("tunnel", rest)
    case ("spread", 2): (kind, text) = ("spread", "\(try TypedName.required(rest, in: namespace))")
    default:
      guard let service = TypedName.namespaced(subject, in: namespace) else {
        throw .usage(
          "\"\(subject)\" cannot be explained",
          fix: "Use a DNS name, a URL, NAMESPACE/SERVICE, slice/NAME, tunnel/CLUSTER, "
            + "tunnel/SLICE/CLUSTER or spread/NAMESPACE/NAME.")
      }
      (kind, text) = ("name", "\(service)")
    }
  }

  /// Replaces `shop/web`, and `web` if only one service has that name, by the service's DNS name.
  public mutating func resolve(with client: PeerClient) async throws {
    guard let name, !name.contains(".") else { return }
    let found = try await client.get("/v1/services", as: [APIService].self).filter {
      [$0.name, "\($0.namespace)/\($0.name)"].contains(name)
    }
    let namespaces = Set(found.map(\.namespace)).sorted()
    guard namespaces.count < 2 else {
      throw AdminError.usage(
        "several namespaces have a service \(name)",
        fix: "Use \(namespaces.prefix(8).map { "\($0)/\(name)" }.joined(separator: " or ")).")
    }
    text = found.first?.names.first ?? TypedName.namespaced(name)?.clustersetName ?? name
  }
}
