internal import Base
internal import Controller

/// Keeps the first tunnels of a slice from counting until the nodes have that slice. Before that, their Pods cannot reach the
/// remote endpoints that a Service would list beside its own.
struct FirstTunnels: Sendable {
  /// One node that hangs must not keep the others waiting.
  private static let timeout: Duration = .seconds(5)

  /// The end of the wait, keyed by slice; `distantFuture` while no tunnel answers.
  private var ends: [String: Instant] = [:]

  /// A pass reads the nodes' acknowledgements after the tunnels, so another one has to follow.
  var recheckAfter: Duration? {
    ends.values.contains { $0 != .distantFuture } ? .milliseconds(250) : nil
  }

  /// - Parameter reported: the slices on which a gateway has ever reported.
  mutating func hold(
    _ tunnels: inout TunnelStates, of slices: [String], reported: Set<String>, areNodesReady: Bool,
    now: Instant
  ) {
    let earlier = exchange(&ends, with: [:])
    for slice in slices where !tunnels.unknown.contains(slice) {
      guard let end = reported.contains(slice) ? earlier[slice] : .distantFuture else { continue }
      if tunnels.answering[slice]?.isEmpty != false {
        ends[slice] = .distantFuture
      } else if !areNodesReady, now < end {
        (ends[slice], tunnels.answering[slice]) = (min(end, now + Self.timeout), [])
      }
    }
  }
}
