/// Explains the answer for a service's name in this cluster: each step from the export to the addresses, for
/// `starling explain`.
public struct ServiceExplanation: Hashable, Sendable {
  /// The steps, in order. A step after a failed step may still pass.
  public private(set) var steps: [Step] = []
  /// Clusters whose endpoints are answered now, ascending.
  public private(set) var clusters: [String] = []

  public struct Step: Hashable, Sendable {
    public enum Outcome: Hashable, Sendable {
      case passed
      /// One cluster is left out, and others answer.
      case leftOut
      case failed
    }

    public var outcome: Outcome
    /// The condition that should hold.
    public var title: String
    /// The result of the step.
    public var detail: String
    /// The action to take if the step's condition does not hold.
    public var fix: String
  }

  /// Whether the name answers with anything.
  public var works: Bool { !clusters.isEmpty }

  public init(
    _ service: ServiceName, in slice: SliceView, _ view: ClustersetView, reachability: Reachability
  ) {
    let title = "\(service) is exported into slice \(slice.name)"
    steps = Self.unlabelled(slice, namespace: service.namespace, local: reachability.local)
    guard let imported = slice.service(service) else {
      add(
        .failed, title, Self.missing(service, slice),
        fix:
          "Export the service in the cluster where it runs: both clusters have to be members of the slice."
      )
      return
    }
    add(.passed, title, "by \(imported.clusters.joined(separator: ", "))")
    let selection = EndpointSelection(imported, in: slice, reachability: reachability)
    clusters = selection.clusters
    for export in imported.exports { explain(export, slice, reachability, view) }
    explainAccess(to: imported, in: slice, from: reachability.local)
    let detail =
      works
      ? selection.summary.joined(separator: "; ")
        + (selection.keptLast ? ", although no exporter can be reached" : "")
      : "no cluster qualifies"
    add(
      works ? selection.keptLast ? .leftOut : .passed : .failed, "the name has endpoints", detail,
      fix:
        "At least one cluster has to pass all steps above, and to be in the service's traffic policy."
    )
  }

  /// Namespaces that take no part because they lack the slice's label.
  ///
  /// - Parameters:
  ///   - namespace: `nil`: all of them.
  ///   - local: the cluster that asks.
  public static func unlabelled(
    _ slice: SliceView, namespace: String? = nil, local: String
  ) -> [Step] {
    slice.members.flatMap { member in
      member.unlabelled.filter {
        namespace == nil || $0 == namespace || $0 == SliceMember.everyNamespace
      }.map { found in
        let name = namespace ?? found
        return Step(
          outcome: member.cluster == local ? .failed : .leftOut,
          title: "namespace \(name) of \(member.cluster) takes part",
          detail: "it lacks the label \(NamespaceLabels.name)=\(slice.name)",
          fix: "In \(member.cluster): \(NamespaceLabels.command(name, in: slice.name))")
      }
    }
  }

  private mutating func add(
    _ outcome: Step.Outcome, _ title: String, _ detail: String, fix: String = ""
  ) {
    steps.append(
      Step(outcome: outcome, title: title, detail: detail, fix: outcome == .passed ? "" : fix))
  }

  private mutating func explainAccess(
    to service: ServiceImport, in slice: SliceView, from local: String
  ) {
    guard slice.access.mode != .off, service.clusters != [local] else { return }
    let title = "an access rule lets \(local) call it"
    let rules = slice.access.rules(from: local, to: service.service, ports: service.ports)
    guard rules.isEmpty else {
      return add(
        .passed, title,
        rules.prefix(8).map { "\($0.name) (from \($0.source))" }.joined(separator: ", ")
          + "; the exporter checks cluster and port only, so an attacker who controls \(local) can use each of these"
      )
    }
    let isRefused = slice.access.mode == .enforce && clusters.contains { $0 != local }
    add(
      isRefused ? .failed : .leftOut, title,
      "none does; calls to other clusters \(isRefused ? "are" : "would be") refused",
      fix: "Add one to access.rules: starling edit slice \(slice.name)")
  }

  /// Perhaps an export was refused.
  private static func missing(_ service: ServiceName, _ slice: SliceView) -> String {
    let refused = slice.problems.filter {
      $0.path.contains("/export/") && $0.path.hasSuffix("/\(service)")
    }
    guard refused.isEmpty else { return refused.map(\.description).joined(separator: "; ") }
    let names = slice.services.map(\.service.description)
    let hint =
      NameRules.nearest(to: service.description, among: names)
      .map { "; did you mean \($0)?" } ?? ""
    return "no cluster exports it\(hint)"
  }

  private mutating func explain(
    _ export: ServiceExport, _ slice: SliceView, _ reachability: Reachability,
    _ view: ClustersetView
  ) {
    let cluster = export.cluster
    let missing: Step.Outcome = works ? .leftOut : .failed
    let ready = export.endpoints.count { $0.ready }
    add(
      ready > 0 ? .passed : missing, "\(cluster) has ready endpoints",
      "\(ready) of \(export.endpoints.count)", fix: "Look at the service in \(cluster).")
    if reachability.drained.contains(cluster) {
      add(
        missing, "\(cluster) takes traffic", "drained",
        fix: "starling undrain \(cluster), to send traffic to it again.")
    }
    guard cluster != reachability.local else { return }
    let reached = reachability.canReach(cluster)
    let stale = reachability.stale.contains(cluster) ? "; its peers are not heard" : ""
    add(
      reached ? .passed : missing, "\(cluster) can be reached",
      (reached ? "yes" : Self.obstacle(cluster, slice, reachability.local, view)) + stale,
      fix: "starling explain tunnel/\(slice.name)/\(cluster)")
  }

  private static func obstacle(
    _ cluster: String, _ slice: SliceView, _ local: String, _ view: ClustersetView
  ) -> String {
    guard slice.network?.overlay != SliceOverlay.none else { return "its peers do not answer" }
    let pair = ClusterPair(cluster, local)
    guard slice.links.contains(pair) || slice.relayed.contains(pair) else {
      return "the topology has no tunnel from \(local)"
    }
    return GatewayReconciler.desired(view, cluster: local).waiting
      .first { $0.slice == slice.name && $0.cluster == cluster }?.reason
      ?? "its tunnel does not answer"
  }
}
