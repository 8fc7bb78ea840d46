public import Base
public import Replication

/// A cluster whose signing key has a grant that is not revoked. An expired one counts, because an admin may renew it.
public struct SigningCluster: Hashable, Sendable {
  public let name: String
  public let key: PublicKey
  /// False if a peer of it runs a release that neither publishes a `SliceDeclaration` nor heeds one.
  public let declaresSlices: Bool
  private let capabilities: [Capability]

  /// Returns the signing clusters, ascending by name.
  public static func all(in state: ReplicatedState) -> [SigningCluster] {
    let open = state.grants().filter { $0.isLive && !$0.isClosed && $0.root == nil }.map(\.grant)
    let grants = Dictionary(grouping: open, by: \.subject)
    return state.paths(prefix: "cluster/").compactMap { path in
      guard case .cluster(let name) = SlicePath(path),
        let key = ClusterSigner.key(in: state.value(ClusterSigner.path(of: name))),
        let own = grants[key]
      else { return nil }
      let abilities = ClusterAbilities(record: state.value(SlicePath.clusterInfo(name).text))
      return SigningCluster(
        name: name, key: key,
        declaresSlices: abilities?.support(of: .sliceDeclarations) == .present,
        capabilities: own.flatMap(\.capabilities))
    }
  }

  public func maySign(_ slice: String) -> Bool { capabilities.contains { $0.containsSlice(slice) } }
}
