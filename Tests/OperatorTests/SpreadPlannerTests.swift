import Base
import Controller
import Kubernetes
import Operator
import Planning
import Replication
import Slices
import Testing

/// Four replicas of `shop/web` in a slice of one cluster.
@Suite struct SpreadPlannerTests {
  private let key = ObjectKey(namespace: "shop", name: "web")
  private var objects = ClusterObjects()
  private var registers = RegisterTable()

  init() throws {
    registers.apply([.init(path: "cluster/a", value: ClusterAdmission().value)])
    var manifest = SliceManifest(
      name: "blue", network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16")),
      members: [SliceMember(cluster: "a", namespaces: ["shop"])])
    manifest.spreads = [Spread(.init(namespace: "shop", name: "web"), replicas: 4)]
    registers.apply(try SlicePlan(applying: manifest, to: registers).writes)
    let types = Operator.watches(in: OperatorPeer.namespace).map(\.type)
    for type in types + [.workloads, .autoscalers, .unscheduledPods] {
      objects[type] = ObjectStore()
    }
    objects.put(KubernetesObject(.namespaces, ObjectKey(name: "shop")), .namespaces)
  }

  private mutating func put(_ type: ResourceType, cap: String?, spec: JSON, status: JSON = .empty) {
    var object = KubernetesObject(type, key, ["spec": spec, "status": status])
    object.json["metadata"]?["annotations"] = .texts(cap.map { [Spread.consent: $0] } ?? [:])
    object.json["metadata"]?["resourceVersion"] = "7"
    objects.put(object, type)
  }

  private func pass() -> OperatorPeer.Pass {
    var peer = OperatorPeer("a")
    return peer.pass(
      objects, registers, now: Now(instant: .zero + .seconds(1), wallMilliseconds: 1))
  }

  private func patches() -> [String] {
    pass().actions.filter { $0.id.key == key }.map {
      "\($0.id.type.plural) \(String(decoding: $0.request.body ?? [], as: UTF8.self))"
    }
  }

  private var workload: LocalDeployment? { pass().local.deployments?["blue"]?.values.first }

  @Test mutating func aDeploymentIsScaledAtTheVersionThatWasSeen() {
    put(.workloads, cap: "9", spec: .empty)
    #expect(
      patches() == [#"deployments {"metadata":{"resourceVersion":"7"},"spec":{"replicas":4}}"#])
  }

  @Test mutating func aDeploymentIsOutdatedWhileItsWatchFails() {
    put(.workloads, cap: "9", spec: .empty)
    #expect(workload != nil && workload?.outdatedSince == nil)
    objects[.workloads]?.failure = WatchFailure(since: .zero, reason: "429")
    #expect(workload?.outdatedSince == .zero)
  }

  @Test(arguments: [nil, "", "many", "-4", "+4", "4 ", "٤", "1234567890"])
  mutating func nothingIsScaledWithoutAValidCap(cap: String?) {
    put(.workloads, cap: cap, spec: .empty)
    #expect(patches().isEmpty && workload?.state == (cap == nil ? .noConsent : .invalidCap))
    #expect(pass().events.contains { $0["reason"] == "SpreadLimited" })
  }

  @Test func workloadsAreWatchedOnlyWhileThereIsASpread() {
    let types: Set<ResourceType> = [.workloads, .autoscalers, .unscheduledPods]
    var without = registers
    without.apply([.init(path: "slice/blue/spread/shop/web", value: nil)])
    var peer = OperatorPeer("a", gateways: 1)
    let passes = [without, registers, registers, without, without, registers].enumerated().map {
      peer.changedRegisters = .all
      let now = Now(instant: .zero + .seconds(10 * ($0 + 1)), wallMilliseconds: 1)
      return peer.pass(objects, $1, now: now)
    }
    #expect(passes.map { $0.watched.intersection(types) } == [[], types, [], [], [], types])
    #expect(passes.map(\.unwatched) == [[], [], [], types, [], []])
  }

  /// Of three Pods with room, two are ready, and a fourth is Pending.
  @Test(arguments: [
    (3, 2, "new", "held"), (1, 0, "new", "blocked"), (2, 1, "new", "blocked"),
    (3, 1, "new", "unready"), (1, 0, "old", "unready"),
  ])
  mutating func replicaSetsTellWhoseUnreadyPodHoldsTheRoom(
    updated: Int, ready: Int, pending: String, verdict: String
  ) throws {
    let revision = JSON.texts([K8s.Deployment.revision: "5"])
    put(
      .workloads, cap: nil, spec: ["replicas": 3],
      status: ["replicas": 4, "availableReplicas": 2, "updatedReplicas": .integer(Int64(updated))])
    try set("annotations", of: .workloads, revision)
    try set("uid", of: .workloads, "web")
    let condition: JSON = ["type": "PodScheduled", "status": "False", "reason": "Unschedulable"]
    put(.unscheduledPods, cap: nil, spec: .empty, status: ["conditions": [condition]])
    try set("labels", of: .unscheduledPods, .texts(["pod-template-hash": pending]))
    try set(
      "ownerReferences", of: .unscheduledPods,
      [["kind": "ReplicaSet", "name": .string("web-\(pending)")]])
    var peer = OperatorPeer("a", gateways: 1)
    func pass(at seconds: Int) -> OperatorPeer.Pass {
      peer.pass(
        objects, registers, now: Now(instant: .zero + .seconds(seconds), wallMilliseconds: 1))
    }
    #expect(pass(at: 10).watched.contains(.revisions))

    var new = KubernetesObject(
      .revisions, ObjectKey(namespace: "shop", name: "web-new"),
      ["status": ["availableReplicas": .integer(Int64(ready))]])
    new.json["metadata"]?["annotations"] = revision
    new.json["metadata"]?["ownerReferences"] = [["uid": "web", "controller": true]]
    objects.put(new, .revisions)
    let rollout = try #require(pass(at: 20).local.deployments?["blue"]?.values.first?.rollout)
    let found = [
      "held": rollout.isHeldByFailedPods, "blocked": rollout.isBlocked,
      "unready": rollout.hasUnreadyPods,
    ]
    #expect(Array(found.filter(\.value).keys) == [verdict])

    put(.workloads, cap: nil, spec: ["replicas": 3])
    #expect(pass(at: 30).unwatched == [.revisions])
  }

  @Test mutating func whatIsMissingIsNamed() {
    #expect(workload?.state == .noDeployment)
    put(.workloads, cap: "9", spec: .empty)
    objects.setServed(.autoscalers, false)
    #expect(patches().isEmpty && workload?.state == .noRole)
    objects[.autoscalers] = nil
    #expect(patches().isEmpty && workload == nil)
    objects.remove(ObjectID(.namespaces, ObjectKey(name: "shop")))
    #expect(workload?.state == .notInSlice)
  }

  @Test mutating func besideAnAutoscalerOnlyItsMinimumIsWritten() {
    let spec: JSON = ["scaleTargetRef": ["kind": "Deployment", "name": "web"], "maxReplicas": 8]
    put(.workloads, cap: "9", spec: ["replicas": 2])
    put(.autoscalers, cap: nil, spec: spec)
    #expect(patches().isEmpty && workload?.state == .noAutoscalerConsent)
    put(.autoscalers, cap: "20", spec: spec)
    #expect(workload?.cap == 8)
    #expect(
      patches() == [
        #"horizontalpodautoscalers {"metadata":{"resourceVersion":"7"},"spec":{"minReplicas":4}}"#
      ])
    put(.workloads, cap: "9", spec: ["replicas": 0])
    #expect(patches().isEmpty && workload?.state == .autoscalerOff)
  }

  private mutating func set(_ field: String, of type: ResourceType, _ value: JSON) throws {
    var object = try #require(objects[ObjectID(type, key)])
    object.json["metadata"]?[field] = value
    objects.put(object, type)
  }

  @Test mutating func anAutoscalerOfAnotherControllerIsLeftAlone() throws {
    put(.workloads, cap: "9", spec: .empty)
    put(
      .autoscalers, cap: "9",
      spec: ["scaleTargetRef": ["kind": "Deployment", "name": "web"], "maxReplicas": 8])
    try set("ownerReferences", of: .autoscalers, [["kind": "ScaledObject", "controller": true]])
    #expect(patches().isEmpty && workload?.state == .autoscalerManaged)
  }

  @Test mutating func theLabelWinsOverAnAnnotationThatAnUndoRestored() throws {
    put(.workloads, cap: "20", spec: .empty)
    #expect(pass().events.contains { $0["reason"] == "SpreadCap" })
    try set("labels", of: .workloads, .texts([Spread.consent: "5"]))
    #expect(workload?.cap == 5 && !pass().events.contains { $0["reason"] == "SpreadCap" })
  }

  @Test(
    arguments: [
      (.empty, 1), (["paused": true], nil), (["strategy": ["type": "Recreate"]], 7),
      (["strategy": ["rollingUpdate": ["maxUnavailable": 0]]], 0),
      (["strategy": ["rollingUpdate": ["maxUnavailable": "10%", "maxSurge": 0]]], 1),
    ] as [(JSON, Int?)])
  mutating func aRolloutIsReadWithItsStrategy(given: JSON, maxUnavailable: Int?) {
    var spec = given
    spec["replicas"] = 7
    put(
      .workloads, cap: "9", spec: spec,
      status: ["replicas": 7, "updatedReplicas": 2, "availableReplicas": 7])
    #expect(workload?.rollout == maxUnavailable.map { .init(oldPods: 5, maxUnavailable: $0) })
  }

  @Test(arguments: [
    ("NodePort", "web", true), ("NodePort", "api", false), ("ClusterIP", "web", false),
  ])
  mutating func outsideClientsAreFoundByTheSelector(type: String, app: String, isFound: Bool) {
    put(.workloads, cap: "9", spec: ["template": ["metadata": ["labels": ["app": "web"]]]])
    put(.services, cap: nil, spec: ["type": .string(type), "selector": ["app": .string(app)]])
    #expect(workload?.hasOutsideClients == isFound && workload?.leastCount == 0)
  }

  @Test(arguments: [("false", 13), ("true", 18)])
  mutating func theLastPodBehindADoorGoesAfterANotice(door: String, expected: Int) throws {
    var manifest = try #require(try SliceManifest(named: "blue", in: registers))
    manifest.spreads = [Spread(.init(namespace: "shop", name: "web"), replicas: 0)]
    manifest.spreads[0].shrinkAfter = .seconds(12)
    registers.apply(try SlicePlan(applying: manifest, to: registers).writes)
    put(
      .workloads, cap: "9",
      spec: ["replicas": 1, "template": ["metadata": ["labels": ["app": "web"]]]],
      status: ["replicas": 1, "updatedReplicas": 1, "availableReplicas": 1])
    var service = KubernetesObject(.services, key, ["spec": ["selector": ["app": "web"]]])
    service.json["metadata"]?["annotations"] = .texts([ObjectNames.frontDoor: door])
    objects.put(service, .services)
    var peer = OperatorPeer("a")
    let first = (1...30).first { second in
      let now = Now(instant: .zero + .seconds(second), wallMilliseconds: 1)
      return peer.pass(objects, registers, now: now).actions.contains { $0.id.type == .workloads }
    }
    #expect(first == expected)
  }

  @Test mutating func onePodStaysWhereACloudSendsStraightToPods() {
    put(
      .workloads, cap: "9",
      spec: ["replicas": 3, "template": ["metadata": ["labels": ["app": "web"]]]])
    var service = KubernetesObject(.services, key, ["spec": ["selector": ["app": "web"]]])
    service.json["metadata"]?["annotations"] = ["cloud.google.com/neg-status": "{}"]
    objects.put(service, .services)
    #expect(workload?.leastCount == 1)
  }

  @Test(arguments: [
    ("forbidden: exceeded quota: pods, requested", 3), ("violates PodSecurity", nil),
  ])
  mutating func onlyAQuotaIsALackOfRoom(message: String, fitting: Int?) {
    let failure: JSON = ["type": "ReplicaFailure", "status": "True", "message": .string(message)]
    put(
      .workloads, cap: "9", spec: ["replicas": 4], status: ["replicas": 3, "conditions": [failure]])
    #expect(workload?.fitting == fitting)
  }

  @Test(arguments: [("web-5d", 4, 3), ("web-5d", 5, nil), ("web-api-5d", 4, nil)])
  mutating func unschedulablePodsCountUnlessTheyAreASurge(
    owner: String, existing: Int64, fitting: Int?
  ) {
    put(.workloads, cap: "9", spec: ["replicas": 4], status: ["replicas": .integer(existing)])
    var pod = KubernetesObject(
      .pods, key, ["status": ["conditions": [["type": "PodScheduled", "reason": "Unschedulable"]]]])
    pod.json["metadata"]?["labels"] = ["pod-template-hash": "5d"]
    pod.json["metadata"]?["ownerReferences"] = [["kind": "ReplicaSet", "name": .string(owner)]]
    objects.put(pod, .unscheduledPods)
    #expect(workload?.fitting == fitting)
  }
}
