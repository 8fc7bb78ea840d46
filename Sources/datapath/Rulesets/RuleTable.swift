/// A table of nftables in the family `inet`. Every table of hosts, nodes and gateways is one of these.
///
/// There are two back ends. A table whose rules are text goes through `nft`. `Netlink` encodes a table of terms itself,
/// for a network namespace that other programs share.
public struct RuleTable<Rule: Hashable & Sendable>: Hashable, Sendable {
  public struct Chain: Hashable, Sendable {
    public var name: String
    public var kind: ChainKind
    /// The hook of a base chain; `nil` for a chain that other chains go to.
    public var hook: ChainHook?
    public var priority: Int32
    /// True if the policy of a base chain is to drop. Only `nft` writes it.
    var isDropping: Bool
    public var rules: [Rule]

    /// Creates a base chain. The standard priorities of nft(8) are `raw` -300, `mangle` -150, `dstnat` -100, `filter` 0 and
    /// `srcnat` 100.
    public init(
      _ name: String, _ kind: ChainKind, _ hook: ChainHook, priority: Int32,
      isDropping: Bool = false, rules: [Rule]
    ) {
      (self.name, self.kind, self.hook, self.priority) = (name, kind, hook, priority)
      (self.isDropping, self.rules) = (isDropping, rules)
    }

    /// Creates a chain that other chains go to.
    public init(_ name: String, rules: [Rule]) {
      self.init(name, .filter, .forward, priority: 0, rules: rules)
      hook = nil
    }
  }

  public var name: String
  /// Loading a table without chains deletes it.
  public var chains: [Chain]
  /// The named sets and maps of a text table. A table of terms has those that its rules name.
  public var sets: [ElementSet]
  /// The named counters of a text table.
  public var counters: Set<String> = []
  /// True if a replacement keeps the table with its hooks, its counters, and the sets that rules fill.
  public var isPersistent = false

  public init(_ name: String, sets: [ElementSet] = [], chains: [Chain] = []) {
    (self.name, self.sets, self.chains) = (name, sets, chains)
  }
}

/// A table that `nft -f` loads.
public typealias TextTable = RuleTable<String>

public enum ChainKind: String, Hashable, Sendable { case filter, nat }

/// `NF_INET_...` of `linux/netfilter.h`.
public enum ChainHook: UInt32, Hashable, Sendable {
  case prerouting, input, forward, output, postrouting

  public var name: String {
    ["prerouting", "input", "forward", "output", "postrouting"][Int(rawValue)]
  }
}
