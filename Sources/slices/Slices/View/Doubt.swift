/// The parts of a peer's state that may be an old copy, because no other peer has confirmed them since the start.
///
/// Doubt keeps a cluster from removing what other clusters have exported, and nothing else.
public struct Doubt: Hashable, Sendable {
  /// The clusters whose agreement confirms a part of the state.
  public struct Wait: Hashable, Sendable {
    /// The clusters that have not agreed yet.
    public var awaited: Set<String>
    /// The clusters whose part of the state is known.
    public var agreed: Set<String>
    /// True if the peer may have lost its own writes, so that it cannot sign new ones.
    public var isReadOnly: Bool

    public init(awaited: Set<String> = [], agreed: Set<String> = [], isReadOnly: Bool = false) {
      self.awaited = awaited
      self.agreed = agreed
      self.isReadOnly = isReadOnly
    }
  }

  /// Set while the state may lack slices, members or settings.
  public var clusterSet: Wait?
  /// The slices of this cluster that are in doubt.
  public var slices: [String: Wait] = [:]
  /// The slices of this cluster that are confirmed. `clusterSet` applies to a slice that is in neither list.
  public var confirmed: Set<String> = []
  /// The clusters whose peers are all revoked. Nothing of theirs is kept, and nothing waits for them.
  public var revoked: Set<String> = []

  /// The doubt of a peer that has heard no other.
  public static let everything = Doubt(clusterSet: Wait())

  public init(clusterSet: Wait? = nil) { self.clusterSet = clusterSet }

  public var isEmpty: Bool { clusterSet == nil && slices.isEmpty }

  private func wait(for slice: String) -> Wait? {
    slices[slice] ?? (confirmed.contains(slice) ? nil : clusterSet)
  }

  public func covers(_ slice: String) -> Bool { wait(for: slice) != nil }

  /// Returns true if a member may have newer exports and gateways than the state shows.
  public func covers(_ member: String, in slice: String) -> Bool {
    wait(for: slice).map { !$0.agreed.contains(member) } ?? false
  }

  /// Returns true if a slice with these other members may have a newer definition than the state shows.
  public func coversDefinition(among members: Set<String>) -> Bool {
    clusterSet.map { members.isEmpty || !members.isSubset(of: $0.agreed) } ?? false
  }

  public func isReadOnly(_ slice: String) -> Bool { slices[slice]?.isReadOnly == true }
}
