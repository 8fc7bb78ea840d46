internal import Slices

/// Finds out why a cluster's namespaces and exports are not in their slices.
struct NamespaceDiagnosis {
  let view: ClustersetView
  let cluster: String
  /// `nil` outside of Kubernetes.
  let services: ClusterServices?

  /// The slice that each namespace names; `nil` if the cluster needs no labels.
  private var named: [String: String]? { view.clusters[cluster]?.namespaces?.slices }

  /// The findings about labels that are missing, or that name no slice.
  var labels: [Finding] {
    let missing = view.slices(of: cluster).flatMap { slice in
      // A slice of all namespaces expects no particular one.
      (slice.member(cluster)?.unlabelled ?? []).filter { $0 != SliceMember.everyNamespace }
        .map { unlabelled($0, slice) }
    }
    let dangling = (named ?? [:]).filter { view.slices[$0.value] == nil }.sorted { $0.key < $1.key }
      .map {
        Finding(
          .sliceMissing, "namespace/\($0.key)",
          "its label names slice \($0.value), which does not exist")
      }
    return missing + dangling
  }

  private func unlabelled(_ namespace: String, _ slice: SliceView) -> Finding {
    let cause =
      named?[namespace].map { "its label names slice \($0)" }
      ?? "it lacks the label \(NamespaceLabels.name)=\(slice.name)"
    return Finding(
      .namespaceUnlabelled, "namespace/\(namespace)",
      "it takes no part in slice \(slice.name): \(cause)",
      facts: Facts(slice: slice.name, namespace: namespace, tool: services?.tool(namespace)))
  }

  func finding(_ refusal: ServiceExportReconciler.Refusal) -> Finding {
    let (object, namespace) = ("service/\(refusal.service)", refusal.service.namespace)
    let label = named?[namespace]
    let wanted = view.slices(of: cluster).first { slice in
      guard let member = slice.member(cluster) else { return false }
      // A slice of all namespaces has no claim on one whose label names another slice.
      return member.namespaces.contains(namespace)
        || member.includes(namespace: namespace) && label ?? slice.name == slice.name
    }
    if named != nil, let wanted, label != wanted.name { return unlabelled(namespace, wanted) }

    let slice = view.slices[refusal.slice]
    // With a problem, the manifest may list more namespaces than are in force, and the cure would drop them.
    if let slice, let present = slice.member(cluster)?.namespaces,
      !slice.problems.contains(where: { $0.path.hasSuffix("/member/\(cluster)") }),
      !present.contains(namespace), present != [SliceMember.everyNamespace]
    {
      return Finding(
        .namespaceNotInSlice, object,
        "slice \(slice.name) does not include this cluster's namespace \(namespace)",
        slice: slice.name, facts: Facts(slice: slice.name, namespaces: present + [namespace]))
    }
    let cause: RefusalCause? =
      switch services?.entry(refusal.service).holder {
      case .missing: .noService
      case .standIn, .alias: .nameTaken
      case .own where wanted == nil: .noSlice
      case .own, nil: nil
      }
    let facts = Facts(refusal: refusal.lacksAddresses ? .noAddress : cause)
    // A host's file can name another slice than that of the namespace.
    let readers = refusal.slice.isEmpty ? wanted : slice
    return Finding(
      .exportRefused, object, refusal.reason, slice: readers?.name, facts: facts)
  }
}

/// Why a ServiceExport has no effect, although nothing is wrong with the object itself.
enum RefusalCause: String {
  case noService, noSlice, noAddress
  /// A stand-in or an alias has the Service's name.
  case nameTaken

  var advice: String {
    switch self {
    case .noService:
      "Create the Service, or run the restore or the controller that creates it again. "
        + "If this cluster only calls the service, delete the ServiceExport."
    case .nameTaken:
      "Starling's Service leaves within seconds. If it stays, give the namespace the label that its Event names. "
        + "Then create yours, or run the restore again. "
        + "If this cluster only calls the service, delete the ServiceExport."
    case .noAddress: "Give the cluster a further block: see the finding QuotaFull."
    case .noSlice:
      "Apply the slice that the namespace is meant for, and let it list the namespace for this cluster."
    }
  }
}
