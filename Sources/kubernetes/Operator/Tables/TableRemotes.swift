internal import Base
internal import Slices

/// The endpoints of other clusters in one slice's table. If not all fit, the largest exporters get equal shares, so that
/// none can push another out. The namespaces of an exporter divide its share in the same way.
struct TableRemotes: Sendable {
  /// The size of all, in bytes of JSON. Every feed keeps them in memory.
  static let limit = 6_000_000

  /// The exporters with endpoints that did not fit, ascending.
  private(set) var truncated: [String] = []
  /// The endpoints, keyed by service, then by exporter.
  private var wanted: [ServiceName: [String: [RemoteEndpoint]]] = [:]
  /// The size of each exporter's.
  private var sizes: [String: Int] = [:]

  var services: [ServiceName] { Array(wanted.keys) }

  /// Replaces the endpoints of some services.
  ///
  /// - Returns: the endpoints for the table, of each service for which they may have changed.
  mutating func update(_ changes: [ServiceName: [String: [RemoteEndpoint]]]) -> [ServiceName:
    [RemoteEndpoint]]
  {
    for (service, exporters) in changes {
      let old = exchange(&wanted[service], with: exporters.isEmpty ? nil : exporters) ?? [:]
      for (sign, all) in [(-1, old), (1, exporters)] {
        for (cluster, remotes) in all {
          let size = sizes[cluster, default: 0] + sign * remotes.reduce(0) { $0 + Self.size($1) }
          sizes[cluster] = size == 0 ? nil : size
        }
      }
    }
    var out = changes.mapValues { Array($0.values.joined()) }
    let share = FairShare.limit(for: sizes.values, in: Self.limit) ?? .max
    guard !changes.isEmpty, share < .max || !truncated.isEmpty else { return out }
    truncated = sizes.filter { $0.value > share }.keys.sorted()
    var byExporter: [String: [RemoteEndpoint]] = [:]
    for (service, exporters) in wanted.sorted(by: { $0.key < $1.key }) {
      out[service] = []
      for (cluster, remotes) in exporters { byExporter[cluster, default: []] += remotes }
    }
    for remotes in byExporter.values {
      let surplus = FairShare.surplus(
        of: remotes.map { ($0.service.namespace, Self.size($0)) }, in: share)
      for (index, remote) in remotes.enumerated() where !surplus.contains(index) {
        out[remote.service, default: []].append(remote)
      }
    }
    return out
  }

  private static func size(_ remote: RemoteEndpoint) -> Int {
    (remote.address.family == .v4 ? 55 : 80) + remote.service.namespace.utf8.count
      + remote.service.name.utf8.count + 50 * remote.ports.count
  }
}
