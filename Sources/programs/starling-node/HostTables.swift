import Netlink
import NetlinkIO
import Nodes
internal import POSIX
import Rulesets

/// Keeps the tables in the node's own network, where the agent runs no `nft`.
struct HostTables {
  /// The tables that were compared with the kernel since another program last changed nftables.
  var trusted: Set<String> = []
  private var loader = TableLoader<[NFTerm]>()
  private var fingerprints: [String: Int] = [:]
  private var lease = DiversionLease(now: SystemClock.now)
  private var forwarded = ForwardCounters()
  /// True once `firewallProblem` has found `HostRules.masqueraded` above 0.
  private(set) var isMasqueraded = false

  /// Writes what the kernel lacks of a table, and returns true if it lacked the whole table.
  @discardableResult
  mutating func load(_ table: NFTable) throws -> Bool {
    if trusted.contains(table.name), loader.loaded[table.name] == table { return false }
    let found = try table.fingerprint()
    if found == nil || found != fingerprints[table.name] { loader.loaded[table.name] = nil }
    let hasWritten = try write(table)
    fingerprints[table.name] = hasWritten ? try table.fingerprint() : found
    trusted.insert(table.name)
    return hasWritten && found == nil
  }

  /// Writes what differs in the diversions, renews their lease, and returns true if it has written.
  ///
  /// - Parameter verifies: true if a doubt is worth counting the rules. A fingerprint would need a listing after each renewal.
  mutating func load(_ rules: DiversionRules, verifies: Bool = false) throws -> Bool {
    let name = DiversionRules.empty.name
    if verifies, trusted.insert(name).inserted, let old = loader.loaded.removeValue(forKey: name) {
      let count = old.contents(try Self.request(old.ruleListing)).count
      if count == old.chains.reduce(0, { $0 + $1.rules.count }) { loader.loaded[name] = old }
    }
    if lease.isDue(at: SystemClock.now) { lease = DiversionLease(now: SystemClock.now) }
    return try write(rules.table(lease))
  }

  private mutating func write(_ table: NFTable) throws -> Bool {
    var (hasWritten, isReplaced) = (false, false)
    try loader.load(table) { change in
      hasWritten = try change.write()
      if case .replace = change { isReplaced = true }
    }
    if isReplaced, table.name == HostRules.empty.name { forwarded.restart() }
    return hasWritten
  }

  /// Returns which chain of another program drops the slices' connections, with the fix; `nil` if they pass.
  mutating func firewallProblem() throws -> String? {
    let table = HostRules.empty
    let counters = table.counters(try Self.request(table.counterListing))
    if counters[HostRules.masqueraded] ?? 0 > 0 { isMasqueraded = true }
    forwarded.observe(counters)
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
