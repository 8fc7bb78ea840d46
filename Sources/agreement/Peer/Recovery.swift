public import Base
internal import Membership
internal import Replication
internal import Slices

/// The part of the state that a peer lacks at its start, and that other peers may have.
public enum MissingState: String, Sendable {
  /// The peer may have only its grants, and knows that it is not alone. It need not know their addresses.
  case all
  /// The peer has the clusterset scope from a `StateCopy`, so it knows the other peers, but no scope of a slice.
  case slices
}

/// What a peer that starts may lack, until another holder has confirmed it, scope by scope: its volume may be new, lost,
/// or an older copy.
///
/// A scope is known once it was the same as another holder's, or once all of another holder's set was
/// fetched, or when no other peer holds it.
struct Recovery: Sendable {
  /// Others that have to agree, where there are as many, that a scope is empty: two that know nothing do.
  static let witnesses = 3

  var known: Set<Scope> = []
  /// The known scopes of which it was decided whether all holders had lost them.
  var examined: Set<Scope> = []
  /// Who holds a scope and says that it is empty.
  var empty: [Scope: Set<NodeID>] = [:]
  /// It knows nothing but itself, as it is new or has lost its state: its cluster must not follow that.
  var isBare: Bool
  /// It was here before, and wrote changes that it may not know now. The counters of its writes would be used twice, for
  /// different values.
  let mayHaveWritten: Bool
  /// The state came from a `StateCopy`.
  let isFromCopy: Bool

  init(_ configuration: PeerConfiguration, knowsItsRecord: Bool) {
    // Of all that it writes a peer writes its record first. A peer that is alone cannot learn from
    // others.
    isBare =
      configuration.missing != nil || (!knowsItsRecord && !configuration.membership.seeds.isEmpty)
    isFromCopy = configuration.missing == .slices
    mayHaveWritten = configuration.isRestored
  }
}

extension Peer {
  /// Whether this peer knows next to nothing and others may know all: a change that is not in its state may well
  /// be there, so no cluster is to act on it.
  public var isBare: Bool { recovery?.isBare == true || isJoining }

  /// Whether a bare peer has the slices and their members, and lacks only the exports of some.
  public var hasDefinitions: Bool {
    !isJoining && admitted[id] != nil && (recovery?.isFromCopy == true || isKnown(.clusterset))
  }

  /// Whether a bare peer lacks a scope that only other peers of its own cluster hold, and hears none of them.
  public func awaitsSibling(now: Instant) -> Bool {
    isBare && hasDefinitions
      && held.keys.contains { scope in
        !isKnown(scope)
          && holders(of: scope).allSatisfy {
            admitted[$0]?.cluster == configuration.cluster && !hears($0, now: now)
          }
      }
  }

  /// Whether others have thrown this peer out, while its cluster takes part with other peers or waits for a new one. It
  /// hears of no change any more.
  public var isRemoved: Bool {
    !isJoining && admitted[id] == nil && state.isAdmitted(configuration.cluster)
  }

  func knowsOwnWrites(_ scope: Scope) -> Bool {
    recovery?.mayHaveWritten != true || isKnown(scope)
  }

  func isKnown(_ scope: Scope) -> Bool {
    guard let recovery else { return true }
    if recovery.isFromCopy {
      return recovery.known.contains(scope) ? isAgreedOutside(scope) : holders(of: scope).isEmpty
    }
    if recovery.known.contains(scope) { return true }
    // Only a peer that knows the others can know that no other holds a scope.
    if recovery.isBare, !recovery.known.contains(.clusterset) { return false }
    return holders(of: scope).isEmpty
  }

  /// Whether the peers that agreed on a scope are enough for a peer that started from a copy. Peers that did the same
  /// know every cluster's record and agree that a slice is empty, while one that kept its state may not have answered yet.
  private func isAgreedOutside(_ scope: Scope) -> Bool {
    hasWitnesses(in: scope)
      || (state.comparedCount(scope) > 0 && confirmation?.scopes[scope]?.witnesses.isEmpty == false)
  }

  /// Digests of sets that another peer holds, as it says.
  mutating func recover(
    _ digests: [ScopeDigest], from holder: NodeID, now: Now, effects: inout [Effect]
  ) {
    guard recovery != nil || confirmation != nil else { return }
    let same = digests.filter { $0.digest == antiEntropy.digest($0.scope) }.map(\.scope)
    learned(same, from: holder, now: now, effects: &effects)
  }

  /// All was fetched that another holder had: where sets change all the time, they are hardly ever the
  /// same.
  mutating func recover(_ session: SessionReport, now: Now, effects: inout [Effect]) {
    guard session.initiated, session.outcome == .done, session.lacked > 0,
      // What one session fetches, others leave to it.
      !antiEntropy.hasSession(in: session.scope)
    else { return }
    learned([session.scope], from: session.peer, now: now, effects: &effects)
  }

  private mutating func learned(
    _ scopes: [Scope], from holder: NodeID, now: Now, effects: inout [Effect]
  ) {
    guard recovery != nil || confirmation != nil, mayKnowMore(holder) else { return }
    let known = scopes.filter { !isDoubtful($0, from: holder) }
    if confirmation != nil { confirm(known, by: holder) }
    guard let before = recovery, !before.known.isSuperset(of: known) else { return }
    recovery?.known.formUnion(known)
    confirmation?.hasChanged = true
    publish(now: now, effects: &effects)
  }

  /// Ends it once all is known. What was learned last may name slices of this cluster that are not held yet.
  mutating func endRecovery(now: Now, effects: inout [Effect]) {
    guard let isFromCopy = recovery?.isFromCopy, isFromCopy || recovery?.known.isEmpty == false,
      !trustIsDue
    else { return }
    for scope in heldScopes
    where isFromCopy && recovery?.examined.contains(scope) == false && isKnown(scope) {
      recovery?.examined.insert(scope)
      confirmation?.hasChanged = true
      if wasLost(scope) {
        confirmation?.republishing[scope] = now.instant + Confirmation.republishingTime
      }
      publish(now: now, effects: &effects)
    }
    guard held.keys.allSatisfy(isKnown) else { return }
    recovery = nil
    confirmation?.hasChanged = true
    effects.append(.event(.caughtUp))
  }

  /// Whether no holder had a write of this cluster in a slice's scope, as after all holders started from a copy.
  private func wasLost(_ scope: Scope) -> Bool {
    scope != .clusterset
      && !state.compared(scope).contains { id in
        state.changeset(id).flatMap { state.grant($0.under)?.cluster } == configuration.cluster
      }
  }

  /// Whether a holder's word counts for a peer that lost its state: others may have lost theirs with it.
  /// A peer that has not knows the record of its own cluster.
  private func mayKnowMore(_ holder: NodeID) -> Bool {
    guard let recovery, recovery.isBare, recovery.mayHaveWritten else { return true }
    return admitted[holder].map { knowsRecord(of: $0.cluster) } == true
  }

  /// Whether more have to say that there is nothing in a scope.
  private mutating func isDoubtful(_ scope: Scope, from holder: NodeID) -> Bool {
    guard isBare, state.comparedCount(scope) == 0 else { return false }
    recovery?.empty[scope, default: []].insert(holder)
    let present = holders(of: scope).count { membership.state(of: $0).isPresent }
    return recovery?.empty[scope]?.count ?? 0 < min(present, Recovery.witnesses)
  }

  func knowsRecord(of cluster: String) -> Bool {
    state.value(SlicePath.clusterInfo(cluster).text) != nil
  }
}
