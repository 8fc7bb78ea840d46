internal import Slices

/// The connections of the last minute from one cluster to a service in another, by outcome.
public struct RecentCalls: Codable, Hashable, Sendable {
  /// The `slice/namespace/name`.
  public var service: String
  /// The exporter.
  public var to: String
  public var answered: Int64
  public var refused: Int64
  public var unanswered: Int64
  public var sent: Int64
  /// The reason why the caller's cluster sends connections there.
  public var reason = ""

  /// The limit of one cluster's report.
  public static let limit = 256
}

extension ClusterCondition {
  /// Returns the calls with their reasons, from the choices that `explain` shows.
  public func explaining(_ all: some Sequence<RecentCalls>) -> [RecentCalls] {
    all.map { calls in
      let words = calls.service.split(separator: "/").map(String.init)
      guard words.count == 3, let slice = view.slices[words[0]],
        let service = slice.service(ServiceName(namespace: words[1], name: words[2]))
      else { return calls }
      let choices = [true, false].map { split(of: service, in: slice, isOrdinary: $0) }
      let share = choices.flatMap(\.parts).first { $0.cluster == calls.to && $0.fraction > 0 }
      var out = calls
      out.reason = share?.reason ?? "not chosen now: an earlier choice, or called by address"
      return out
    }
  }
}
