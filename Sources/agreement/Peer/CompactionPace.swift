internal import Base
internal import Membership
internal import Replication
internal import Slices

/// Slows compaction and overdrafts down for members without `Ability.compactionRounds`. It stops neither for good.
struct CompactionPace: Sendable {
  /// The time between two rounds, and as much again for a member that has returned to catch up.
  fileprivate static let catchUpTime: Duration = .seconds(120)

  /// The scopes in which such a member was away, and the end of the wait for it.
  fileprivate var waits: [Scope: Instant] = [:]
  /// The cluster's held bytes at the start, or at the last round that had nothing to do.
  fileprivate var restingMemory = 0

  /// - Parameter memory: the cluster's held bytes; `nil` while compaction has work.
  mutating func note(memory: Int?, now: Instant) {
    restingMemory = memory ?? restingMemory
    waits = waits.filter { now < $0.value }
  }
}

extension Peer {
  /// Whether a round waits for an absent member of an earlier release, as long as there is room.
  ///
  /// It would come back to both rounds at once. If it took the floor first, it would lack live registers.
  mutating func waitsForEarlierRelease(in scope: Scope, under grant: Digest, now: Now) -> Bool {
    let clusters = earlierReleases(in: scope)
    let isAway = admitted.values.contains {
      $0.id != id && clusters.contains($0.cluster) && !membership.state(of: $0.id).isPresent
    }
    if isAway { pace.waits[scope] = now.instant + CompactionPace.catchUpTime }
    return now.instant < pace.waits[scope] ?? .zero && !state.isShortOfMemory(grant)
  }

  /// Whether a change above the quota waits until compaction has freed what the changes before it have left.
  ///
  /// Release 0.2.0 has no overdraft, only the eighth that it takes more from peers. Beyond that it would refuse even
  /// the floor. So changes get a 32nd at a time, and the rest is for the writes that are signed again.
  func outrunsEarlierRelease(_ draft: Changeset) -> Bool {
    let (used, limit) = state.memory(of: draft.under)
    return used > max(limit, pace.restingMemory) + limit / 32
      && !earlierReleases(in: draft.scope).isEmpty && state.takesRoom(configuration.seal(draft))
  }

  /// Returns the clusters that hold a scope and are not known to have the ability.
  private func earlierReleases(in scope: Scope) -> Set<String> {
    let holders: Set<String> =
      switch scope {
      case .clusterset: Set(admitted.values.map(\.cluster))
      case .slice(let name): state.members(of: name)
      }
    return holders.filter { cluster in
      let record = state.value(SlicePath.clusterInfo(cluster).text, scope: .clusterset)
      // Every release writes its version.
      return record?["version"]?.string != nil
        && ClusterAbilities(record: record)?.support(of: .compactionRounds) != .present
    }
  }
}
