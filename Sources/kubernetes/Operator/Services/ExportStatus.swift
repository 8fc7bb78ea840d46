internal import Base
internal import Kubernetes
internal import Slices

/// The conditions of one of this cluster's ServiceExports, with the reasons that the API names.
struct ExportStatus {
  let desired: DesiredObject
  private(set) var statements: Set<EventRecorder.Statement> = []

  init?(_ finding: ExportReader.Finding, _ reader: ServiceReader) {
    let (type, cluster) = (reader.configuration.exports, reader.cluster)
    guard let object = reader[ObjectID(type, finding.export)] else { return nil }
    let found = finding.slice.flatMap(reader.slice(named:))?.service(reader.service)
    let refusal = finding.problem ?? reader[\.refusals, reader.service]
    var conditions = [
      finding.valid, Self.ready(finding, found, cluster: cluster, refusal: refusal),
    ]
    if finding.valid.status { conditions.append(Self.conflict(found, cluster: cluster)) }
    let status: JSON = [
      "conditions": conditions.json(
        over: object.status["conditions"],
        generation: reader.schema.hasExportGenerations ? object.generation : nil,
        now: reader.now.milliseconds)
    ]
    desired = DesiredObject(type, finding.export, status: status, extent: .status)
    // Each condition that the new status changes is a statement, with the condition's reason.
    let old = Set(K8s.ServiceExport(object).conditions)
    for condition in K8s.StatusCondition.all(in: status) where !old.contains(condition) {
      let (name, isTrue) = (condition.type, condition.isTrue)
      // Only `Ready` reports success, so that a working export causes one Event. Without a refusal it may be ready soon.
      let isNews =
        switch name {
        case "Ready": isTrue || refusal != nil
        case "Conflict": isTrue
        default: !isTrue
        }
      guard isNews else { continue }
      statements.insert(
        EventRecorder.Statement(
          object, type, isWarning: name != "Ready" || !isTrue, reason: condition.reason,
          note: condition.message))
    }
  }

  /// Returns the condition `Ready`, which says that the service is exported, with or without endpoints
  /// (kubernetes-sigs/mcs-api, `pkg/apis/v1beta1/serviceexport.go`).
  private static func ready(
    _ finding: ExportReader.Finding, _ found: ServiceImport?, cluster: String, refusal: String?
  ) -> Condition {
    if !finding.valid.status {
      return Condition(
        "Ready", false, reason: ExportReason.failed.rawValue, message: finding.valid.message)
    }
    if let refusal {
      return Condition("Ready", false, reason: ExportReason.pending.rawValue, message: refusal)
    }
    guard found?.export(of: cluster) != nil else {
      return Condition(
        "Ready", false, reason: ExportReason.pending.rawValue, message: "not published yet")
    }
    return Condition(
      "Ready", true, reason: ExportReason.exported.rawValue,
      message: "exported into slice \(finding.slice ?? "")")
  }

  /// Returns the condition `Conflict`, which every export of the service shows, including the winner.
  private static func conflict(_ found: ServiceImport?, cluster: String) -> Condition {
    let conflicts = found?.export(of: cluster) == nil ? [] : found?.conflicts ?? []
    if conflicts.isEmpty, let alias = found?.export(of: cluster)?.waitingAliases.first {
      return Condition(
        "Conflict", true, reason: ViewProblem.Reason.aliasConflict.rawValue,
        message: "another service holds the alias \(alias)")
    }
    let messages = conflicts.map { conflict in
      "\(conflict.reason.rawValue): \(conflict.losers.joined(separator: ", ")) differs from "
        + "\(conflict.winner), whose export is the oldest"
    }
    return Condition(
      "Conflict", !conflicts.isEmpty, reason: ExportConflict.conditionReason(conflicts),
      message: messages.joined(separator: "; "))
  }
}
