import Base
import Diagnosis
import Kubernetes
import Planning
import Replication
import Slices

/// The signed state of the clusters `a` and `b`, and the objects of `a`.
struct ClusterWorld {
  static let web = ServiceName(namespace: "shop", name: "web")

  var objects = ClusterObjects()
  private var registers = RegisterTable()

  var view: ClustersetView { ClustersetView(registers) }

  init() {
    for cluster in ["a", "b"] {
      set("cluster/\(cluster)", ClusterAdmission().value)
      set(
        "cluster/\(cluster)/info",
        ClusterInfo(certificateAuthority: [1], peers: [], ranges: ClusterRanges()).value)
    }
  }

  private mutating func set(_ path: String, _ value: Value?, in scope: Scope = .clusterset) {
    registers[path, scope] = value.map { Register(value: $0, time: HybridTime(milliseconds: 1)) }
  }

  /// Applies a slice with one entry of `namespaces` for `a`, and the same or another for `b`.
  mutating func apply(_ slice: String, _ namespace: String, inB: String? = nil, length: Int = 16)
    throws
  {
    let manifest = SliceManifest(
      name: slice,
      network: SliceNetwork(
        cidr: IPPrefix("10.\(view.slices.count + 11).0.0/\(length)"), maxClusters: 4,
        topology: .fullMesh, overlay: .service),
      members: [
        SliceMember(cluster: "a", namespaces: [namespace]),
        SliceMember(cluster: "b", namespaces: [inB ?? namespace]),
      ],
      dns: SliceDNS(ordinaryNames: true))
    for write in try SlicePlan(applying: manifest, to: registers).writes {
      set(write.path, write.value, in: write.scope)
    }
  }

  mutating func label(_ slices: [String: String]) {
    set(SlicePath.clusterNamespaces("a").text, NamespaceLabels(slices)?.value)
  }

  mutating func export(
    _ service: ServiceName = web, from cluster: String, into slice: String, isReady: Bool = true,
    aliases: [String] = []
  ) {
    let path = "slice/\(slice)/export/\(cluster)/\(service)"
    set(
      path, ServiceExport(cluster: cluster, service: service, aliases: aliases).value,
      in: .slice(slice))
    let address = view.slices[slice]?.member(cluster)?.block?.address(at: 50)
    set(
      "\(path)/0",
      address.map { ExportShard(endpoints: [.init(address: $0, ready: isReady)]).value },
      in: .slice(slice))
  }

  @discardableResult
  mutating func put(
    _ type: ResourceType, _ name: String = "web", labels: [String: String] = [:],
    annotations: [String: String] = [:], status: JSON? = nil
  ) -> KubernetesObject {
    let key = ObjectKey(namespace: [.namespaces, .slices].contains(type) ? "" : "shop", name: name)
    var object = KubernetesObject(type, key, ["status": status])
    object.json["metadata"]?["labels"] = .texts(labels)
    object.json["metadata"]?["annotations"] = .texts(annotations)
    objects.put(object, type)
    return object
  }

  /// The findings of `a` as an admin sees them, keyed by code.
  func findings(refusingWeb: Bool = false) -> [String: Finding] {
    let refusal = ServiceExportReconciler.Refusal(service: Self.web, slice: "", reason: "refused")
    let all =
      SliceDiagnosis.own(
        view, cluster: "a", refusals: refusingWeb ? [refusal] : [],
        services: ClusterServices(objects))
      + ObjectDiagnosis(objects, view: view, cluster: "a").findings
    // This world has no gateways.
    return all.filter { $0.code != "GatewayDown" }.reduce(into: [:]) {
      $0[$1.code] = $1.attributed(to: "a")
    }
  }
}
