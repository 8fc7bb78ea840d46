public import Base

/// The time in which the kernel follows a node's diversions. The agent renews it, so they end soon after the agent does, and
/// need no API server to go on.
///
/// The kernel compares it with the wall clock. It has a start too, so a clock that is set back does not prolong it.
public struct DiversionLease: Hashable, Sendable {
  public static let length: Duration = .seconds(30)
  /// Each renewal is a transaction that other users of nftables notice, so they are rare: one in each of the agent's
  /// checks.
  private static let renewal: Duration = .seconds(4)

  /// In seconds since 1970.
  let period: Range<UInt64>

  public init(now: Now) {
    let second = now.wallMilliseconds / 1_000
    period = max(second, 1) - 1..<second + UInt64(Self.length.components.seconds)
  }

  public func holds(at now: Now) -> Bool { period.contains(now.wallMilliseconds / 1_000) }

  /// Whether the agent has to renew it.
  public func isDue(at now: Now) -> Bool {
    !holds(at: now)
      || now.wallMilliseconds / 1_000 > period.lowerBound + UInt64(Self.renewal.components.seconds)
  }
}
