internal import Base
internal import NodeObjects
internal import Slices

/// The rules that reset TCP connections whose address in this cluster's block has been withdrawn. No route leads there
/// any more, and TCP takes silence and ICMP errors for passing faults (RFC 1122 section 4.2.3.9).
///
/// They follow the document and not the routes, so a route that is missing for a moment ends no connection. A SYN may
/// be ahead of the document, and is left to be sent again.
struct ResetRules {
  private let slice: SlicePart
  private let ip: String

  private static let reset = "tcp flags & (syn | rst) == 0 reject with tcp reset"

  init(_ slice: SlicePart) {
    self.slice = slice
    ip = slice.family == .v4 ? "ip" : "ip6"
  }

  private var own: Set<IPAddress> { Set([slice.nodeAddress] + slice.endpoints.map(\.address)) }

  /// For a gateway's forward chain. The slice's route leads an address that no node has to the tunnel.
  var atGateway: String {
    let behind = Set(slice.nodes.flatMap(\.behind))
    let ranges = behind.filter { $0.length < slice.family.bits }
    let addresses = own.union(slice.nodes.map(\.address) + behind.map(\.network))
    return
      "oifname \"\(slice.tunnelDevice)\" \(ip) daddr \(slice.blocks.nftRanges) \(ip) saddr \(slice.cidr) "
      + "\(ip) daddr != \(Self.list(addresses)) "
      + (ranges.isEmpty ? "" : "\(ip) daddr != \(Self.list(ranges)) ") + Self.reset
  }

  /// For a node's forward chain: the connections that a Pod with a hostname has opened from its former address.
  var atNode: String {
    "oifname \"\(slice.device)\" ct direction original ct status snat \(ip) daddr \(slice.cidr) "
      + "ct reply \(ip) daddr != \(Self.list(own)) "
      // The kernel may also translate just the port of a Pod that has a link.
      + (slice.chunk.map { "ct reply \(ip) daddr != \($0) " } ?? "") + Self.reset
  }

  private static func list(_ items: Set<some Comparable>) -> String {
    "{ " + items.sorted().map { "\($0)" }.joined(separator: ", ") + " }"
  }
}
