public import Base
internal import Rulesets
internal import Slices

/// The nftables table that keeps slices and the rest of a host apart. It outlives the peer.
public enum GuardTable {
  private static let name = "starling-guard"
  /// Family and name.
  public static let table = "inet \(name)"
  public static let removal = TextTable(name).removal

  /// A device on which Starling has turned forwarding on.
  public struct Inlet: Hashable, Sendable {
    var family: IPAddress.Family
    /// `nil`: every device.
    var device: String?

    public init(_ family: IPAddress.Family, device: String?) {
      self.family = family
      self.device = device
    }

    var rule: String { (device.map { "iifname \"\($0)\" " } ?? "") + "\(family.nftMatch) drop" }
  }

  /// Whether a rule can name this device: nft has no escapes in strings, and `*` is a wildcard.
  public static func canName(_ device: String) -> Bool {
    !device.contains { "\"*\\".contains($0) }
  }

  /// Returns the script that replaces the table.
  ///
  /// - Parameters:
  ///   - ranges: with the devices that they lead to.
  ///   - attached: the networks on the host's other devices.
  ///   - bridges: the names of the host's bridges.
  ///   - stranded: former guests whose link no longer forwards. The kernel drops their packets before the forward
  ///     hook, and old kernels refuse `reject` any earlier (`nft_reject_validate` in `net/netfilter/nft_reject.c`).
  public static func script(
    ranges: [IPPrefix: String], attached: Set<IPPrefix>, inlets: Set<Inlet>, bridges: Set<String>,
    stranded: [IPAddress] = []
  ) -> String {
    let ranges = ranges.sorted { $0.key < $1.key }
    let hooks: [(ChainHook, [String])] = [
      (.prerouting, ranges.flatMap { resetting(stranded, $0.key) }),
      (.postrouting, ranges.flatMap { leaving($0.key, $0.value, attached) }),
      (.forward, inlets.isEmpty ? [] : ranges.flatMap(passing) + closing(inlets, bridges)),
    ]
    let chains = hooks.filter { !$1.isEmpty }.map {
      TextTable.Chain($0.name, .filter, $0, priority: 0, rules: $1)
    }
    return TextTable(name, chains: chains).script
  }

  /// Returns the switches that a table of `script` filters for.
  ///
  /// - Parameters:
  ///   - listing: the output of `nft list table`.
  ///   - links: the indices of devices by name.
  public static func switches(in listing: String, links: [String: UInt32]) -> Set<Forwarding.Switch>
  {
    let lines = Set(listing.split(separator: "\n").map { String($0.drop(while: \.isWhitespace)) })
    let inlets =
      links.keys.flatMap { [Inlet(.v4, device: $0), Inlet(.v6, device: $0)] } + [
        Inlet(.v6, device: nil)
      ]
    return Set(
      inlets.filter { lines.contains($0.rule) }.map { inlet in
        Forwarding.Switch(inlet.family, link: inlet.device.flatMap { links[$0] })
      })
  }

  private static func ip(_ range: IPPrefix) -> String { range.network.family.nftName }

  /// Stops what a route or a routing rule of another program leads past the tunnel. Networks of the host that lie in
  /// the range keep working, and so do connections that came from outside of the slice.
  private static func leaving(
    _ range: IPPrefix, _ device: String, _ attached: Set<IPPrefix>
  ) -> [String] {
    let astray = "\(ip(range)) daddr \(range) oifname != \"\(device)\" oifname != \"lo\""
    return attached.filter(range.contains).sorted().map { "\(ip(range)) daddr \($0) accept" } + [
      "\(astray) ct direction reply ct original \(ip(range)) daddr != \(range) accept",
      "\(astray) drop",
    ]
  }

  private static func resetting(_ stranded: [IPAddress], _ range: IPPrefix) -> [String] {
    let list = stranded.filter { $0.family == range.network.family }.map(\.description)
    guard !list.isEmpty else { return [] }
    return [
      "\(ip(range)) daddr { \(list.joined(separator: ", ")) } ct original \(ip(range)) daddr \(range) "
        + "tcp flags & (syn | rst) == 0 reject with tcp reset"
    ]
  }

  /// What `HostSliceRules` decides about.
  private static func passing(_ range: IPPrefix, _ device: String) -> [String] {
    [
      "iifname \"\(device)\" accept", "oifname \"\(device)\" accept",
      "ct status dnat ct original \(ip(range)) daddr \(range) accept",
    ]
  }

  /// With `br_netfilter` frames between the ports of a bridge pass this hook too, and they passed before.
  private static func closing(_ inlets: Set<Inlet>, _ bridges: Set<String>) -> [String] {
    let bridged = bridges.filter { name in
      canName(name) && inlets.contains { $0.device ?? name == name }
    }
    return bridged.sorted().map { "iifname \"\($0)\" oifname \"\($0)\" accept" }
      + inlets.map(\.rule).sorted()
  }
}
