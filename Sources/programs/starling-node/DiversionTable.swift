import Base
import Netlink
import NetlinkIO
import Nodes
internal import POSIX
import Rulesets

/// Keeps the table of `DiversionRules` in the node's own network, and renews its lease.
struct DiversionTable {
  /// True if another program has changed nftables since the last comparison.
  var isDoubted = false
  private var loader = TableLoader<[NFTerm]>()
  private var lease = DiversionLease(now: SystemClock.now)

  /// Writes what differs from the last call, and returns true if it has written.
  ///
  /// - Parameter verifies: true if a doubt is worth a listing of the rules.
  mutating func load(_ rules: DiversionRules, verifies: Bool = false) throws -> Bool {
    if verifies, exchange(&isDoubted, with: false),
      let table = loader.loaded[DiversionRules.empty.name], try !Self.isIntact(table)
    {
      loader = TableLoader()
    }
    if lease.isDue(at: SystemClock.now) { lease = DiversionLease(now: SystemClock.now) }
    var hasWritten = false
    try loader.load(rules.table(lease)) { hasWritten = try $0.write() }
    return hasWritten
  }

  /// It only counts the rules. A fingerprint would need a listing after each renewal.
  private static func isIntact(_ table: NFTable) throws -> Bool {
    let rules = try NetlinkSocket(.netfilter).request(table.ruleListing, "cannot read nftables")
    return table.contents(rules).count == table.chains.reduce(0) { $0 + $1.rules.count }
  }
}
