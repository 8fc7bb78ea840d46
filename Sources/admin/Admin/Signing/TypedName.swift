internal import Base
public import Slices

/// Reads the name of an object in each form that a command prints it.
public enum TypedName {
  /// Returns `eu-1` for `eu-1`, `cluster/eu-1` and `member/eu-1`.
  public static func cluster(_ text: String) -> String { bare(text, ["cluster", "member"]) }

  /// Returns `blue` for `blue` and `slice/blue`.
  public static func slice(_ text: String) -> String { bare(text, ["slice"]) }

  /// Returns `3f2a91c0` for that, `grant/3f2a91c0` and `token/3f2a91c0`.
  public static func grant(_ text: String) -> String { bare(text, ["grant", "token"]) }

  private static func bare(_ text: String, _ kinds: [String]) -> String {
    let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
    return parts.count == 2 && kinds.contains { [$0, $0 + "s"].contains(parts[0]) }
      ? parts[1] : text
  }

  /// Returns the host and the port of a URL or of `host:port`; `nil` for other texts.
  public static func address(_ text: String) -> (host: String, port: UInt16?)? {
    let pieces = text.split(separator: "://", maxSplits: 1)
    guard let rest = pieces.last, pieces.count == 2 || !text.contains("/") else { return nil }
    let authority = rest.prefix { !"/?#".contains($0) }.split(separator: "@").last ?? ""
    let parts = authority.split(separator: ":", omittingEmptySubsequences: false)
    let port = parts.count == 2 ? UInt16(parts[1]) : nil
    guard port != nil || (parts.count == 1 && pieces.count == 2) else { return nil }
    return (String(parts[0]), port ?? schemePorts[pieces[0].lowercased()])
  }

  /// The ports that clients use for a URL without one (IANA's service names, and the databases' manuals).
  private static let schemePorts: [String: UInt16] = [
    "http": 80, "ws": 80, "https": 443, "wss": 443, "ssh": 22, "ldap": 389, "ldaps": 636,
    "mysql": 3_306, "postgres": 5_432, "postgresql": 5_432, "amqp": 5_672, "amqps": 5_671,
    "redis": 6_379, "rediss": 6_379, "mongodb": 27_017,
  ]

  /// Reads a service or a Deployment: `shop/web`, `service/shop/web`, its DNS name or a URL, and with a namespace also
  /// `web` and `service/web`. Returns `nil` for other texts.
  public static func namespaced(_ text: String, in namespace: String? = nil) -> ServiceName? {
    let kinds = ["service", "svc", "serviceexport", "deployment", "deploy", "spread"]
    let name = address(text)?.host ?? text
    var parts = name.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
    let hasKind = kinds.contains { [$0, $0 + "s", $0 + ".apps"].contains(parts[0]) }
    if hasKind, parts.count == 3 || (parts.count == 2 && namespace.map { $0 != parts[0] } == true) {
      parts.removeFirst()
    }
    if parts.count == 1 {
      let labels = parts[0].split(separator: ".").map(String.init)
      let end = labels.count > 2 ? labels.dropFirst(2).firstIndex(of: "svc") ?? 2 : 2
      parts = labels.count > 1 ? [labels[end - 1], labels[end - 2]] : [namespace ?? ""] + labels
    }
    guard parts.count == 2, parts.allSatisfy(NameRules.isLabel), namespace ?? parts[0] == parts[0]
    else { return nil }
    return ServiceName(namespace: parts[0], name: parts[1])
  }

  /// Reads as `namespaced` does, and says what is wrong.
  public static func required(_ text: String, in namespace: String?) throws(AdminError)
    -> ServiceName
  {
    let labels = (address(text)?.host ?? text).split(separator: ".")
    guard
      labels.count < 3 || labels.contains("svc") || labels.last == "local"
        || text.hasPrefix("deployment")
    else {
      throw .usage(
        "\"\(text)\" is not NAMESPACE/NAME, and not the name of a service",
        fix:
          "Use a name such as shop/db. To export another machine, add --address \(text.shellWord).")
    }
    if let name = namespaced(text, in: namespace) { return name }
    if let namespace, namespaced(text) != nil {
      throw .usage("\(text) is not in the namespace \(namespace)", fix: "Leave out --namespace.")
    }
    throw .usage(
      "\"\(text)\" is not NAMESPACE/NAME",
      fix: "Use shop/web, or web -n shop. Each part is \(NameRules.labelRule).")
  }
}
