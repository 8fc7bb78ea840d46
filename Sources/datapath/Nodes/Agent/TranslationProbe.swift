public import Base
internal import Netlink
internal import Rulesets

/// Measures whether diversions see a Pod's connections to ClusterIPs.
///
/// The agent connects from a Pod's network namespace to a ClusterIP, with a hop limit that marks the packet. A rule in the
/// diversions' place counts and drops it. If the connection opens instead, another program has translated the address
/// first: in the socket, on the Pod's link, or in an earlier hook.
public struct TranslationProbe: Sendable {
  public enum Outcome: Sendable {
    case seen, bypassed
    /// Neither happened, for example because a NetworkPolicy stopped the packet.
    case unanswered
  }

  /// No common system sends with this hop limit.
  public static let hopLimit: UInt8 = 83
  /// The name of the counter in `HostRules`.
  public static let counter = "probes-seen"
  /// How long a connection may take to open.
  public static let timeout: Duration = .seconds(1)
  private static let interval: Duration = .seconds(4)
  private static let longestInterval: Duration = .seconds(256)

  /// The last result; `nil` until a probe has had one.
  public private(set) var seesClusterIPs: Bool?
  /// The time of the next probe.
  public private(set) var due = Instant.zero
  private var last: Outcome?
  private var pause = interval
  /// True if a probe has bypassed the rule since the last one was seen.
  private var isSuspected = false

  public init() {}

  /// Takes the outcome of a probe; `nil` if no Pod could send one.
  ///
  /// A probe that is not seen reaches the network's policies or the API server, so those become rare. One Pod can have a
  /// way of its own, so the next probe, which another Pod sends, has to confirm a bypass.
  public mutating func record(_ outcome: Outcome?, now: Instant) {
    let isRepeated = outcome == last && (outcome == .bypassed || outcome == .unanswered)
    pause = isRepeated ? min(pause * 2, Self.longestInterval) : Self.interval
    if outcome == .seen { (seesClusterIPs, isSuspected) = (true, false) }
    let isFirstBypass = outcome == .bypassed && !exchange(&isSuspected, with: true)
    if outcome == .bypassed, !isFirstBypass { seesClusterIPs = false }
    (last, due) = (outcome, isFirstBypass ? now : now + pause)
  }

  /// Returns the chain that counts the probes to an address.
  static func chain(for target: IPEndpoint) -> [NFTable.Chain] {
    let family = target.address.family
    guard let host = IPPrefix(target.address, length: family.bits) else { return [] }
    let rule: [NFTerm] = [
      .destination(host), .hopLimit(family, hopLimit), .transport(6), .port(target.port),
      .count(counter), .drop,
    ]
    return [
      NFTable.Chain("probes", .nat, .prerouting, priority: DiversionRules.priority, rules: [rule])
    ]
  }
}
