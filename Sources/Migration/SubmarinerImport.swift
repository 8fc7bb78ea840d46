public import Base
internal import Slices

extension Conversion {
  /// Converts the Clusters of a Submariner broker into one slice of all namespaces, since Submariner joins whole clusters.
  public init(submariner documents: [Value], slice: String, cidr: String) {
    var members: Set<String> = []
    for object in Self.objects(documents) {
      let subject = Self.subject(object)
      switch object["kind"]?.string {
      case "Cluster":
        members.insert(object["spec"]?["cluster_id"]?.string ?? Self.name(object))
        noteUnknown(object["spec"], ["cluster_id": true], "\(subject) spec")
      case "ServiceExport":
        note(
          .changed, subject,
          "Starling uses it after: "
            + NamespaceLabels.command(
              object["metadata"]?["namespace"]?.string ?? "default", in: slice))
        for field in object["metadata"]?["annotations"]?.fields ?? []
        where field.name.hasPrefix("lighthouse") {
          note(
            .dropped, "\(subject) \(field.name)",
            "each import has an address, and weights belong in the slice's traffic.policies")
        }
      case "Endpoint", "Gateway", "ServiceImport", "GlobalIngressIP", "GlobalEgressIP",
        "ClusterGlobalEgressIP":
        note(.dropped, subject, "Starling generates its own gateways, imports and addresses")
      default: note(.refused, subject, "this kind of object has no counterpart in Starling")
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
  }
}
