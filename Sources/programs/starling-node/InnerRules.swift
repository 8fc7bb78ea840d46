import Base
import Netlink
import NetlinkIO
import NodeHost
import Nodes
internal import POSIX
import Slices

/// Keeps the nftables tables where the slices' devices are. Call it inside that network namespace.
struct InnerRules {
  /// The loaded scripts, keyed by table.
  private var scripts: [String: String] = [:]
  /// `nil` if the kernel may have anything: an earlier process may have left filters.
  private var access: AccessScript?
  private var sessions: NFTable?
  private var failover: NodeFailover?
  private var flows: (script: String, result: Result<Void, any Error>)?
  /// The last listing, with the counts of refusals that it has.
  private var counted: (counts: AccessCounts, refusals: [String: Int64])?

  /// Makes the next `load` load everything.
  mutating func forget() { self = InnerRules() }

  /// Loads what differs from the last call. Packets pass again only with the last table.
  mutating func load(_ plan: NodePlan, _ watch: KernelWatch) throws {
    if watch.haveTablesChanged() { forget() }
    let old = access.take()
    try run(old.map(plan.accessRules.text(after:)) ?? plan.accessRules.text, watch)
    access = plan.accessRules
    if sessions != plan.sessionRules, try plan.sessionRules.write() { watch.expectTransaction() }
    sessions = plan.sessionRules
    for (table, script) in [("starling", plan.rules), (ForwardGate.table, ForwardGate.script)]
    where scripts[table] != script {
      try run(script, watch)
      scripts[table] = script
    }
  }

  mutating func load(_ wanted: NodeFailover, _ watch: KernelWatch) throws {
    guard failover != wanted else { return }
    failover = nil
    try run(wanted.script, watch)
    failover = wanted
  }

  /// Loads the script of a table that decides nothing. One that the kernel has refused is tried again when the tables change.
  mutating func loadFlowRules(_ script: String, _ watch: KernelWatch) throws {
    if flows?.script != script { flows = (script, Result { try run(script, watch) }) }
    try flows?.result.get()
  }

  private func run(_ script: String, _ watch: KernelWatch) throws {
    guard !script.isEmpty else { return }
    try Command.run(["nft", "-f", "-"], input: script)
    watch.expectTransaction()
  }

  /// Only the refused flows need a listing of the table, which has every remote address.
  mutating func accessCounts(_ watch: KernelWatch) throws -> AccessCounts {
    guard access?.isEmpty != true else { return AccessCounts() }
    let counters = try watch.counters(of: NFTable(AccessScript.table))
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
