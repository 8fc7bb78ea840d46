import Base
import Netlink
import NetlinkIO
import NodeHost
import Nodes
internal import POSIX
import Rulesets
import Slices

/// Keeps the nftables tables where the slices' devices are. Call it inside that network namespace.
struct InnerRules {
  private var texts = TableLoader<String>()
  private var terms = TableLoader<[NFTerm]>()
  /// The table of `FlowRules` that the kernel has refused, with the reason.
  private var refusedFlows: (table: TextTable, error: any Error)?
  /// The last listing, with the counts of refusals that it has.
  private var counted: (counts: AccessCounts, refusals: [String: Int64])?

  /// Loads what differs from the last call. Packets pass again only with the last table.
  mutating func load(_ plan: NodePlan, _ watch: KernelWatch) throws {
    if watch.haveTablesChanged() { self = InnerRules() }
    try load(plan.accessRules, watch)
    try terms.load(plan.sessionRules) { if try $0.write() { watch.expectTransaction() } }
    try load(plan.rules, watch)
    try load(ForwardGate.table, watch)
  }

  mutating func load(_ table: TextTable, _ watch: KernelWatch) throws {
    try texts.load(table) { change in
      try Command.run(["nft", "-f", "-"], input: change.script)
      watch.expectTransaction()
    }
  }

  /// Loads a table that decides nothing. One that the kernel has refused is tried again when the tables change.
  mutating func loadFlowRules(_ table: TextTable, _ watch: KernelWatch) throws {
    if let refusedFlows, refusedFlows.table == table { throw refusedFlows.error }
    refusedFlows = nil
    do { try load(table, watch) } catch {
      refusedFlows = (table, error)
      throw error
    }
  }

  /// Only the refused flows need a listing of the table, which has every remote address.
  mutating func accessCounts(_ watch: KernelWatch) throws -> AccessCounts {
    guard texts.loaded[AccessTable.name]?.chains.isEmpty != true else { return AccessCounts() }
    let counters = try watch.counters(of: NFTable(AccessTable.name))
    let refusals = counters.filter { $0.key.hasSuffix("/\(AccessCounts.noRule)") && $0.value > 0 }
    var counts = AccessCounts()
    if let counted, counted.refusals == refusals {
      counts = counted.counts
    } else if !refusals.isEmpty {
      let listing = try Command.run(["nft"] + AccessCounts.listing)
      counts = AccessCounts(listing: try JSON(parsing: listing, limits: .page))
    }
    counted = (counts, refusals)
    counts.replace(counters: counters)
    return counts
  }

  /// Makes the next counts drop the flows that have expired.
  mutating func forgetCounts() { counted = nil }
}
