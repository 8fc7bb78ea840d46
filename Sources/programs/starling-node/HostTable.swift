import Netlink
import NetlinkIO
import Nodes
internal import POSIX

/// Keeps a table such as that of `HostRules` in the node's own network, where the agent runs no `nft`.
struct HostTable {
  /// True if another program has changed nftables since the last comparison.
  var isDoubted = true
  private var loaded: (table: NFTable, fingerprint: Int?)?
  private var forwarded = ForwardCounters()

  /// If the kernel still has what was loaded last, nothing is loaded.
  ///
  /// - Returns: whether the kernel lacked the table until now.
  @discardableResult
  mutating func load(_ table: NFTable) throws -> Bool {
    if !isDoubted, loaded?.table == table { return false }
    let found = try table.fingerprint()
    if found == nil, table.chains.isEmpty { loaded = (table, nil) }
    isDoubted = loaded?.table != table || loaded?.fingerprint != found
    guard isDoubted else { return false }
    try Self.request(table.replacement, "cannot write the nftables table inet \(table.name)")
    loaded = (table, try table.fingerprint())
    forwarded.restart()
    return found == nil
  }

  /// Returns which chain of another program drops the slices' connections, with the fix; `nil` if they pass.
  mutating func firewallProblem() throws -> String? {
    let table = HostRules.empty
    forwarded.observe(table.counters(try Self.request(table.counterListing)))
    guard forwarded.isBlocked else { return nil }
    let chains = NFBaseChain.all(in: try Self.request(NFBaseChain.listing))
    return FirewallChain.dropping(among: chains).first.map { chain in
      "no recent connection of a slice passed this node's filters, and the chain \(chain) drops by default; "
        + "unless a NetworkPolicy refused them, run there: "
        + chain.fix(prefix: NodePacketRules.hostLink, isLast: true)
    }
  }

  @discardableResult
  private static func request(
    _ message: [UInt8], _ what: String = "cannot read nftables"
  ) throws -> [NetlinkReply] {
    try NetlinkSocket(.netfilter).request(message, what)
  }
}
