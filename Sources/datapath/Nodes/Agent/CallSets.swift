public import Base
public import Netlink
public import NodeObjects
internal import Rulesets
internal import Slices

/// The sets in which a node's kernel notes, for a second, which endpoints were called through a Service and which have answered.
public enum CallSets: String, CaseIterable, Sendable {
  /// An endpoint enters it with a SYN, unless it is in `answered`.
  case waiting
  case answered

  /// A full set only delays a suspicion, or causes one that a probe ends.
  private static let size = 4_096

  /// Returns the request whose replies `endpoints` reads.
  public func listing(_ family: IPAddress.Family) -> [UInt8] {
    NFTable("starling").elementListing(of: name(family))
  }

  /// A key is an address and a port, which is padded to four bytes (`NFT_REG32_SIZE`).
  public static func endpoints(_ replies: [NetlinkReply]) -> [IPEndpoint] {
    NFTable.keys(replies).compactMap { key in
      var port = ByteReader(key.suffix(4))
      guard let address = IPAddress(bytes: Array(key.dropLast(4))), let number = try? port.u16()
      else { return nil }
      return IPEndpoint(address, port: number)
    }
  }

  /// Returns the families that have these sets, ascending.
  public static func families(of slices: [SlicePart]) -> [IPAddress.Family] {
    Set(slices.filter { $0.fallbacks.contains(where: \.isProbed) }.map(\.family)).sorted()
  }

  private func name(_ family: IPAddress.Family) -> String { rawValue + (family == .v4 ? "4" : "6") }

  func set(_ family: IPAddress.Family) -> ElementSet {
    let options = ["size \(Self.size)", "flags dynamic, timeout", "timeout 1s"]
    return ElementSet(name(family), ["type \(family.nftType) . inet_service"] + options, nil)
  }

  /// Returns the rules for forwarded segments with SYN. The hop limit is that of `RetryRules`, one hop later.
  static func rules(_ family: IPAddress.Family) -> [String] {
    let (ip, hops) = family == .v4 ? ("ip", "ttl") : ("ip6", "hoplimit")
    let (called, devices) = ("\(ip) daddr . tcp dport", "\"\(KernelReader.devicePrefix)*\"")
    return [
      "oifname \(devices) ct direction original \(ip) \(hops) 254 \(called) != @\(answered.name(family)) "
        + "add @\(waiting.name(family)) { \(called) }",
      "iifname \(devices) ct direction reply update @\(answered.name(family)) { \(ip) saddr . tcp sport }",
    ]
  }
}
