import Base
import Kubernetes
import Operator
import Planning
import Replication
import Slices
import Testing

/// The count that the export of `shop/web` publishes. Its Service selects `app=web`.
@Suite struct WantedReplicasTests {
  private static let replicaSets = ResourceType(
    group: "apps", plural: "replicasets", kind: "ReplicaSet")
  private static let statefulSets = ResourceType(
    group: "apps", plural: "statefulsets", kind: "StatefulSet")
  private static let types: Set = [replicaSets, statefulSets]

  private var objects = ClusterObjects()
  private var registers = RegisterTable()
  private var peer = OperatorPeer("a")
  private var last = OperatorPeer.Pass()
  private var instant = Instant.zero

  init() throws {
    registers.apply([.init(path: "cluster/a", value: ClusterAdmission().value)])
    var manifest = SliceManifest(
      name: "blue", network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16")),
      members: [SliceMember(cluster: "a", namespaces: ["shop"])])
    manifest.traffic.followsReplicas = true
    registers.apply(try SlicePlan(applying: manifest, to: registers).writes)
    for type in Self.types.union(Operator.watches(in: OperatorPeer.namespace).map(\.type)) {
      objects[type] = ObjectStore()
    }
    objects.put(KubernetesObject(.namespaces, ObjectKey(name: "shop")), .namespaces)
    put(.services, "web", ["spec": ["selector": ["app": "web"], "ports": [["port": 80]]]])
    put(.serviceExports, "web", [:])
    owner("web-old", replicas: 4, of: 4)
    pods("web-old-x1")
    _ = published()
  }

  private mutating func put(
    _ type: ResourceType, _ name: String, _ members: [String: JSON?], metadata: [String: JSON] = [:]
  ) {
    var object = KubernetesObject(type, ObjectKey(namespace: "shop", name: name), members)
    object.json["metadata"]?["uid"] = .string(name)
    for (field, value) in metadata { object.json["metadata"]?[field] = value }
    objects.put(object, type)
    peer.changedObjects.formUnion(.only([ObjectID(type, object.key)]))
  }

  /// - Parameter total: the count of the Deployment that owns it.
  private mutating func owner(
    _ name: String, _ type: ResourceType = replicaSets, app: JSON = "web", replicas: JSON,
    of total: Int? = nil
  ) {
    let metadata = total.map { total -> [String: JSON] in
      [
        "ownerReferences": [["uid": "deployment"]],
        "annotations": .texts(["deployment.kubernetes.io/desired-replicas": "\(total)"]),
      ]
    }
    let spec: JSON = ["replicas": replicas, "template": ["metadata": ["labels": ["app": app]]]]
    put(type, name, ["spec": spec], metadata: metadata ?? [:])
  }

  private mutating func pods(_ names: JSON...) {
    let endpoints = names.enumerated().map { index, name -> JSON in
      [
        "addresses": [.string("192.168.0.\(index + 1)")],
        "targetRef": ["kind": "Pod", "namespace": "shop", "name": name],
      ]
    }
    put(
      .endpointSlices, "web-1",
      ["addressType": "IPv4", "ports": [["port": 80]], "endpoints": .array(endpoints)],
      metadata: ["labels": .texts([ObjectNames.serviceName: "web"])])
  }

  /// Runs passes until the peer has read its own writes, so that the next one sees only the test's changes.
  private mutating func published() -> Int64? {
    for round in 0..<3 {
      instant = instant + .seconds(10)
      let pass = peer.pass(objects, registers, now: Now(instant: instant, wallMilliseconds: 1))
      registers.apply(pass.writes)
      if !pass.writes.isEmpty { peer.changedRegisters = .all }
      if round == 0 { last = pass }
    }
    return registers.value("slice/blue/export/a/shop/web", in: .slice("blue"))?["replicas"]?.integer
  }

  @Test mutating func theCountFollowsTheOwnersAndNotThePods() {
    pods()
    #expect(published() == 4)
    owner("web-old", replicas: 2, of: 2)
    owner("other", app: "other", replicas: 9)
    #expect(published() == 2)
    owner("members", Self.statefulSets, replicas: 3)
    pods("members-0")
    #expect(published() == 5)
    owner("web-old", replicas: 0, of: 2)
    #expect(published() == 3)
  }

  @Test mutating func aRolloutLeavesTheCount() {
    for (old, new): (JSON, JSON) in [(1, 0), (4, 1), (0, 4)] {
      owner("web-old", replicas: old, of: 4)
      owner("web-new", replicas: new, of: 4)
      #expect(published() == 4)
    }
  }

  @Test mutating func aPodOfAnotherOwnerLeavesNoCount() {
    pods("web-old-x1", "daemon-x1")
    #expect(published() == nil)
  }

  @Test mutating func aRestartKeepsTheCountAndALostRightDoesNot() {
    peer = OperatorPeer("a", allocators: peer.allocators)
    objects[Self.replicaSets] = nil
    #expect(published() == 4)
    objects[Self.replicaSets] = ObjectStore()
    objects.setServed(Self.replicaSets, false)
    #expect(published() == nil)
  }

  @Test mutating func withoutTheSettingNothingIsWatchedOrPublished() {
    #expect(last.watched.isSuperset(of: Self.types))
    registers.apply([.init(path: "slice/blue/traffic", value: nil)])
    peer.changedRegisters = .all
    #expect(published() == nil)
    #expect(last.unwatched == Self.types)
  }
}
