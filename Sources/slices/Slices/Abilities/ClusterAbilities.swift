public import Base

/// The abilities of a cluster: those that all of its peers have, since any of them may lead.
public struct ClusterAbilities: Hashable, Sendable {
  public enum Support: Hashable, Sendable {
    case present, absent
    /// A peer publishes no abilities, and its version does not tell.
    case unknown
  }

  /// The releases that publish no abilities: what all builds with that version can do, and what only some can.
  private static let earlierReleases: [String: (all: [Ability], some: [Ability])] = [
    "0.1.0": ([], []),
    "0.2.0": (
      [.sponsoredTokens, .findings, .accessRules, .exportRules, .trafficPolicies, .dualStack],
      [.ordinaryNames, .spreads]
    ),
  ]

  private let version: String
  private var certain = AbilitySet.current
  private var possible = AbilitySet.current
  /// Whether its peers are known to run different releases.
  public let isMixed: Bool

  /// Combines the abilities of a cluster's peers.
  ///
  /// - Parameters:
  ///   - version: of the cluster's record, which is that of its first peer.
  ///   - peers: what each has published; empty for one that has not.
  public init(version: String, peers: [AbilitySet] = []) {
    self.version = version
    let release = Self.earlierReleases[version]
    isMixed = Set(peers).count > 1 || (release == nil && peers.count > 1 && peers[0].isEmpty)
    for published in peers where !published.isEmpty { certain.formIntersection(published) }
    possible = certain
    guard peers.isEmpty || peers.contains(where: \.isEmpty) else { return }
    let candidates = release.map { [$0] } ?? Array(Self.earlierReleases.values)
    for candidate in candidates { certain.formIntersection(AbilitySet(of: candidate.all)) }
    possible.formIntersection(AbilitySet(of: candidates.flatMap { $0.all + $0.some }))
  }

  /// Reads the register `cluster/<c>/info`; `nil` if the cluster has not joined or its record is invalid.
  public init?(record: Value?) {
    guard let record, let info = try? ClusterInfo(record) else { return nil }
    self.init(version: info.version, peers: info.peers.map(\.abilities))
  }

  public func support(of ability: Ability) -> Support {
    certain.has(ability) ? .present : possible.has(ability) ? .unknown : .absent
  }

  /// The names of the abilities that are present, ascending.
  public var names: [String] { Ability.allCases.filter(certain.has).map(\.name).sorted() }

  /// Returns what to say after the cluster's name; `nil` if it has the ability.
  ///
  /// - Parameter lack: what a release without the ability does, such as `ignores access rules`.
  public func warning(without ability: Ability, _ lack: String) -> String? {
    let subject =
      isMixed ? "has a peer of an earlier release" : "runs release \(version.printable(limit: 40))"
    switch support(of: ability) {
    case .present: return nil
    case .absent: return "\(subject), which \(lack)"
    case .unknown:
      return "\(subject), which does not publish its abilities; it may be a build that \(lack)"
    }
  }
}
