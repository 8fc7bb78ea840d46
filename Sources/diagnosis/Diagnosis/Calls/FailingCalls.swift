internal import Base
internal import Slices

/// Connections from one cluster to a service in another that have been failing for a while.
public struct FailingCalls: Codable, Hashable, Sendable {
  /// The causes that the caller's cluster can tell by itself.
  enum Cause: String {
    case accessRules, membership, nodeFilter
    /// The service does not export the port.
    case unknownPort
    /// No export has the address any more.
    case goneAddress
    case noEndpoint
  }

  public var slice = ""
  /// The `namespace/name`; empty if the addresses belong to no service, or the reader is not a member of the slice.
  public var service = ""
  /// The exporter; empty for calls that found no endpoint.
  public var to = ""
  /// A `Cause`, or that of a later release.
  var cause: String?
  var refused: Int64 = 0
  var unanswered: Int64 = 0
  /// Those of the last minute, of any caller.
  var answered: Int64
  /// The time since the first failure.
  var seconds: Int64 = 0
  /// A few of each.
  var callers: [String] = []
  var endpoints: [String] = []
  /// Those of the callers.
  var nodes: [String] = []

  static let limit = 64

  var knownCause: Cause? { cause.flatMap(Cause.init) }

  /// Returns true if kube-proxy refused them, and the service has an endpoint again. No answer shows that, because it comes
  /// from another address.
  func isOver(in view: ClustersetView) -> Bool {
    guard knownCause == .noEndpoint, unanswered == 0, let name = ServiceName(service) else {
      return false
    }
    let exports = view.slices[slice]?.service(name)?.exports ?? []
    return exports.contains { $0.endpoints.contains(where: \.ready) }
  }

  /// The cause for people; `nil` if it is not known.
  var reason: String? {
    switch knownCause {
    case .accessRules: "no access rule allows them"
    case .membership: "the caller is not in the slice"
    case .nodeFilter: "the caller's node drops them before they reach the slice"
    case .unknownPort: "the service does not export that port"
    case .goneAddress: "no export has that address any more"
    case .noEndpoint: "the service has no endpoint for them"
    case nil: nil
    }
  }

  /// The same without what only members of the slice may know.
  public var redacted: FailingCalls {
    var out = self
    (out.slice, out.service, out.callers, out.endpoints, out.nodes) = ("", "", [], [], [])
    return out
  }

  /// Returns a sentence for people. The fields may come from another cluster.
  func summary(from cluster: String) -> String {
    let counts = [(refused, "refused"), (unanswered, "unanswered")].filter { $0.0 > 0 }
    let nameless = slice.isEmpty ? "a service" : "addresses of no service"
    let name = service.isEmpty ? nameless : service.printable(limit: 128)
    let place = to.isEmpty ? "" : " in \(to.printable(limit: 63))"
    return "connections from \(cluster) to \(name)\(place) fail: "
      + counts.map { "\($0) \($1)" }.joined(separator: " and ") + " in \(seconds) s"
      + (answered > 0 ? ", beside \(answered) answered in the last minute" : "")
  }

  /// The callers and the endpoints; empty if they are hidden.
  var ends: [String] {
    func list(_ items: [String]) -> String {
      items.prefix(3).map { $0.printable(limit: 160) }.joined(separator: ", ")
    }
    return callers.isEmpty ? [] : ["\(list(callers)) called \(list(endpoints))"]
  }
}
