internal import Base
internal import NodeObjects
internal import Slices

/// The withdrawn addresses of other clusters that the nodes' access filters had when this process started. Clients may
/// still call them, and the state does not have them any more.
struct InheritedFilters: Sendable {
  /// How long they stay: the longest TTL, and the five seconds of `SliceView.withdrawalTime`.
  static let lifetime: Duration = .seconds(10)

  /// The parts of the filters, keyed by node, then by slice.
  private(set) var parts: [String: [String: AccessFilter]] = [:]
  private var end: Instant?

  /// The time at which `parts` changes by itself.
  var deadline: Instant? { parts.isEmpty ? nil : end }

  /// Reads the filters at the first call. Later calls remove what the slices no longer allow.
  ///
  /// - Returns: the nodes whose parts changed.
  mutating func update(_ written: WrittenNetworks, _ view: ClustersetView, now: Instant) -> Set<
    String
  > {
    let old = parts
    if end == nil {
      end = now + Self.lifetime
      for (node, slices) in written.parts {
        for slice in slices where slice.access?.outbound.isEmpty == false {
          parts[node, default: [:]][slice.name] = slice.access
        }
      }
    }
    if let end, end <= now { parts = [:] }
    parts = parts.compactMapValues { filters in
      var left: [String: AccessFilter] = [:]
      for (name, filter) in filters { left[name] = view.slices[name].flatMap(filter.withdrawnPart) }
      return left.isEmpty ? nil : left
    }
    return Set(old.keys.filter { old[$0] != parts[$0] })
  }
}
