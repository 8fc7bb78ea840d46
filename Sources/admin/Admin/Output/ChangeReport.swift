public import API
internal import Base
internal import Planning
internal import Replication
internal import Slices

/// The plan of a command as `-o json` shows it. Field names are stable.
public struct PlanReport: Codable, Hashable, Sendable {
  public struct Change: Codable, Hashable, Sendable {
    public struct Field: Codable, Hashable, Sendable {
      public var field: String
      public var old: String?
      public var new: String?
    }

    /// `created`, `changed` or `deleted`.
    public var kind: String
    public var path: String
    public var fields: [Field]
  }

  public var slices: [String]
  /// The bases keyed by slice, for `apply --if-unchanged --base`.
  public var bases: [String: String]
  public var created: Int
  public var changed: Int
  public var deleted: Int
  public var changes: [Change]
  public var notes: [String]
  /// One element for each slice in which the plan can end traffic.
  public var trafficLoss: [TrafficLossReport]

  public init(_ plan: ChangePlan) {
    slices = plan.slices.map(\.slice)
    bases = plan.bases.mapValues(\.hex)
    changes = plan.changes.map { change in
      Change(
        kind: change.kind.rawValue, path: change.path,
        fields: change.fields.map { Change.Field(field: $0.field, old: $0.old, new: $0.new) })
    }
    func count(_ kind: PlanChange.Kind) -> Int { plan.changes.count { $0.kind == kind } }
    (created, changed, deleted) = (count(.created), count(.changed), count(.deleted))
    notes = plan.notes
    trafficLoss = plan.trafficLoss
  }
}

/// The outcome of a change that was sent, as `-o json` shows it. Field names are stable.
public struct DeliveryReport: Codable, Hashable, Sendable {
  public var plan: PlanReport?
  /// The traffic that the removal of a cluster can end; other changes have it in `plan`.
  public var trafficLoss: [TrafficLossReport]?
  /// The peer's results; empty if there was nothing to change.
  public var results: [APIPushResult]
  /// The number of clusters that have stored the change, out of `total`, after `elapsedMilliseconds`. Set with
  /// `--wait`.
  public var confirmed: Int?
  public var total: Int?
  public var elapsedMilliseconds: Double?
  public var missing: [String]?
  /// The same for clusters in which it is in force.
  public var inForce: APIProgressDone.InForce?

  public init(plan: ChangePlan? = nil, results: [APIPushResult] = []) {
    self.plan = plan.map { PlanReport($0) }
    self.results = results
  }
}
