public import API
public import Base
internal import Peer
public import Replication

/// The peers that enrolled under one join token. One is right; more than one means that it was copied.
public struct Enrolments: Hashable, Sendable {
  public var token: APIGrant
  /// Peers that may be kept, by time.
  public var enrolled: [APIGrant]
  /// All enrolments, ascending. Those of revoked peers are among them: what was kept of their work depends
  /// on them.
  public var all: [Digest]

  /// Collects the enrolments under a token; `nil` if the token does not exist.
  public init?(under token: Digest, in grants: [APIGrant]) {
    guard let grant = grants.first(where: { $0.id == token }) else { return nil }
    self.token = grant
    enrolled = grants.filter { $0.under == token && ($0.state != .void || $0.isRival == true) }
      .sorted { ($0.hlc.rawValue, $0.id) < ($1.hlc.rawValue, $1.id) }
    all = grants.filter { $0.under == token }.map(\.id).sorted()
  }

  /// Returns the enrolments of all join tokens that are not sealed.
  public static func open(in grants: [APIGrant]) -> [Enrolments] {
    grants.filter { $0.tokenCluster != nil && $0.isUnrevoked }
      .compactMap { Enrolments(under: $0.id, in: grants) }
  }

  /// The cluster that the token is for.
  public var cluster: String { token.tokenCluster ?? "" }

  /// Ends the token and keeps who joined with it.
  public var seal: Floor { Floor(grant: token.id, time: .max, keep: all) }

  /// Ends the token and keeps one enrolment.
  public func seal(keeping enrolment: Digest) -> Floor {
    Floor(grant: token.id, time: .max, keep: [enrolment])
  }
}

extension APIGrant {
  /// Of a join token, the cluster that it is for.
  var tokenCluster: String? {
    if case .enrol(let cluster)? = capabilities.first { cluster } else { nil }
  }
}
