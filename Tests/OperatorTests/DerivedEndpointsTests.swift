import Base
import Kubernetes
import Operator
import Slices
import Testing

/// The endpoints that each reader of EndpointSlices finds for the derived Service of `shop/web` in cluster a.
@Suite struct DerivedEndpointsTests {
  private let derived = ServiceName(namespace: "shop", name: "web").derivedName
  private var world: MCSWorld

  init() throws {
    world = try MCSWorld(["a", "b", "c"])
    world.export("web", in: "b", pods: ["192.168.0.1", "192.168.0.2"])
    world.export("web", in: "c", pods: ["192.168.0.3"])
    world.settle()
  }

  /// CoreDNS answers the reverse lookup of a Pod with `host.LABEL.namespace.svc` for each object that lists it.
  @Test mutating func theOwnPodsOfAHeadlessImportKeepAValidReverseName() {
    for cluster in ["a", "b"] { world.export("db", in: cluster, spec: ["clusterIP": "None"]) }
    world.settle()
    let labels = world.slices(of: "db", in: "a").map {
      [$0.labels[MCS.sourceClusterLabel], $0.labels["kubernetes.io/service-name"]]
    }
    #expect(Set(labels) == [["a", "DB"], ["b", nil]])
  }

  /// kube-proxy reads the objects whose label names the Service (kubernetes/kubernetes, `pkg/proxy/endpointslicecache.go`).
  private var ofKubeProxy: [KubernetesObject] {
    (world.objects["a"]?.all(.endpointSlices) ?? []).filter {
      $0.labels["kubernetes.io/service-name"] == derived
    }
  }

  /// Istio also requires that an object has no MCS label (istio/istio,
  /// `pilot/pkg/serviceregistry/kube/controller/endpointslice.go`).
  private var ofIstio: [KubernetesObject] {
    ofKubeProxy.filter { $0.labels["multicluster.kubernetes.io/service-name"] == nil }
  }

  /// ingress-nginx also requires that an object's name begins with that of the Service (kubernetes/ingress-nginx,
  /// `internal/ingress/controller/store/endpointslice.go`).
  private var ofIngressNginx: [KubernetesObject] {
    ofKubeProxy.filter { $0.name.hasPrefix(derived) }
  }

  /// Returns each ready address with each port, ascending.
  private func backends(_ objects: [KubernetesObject]) -> [String] {
    objects.flatMap { object in
      let ready = (object.json["endpoints"]?.array ?? []).filter {
        $0.at("conditions", "ready") == true
      }
      return ready.flatMap { endpoint in
        (object.json["ports"]?.array ?? []).map { "\(endpoint["addresses"] ?? .null) \($0)" }
      }
    }.sorted()
  }

  private func expectAllReadersFind(_ count: Int, sourceLocation: SourceLocation = #_sourceLocation)
  {
    let used = Set(backends(ofKubeProxy)).sorted()
    #expect(used.count == count, sourceLocation: sourceLocation)
    #expect(backends(ofIstio) == used, sourceLocation: sourceLocation)
    #expect(backends(ofIngressNginx) == used, sourceLocation: sourceLocation)
  }

  @Test mutating func allReadersFollowTheSameEndpoints() {
    expectAllReadersFind(3)
    world.endpoints(
      "web", in: "b", [("192.168.0.1", "web-0", false), ("192.168.0.9", "web-9", true)])
    world.settle()
    expectAllReadersFind(2)
    world.drained = ["b"]
    world.settle()
    expectAllReadersFind(1)
    world.drained = []
    world.reachable["a"] = ["b"]
    world.settle()
    expectAllReadersFind(1)
    for cluster in ["b", "c"] { world.remove(.serviceExports, "web", in: cluster) }
    world.settle()
    #expect(world.objects["a"]?.all(.endpointSlices).isEmpty == true)
  }

  @Test mutating func aHeadlessImportHasNoCopies() {
    world.export("db", in: "b", spec: ["clusterIP": "None"])
    let before = world.objects["a"]?.all(.endpointSlices).count ?? 0
    world.settle()
    #expect(world.objects["a"]?.all(.endpointSlices).count == before + 1)
  }

  /// kube-proxy would keep the endpoints of an object that loses its label, and finds none between a deletion and a creation.
  @Test mutating func anUpgradeOnlyAddsObjects() {
    let copies = ofIstio.map(\.name)
    for name in copies { world.remove(.endpointSlices, name, in: "a") }
    #expect(backends(ofKubeProxy).count == 3)
    world.restart("a")
    world.settle()
    #expect(world.actions["a"]?.map(\.kind) == [.create, .create])
    #expect(ofIstio.map(\.name) == copies)
  }

  /// Earlier releases delete each EndpointSlice with Starling's label that they have not planned.
  @Test func aRollbackDeletesTheCopiesAndKeepsTheEndpoints() {
    #expect(ofIstio.count == 2 && ofIstio.allSatisfy(ObjectDiffer.isOurs))
    let planned = ofKubeProxy.filter { $0.labels[MCS.serviceNameLabel] == "web" }
    #expect(backends(planned) == backends(ofIstio))
  }

  @Test func theCopiesEndWithTheImport() throws {
    let uid = try #require(world[.serviceImports, "web", in: "a"]).uid
    let owners = ofIstio.map { $0.metadata["ownerReferences"]?.array?.first?["uid"]?.string }
    #expect(owners == [uid, uid])
  }
}
