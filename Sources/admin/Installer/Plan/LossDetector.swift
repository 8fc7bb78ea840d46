internal import Base
public import Operator

/// Notices that a cluster loses traffic during an upgrade, from the reports of its gateways.
///
/// Only clusters that a tunnel reached before the upgrade count: an earlier fault must not block the release that fixes it.
public struct LossDetector: Sendable {
  /// A tunnel that loses more of its probes, in thousandths, counts as down.
  static let lossLimit: Int64 = 200
  /// How long a cluster can be without a tunnel. A single gateway needs some of this time to restart.
  public static let patience: Duration = .seconds(30)

  private let expected: Set<String>
  private var lostSince: [String: Duration] = [:]

  /// Creates a detector that expects the gateways to reach as much as before the upgrade.
  ///
  /// - Parameter reports: of the gateway Pods that run before the upgrade.
  public init(before reports: [SliceGatewayReport]) {
    expected = Self.reached(reports)
  }

  /// Returns what was reached before and is not now, ascending: `us-1 in blue`.
  public func missing(in reports: [SliceGatewayReport]) -> [String] {
    expected.subtracting(Self.reached(reports)).sorted()
  }

  /// Returns what has been missing for longer than `patience`.
  ///
  /// - Parameter time: since any fixed moment.
  public mutating func lost(in reports: [SliceGatewayReport], at time: Duration) -> [String] {
    lostSince = Dictionary(
      uniqueKeysWithValues: missing(in: reports).map { ($0, lostSince[$0] ?? time) })
    return lostSince.filter { time - $0.value > Self.patience }.keys.sorted()
  }

  private static func reached(_ reports: [SliceGatewayReport]) -> Set<String> {
    Set(
      reports.filter { !$0.isSilent }.flatMap { report in
        report.tunnels
          .filter { $0.state == .established && $0.figures[.lossPermille] ?? 0 <= lossLimit }
          .map { "\($0.remote) in \(report.slice)" }
      })
  }
}
