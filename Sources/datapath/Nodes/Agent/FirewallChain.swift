public import Base
public import Netlink
internal import Rulesets

/// An nftables chain of another program, such as Docker, ufw or firewalld.
public struct FirewallChain: Hashable, Sendable, CustomStringConvertible {
  /// The family, the table and the chain's name.
  public let path: [String]
  /// Whether its policy is to drop.
  public private(set) var isDropping = false

  /// Names a chain; `nil` unless the path has three parts.
  public init?(path: [String]) {
    guard path.count == 3 else { return nil }
    self.path = path
  }

  /// Returns the filter chains at a hook, from the output of `nft -j list chains`.
  public static func all(at hook: String, in listing: JSON) -> [FirewallChain] {
    (listing["nftables"]?.array ?? []).compactMap { item in
      guard let chain = item["chain"], chain["hook"]?.string == hook, chain["type"] == "filter",
        chain["table"]?.string?.hasPrefix("starling") == false
      else { return nil }
      var out = FirewallChain(path: ["family", "table", "name"].compactMap { chain[$0]?.string })
      out?.isDropping = chain["policy"] == "drop"
      return out
    }
  }

  /// Returns the chains that drop forwarded packets by their policy.
  public static func dropping(among chains: [NFBaseChain]) -> [FirewallChain] {
    chains.filter { $0.hook == .forward && $0.isDropping }.compactMap { chain in
      var out = FirewallChain(path: chain.path)
      out?.isDropping = true
      return out
    }
  }

  /// Returns the command that opens a port.
  public func fix(transport: String, port: UInt16) -> String {
    if isOfFirewalld { return Self.firewalld(["--add-port=\(port)/\(transport)"]) }
    return path[2] == "INPUT"
      ? "\(iptables) -I INPUT -p \(transport) --dport \(port) -j ACCEPT"
      : "nft insert rule \(self) \(transport) dport \(port) accept"
  }

  /// Returns the command that accepts connections from a host's workloads to its own exports, which pass no slice device.
  /// `nil` if the chain does not see the block's family, or accepts translated connections itself, as firewalld does.
  public func fix(block: IPPrefix) -> String? {
    let ip = block.network.family == .v4 ? "ip" : "ip6"
    guard !isOfFirewalld, path[0] == ip || path[0] == "inet" else { return nil }
    return path[2] == "FORWARD"
      ? "\(iptables) -I FORWARD -m conntrack --ctstate DNAT --ctorigdst \(block) -j ACCEPT"
      : "nft insert rule \(self) ct status dnat ct original \(ip) daddr \(block) accept"
  }

  /// Returns the command that accepts the packets between the host's own programs and all devices whose names begin with
  /// `prefix`. Starling's own chain still refuses ports that are not exported.
  ///
  /// - Parameter isIncoming: whether the chain is at the input hook, and not at the output hook.
  public func fix(prefix: String, isIncoming: Bool) -> String {
    if isOfFirewalld { return Self.firewalld(prefix: prefix, from: isIncoming ? nil : "HOST") }
    return ["INPUT", "OUTPUT"].contains(path[2])
      ? "\(iptables) -I \(path[2]) \(isIncoming ? "-i" : "-o") \(prefix)+ -j ACCEPT"
      : "nft insert rule \(self) \(isIncoming ? "iifname" : "oifname") '\(prefix)*' accept"
  }

  /// Only firewalld may change its table: see `NftablesTableOwner` in firewalld.conf(5).
  private var isOfFirewalld: Bool { path[1] == "firewalld" }

  private static func firewalld(_ changes: [String]) -> String {
    (changes.map { "firewall-cmd --permanent \($0)" } + ["firewall-cmd --reload"]).joined(
      separator: "; ")
  }

  /// A zone with the target ACCEPT accepts and forwards the packets from its devices (firewalld.zone(5)). Packets to them
  /// need a policy (firewalld.policies(5)). With the zone `trusted`, that policy would open its other devices too.
  private static func firewalld(prefix: String, from origin: String?) -> String {
    let zone = ["--set-target=ACCEPT", "--add-interface=\(prefix)+"].map { "--zone=starling \($0)" }
    let policy = origin.map { origin in
      let name = "starling-\(origin.lowercased())"
      let settings = [
        "--add-ingress-zone=\(origin)", "--add-egress-zone=starling", "--set-target=ACCEPT",
      ]
      return ["--new-policy=\(name)"] + settings.map { "--policy=\(name) \($0)" }
    }
    return firewalld(["--new-zone=starling"] + zone + (policy ?? []))
  }

  private var iptables: String { path[0] == "ip6" ? "ip6tables" : "iptables" }

  public var description: String { path.joined(separator: " ") }

  /// Returns the commands that accept the packets of all devices whose names begin with `prefix`.
  ///
  /// - Parameter isLast: puts the rules at the chain's end, so that NetworkPolicies still apply.
  public func fix(prefix: String, isLast: Bool = false) -> String {
    if isOfFirewalld { return Self.firewalld(prefix: prefix, from: "ANY") }
    if path[2] == "FORWARD" {
      let rule = iptables + (isLast ? " -A FORWARD" : " -I FORWARD")
      return "\(rule) -i \(prefix)+ -j ACCEPT; \(rule) -o \(prefix)+ -j ACCEPT"
    }
    let rule = "nft \(isLast ? "add" : "insert") rule \(self)"
    return "\(rule) iifname '\(prefix)*' accept; \(rule) oifname '\(prefix)*' accept"
  }
}
