internal import Base
internal import Naming
internal import Operator
internal import Slices
internal import Tunnel

/// Why a name is answered in this cluster, or why not: every reason is in this file.
extension Explanation {
  /// Explains the answer for a name: each step from the slice and the export to the tunnels.
  ///
  /// - Parameter name: a service's name in any zone, its ordinary name, an alias, or the name of a copy or an endpoint.
  public init(name: String, in local: ClusterCondition) {
    self.init(subject: "name \(name)")
    let title = "the name belongs to a service"
    guard IPAddress(name) == nil else {
      add(
        .failed, title, "it is an address, not a name",
        fix: "`starling get services` lists the services with their addresses.")
      return
    }
    let known = ResolvedService(name, in: local)
    let labels = name.split(separator: ".").map(String.init)
    guard known != nil || labels.count > 1 else {
      add(
        .failed, title, "it has one label",
        fix: "Names are SERVICE.NAMESPACE.svc.ZONE, or an alias of a slice.")
      return
    }
    if let problem = local.namingProblem { add(.failed, "the DNS server answers", problem) }
    if known == nil, !local.isConfirmed {
      add(
        .failed, "this peer's state is confirmed",
        "no synced peer has answered for some slices since the start, so unknown names in them get SERVFAIL",
        fix:
          "Let this peer reach the clusters that it waits for, or remove those that are gone: starling status."
      )
    }
    let ordinary =
      known == nil ? OrdinaryName(name, domain: local.services?.domain) : known?.ordinary
    if let known, let ordinary {
      explain(ordinary, of: known, local)
      for found in local.warnings(about: ordinary.service)
      where !(found.isNotSpanning && endsAtLocalService) {
        let isPolicy = found.code == "PolicyNotApplied"
        add(
          .warning,
          isPolicy
            ? "the name follows the traffic policy" : "the Service serves all of its clients",
          found.message,
          fix: "See \(found.code) in docs/reference/events.md.")
      }
    } else if let known, known.copy == nil, Self.isMisspelled(name, of: known, local) {
      add(
        .failed, title, "the DNS server has no such name for \(known.service.service)",
        fix: Self.advice(for: known.service.service, local))
    }
    if let known, ordinary == nil, labels.contains("svc") { explainOwner(of: known, local) }
    let service =
      known?.service.service ?? ordinary?.service
      ?? ServiceName(namespace: labels[1], name: labels[0])
    let slices = local.view.slices(of: local.cluster).filter {
      known == nil || $0.name == known?.slice.name
    }
    // An unconfirmed state may lack the slice that the cluster has joined already.
    if !slices.isEmpty || local.isConfirmed {
      check(
        !slices.isEmpty, "this cluster takes part in a slice",
        slices.isEmpty ? "it is in none" : slices.map(\.name).joined(separator: ", "),
        fix: Self.joining(local.view.slices.keys.min(), local.cluster))
    } else {
      add(.failed, "this cluster takes part in a slice", "in none that this peer knows so far")
    }
    explainCluster(for: service, local)
    for slice in slices {
      explain(slice: slice.name, local)
      guard !hasFailed else { continue }
      explain(service, in: slice, copy: known?.copy, isOrdinary: ordinary != nil, local)
      if let known { explainPaths(to: known, local) }
    }
    explainCalls(local)
    if !hasFailed, labels.joined(separator: ".") == service.clustersetName,
      local.services?.entry(service).lacksAddress == true
    {
      add(
        .failed, "the import has an address", "the ServiceImport has no ClusterIP",
        fix:
          "Its conditions say why: kubectl -n \(service.namespace) describe serviceimport \(service.name)"
      )
    }
    if known == nil, !hasFailed {
      add(
        .failed, title, "it is in no zone of this ClusterSet",
        fix: Self.advice(for: service, local))
    }
  }

  /// Adds the outcomes of real connections. On a host, the request that follows has the last word.
  private mutating func explainCalls(_ local: ClusterCondition) {
    let title = "no connections to other clusters keep failing"
    let failing = local.failingCalls.filter { !$0.isOver(in: local.view) }
    for calls in failing.prefix(8) {
      let isDenied = [.accessRules, .membership].contains(calls.knownCause)
      add(
        local.services == nil || isDenied ? .warning : .failed, title,
        ([calls.summary(from: local.cluster)] + calls.ends + [calls.reason].compactMap { $0 })
          .joined(separator: "; "),
        fix: "starling doctor")
    }
    guard failing.isEmpty, local.recentCalls.contains(where: { $0.answered > 0 }) else {
      return
    }
    let counts = local.recentCalls.filter { !$0.to.isEmpty }.prefix(8).map {
      "\($0.answered) of \($0.answered + $0.refused + $0.unanswered) to \($0.to)"
    }
    add(.passed, title, "answered in the last minute: " + counts.joined(separator: ", "))
  }

  /// Adds a step if another slice has the service's namespace in this Kubernetes cluster, and so its names below `svc`.
  private mutating func explainOwner(of known: ResolvedService, _ local: ClusterCondition) {
    let service = known.service.service
    let owners = local.view.slices(of: local.cluster).filter {
      $0.isActive(local.cluster)
        && $0.member(local.cluster)?.includes(namespace: service.namespace) == true
    }
    guard local.services != nil, let owner = owners.first,
      owners.allSatisfy({ $0.service(service) == nil })
    else { return }
    let other = local.zones.first { $0 != NameRules.clustersetZone }.map {
      " Or use \(service.name).\(service.namespace).\(known.slice.name).\($0)."
    }
    add(
      .failed, "slice \(known.slice.name) answers for the name",
      "namespace \(service.namespace) belongs to slice \(owner.name) in this cluster",
      fix: "Let slice \(known.slice.name) list the namespace for this cluster.\(other ?? "")")
  }

  private static func advice(for service: ServiceName, _ local: ClusterCondition) -> String {
    let usual = "Use \(service.clustersetName)."
    guard let zone = local.zones.first(where: { $0 != NameRules.clustersetZone }) else {
      return usual
    }
    let copy = "CLUSTER.\(service.name).\(service.namespace).svc.\(zone)"
    return "\(usual) One cluster's copy is \(copy), and a member HOST.\(copy)."
  }

  /// Whether a name only resembles one of the service's names. The name server's own code decides that.
  private static func isMisspelled(
    _ text: String, of known: ResolvedService, _ local: ClusterCondition
  ) -> Bool {
    guard let name = DomainName(text) else { return true }
    guard !known.isStandard else { return false }
    var names = DNSReconciler()
    let table = names.table(
      local.view, nil,
      .init(
        cluster: local.cluster, zones: local.zones,
        sources: [known.slice.name: NameSources(reachability: local.reachability(in: known.slice))],
        clients: ClientViews(others: [known.slice.name])))
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
    let reply = try? DNSMessage(
      Resolver(table).answer(query.encoded(), from: IPAddress(v4: 0x7f00_0001), over: .tcp))
    if reply.map({ UInt16($0.code) }) == ResponseCode.nameError.rawValue { return true }
    // In this zone a cluster's name only has names below it.
    let standard = known.service.service.clustersetName
    return known.service.clusters.contains { name == DomainName("\($0).\(standard)") }
  }

  /// Adds the problems of this cluster's hosts and of its own export.
  private mutating func explainCluster(for service: ServiceName, _ local: ClusterCondition) {
    for finding in local.findings.bounded
    where FindingCode(rawValue: finding.code)?.stopsForwarding == true {
      let cure = finding.attributed(to: local.cluster)
      // A chain can spare the client that asks, and the host's own programs pass none.
      add(
        finding.code == FindingCode.firewallDropsForwarding.rawValue ? .warning : .failed,
        "each host of this cluster forwards packets",
        "\(finding.object): \(finding.message)",
        fix: cure.command.isEmpty ? cure.advice : cure.command)
    }
    // A warning, because the chain may spare the client that asks.
    for finding in local.obstacles where !local.findings.contains(where: finding.isAlike) {
      add(
        .warning, "this host's firewall lets the service's connections pass", finding.message,
        fix: finding.attributed(to: local.cluster).command)
    }
    if let slice = local.view.clusters[local.cluster]?.namespaces?.slices[service.namespace],
      local.view.slices[slice] == nil
    {
      add(
        .warning, "the slice of namespace \(service.namespace) exists",
        "its label names \(slice), which does not",
        fix: Cure(code: .sliceMissing, cluster: local.cluster, facts: Facts()).advice)
    }
    for problem in local.inputProblems.prefix(16) {
      add(.warning, "the services file is valid", problem, fix: "Correct the file.")
    }
    for refusal in local.refusals where refusal.service == service {
      let namespaces = NamespaceDiagnosis(
        view: local.view, cluster: local.cluster, services: local.services)
      let lookup =
        refusal.slice.isEmpty
        ? "kubectl -n \(service.namespace) describe serviceexport \(service.name)"
        : "See: starling describe slice \(refusal.slice)"
      add(
        .failed, "this cluster exports the service", refusal.reason,
        fix: namespaces.finding(refusal).facts?.refusal?.advice ?? lookup)
    }
  }

  /// Adds the steps from the exports to the endpoints in the answer.
  private mutating func explain(
    _ service: ServiceName, in slice: SliceView, copy: String?, isOrdinary: Bool,
    _ local: ClusterCondition
  ) {
    let title = "\(service) is exported into slice \(slice.name)"
    explainLabels(slice, of: service.namespace, local)
    guard let imported = slice.service(service) else {
      return add(
        .failed, title, Self.missing(service, slice),
        fix:
          "Export the service in the cluster where it runs: both clusters have to be members of the slice."
      )
    }
    add(.passed, title, "by \(imported.clusters.joined(separator: ", "))")
    if !local.routesSliceAddresses, imported.type == .headless,
      slice.network?.overlay != SliceOverlay.none, imported.clusters != [local.cluster]
    {
      add(
        imported.clusters.contains(local.cluster) ? .warning : .failed,
        "Pods of other clusters can be reached by name", "this cluster has no node agents",
        fix: "Export a Service with a ClusterIP: see docs/reference/platforms.md#gateway-only-mode."
      )
    }
    if let export = copy.flatMap(imported.export(of:)) {
      return explain(copy: export, of: imported, in: slice, local)
    }
    explainNamespace(of: imported, in: slice, local)
    let selection = local.selection(of: imported, in: slice, isOrdinary: isOrdinary)
    let split = local.split(of: imported, in: slice, isOrdinary: isOrdinary)
    let works = !split.clusters.isEmpty
    for export in imported.exports {
      explain(export, slice, local, missing: works ? .warning : .failed)
    }
    explainAccess(to: imported, at: split.clusters, in: slice, from: local.cluster)
    explainPrimary(of: imported, in: slice, local)
    explainOpenConnections(to: imported, in: slice, selected: split.clusters, local)
    // The traffic policy's shares are not those of such a Service.
    if works, endsAtLocalService { return explainOwnEndpoints(of: imported, local) }
    let clients = local.warnings(about: service).isEmpty ? "" : "for Pods of the slice: "
    let isEven = !isOrdinary && selection.isWeighted && selection.wantedSplit.differs(from: split)
    let detail =
      works
      ? clients + split.summary.joined(separator: "; ")
        + (isEven ? ", because under this name each endpoint gets the same share" : "")
        + (selection.keptLast ? ", although no exporter can be reached" : "")
      : "no cluster qualifies"
    add(
      works ? selection.keptLast ? .warning : .passed : .failed, "the name has endpoints", detail,
      fix:
        "At least one cluster has to pass all steps above, and to be in the service's traffic policy."
    )
    guard !isOrdinary, case let ordinary = local.split(of: imported, in: slice, isOrdinary: true),
      ordinary.differs(from: split)
    else { return }
    let warning = local.warnings(about: service).first { $0.code == "PolicyNotApplied" }
    let shares = ordinary.clusters.isEmpty ? "none" : ordinary.summary.joined(separator: "; ")
    add(
      warning == nil ? .passed : .warning,
      "the name \(service.name).\(service.namespace) has other shares",
      shares, fix: warning?.message ?? "")
  }

  /// Adds the last step for a Service that cannot count on other clusters. Only an export shows its endpoints.
  private mutating func explainOwnEndpoints(of service: ServiceImport, _ local: ClusterCondition) {
    guard let export = service.export(of: local.cluster) else { return }
    let ready = export.endpoints.count(where: \.ready)
    let mayBorrowSome = local.warnings(about: service.service).contains(where: \.isNotSpanning)
    add(
      ready > 0 ? .passed : mayBorrowSome ? .warning : .failed,
      "the Service has endpoints of its own", "\(ready) ready",
      fix: "Start a Pod in \(local.cluster), or use \(service.service.clustersetName).")
  }

  /// Adds the steps for the name of one cluster's copy, which ignores drains and traffic policies.
  private mutating func explain(
    copy export: ServiceExport, of service: ServiceImport, in slice: SliceView,
    _ local: ClusterCondition
  ) {
    var undrained = local
    undrained.reachability[slice.name]?.drained = []
    var open = slice
    open.drains = [:]
    explain(export, open, undrained, missing: .failed)
    if slice.isClosed(service.service, in: export.cluster) {
      add(
        .failed, "\(export.cluster) is the primary", "it refuses the slice's connections",
        fix: "Use the name of the service. For replication, export a Service of its own.")
    }
    explainAccess(to: service, at: [export.cluster], in: slice, from: local.cluster)
    let hasImportAddress =
      service.exports.count == 1
      && local.services.map { $0.entry(service.service).isImported || slice.dns.ordinaryNames }
        == true
    guard !hasImportAddress, let obstacle = Self.obstacle(toEndpointsOf: export, slice, local)
    else { return }
    add(
      .failed, "clients can call the endpoints of \(export.cluster) directly", obstacle,
      fix: "Export a Service with a name of its own in \(export.cluster).")
  }

  /// Adds a step if this cluster has no import of the service, so that clients have to call its endpoints.
  private mutating func explainNamespace(
    of service: ServiceImport, in slice: SliceView, _ local: ClusterCondition
  ) {
    guard local.services?.entry(service.service).isImported == false, service.type != .headless,
      !slice.dns.ordinaryNames,
      let obstacle = service.exports.lazy.filter({ $0.cluster != local.cluster })
        .compactMap({ Self.obstacle(toEndpointsOf: $0, slice, local) }).first
    else { return }
    add(
      .failed, "clients need no import of \(service.service)", obstacle,
      fix: "Set dns.ordinaryNames, or add the namespace. "
        + Self.joinAdvice(service.service.namespace, slice))
  }

  /// Returns why this cluster's clients cannot call an exporter's endpoints at the service's ports.
  private static func obstacle(
    toEndpointsOf export: ServiceExport, _ slice: SliceView, _ local: ClusterCondition
  ) -> String? {
    let hasOverlay = slice.network?.overlay != SliceOverlay.none
    if hasOverlay, local.routesSliceAddresses { return nil }
    if hasOverlay, export.cluster != local.cluster { return "this cluster has no node agents" }
    guard export.type != .headless,
      let port = export.ports.first(where: { $0.port != $0.targetPort })
    else { return nil }
    return "nothing translates port \(port.port) to the target port \(port.targetPort)"
  }

  /// Adds the tunnels to the clusters in the answer, and conflicts between exports.
  private mutating func explainPaths(to known: ResolvedService, _ local: ClusterCondition) {
    explainTunnels(local) { $0.slice == known.slice.name && known.clusters.contains($0.cluster) }
    for conflict in known.service.conflicts {
      add(
        .warning, "the exports agree", conflict.description,
        fix: "Give the service the same definition in all clusters.")
    }
  }

  private mutating func explainAccess(
    to service: ServiceImport, at clusters: [String], in slice: SliceView, from local: String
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
      isRefused ? .failed : .warning, title,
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

  /// - Parameter missing: the outcome if this exporter cannot serve.
  private mutating func explain(
    _ export: ServiceExport, _ slice: SliceView, _ local: ClusterCondition, missing: Step.Outcome
  ) {
    let (cluster, reachability) = (export.cluster, local.reachability(in: slice))
    let ready = export.endpoints.count { $0.ready }
    let ending = export.endpoints.count { $0.ready && $0.isTerminating }
    let title = "\(cluster) has ready endpoints"
    let count =
      "\(ready) of \(export.endpoints.count)"
      + (ending > 0 ? "; \(ending) shutting down, so others come first" : "")
    if reachability.stale.contains(cluster) {
      add(
        ready > 0 ? .warning : missing, title,
        "\(count) at its last report; its peers are not heard, so they may have died since",
        fix: "starling doctor")
    } else {
      add(ready > 0 ? .passed : missing, title, count, fix: "Look at the service in \(cluster).")
    }
    let probes = ProbeDiagnosis(export: export)
    for problem in [probes.failure, probes.silence].compactMap({ $0 }) {
      add(
        .warning, "the endpoints of \(cluster) answer probes", problem,
        fix: "starling doctor")
    }
    if reachability.drained.contains(cluster) {
      add(
        missing, "\(cluster) takes traffic", "drained",
        fix: "starling undrain \(cluster), to send traffic to it again.")
    } else if slice.drains[export.service]?[cluster] != nil {
      add(
        missing, "\(cluster) takes traffic", "drained for this service",
        fix: "starling undrain \(cluster) --service \(export.service)")
    }
    guard cluster != reachability.local else { return }
    let reached = reachability.canReach(cluster)
    add(
      reached ? .passed : missing, "\(cluster) can be reached",
      reached ? "yes" : Self.obstacle(cluster, slice, local.cluster, local.view),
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
