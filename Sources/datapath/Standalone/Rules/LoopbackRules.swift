internal import Base
internal import Slices

/// The nftables rules by which guests reach an endpoint on the host's loopback.
///
/// The kernel routes a packet to or from 127.0.0.0/8 only on a link with `route_localnet` (ip-sysctl.rst). A slice's device
/// has that setting. On a guest's link it would open all of loopback to that network whenever the packet rules are missing
/// (CVE-2020-8558). So a guest's packet carries the address of the slice's device while the kernel routes it, and gets its
/// real destination back on delivery. Without these rules nothing leads to loopback.
struct LoopbackRules {
  /// The rules for the hook `prerouting`, after the translation of destinations.
  let routing: [String]
  /// The rules for the hook `input`, before the translation of sources.
  let delivery: [String]
  /// The rule that translates sources at the hook `input`. The route of the answer then leads to the slice's device.
  let translation: String
  /// The rule for the hook `output`, between connection tracking and the second route of an answer.
  let answers: String

  /// Returns `nil` if this family of a slice has no endpoint on loopback.
  init?(_ slice: HostSlice) {
    guard slice.cidr.network.family == .v4,
      slice.endpoints.contains(where: \.target.isLoopback)
    else { return nil }
    let call = "\(HostSliceRules.local(slice)) ct reply ip saddr 127.0.0.0/8"
    let guest = "\(call) iifname != { \"lo\", \"\(slice.device)\" }"
    routing = [
      "\(guest) \(HostSliceRules.stranger(slice)) drop",
      "\(guest) ip daddr set \(slice.gatewayAddress)",
    ]
    let admitted = [
      "ct state established,related", "meta l4proto icmp",
      "ct original ip daddr . meta l4proto . th dport @open-\(slice.slice)",
    ]
    delivery =
      admitted.map { "\(guest) \($0) ip daddr set ct reply ip saddr accept" }
      + EndpointRules.refusal(guest)
    translation = "\(guest) snat ip to \(slice.nodeAddress)"
    answers =
      "\(call) ct direction reply ct original ip saddr != \(slice.cidr) ip saddr set \(slice.gatewayAddress)"
  }
}
