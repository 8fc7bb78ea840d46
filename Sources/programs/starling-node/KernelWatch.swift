import Netlink
import NetlinkIO
internal import POSIX

/// Notices what other programs change in the network namespace in which it was made, so that the agent need not list what it
/// has there. It keeps that namespace alive.
///
/// It tells the agent's own changes from others by counting. A wrong count only causes one more listing.
final class KernelWatch {
  private let network: NetworkWatch
  private let tables: NetlinkSocket
  /// The notifications that the agent's own commands have caused; `nil` before the first look.
  private var expected: Int?
  /// The generation of nftables if no other program has changed it.
  private var generation: Int64?

  init() throws(SystemError) {
    network = try NetworkWatch(isDetailed: true)
    tables = try NetlinkSocket(.netfilter)
  }

  /// Returns true if links, addresses, routes, rules or neighbours may have changed since the last call.
  func hasNetworkChanged() -> Bool {
    let count = network.countChanges()
    defer { expected = 0 }
    return count == nil || count != expected
  }

  /// The same for any table of nftables.
  func haveTablesChanged() -> Bool {
    let current = (try? tables.request(NFTable.generationRequest, "")).flatMap(NFTable.generation)
    defer { generation = current }
    return current == nil || current != generation
  }

  /// Notes commands of the agent, each of which changes one item.
  func expect(changes count: Int) { expected? += count }

  /// Notes one transaction of the agent in nftables.
  func expectTransaction() { generation? += 1 }

  /// Returns the packets of a table's counters, by name.
  func counters(of table: NFTable) throws(SystemError) -> [String: Int64] {
    table.counters(try tables.request(table.counterListing, "cannot read nftables"))
  }
}
