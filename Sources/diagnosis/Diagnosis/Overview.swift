internal import Slices

/// The answer to `GET /v1/overview`: the parts of the dashboard that have to be current, in a form that is cheap to poll.
public struct Overview: Codable, Hashable, Sendable {
  public struct Service: Codable, Hashable, Sendable {
    /// The service as `slice/namespace/name`.
    public var name: String
    /// The numbers of ready endpoints and of all endpoints, by exporting cluster.
    public var endpoints: [String: [Int]]
    /// The shares of this cluster's new connections, as in `APIService.traffic`; `nil` from earlier releases.
    public var traffic: [String]?
  }

  public struct Change: Codable, Hashable, Sendable {
    /// The short form of the changeset's ID.
    public var id: String
    public var message: String
    /// The time of the push, in milliseconds since 1970.
    public var pushedAt: UInt64

    public init(id: String, message: String, pushedAt: UInt64) {
      (self.id, self.message, self.pushedAt) = (id, message, pushedAt)
    }
  }

  /// A value that changes with the rest. With `?revision=` of the same value, the rest is empty.
  public var revision = ""
  /// The state of each cluster: `alive`, `drained` or `unreachable`.
  public var clusters: [String: String] = [:]
  /// The numbers of heard peers and of admitted peers, by cluster; `nil` from earlier releases.
  public var peers: [String: [Int]]?
  public var services: [Service] = []
  /// The last changes by admins since the peer started, oldest first.
  public var changes: [Change] = []

  public init() {}

  /// Returns the services of the slices that a cluster takes part in.
  public static func services(_ local: ClusterCondition) -> [Service] {
    local.view.slices(of: local.cluster).flatMap { slice in
      slice.services.map { service in
        let counts = service.exports.map {
          ($0.cluster, [$0.endpoints.count(where: \.ready), $0.endpoints.count])
        }
        return Service(
          name: "\(slice.name)/\(service.service)", endpoints: Dictionary(counts) { $1 },
          traffic: local.split(of: service, in: slice, isOrdinary: true).summary)
      }
    }
  }
}
