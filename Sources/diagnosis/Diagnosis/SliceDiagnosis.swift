internal import Base
public import Slices

/// Findings that follow from the signed state.
public enum SliceDiagnosis {
  /// Returns the attributed findings that every peer can see, so that only the asked peer reports them.
  ///
  /// - Parameter reachability: that peer's, keyed by slice.
  public static func common(_ view: ClustersetView, reachability: [String: Reachability] = [:])
    -> [Finding]
  {
    var out = view.drained.map { cluster in
      let isKept = view.slices(of: cluster).flatMap(\.exports).contains {
        $0.cluster == cluster && ($0.obstacle != nil || $0.outside != nil)
      }
      let message =
        "it gets no new connections"
        + (isKept ? " from other clusters; some of its own clients stay" : "")
      return Finding(.clusterDrained, "cluster/\(cluster)", message).attributed(to: cluster)
    }
    out += outsideOfSlices(view)
    for slice in view.slices.values {
      for member in slice.members where view.clusters[member.cluster]?.info == nil {
        out.append(
          Finding(
            .clusterNotJoined, "slice/\(slice.name)", "no peer of this member has joined",
            facts: Facts(slice: slice.name)
          )
          .attributed(to: member.cluster))
      }
      if slice.members.contains(where: { !$0.furtherBlocks.isEmpty }) {
        out += withoutFurtherBlocks(in: slice, view)
      }
      let primaries = PrimaryDiagnosis(
        slice: slice, drained: view.drained, reachability: reachability[slice.name])
      out += withoutAccessAbilities(in: slice, view) + primaries.findings + outsideOfOrders(slice)
      if !slice.primaries.isEmpty { out += withoutPrimaries(in: slice, view) }
      for (service, drains) in slice.drains.sorted(by: { $0.key < $1.key }) {
        for cluster in drains.keys.sorted() where slice.member(cluster) != nil {
          var finding = Finding(
            .clusterDrained, "service/\(service)", "it gets no new connections in this cluster"
          ).attributed(to: cluster)
          finding.command += " --service \(service)"
          out.append(finding)
        }
      }
      let broken: [ViewProblem.Reason] = [
        .invalidSection, .addressConflict, .namespaceConflict, .invalidLink,
      ]
      out += slice.problems.filter { broken.contains($0.reason) }.map {
        Finding(.sliceInvalid, $0.path, $0.message, facts: Facts(slice: slice.name)).attributed(
          to: "")
      }
    }
    return out.bounded
  }

  private static func outsideOfSlices(_ view: ClustersetView) -> [Finding] {
    guard let first = view.slices.keys.min() else { return [] }
    let members = Set(view.slices.values.flatMap(\.members).map(\.cluster))
    return view.clusters.filter { $0.value.info != nil && !members.contains($0.key) }.keys.sorted()
      .map {
        Finding(
          .clusterInNoSlice, "cluster/\($0)",
          "it is in no slice, so it neither calls nor exports services",
          facts: Facts(slice: first)
        ).attributed(to: $0)
      }
  }

  /// Reports the services whose order names only clusters that do not export them, so that no client reaches them.
  private static func outsideOfOrders(_ slice: SliceView) -> [Finding] {
    slice.services.compactMap { service in
      guard slice.primaries[service.service] == nil,
        let policy = slice.traffic.policy(for: service), policy.weights.isEmpty,
        policy.order.allSatisfy({
          if case .cluster(let name) = $0 { service.export(of: name) == nil } else { false }
        })
      else { return nil }
      let order = policy.order.prefix(8).map(\.description).joined(separator: ", ")
      var finding = Finding(
        .noReadyEndpoints, "service/\(service.service)",
        "its traffic policy in slice \(slice.name) has only clusters that do not export it: \(order)"
      ).attributed(to: "")
      let exporters = service.clusters.prefix(8).joined(separator: ", ")
      finding.advice = "Export it there, or add one of its exporters to the order: \(exporters)."
      finding.command = "starling slice edit \(slice.name)"
      return finding
    }
  }

  /// A plan refuses such members, but a package manager or Helm can take a release back.
  private static func withoutFurtherBlocks(in slice: SliceView, _ view: ClustersetView) -> [Finding]
  {
    slice.members.compactMap { member in
      guard let info = view.clusters[member.cluster]?.info,
        let warning = ClusterAbilities(version: info.version, peers: info.peers.map(\.abilities))
          .warning(without: .furtherBlocks, "cannot reach further blocks")
      else { return nil }
      return Finding(
        .blockUnsupported, "slice/\(slice.name)", "it \(warning)", facts: Facts(slice: slice.name)
      ).attributed(to: member.cluster)
    }
  }

  /// A plan refuses such members, but a rollback of the release does not.
  private static func withoutPrimaries(in slice: SliceView, _ view: ClustersetView) -> [Finding] {
    slice.members.compactMap { member in
      guard let info = view.clusters[member.cluster]?.info,
        let warning = ClusterAbilities(version: info.version, peers: info.peers.map(\.abilities))
          .warning(without: .primaries, "ignores traffic.primaries")
      else { return nil }
      return Finding(.primaryNotEnforced, "slice/\(slice.name)", "it \(warning); upgrade it")
        .attributed(to: member.cluster)
    }
  }

  /// A member may join after the plan, or go back to an earlier release.
  private static func withoutAccessAbilities(in slice: SliceView, _ view: ClustersetView)
    -> [Finding]
  {
    slice.members.flatMap { member -> [Finding] in
      guard let info = view.clusters[member.cluster]?.info else { return [] }
      let abilities = ClusterAbilities(version: info.version, peers: info.peers.map(\.abilities))
      return slice.access.needs(of: member.cluster, namespaces: member.namespaces).compactMap {
        need in
        abilities.warning(without: need.ability, need.lack).map {
          Finding(
            .accessUnsupported, "slice/\(slice.name)", "it \($0)", facts: Facts(slice: slice.name)
          )
          .attributed(to: member.cluster)
        }
      }
    }
  }

  /// Returns the findings of a peer that manages neither a host nor a Kubernetes cluster. Another peer of its cluster may do so.
  public static func withoutDataPath(_ view: ClustersetView, cluster: String) -> [Finding] {
    let isAlone = view.clusters[cluster]?.info?.peers.count ?? 1 <= 1
    return view.slices(of: cluster).filter { isAlone || $0.member(cluster)?.gateway == nil }.map {
      Finding(
        .noDataPath, "slice/\($0.name)",
        "this member exports nothing and carries no traffic; its peer has `platform: none`")
    }
  }

  /// Returns the attributed findings of the asked peer's spreads. All members compute them alike.
  public static func spreads(_ statuses: [SpreadStatus]) -> [Finding] {
    statuses.flatMap { status -> [Finding] in
      let name = "\(status.spread.deployment)"
      func finding(_ code: FindingCode, _ message: String) -> Finding {
        Finding(code, "spread/\(name)", message, facts: Facts(deployment: name)).attributed(to: "")
      }
      if status.isStuck { return [finding(.spreadShort, status.message)] }
      return status.hindered.map {
        finding(.spreadLimited, "\($0.member.cluster): \($0.text). \($0.cure)")
      }
    }.bounded
  }

  /// Returns the findings of one cluster's memberships and exports.
  public static func own(
    _ view: ClustersetView, cluster: String, refusals: [ServiceExportReconciler.Refusal],
    services: ClusterServices? = nil
  ) -> [Finding] {
    let namespaces = NamespaceDiagnosis(view: view, cluster: cluster, services: services)
    var out = refusals.map(namespaces.finding) + namespaces.labels
    let unplaced = Set(refusals.filter(\.lacksAddresses).map(\.service))
    if services != nil { out += NameLimits(view: view, cluster: cluster).findings }
    for slice in view.slices(of: cluster) {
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
            facts: Facts(slice: slice.name)))
      }
      if let cidr = slice.network?.cidr,
        let ranges = view.clusters[cluster]?.info?.ranges,
        let overlap = (ranges.all + ranges.hosts).first(where: cidr.overlaps)
      {
        out.append(
          Finding(
            .rangeOverlap, "slice/\(slice.name)",
            "\(cidr) overlaps \(overlap)", facts: Facts(slice: slice.name)))
      }
      for problem in slice.problems
      where problem.path.hasPrefix("slice/\(slice.name)/export/\(cluster)/") {
        let isConflict = problem.reason == .exportConflict || problem.reason == .aliasConflict
        var facts = Facts()
        if problem.reason == .aliasConflict {
          let aliases = slice.exports.filter { problem.path.hasSuffix("/\(cluster)/\($0.service)") }
            .flatMap(\.aliases)
          let isOutside = aliases.contains { $0.contains(".") && !slice.dns.covers($0) }
          (facts.exportFault, facts.slice) = (isOutside ? .aliasSuffix : .aliasTaken, slice.name)
        }
        out.append(
          Finding(
            isConflict ? .exportConflict : .exportRefused, problem.path, problem.message,
            slice: slice.name, facts: facts))
      }
      for problem in slice.problems where problem.reason == .endpointOverlap {
        out.append(Finding(.endpointOverlap, problem.path, problem.message, slice: slice.name))
      }
      for export in slice.exports where export.cluster == cluster {
        out += ProbeDiagnosis(export: export).findings(in: slice, services: services)
      }
      for service in slice.services
      where service.export(of: cluster) != nil && !unplaced.contains(service.service)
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

  /// Returns the attributed findings about the clusters that may sign slices.
  public static func signers(_ clusters: [SigningCluster]) -> [Finding] {
    clusters.filter { !$0.declaresSlices }.map {
      Finding(
        .olderSigner, "cluster/\($0.name)",
        "its release deletes a slice with its Slice object, even if others declare or have changed it"
      ).attributed(to: $0.name)
    }.bounded
  }

  /// Returns the attributed findings about concurrent edits and suspicious keys.
  public static func history(
    conflicts: [(path: String, values: Int)], alarms: [(grant: String, description: String)]
  ) -> [Finding] {
    let edits = conflicts.map {
      Finding(.editConflict, $0.path, "it has \($0.values) concurrent values")
    }
    let keys = alarms.map { Finding(.trustAlarm, "grant/\($0.grant)", $0.description) }
    return (edits + keys).bounded.map { $0.attributed(to: "") }
  }
}
