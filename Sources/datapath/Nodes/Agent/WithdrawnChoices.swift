public import Base
public import NodeObjects
internal import Slices

/// The endpoints that a node was redirecting when its document lost them. kube-proxy may choose them until its next pass.
public struct WithdrawnChoices: Hashable, Sendable {
  /// A much longer time could reach the next service that gets the address.
  public static let lifetime: Duration = KubeProxyTiming.syncPeriod * 3

  private struct Port: Hashable, Sendable {
    var slice: String
    var service: ServiceName
    var transport: TransportProtocol
    var number: UInt16

    init(_ fallback: NodeFallback, in slice: String) {
      self.slice = slice
      (service, transport, number) = (fallback.service, fallback.transport, fallback.port)
    }
  }

  private var ends: [Port: [IPEndpoint: Instant]] = [:]

  public init() {}

  /// Follows a change of the document.
  ///
  /// - Parameter failover: the one in force.
  public mutating func record(
    from old: [SlicePart], to new: [SlicePart], under failover: NodeFailover, now: Instant
  ) {
    guard !ends.isEmpty || failover != NodeFailover() else { return }
    for slice in old {
      for fallback in slice.fallbacks {
        for endpoint in fallback.endpoints
        where failover.targets(for: TransportEndpoint(endpoint, fallback.transport)) != nil {
          ends[Port(fallback, in: slice.name), default: [:]][endpoint] = now + Self.lifetime
        }
      }
    }
    let listed = Set(new.flatMap(\.fallbacks).flatMap(\.endpoints))
    keep { endpoint, _ in !listed.contains(endpoint) }
  }

  /// Returns true if the time of an endpoint has ended.
  public mutating func expire(now: Instant) -> Bool {
    let before = ends
    keep { _, end in now < end }
    return ends != before
  }

  /// Returns a slice with these endpoints in its fallbacks.
  public func added(to slice: SlicePart) -> SlicePart {
    guard !ends.isEmpty else { return slice }
    var out = slice
    for (index, fallback) in slice.fallbacks.enumerated() {
      out.fallbacks[index].others += ends[Port(fallback, in: slice.name)]?.keys.sorted() ?? []
    }
    return out
  }

  private mutating func keep(where holds: (IPEndpoint, Instant) -> Bool) {
    ends = ends.mapValues { $0.filter { holds($0.key, $0.value) } }.filter { !$0.value.isEmpty }
  }
}
