internal import Base

/// Decides which leaf certificates a gateway should have: one for each slice that it serves, renewed when the slice's
/// rotation says so. Pure, like all reconcilers; the caller issues and forgets.
public enum CertificateReconciler {
  /// A leaf that there is.
  public struct Leaf: Hashable, Sendable {
    public var slice: String
    public var replica: String
    /// The time when the leaf was issued, in milliseconds since 1970.
    public var issuedMilliseconds: UInt64
    public var expiresMilliseconds: UInt64

    public init(
      slice: String, replica: String, issuedMilliseconds: UInt64, expiresMilliseconds: UInt64
    ) {
      self.slice = slice
      self.replica = replica
      self.issuedMilliseconds = issuedMilliseconds
      self.expiresMilliseconds = expiresMilliseconds
    }
  }

  public enum Action: Hashable, Sendable {
    /// Issues a leaf that is valid for the slice's interval, overlap and grace.
    case issue(slice: String, replica: String, lifetimeMilliseconds: Int64)
    /// The slice is no longer served.
    case forget(slice: String, replica: String)
  }

  public struct Plan: Hashable, Sendable {
    /// The actions: first all that forget a leaf, then all that issue one, each group ascending by slice, then replica.
    public var actions: [Action]
    /// The time to reconcile again, in milliseconds since 1970; `nil` with nothing to wait for.
    public var nextMilliseconds: UInt64?
  }

  /// Returns the leaves to issue and to forget at `now`, which is in milliseconds since 1970.
  ///
  /// - Parameters:
  ///   - wanted: by slice, its rotation.
  ///   - replicas: of this cluster's gateway.
  public static func plan(
    wanted: [String: SliceRotation], replicas: [String], observed: [Leaf],
    now milliseconds: UInt64
  ) -> Plan {
    var plan = Plan(actions: [], nextMilliseconds: nil)
    var known: [[String]: Leaf] = [:]
    for leaf in observed { known[[leaf.slice, leaf.replica]] = leaf }
    for leaf in observed.sorted(by: { ($0.slice, $0.replica) < ($1.slice, $1.replica) })
    where wanted[leaf.slice] == nil || !replicas.contains(leaf.replica) {
      plan.actions.append(.forget(slice: leaf.slice, replica: leaf.replica))
    }
    for (slice, rotation) in wanted.sorted(by: { $0.key < $1.key }) {
      for replica in replicas.sorted() {
        var next = milliseconds &+ UInt64(clamping: rotation.interval.milliseconds)
        if let leaf = known[[slice, replica]], isGood(leaf, rotation, milliseconds) {
          next = due(leaf, rotation)
        } else {
          let lifetime = rotation.lifetimeMilliseconds
          plan.actions.append(
            .issue(slice: slice, replica: replica, lifetimeMilliseconds: lifetime))
        }
        plan.nextMilliseconds = min(plan.nextMilliseconds ?? next, next)
      }
    }
    return plan
  }

  /// Returns true if a leaf was issued by a clock that was ahead of `now`. Other gateways may refuse such a leaf.
  public static func isFromFuture(issuedMilliseconds: UInt64, now: UInt64) -> Bool {
    issuedMilliseconds > now &+ toleranceMilliseconds
  }

  /// Covers the clocks of two leaders, and that X.509 has whole seconds.
  private static let toleranceMilliseconds: UInt64 = 60_000

  /// A leaf is due after the slice's interval, or as soon as less than the overlap and the grace is left of it. So a leaf
  /// with a shorter grace, as earlier releases issue them, is due at once.
  private static func due(_ leaf: Leaf, _ rotation: SliceRotation) -> UInt64 {
    let margin = UInt64(clamping: rotation.marginMilliseconds)
    let last = leaf.expiresMilliseconds > margin ? leaf.expiresMilliseconds - margin : 0
    return min(rotation.due(issuedMilliseconds: leaf.issuedMilliseconds), last)
  }

  /// A leaf that lasts longer than the slice now allows is replaced too.
  private static func isGood(_ leaf: Leaf, _ rotation: SliceRotation, _ now: UInt64) -> Bool {
    let longest = UInt64(clamping: rotation.lifetimeMilliseconds) + toleranceMilliseconds
    return due(leaf, rotation) > now
      && leaf.expiresMilliseconds <= leaf.issuedMilliseconds &+ longest
      && !isFromFuture(issuedMilliseconds: leaf.issuedMilliseconds, now: now)
  }
}
