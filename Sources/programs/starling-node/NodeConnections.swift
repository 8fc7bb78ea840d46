import Base
import Connections
import ConnectionsIO
import Nodes
internal import POSIX
import Slices

/// Counts the connections that leave a node or a gateway for other clusters, and gives the counts to its feed.
struct NodeConnections {
  /// The reason why they are not counted.
  private(set) var problem: String?
  private let feed: CountsSocket?
  private var watches: [ConnectionTracker.Post: ConnectionWatch] = [:]
  private var counts = ConnectionCounts()
  private var sentAt = Instant.zero

  init(document: String) { feed = try? CountsSocket(document: document) }

  /// Call it when the other rules of the plan are loaded. Slices work without these.
  mutating func follow(_ plan: NodePlan, in kernel: inout NodeKernel) {
    // The agent of an earlier release would not remove a table of the node's own network.
    let watchesFilters = plan.retries && !plan.borders.isEmpty
    do {
      if plan.borders.isEmpty { close() }
      if !plan.borders.isEmpty, watches[.border] == nil {
        watches[.border] = try kernel.inside { try ConnectionWatch(.border) }
      }
      for watch in watches.values { watch.follow(plan.borders) }
      if !plan.isIdle {
        try kernel.loadFlowRules(FlowRules.table(plan.borders, hasPrograms: false))
      }
      if !watchesFilters {
        watches[.filters] = nil
      } else if watches[.filters] == nil {
        watches[.filters] = try ConnectionWatch(.filters)
        watches[.filters]?.follow(plan.borders)
      }
      try kernel.loadFlowTable(
        watchesFilters
          ? FlowRules.filterTable(link: NodePacketRules.hostLink, plan.borders)
          : FlowRules.emptyTable)
      problem = nil
    } catch {
      problem = String("\(error)".prefix(512))
    }
  }

  /// Closes the sockets, which would keep a namespace alive that has lost its name.
  mutating func close() {
    report()
    watches = [:]
  }

  /// Call it several times a second.
  mutating func report() {
    for watch in watches.values { counts.add(watch.take()) }
    guard !counts.isEmpty, sentAt + .milliseconds(800) <= SystemClock.instant else { return }
    sentAt = SystemClock.instant
    feed?.send(&counts)
  }
}
