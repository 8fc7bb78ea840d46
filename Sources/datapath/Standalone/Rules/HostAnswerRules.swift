internal import Base
internal import Rulesets
internal import Slices

/// The nftables sets and rules that let UDP servers on a standalone host itself answer.
///
/// A server that listens on all addresses and calls `sendto` gets its source from the route, which is the address of the
/// slice's device. Connection tracking takes only a packet from the address that was asked for an answer. So these rules
/// correct the source before it looks.
struct HostAnswerRules {
  private(set) var sets: [ElementSet] = []
  /// The rules for a chain at the hook `input`, after the translation of sources.
  private(set) var questions: [String] = []
  /// The rules for a chain at the hook `output`, at priority `raw`.
  private(set) var answers: [String] = []

  /// Builds the rules for one family of a slice.
  init(_ slice: HostSlice) {
    let servers = slice.endpoints.filter { endpoint in
      slice.ownTargets.contains(endpoint.target)
        && (endpoint.ports.isEmpty || endpoint.ports.contains { $0.transport == .udp })
    }
    guard !servers.isEmpty else { return }
    let (ip, type) = (slice.family.nftName, slice.family.nftType)
    // A set for each address: nftables 1.0.6 crashes on a map from several fields into a header.
    for (number, target) in Set(servers.map(\.target)).sorted().enumerated() {
      let asked = "asked-\(number)-\(slice.slice)"
      // By default the kernel walks all buckets of such a set every second, however few are in use (`nft_rhash_gc` in
      // net/netfilter/nft_set_hash.c). An expired element matches nothing meanwhile.
      let lines = [
        "type \(type) . inet_service . inet_service", "flags dynamic, timeout", "timeout 2m",
        "gc-interval 20s", "size 65535",
      ]
      sets.append(ElementSet(asked, lines, nil))
      questions.append(
        "\(ip) daddr \(target) meta l4proto udp ct direction original ct original \(ip) daddr "
          + "\(slice.blocks.nftRanges) update @\(asked) { \(ip) saddr . udp sport . udp dport }")
      answers.append("\(ip) daddr . udp dport . udp sport @\(asked) \(ip) saddr set \(target)")
    }
    // Those sets are empty after each replacement of the table, and may be full. Listed ports need no memory.
    for (target, own) in Dictionary(grouping: servers, by: \.target).sorted(by: { $0.key < $1.key })
    {
      let ports = Set(own.flatMap(\.ports).filter { $0.transport == .udp }.map(\.targetPort))
      guard !ports.isEmpty else { continue }
      answers.append(
        "\(ip) saddr \(slice.gatewayAddress) \(ip) daddr \(slice.cidr) udp sport "
          + "{ \(ports.sorted().map(String.init).joined(separator: ", ")) } \(ip) saddr set \(target)"
      )
    }
  }
}
