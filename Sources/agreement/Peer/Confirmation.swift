internal import Base
internal import Membership
internal import Replication
internal import Slices

/// Collects, after a start, the evidence that this peer's state is not an older copy.
///
/// Agreement with any holder is not enough: two peers that were both away agree on an old state. So the holder has to be
/// synced itself, which its pings show. If no holder is synced, as after a restart of all peers, the agreement of
/// several clusters confirms a scope.
struct Confirmation: Sendable {
  /// The number of clusters that confirm a scope without a synced peer. If fewer hold the scope, all of them have to agree.
  static let witnesses = 3
  /// How long clusters get to elect a leader and publish their exports again, if all peers have lost a slice's scope.
  static let republishingTime: Duration = .seconds(30)

  struct Evidence: Hashable, Sendable {
    /// Holders whose last ping showed them synced.
    var synced: Set<NodeID> = []
    /// Other clusters that agreed.
    var witnesses: Set<String> = []
    var isConfirmed = false
  }

  var scopes: [Scope: Evidence] = [:]
  /// The end of `republishingTime` in each scope, while it runs. Until then a missing export does not mean that it was deleted.
  var republishing: [Scope: Instant] = [:]
  /// True if `Peer.doubt` may be out of date.
  var hasChanged = true
}

extension Peer {
  /// Whether every scope is confirmed since the start, or has no holder in another cluster. Until then the state may be
  /// an old one: what others made since is missing in it.
  public var isConfirmed: Bool {
    guard !isBare, !isRemoved, confirmation?.republishing.isEmpty != false else { return false }
    return (recovery == nil && confirmation == nil) || held.keys.allSatisfy(isConfirmed(in:))
  }

  func isConfirmed(in scope: Scope) -> Bool {
    isKnown(scope) && hasWitnesses(in: scope)
  }

  /// Whether a synced holder, or enough other clusters, agreed on a scope.
  func hasWitnesses(in scope: Scope) -> Bool {
    guard let confirmation, let holding = held[scope] else { return true }
    let evidence = confirmation.scopes[scope] ?? Confirmation.Evidence()
    return evidence.isConfirmed
      || !admitted.values.contains {
        $0.cluster != configuration.cluster && holding.admits($0.cluster)
          && !evidence.witnesses.contains($0.cluster)
      }
  }

  /// Notes what a holder's ping says about its own state.
  mutating func note(_ holder: NodeID, isSynced: Bool, in scope: Scope) {
    if isSynced {
      confirmation?.scopes[scope, default: .init()].synced.insert(holder)
    } else {
      confirmation?.scopes[scope]?.synced.remove(holder)
    }
  }

  /// Notes that this peer has all that a holder has of some scopes.
  mutating func confirm(_ scopes: [Scope], by holder: NodeID) {
    guard let cluster = admitted[holder]?.cluster else { return }
    for scope in scopes where held[scope]?.admits(cluster) == true {
      var evidence = confirmation?.scopes[scope] ?? Confirmation.Evidence()
      guard !evidence.isConfirmed else { continue }
      if cluster != configuration.cluster { evidence.witnesses.insert(cluster) }
      evidence.isConfirmed =
        evidence.synced.contains(holder) || evidence.witnesses.count >= Confirmation.witnesses
      guard confirmation?.scopes[scope] != evidence else { continue }
      confirmation?.scopes[scope] = evidence
      confirmation?.hasChanged = true
    }
  }

  /// Keeps `doubt` current. Ends the collection once the state is confirmed, so that a cluster that joins later is not
  /// waited for.
  mutating func followConfirmation(now: Now, effects: inout [Effect]) {
    for (scope, end) in confirmation?.republishing ?? [:] where end <= now.instant {
      confirmation?.republishing[scope] = nil
      confirmation?.hasChanged = true
    }
    guard confirmation?.hasChanged == true, !trustIsDue, !isJoining, admitted[id] != nil else {
      return
    }
    confirmation?.hasChanged = false
    if isConfirmed { confirmation = nil }
    let current = confirmation == nil ? Doubt() : remainingDoubt()
    if exchange(&doubt, with: current) != current { effects.append(.event(.doubtChanged)) }
  }

  /// A slice is confirmed if its scope is, and its other members have agreed on its definition. So a cluster that is not a
  /// member cannot keep it in doubt.
  private func remainingDoubt() -> Doubt {
    let clusters = Set(admitted.values.lazy.map(\.cluster)).subtracting([configuration.cluster])
    func agreed(on scope: Scope) -> Set<String> {
      guard isKnown(scope), confirmation?.republishing[scope] == nil else { return [] }
      return hasWitnesses(in: scope) ? clusters : confirmation?.scopes[scope]?.witnesses ?? []
    }
    var out = Doubt()
    if !isConfirmed(in: .clusterset) {
      let known = agreed(on: .clusterset)
      out.clusterSet = Doubt.Wait(awaited: clusters.subtracting(known), agreed: known)
      out.revoked = Set(state.grants().filter(\.isClosed).compactMap(\.cluster))
        .subtracting(clusters).subtracting([configuration.cluster])
    }
    for (scope, holding) in held {
      guard case .slice(let slice) = scope else { continue }
      let members = clusters.filter(holding.admits)
      let isSettled =
        isConfirmed(in: scope) && confirmation?.republishing[scope] == nil
        && !out.coversDefinition(among: members)
      if isSettled || doubt.confirmed.contains(slice) {
        out.confirmed.insert(slice)
        continue
      }
      let known = agreed(on: scope).intersection(members)
      var awaited = members.subtracting(known.intersection(out.clusterSet?.agreed ?? clusters))
      if members.isEmpty { awaited = out.clusterSet?.awaited ?? [] }
      // Members that have agreed on an empty scope are not the cause of the wait.
      let silent = awaited.subtracting(confirmation?.scopes[scope]?.witnesses ?? [])
      out.slices[slice] = Doubt.Wait(
        awaited: silent.isEmpty ? awaited : silent, agreed: known,
        isReadOnly: !knowsOwnWrites(scope))
    }
    return out
  }
}
