public import Base
public import Rulesets

/// Stops all forwarding in the agent's or a gateway's namespace while its packet rules are missing, as after
/// `nft flush ruleset`: nftables marks each packet that arrives, and routing rules drop those without the mark.
public enum ForwardGate {
  /// A table of its own, which the agent of an earlier release leaves in place after a rollback. The mark ends before VXLAN,
  /// which would route its own packets by it in the node's network.
  public static let table = TextTable(
    "starling-gate",
    chains: [(ChainHook.prerouting, mark), (.postrouting, 0)].map {
      TextTable.Chain($0.name, .filter, $0, priority: -150, rules: ["meta mark set \($1)"])
    })

  private static let mark = 83

  /// By priority, in the order of adding: a `goto` needs its target, and `blackhole` needs both. `iif lo` means the
  /// namespace's own packets (ip-rule(8)).
  private static let rules: [(priority: Int64, text: String)] = [
    (7, "nop"), (4, "iif lo goto 7"), (5, "fwmark \(mark) goto 7"), (6, "blackhole"),
  ]

  /// Returns the lines for `ip -batch` that add the missing rules of one family.
  ///
  /// - Parameter observed: the output of `ip -j rule show` for that family.
  public static func commands(observed: JSON) -> [String] {
    let own = (observed.array ?? []).filter { $0["protocol"] == "83" }
    let present = Set(own.compactMap { $0["priority"]?.integer })
    return rules.filter { !present.contains($0.priority) }.map {
      "rule add priority \($0.priority) \($0.text) protocol 83"
    }
  }
}
