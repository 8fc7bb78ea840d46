import Netlink
import NetlinkIO
import Nodes
internal import POSIX

/// Keeps the table of `DiversionRules` in the node's own network, and renews its lease.
struct DiversionTable {
  /// True if another program has changed nftables since the last comparison.
  var isDoubted = false
  private var loaded: (rules: DiversionRules, lease: DiversionLease)?

  /// Writes what differs from the last call, and returns true if it has written.
  ///
  /// - Parameter verifies: true if a doubt is worth a listing of the rules.
  mutating func load(_ rules: DiversionRules, verifies: Bool = false) throws -> Bool {
    let now = SystemClock.now
    var old = loaded.take()
    if verifies, isDoubted {
      isDoubted = false
      if let (rules, lease) = old, try !isIntact(rules.table(lease)) { old = nil }
    }
    if let old, let (changed, before) = rules.chains(after: old.rules) {
      var chains = changed
      let lease = old.lease.isDue(at: now) ? DiversionLease(now: now) : old.lease
      if lease != old.lease, !rules.isEmpty { chains += DiversionRules.entries(lease) }
      // It fails if another program has deleted the table.
      if chains.isEmpty || (try? request(DiversionRules.empty.refill(chains, after: before))) != nil
      {
        loaded = (rules, lease)
        return !chains.isEmpty
      }
    }
    let lease = DiversionLease(now: now)
    let hasWritten = try rules.table(lease).write()
    loaded = (rules, lease)
    return hasWritten
  }

  private func isIntact(_ table: NFTable) throws -> Bool {
    table.contents(try request(table.ruleListing)).count
      == table.chains.reduce(0) { $0 + $1.rules.count }
  }

  @discardableResult
  private func request(_ message: [UInt8]) throws -> [NetlinkReply] {
    try NetlinkSocket(.netfilter).request(
      message, "cannot write the nftables table inet \(DiversionRules.empty.name)")
  }
}
