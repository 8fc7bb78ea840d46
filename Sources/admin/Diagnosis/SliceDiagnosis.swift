internal import Base
public import Slices

/// Findings that follow from the signed state.
public enum SliceDiagnosis {
  /// Returns the attributed findings that every peer can see, so that only the asked peer reports them.
  public static func common(_ view: ClustersetView) -> [Finding] {
    var out = view.drained.map {
      Finding(.clusterDrained, "cluster/\($0)", "it gets no new connections").attributed(to: $0)
    }
    for slice in view.slices.values {
      for member in slice.members where view.clusters[member.cluster]?.info == nil {
        out.append(
          Finding(
            .clusterNotJoined, "slice/\(slice.name)", "no peer of this member has joined",
            arguments: [slice.name]
          )
          .attributed(to: member.cluster))
      }
      let broken: [ViewProblem.Reason] = [
        .invalidSection, .addressConflict, .namespaceConflict, .invalidLink,
      ]
      out += slice.problems.filter { broken.contains($0.reason) }.map {
        Finding(.sliceInvalid, $0.path, $0.message, arguments: [slice.name]).attributed(to: "")
      }
    }
    return out.bounded
  }

  /// Returns the attributed findings of the asked peer's spreads. All members compute them alike.
  public static func spreads(_ statuses: [SpreadStatus]) -> [Finding] {
    statuses.filter(\.isStuck).map { status in
      let name = "\(status.spread.deployment)"
      return Finding(.spreadShort, "spread/\(name)", status.message, arguments: [name]).attributed(
        to: "")
    }.bounded
  }

  /// Returns the findings of one cluster's memberships and exports.
  public static func own(
    _ view: ClustersetView, cluster: String, refusals: [ServiceExportReconciler.Refusal]
  ) -> [Finding] {
    var out = refusals.map { finding($0, view, cluster) }
    for slice in view.slices(of: cluster) {
      // A slice of all namespaces expects no particular one.
      for namespace in slice.member(cluster)?.unlabelled ?? []
      where namespace != SliceMember.everyNamespace {
        out.append(unlabelled(namespace, slice))
      }
      if let member = slice.member(cluster), member.block != nil, member.gateways.isEmpty,
        !slice.neighbours(of: cluster).isEmpty
      {
        out.append(
          Finding(.gatewayDown, "slice/\(slice.name)", "this cluster has published no gateway"))
      }
      for exporter in slice.access.mode == .off
        ? [] : AccessCompiler(slice, cluster: cluster, view).truncated
      {
        out.append(
          Finding(
            .sliceNotServed, "slice/\(slice.name)",
            "access rules select too many endpoints of \(exporter); calls to the rest have no rule",
            arguments: [slice.name]))
      }
      if let cidr = slice.network?.cidr,
        let ranges = view.clusters[cluster]?.info?.ranges,
        let overlap = (ranges.all + ranges.hosts).first(where: cidr.overlaps)
      {
        out.append(
          Finding(
            .rangeOverlap, "slice/\(slice.name)",
            "\(cidr) overlaps \(overlap)", arguments: [slice.name]))
      }
      for problem in slice.problems
      where problem.path.hasPrefix("slice/\(slice.name)/export/\(cluster)/") {
        let isConflict = problem.reason == .exportConflict || problem.reason == .aliasConflict
        out.append(
          Finding(
            isConflict ? .exportConflict : .exportRefused, problem.path, problem.message,
            slice: slice.name))
      }
      for problem in slice.problems where problem.reason == .endpointOverlap {
        out.append(Finding(.endpointOverlap, problem.path, problem.message, slice: slice.name))
      }
      for service in slice.services
      where service.export(of: cluster) != nil
        && !service.exports.contains(where: { $0.endpoints.contains(where: \.ready) })
      {
        out.append(
          Finding(
            .noReadyEndpoints, "service/\(service.service)", "no cluster has a ready endpoint",
            slice: slice.name))
      }
    }
    return out
  }

  private static func unlabelled(_ namespace: String, _ slice: SliceView) -> Finding {
    Finding(
      .namespaceUnlabelled, "namespace/\(namespace)", "it takes no part in slice \(slice.name)",
      arguments: [namespace, slice.name])
  }

  private static func finding(
    _ refusal: ServiceExportReconciler.Refusal, _ view: ClustersetView, _ cluster: String
  ) -> Finding {
    let (object, namespace) = ("service/\(refusal.service)", refusal.service.namespace)
    if let labels = view.clusters[cluster]?.namespaces?.slices,
      let wanted = view.slices(of: cluster).first(where: {
        $0.member(cluster)?.includes(namespace: namespace) == true
      }), labels[namespace] != wanted.name
    {
      return unlabelled(namespace, wanted)
    }
    let slice = view.slices[refusal.slice]
    let present = slice?.member(cluster)?.namespaces ?? []
    // With a problem, the manifest may list more namespaces than are in force, and the cure would drop them.
    guard let slice, slice.member(cluster) != nil,
      !slice.problems.contains(where: { $0.path.hasSuffix("/member/\(cluster)") }),
      !present.contains(namespace), present != [SliceMember.everyNamespace]
    else {
      return Finding(.exportRefused, object, refusal.reason, slice: slice?.name)
    }
    return Finding(
      .namespaceNotInSlice, object,
      "slice \(slice.name) does not include this cluster's namespace \(namespace)",
      slice: slice.name, arguments: [slice.name] + present + [namespace])
  }
}
