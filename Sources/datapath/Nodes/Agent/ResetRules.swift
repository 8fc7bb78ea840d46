internal import Base
internal import NodeObjects
internal import Rulesets
internal import Slices

/// The rules that reset TCP connections whose address in this cluster's block has been withdrawn. No route leads there
/// any more, and TCP takes silence and ICMP errors for passing faults (RFC 1122 section 4.2.3.9).
///
/// They follow the document and not the routes, so a route that is missing for a moment ends no connection. A SYN may
/// be ahead of the document, and is left to be sent again.
struct ResetRules {
  private let slice: SlicePart
  private var ip: String { slice.family.nftName }

  private static let reset = "tcp flags & (syn | rst) == 0 reject with tcp reset"

  init(_ slice: SlicePart) { self.slice = slice }

  private var own: [IPAddress] { [slice.nodeAddress] + slice.endpoints.map(\.address) }
  private var isWithdrawn: String { "\(ip) daddr != @served-\(slice.key)" }

  private func set(_ addresses: [IPAddress]) -> ElementSet {
    ElementSet("served-\(slice.key)", slice.family, addresses: addresses)
  }

  /// For a gateway's forward chain. The slice's route leads an address that no node has to the tunnel.
  var atGateway: (rule: String, set: ElementSet) {
    let behind = slice.nodes.flatMap(\.behind)
    let ranges = Set(behind.filter { $0.length < slice.family.bits }).sorted().map { "\($0)" }
    let rule =
      "oifname \"\(slice.tunnelDevice)\" \(ip) daddr \(slice.blocks.nftRanges) \(ip) saddr \(slice.cidr) "
      + "\(isWithdrawn) "
      + (ranges.isEmpty ? "" : "\(ip) daddr != { \(ranges.joined(separator: ", ")) } ")
    return (rule + Self.reset, set(own + slice.nodes.map(\.address) + behind.map(\.network)))
  }

  /// For a node's forward chain: the connections that a Pod with a hostname has opened from its former address.
  var atNode: (rule: String, set: ElementSet) {
    let rule =
      "oifname \"\(slice.device)\" ct direction original ct status snat \(ip) daddr \(slice.cidr) "
      + "ct reply \(isWithdrawn) "
      // The kernel may also translate just the port of a Pod that has a link.
      + (slice.chunk.map { "ct reply \(ip) daddr != \($0) " } ?? "")
    return (rule + Self.reset, set(own))
  }
}
