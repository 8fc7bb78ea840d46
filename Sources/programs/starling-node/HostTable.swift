import Netlink
import NetlinkIO
import Nodes
internal import POSIX
import Rulesets

/// Keeps a table such as that of `HostRules` in the node's own network, where the agent runs no `nft`.
struct HostTable {
  /// True if another program has changed nftables since the last comparison.
  var isDoubted = true
  private var loader = TableLoader<[NFTerm]>()
  private var fingerprint: Int?
  private var forwarded = ForwardCounters()

  /// If the kernel still has what was loaded last, nothing is loaded.
  ///
  /// - Returns: whether the kernel lacked the table until now.
  @discardableResult
  mutating func load(_ table: NFTable) throws -> Bool {
    if !isDoubted, loader.loaded[table.name] == table { return false }
    let found = try table.fingerprint()
    if found != fingerprint { loader = TableLoader() }
    var (hasWritten, isReplaced) = (false, false)
    try loader.load(table) { change in
      hasWritten = try change.write()
      if case .replace = change { isReplaced = true }
    }
    if isReplaced { forwarded.restart() }
    (fingerprint, isDoubted) = (hasWritten ? try table.fingerprint() : found, false)
    return hasWritten && found == nil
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

  private static func request(_ message: [UInt8]) throws -> [NetlinkReply] {
    try NetlinkSocket(.netfilter).request(message, "cannot read nftables")
  }
}
