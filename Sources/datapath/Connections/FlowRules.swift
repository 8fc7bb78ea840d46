internal import Base
public import Netlink
public import Rulesets
public import Slices

/// The packet rules that copy the first packets of connections to `PacketLog`. They decide nothing, and have a table of
/// their own, so slices work on a kernel that lacks `nft_log`. Later packets leave each chain at its first rule.
public enum FlowRules {
  /// The table's name, in the family `inet`.
  public static let tableName = "starling-flows"
  private static let log = "log group \(PacketLog.group)"

  /// The `SO_PRIORITY` of the peer's own probes, which are not counted.
  public static let probePriority: Int32 = 0x5354
  private static let probes = "meta priority 0:\(String(probePriority, radix: 16)) accept"

  /// Deletes the table, also if it is missing.
  public static let removal = TextTable(tableName).removal

  /// Returns the table for the network namespace where the slices' devices are.
  ///
  /// A call is copied when its destination is translated, before routes and filters, and its answer after all filters. Both then have the caller's real
  /// address and the server's slice address.
  ///
  /// - Parameter hasPrograms: true if programs in this network namespace are callers too.
  public static func table(_ borders: [SliceBorder], hasPrograms: Bool) -> TextTable {
    guard !borders.isEmpty else { return TextTable(tableName) }
    var (calls, answers) = ([String](), [String]())
    for family in Set(borders.map(\.cidr.network.family)).sorted() {
      let own = borders.filter { $0.cidr.network.family == family }
      let ip = family.nftName
      func isRemote(_ field: String) -> String {
        "\(field) \(Set(own.map(\.cidr)).sorted().nftRanges) "
          + "\(field) != \(Set(own.flatMap(\.blocks)).sorted().nftRanges)"
      }
      calls.append("ct direction original \(isRemote("\(ip) daddr")) goto first")
      answers += [
        "ct direction reply \(isRemote("\(ip) saddr")) tcp flags & (syn | rst) != 0 \(log)",
        "ct state related meta l4proto \(family.nftICMP) "
          + "\(isRemote("ct reply \(ip) saddr")) \(log)",
      ]
    }
    let first = [
      "tcp flags & (syn | ack) == syn \(log)", "ct status confirmed accept",
      "meta l4proto { udp, sctp } \(log)",
    ]
    let hooks: [(ChainHook, Int32, [String])] =
      [(.prerouting, -90, calls), (.postrouting, 90, answers)]
      + (hasPrograms ? [(.output, -90, [probes] + calls), (.input, 90, answers)] : [])
    let chains = hooks.map {
      TextTable.Chain($0.name, .filter, $0, priority: $1, rules: ["ct status assured accept"] + $2)
    }
    return TextTable(tableName, chains: [TextTable.Chain("first", rules: first)] + chains)
  }

  /// The table without chains: loading it deletes the table.
  public static let emptyTable = NFTable(tableName)

  /// Returns the table for a node's own network. It copies calls before and after all filters, and before they are translated.
  ///
  /// A call to an empty port that kube-proxy refuses is copied after `dstnat`, so it stops counting with the first endpoint.
  /// IPVS translates later, so there it counts until the peer has removed the port.
  ///
  /// - Parameter link: the device that leads to the slices.
  public static func filterTable(link: String, _ borders: [SliceBorder]) -> NFTable {
    let rules: [[NFTerm]] = [[.isNew, .to(link), .transport(6), .log(group: PacketLog.group)]]
    var chains = [
      NFTable.Chain("before-filters", .filter, .forward, priority: -302, rules: rules),
      NFTable.Chain("after-filters", .filter, .postrouting, priority: 90, rules: rules),
    ]
    let ports = borders.flatMap(\.emptyPorts)
    chains += copying(ports.filter(\.isDropped), "dropped", priority: -102)
    chains += copying(ports.filter { !$0.isDropped }, "refused", priority: -98)
    return NFTable(emptyTable.name, chains: chains)
  }

  private static func copying(_ ports: [SliceBorder.EmptyPort], _ name: String, priority: Int32)
    -> [NFTable.Chain]
  {
    let rules = ports.compactMap { port -> [NFTerm]? in
      let (endpoint, transport) = (port.clusterIP, port.transport)
      return IPPrefix(endpoint.address, length: endpoint.address.family.bits).map {
        [
          .destination($0), .transport(transport.number), .port(endpoint.port),
          .log(group: PacketLog.group),
        ]
      }
    }
    guard !rules.isEmpty else { return [] }
    return [NFTable.Chain(name, rules: rules)]
      + [ChainHook.prerouting, .output].map {
        NFTable.Chain(
          "\(name)-\($0.name)", .filter, $0, priority: priority, rules: [[.isNew, .goTo(name)]])
      }
  }
}
