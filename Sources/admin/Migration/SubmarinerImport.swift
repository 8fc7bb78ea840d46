public import Base
internal import Slices

extension Conversion {
  /// Converts the Clusters of a Submariner broker into one slice of all namespaces, since Submariner joins whole clusters.
  public init(submariner documents: [Value], slice: String, cidr: String) {
    var members: Set<String> = []
    for object in SourceObject.all(in: documents) {
      switch object.kind {
      case "Cluster" where object.group ?? "submariner.io" == "submariner.io":
        if let name = member(object) { members.insert(name) }
      case "ServiceExport": takeServiceExport(object, slice: slice)
      case "Endpoint", "Gateway", "ServiceImport", "GlobalIngressIP", "GlobalEgressIP",
        "ClusterGlobalEgressIP":
        note(.dropped, object.subject, "Starling generates its own gateways, imports and addresses")
      default: refuseKind(of: object)
      }
    }
    let subject = "Slice/\(slice)"
    guard !members.isEmpty else {
      note(.refused, subject, "the input has no clusters.submariner.io")
      return
    }
    note(
      .changed, subject,
      "clients reach exported services only, not the addresses of other clusters' Pods")
    let list = members.sorted().map { name -> Value in
      [
        "cluster": .string(name), "namespaces": ["*"],
        "gatewayNodes": ["submariner.io/gateway": "true"],
      ]
    }
    let most = Int64(max(SliceNetwork.defaultMaxClusters, members.count))
    addSlice(
      slice, ["cidr": .string(cidr), "maxClusters": .integer(most), "members": .list(list)], subject
    )
    checkResults()
  }

  private mutating func member(_ object: SourceObject) -> String? {
    let id = object.spec["cluster_id"].text()
    let name = id ?? object.name
    if id == nil {
      note(.changed, object.subject, "it has no spec.cluster_id, so the member gets its name")
    }
    for key in ["cluster_cidr", "service_cidr", "global_cidr"] where object.spec[key].isPresent {
      addRanges(object.spec[key], of: object, cluster: name)
      note(
        .dropped, object.subject(object.spec[key]),
        "a manifest has no such field; the slice's CIDR is checked against it")
    }
    return account(for: object) ? name : nil
  }

  /// The object stays in its cluster.
  private mutating func takeServiceExport(_ object: SourceObject, slice: String) {
    let namespace = object.metadata["namespace"].text() ?? SliceMember.everyNamespace
    note(
      .changed, object.subject,
      "Starling uses it after: " + NamespaceLabels.command(namespace, in: slice))
    object.metadata["labels"].skip()
    let annotations = object.metadata["annotations"]
    for name in annotations.names {
      annotations[name].skip()
      guard name.hasPrefix("lighthouse") else { continue }
      note(
        .dropped, object.subject(annotations[name]),
        "each import has an address, and weights belong in the slice's traffic.policies")
    }
    _ = object.spec.names
    _ = account(for: object)
  }
}
