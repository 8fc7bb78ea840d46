public import Base
public import Kubernetes

/// The result for one generation of a Slice object.
public struct SliceOutcome: Hashable, Sendable {
  let uid: String
  let generation: Int64
  var applied: AppliedSpec?
  /// The reason why this cluster would not sign the spec. The slice may match the spec all the same.
  var refusal: SliceObstacle?
  /// `nil` if the spec is in force.
  var obstacle: SliceObstacle?
  var deletesSlice = false

  init(_ object: SliceObject, applied: AppliedSpec?) {
    uid = object.object.uid
    generation = object.object.generation
    self.applied = applied
  }

  /// Returns the object's status; `nil` if the object has changed since.
  ///
  /// kstatus waits while `observedGeneration` is behind or `Reconciling` is true, and fails an object that is `Stalled`
  /// (fluxcd/cli-utils, `pkg/kstatus/status`).
  ///
  /// - Parameters:
  ///   - mirror: the status of the slice's mirror, if this cluster is a member.
  ///   - member: the mirror's condition `Ready`.
  public func status(
    of object: KubernetesObject, mirror: JSON?, member: Condition?, others: [Condition] = [],
    now: WallTime
  ) -> JSON? {
    guard object.uid == uid, object.generation == generation else { return nil }
    func condition(_ type: String, _ obstacle: SliceObstacle?, _ message: String) -> Condition {
      Condition(
        type, obstacle == nil, reason: obstacle?.reason.rawValue ?? type,
        message: obstacle?.message ?? message)
    }
    let changeset = applied?.changeset.short ?? ""
    let inForce = condition("InForce", obstacle, "all reachable clusters act by the spec")
    var ready = inForce
    ready.type = "Ready"
    var conditions = [
      condition("Accepted", refusal, "the spec is valid, and this cluster may sign it"),
      condition(
        "Signed", obstacle?.reason == .spreading ? nil : obstacle,
        "the slice matches the spec as of changeset \(changeset)"),
      inForce, obstacle == nil ? member ?? ready : ready,
    ]
    conditions += others
    if let obstacle {
      conditions.append(
        Condition(
          obstacle.isFinal ? "Stalled" : "Reconciling", true, reason: obstacle.reason.rawValue,
          message: obstacle.message))
    }
    var status = mirror ?? .empty
    status["observedGeneration"] = .integer(generation)
    status["applied"] = applied?.json
    status["onDelete"] = deletesSlice ? "Delete" : "Keep"
    status["conditions"] = conditions.json(for: object, now: now)
    return status
  }
}
