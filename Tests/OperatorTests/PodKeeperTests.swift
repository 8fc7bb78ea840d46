import Base
import Testing

@testable import Kubernetes
@testable import Operator

@Suite("Keeping peers and gateways running") struct PodKeeperTests {
  /// A cluster of three nodes as `starling-0` on `a` sees it.
  struct Cluster {
    var keeper = PodKeeper()
    var objects = ClusterObjects()
    var time = Instant.zero
    var silent: Set<String> = []
    var isLeader = true
    var hearsSibling = true
    var acceptsRequests = true
    private var made = 0

    init() {
      for name in ["a", "b", "c"] { node(name) }
      pod("starling-0", on: "a")
      pod("starling-1", on: "b")
      pod("starling-gateway-0-x", on: "a")
      pod("starling-gateway-1-x", on: "b")
    }

    mutating func node(_ name: String, taint: String? = nil, labels: [String: String] = [:]) {
      let taints = taint.map { [["key": .string($0), "effect": "NoSchedule"] as JSON] } ?? []
      var node = KubernetesObject(
        .nodes, ObjectKey(name: name), ["spec": ["taints": .array(taints)]])
      node.json["metadata"]?["labels"] = .texts(labels)
      objects.put(node, .nodes)
    }

    mutating func lose(_ name: String) { node(name, taint: "node.kubernetes.io/unreachable") }

    /// - Parameter refusal: the scheduler's message for a Pod without a node.
    mutating func pod(
      _ name: String, on node: String?, refusal: String = "", isProvisioned: Bool = true,
      volumeAt selected: String? = nil, spec more: [String: JSON] = [:]
    ) {
      made += 1
      let isPeer = !name.contains("gateway")
      var spec: JSON = [
        "nodeName": .string(node ?? ""),
        "containers": [
          ["ports": [["name": isPeer ? "dns-tcp" : "metrics", "containerPort": 5353]]]
        ],
      ]
      for (key, value) in more { spec[key] = value }
      if isPeer {
        spec["volumes"] = [["persistentVolumeClaim": ["claimName": .string("data-\(name)")]]]
        var claim = KubernetesObject(
          K8s.VolumeClaim.resource, key("data-\(name)"), ["status": ["phase": "Bound"]])
        claim.json["metadata"]?["annotations"] = .texts(
          isProvisioned ? ["volume.kubernetes.io/storage-provisioner": "disks"] : [:])
        claim.json["metadata"]?["annotations"]?["volume.kubernetes.io/selected-node"] =
          selected.map { .string($0) }
        objects.put(claim, K8s.VolumeClaim.resource)
      }
      let running: JSON = [
        "podIP": .string("10.244.0.\(made)"), "conditions": [["type": "Ready", "status": "True"]],
      ]
      let pending: JSON = [
        "conditions": [
          ["type": "PodScheduled", "reason": "Unschedulable", "message": .string(refusal)]
        ]
      ]
      var pod = KubernetesObject(
        .pods, key(name), ["spec": spec, "status": node == nil ? pending : running])
      pod.json["metadata"]?["uid"] = .string("uid-\(made)")
      pod.json["metadata"]?["labels"] = .texts([
        "app.kubernetes.io/name": isPeer ? "starling" : "starling-gateway",
        ObjectNames.component: isPeer ? "peer" : "gateway",
      ])
      objects.put(pod, .pods)
    }

    private func key(_ name: String) -> ObjectKey { ObjectKey(namespace: "home", name: name) }

    /// Runs rounds until one has repairs, or the time is over.
    mutating func run(seconds: Int) -> [PodKeeper.Repair] {
      guard let pods = PeerPods(objects, ownName: "starling-0") else { return [] }
      let dead = Set(
        (pods.pods + pods.gateways).filter { silent.contains($0.name) }.map(\.object.uid))
      for _ in 0..<seconds * 2 {
        time = time + PodKeeper.interval
        let repairs = keeper.repairs(
          pods, answered: Set(PodKeeper.probes(pods).map(\.uid)).subtracting(dead),
          isLeader: isLeader, heardSiblings: hearsSibling ? 1 : 0,
          now: Now(instant: time, wallMilliseconds: 1_800_000_000_000))
        for repair in repairs where acceptsRequests { keeper.completed(repair, now: time) }
        if !repairs.isEmpty { return repairs }
      }
      return []
    }

    mutating func summary(seconds: Int) -> [String] {
      run(seconds: seconds).map { "\($0.kind) \($0.pod)" }
    }
  }

  private let byVolume = "0/3 nodes are available: 2 node(s) had volume node affinity conflict."

  private func targets(_ repair: PodKeeper.Repair) -> [String] {
    repair.requests.map {
      "\($0.method) \($0.target.prefix { $0 != "?" }.split(separator: "/").suffix(2).joined(separator: "/"))"
    }
  }

  private func grace(_ repair: PodKeeper.Repair) throws -> Int64? {
    try JSON(parsing: try #require(repair.requests.last?.body))["gracePeriodSeconds"]?.integer
  }

  @Test func aHealthyClusterIsLeftAlone() {
    var cluster = Cluster()
    #expect(cluster.summary(seconds: 100) == [])
    #expect(PeerPods(cluster.objects, ownName: "elsewhere")?.own.name == nil)
  }

  @Test func aFollowerTakesASilentSiblingOutOfTheServiceOnce() throws {
    var cluster = Cluster()
    cluster.isLeader = false
    #expect(cluster.summary(seconds: 1) == [])
    cluster.silent = ["starling-1"]
    #expect(cluster.summary(seconds: 1) == [])
    cluster.acceptsRequests = false
    #expect(cluster.summary(seconds: 1) == ["silent starling-1"])
    cluster.acceptsRequests = true
    let repair = try #require(cluster.run(seconds: 3).first)
    #expect(targets(repair) == ["patch starling-1/status"])
    // The Pod is still ready, as if its kubelet had disagreed.
    #expect(cluster.summary(seconds: 100) == [])
    cluster.silent = []
    #expect(cluster.summary(seconds: 1) == [])
    cluster.silent = ["starling-1"]
    #expect(cluster.summary(seconds: 2) == ["silent starling-1"])
  }

  @Test func aSiblingThatNeverAnsweredStaysInTheService() {
    var cluster = Cluster()
    cluster.silent = ["starling-1"]
    #expect(cluster.summary(seconds: 100) == [])
  }

  @Test func thePodsOfALostNodeStartElsewhere() throws {
    var cluster = Cluster()
    (cluster.silent, cluster.hearsSibling) = (["starling-1", "starling-gateway-1-x"], false)
    #expect(cluster.summary(seconds: 50) == [])
    cluster.lose("b")
    let peer = try #require(cluster.run(seconds: 1).first)
    #expect(
      targets(peer) == ["delete persistentvolumeclaims/data-starling-1", "delete pods/starling-1"])
    #expect(try grace(peer) == 0)
    cluster.pod("starling-1", on: "c")
    #expect(cluster.summary(seconds: 2) == ["lost starling-gateway-1-x"])
  }

  @Test func aVolumeThatAnAdminMadeIsKept() throws {
    var cluster = Cluster()
    cluster.pod("starling-1", on: "b", isProvisioned: false)
    (cluster.silent, cluster.hearsSibling) = (["starling-1"], false)
    cluster.lose("b")
    let repair = try #require(cluster.run(seconds: 2).first)
    #expect(targets(repair) == ["delete pods/starling-1"])
    cluster.pod("starling-1", on: nil, refusal: byVolume, isProvisioned: false)
    #expect(cluster.summary(seconds: 100) == [])
  }

  @Test(arguments: ["only the kubelet is dead", "others hear it", "a follower", "its own node too"])
  func noPodIsDeletedThatMayRun(_ doubt: String) {
    var cluster = Cluster()
    cluster.lose("b")
    cluster.silent = doubt == "only the kubelet is dead" ? [] : ["starling-1"]
    cluster.hearsSibling = doubt == "others hear it"
    cluster.isLeader = doubt != "a follower"
    if doubt == "its own node too" { cluster.lose("a") }
    #expect(cluster.summary(seconds: 100) == [])
  }

  @Test(arguments: [
    "0/3 nodes are available: 2 node(s) had volume node affinity conflict.",
    "0/3 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.",
  ])
  func aPeerThatWaitsForItsVolumeGetsANewOneButNotAllTheTime(_ refusal: String) {
    var cluster = Cluster()
    cluster.pod("starling-1", on: nil, refusal: refusal)
    #expect(cluster.summary(seconds: 19) == [])
    #expect(cluster.summary(seconds: 3) == ["stranded starling-1"])
    cluster.pod("starling-1", on: nil, refusal: refusal)
    #expect(cluster.summary(seconds: 100) == [])
    // The next drain is a new case.
    cluster.pod("starling-1", on: "c")
    #expect(cluster.summary(seconds: 1) == [])
    cluster.pod("starling-1", on: nil, refusal: refusal)
    #expect(cluster.summary(seconds: 22) == ["stranded starling-1"])
  }

  @Test(arguments: ["gone", "b", "c"])
  func theNodeOfAVolumeCountsIfTheSchedulerNamesNoVolume(_ node: String) {
    var cluster = Cluster()
    cluster.node("b", taint: "node.kubernetes.io/unschedulable")
    cluster.pod(
      "starling-1", on: nil, refusal: "0/3 nodes are available: 1 node(s) were unschedulable.",
      volumeAt: node)
    #expect(cluster.summary(seconds: 25) == (node == "c" ? [] : ["stranded starling-1"]))
  }

  @Test func onlyThePodOfALostNodeStartsAgainWithItsVolume() throws {
    var cluster = Cluster()
    cluster.pod("starling-1", on: "a")
    let crowded = try #require(cluster.run(seconds: 35).first)
    #expect(crowded.deletesVolume && crowded.withoutVolume == nil)
    cluster.keeper.skipped(crowded, now: cluster.time)
    #expect(cluster.summary(seconds: 35) == ["crowded starling-1"])
    cluster.pod("starling-1", on: "b")
    (cluster.silent, cluster.hearsSibling) = (["starling-1"], false)
    cluster.lose("b")
    let lost = try #require(cluster.run(seconds: 3).first?.withoutVolume)
    #expect(targets(lost) == ["delete pods/starling-1"] && !lost.deletesVolume)
  }

  @Test func aPeerThatWaitsForSomethingElseKeepsItsVolume() {
    var cluster = Cluster()
    cluster.pod(
      "starling-1", on: nil, refusal: "0/3 nodes are available: 3 Insufficient cpu.",
      volumeAt: "gone")
    #expect(cluster.summary(seconds: 100) == [])
  }

  @Test func podsThatShareANodePartWhenAnotherReturns() throws {
    var cluster = Cluster()
    cluster.lose("b")
    cluster.node("c", taint: "node-role.kubernetes.io/control-plane")
    cluster.pod("starling-1", on: "a")
    cluster.pod("starling-gateway-1-x", on: "a")
    #expect(cluster.summary(seconds: 100) == [])
    cluster.node("b")
    #expect(cluster.summary(seconds: 29) == [])
    let repairs = cluster.run(seconds: 3)
    #expect(repairs.map(\.pod) == ["starling-1", "starling-gateway-1-x"])
    #expect(try repairs.map(grace) == [nil, nil])
    // The scheduler knows better, and is asked again only for a new node.
    cluster.pod("starling-1", on: "a")
    cluster.pod("starling-gateway-1-x", on: "b")
    #expect(cluster.summary(seconds: 700) == [])
    cluster.node("d")
    #expect(cluster.summary(seconds: 32) == ["crowded starling-1"])
  }

  @Test func aPodMovesOnlyToANodeThatItAccepts() {
    var cluster = Cluster()
    let term: JSON = ["matchExpressions": [["key": "edge", "operator": "In", "values": ["yes"]]]]
    cluster.pod(
      "starling-gateway-1-x", on: "a",
      spec: [
        "affinity": [
          "nodeAffinity": [
            "requiredDuringSchedulingIgnoredDuringExecution": ["nodeSelectorTerms": [term]]
          ]
        ], "nodeSelector": ["os": "linux"], "tolerations": [["key": "edge", "operator": "Exists"]],
      ])
    cluster.node("b", labels: ["edge": "yes"])
    cluster.node("c", labels: ["edge": "no", "os": "linux"])
    cluster.node("d", taint: "gpu", labels: ["edge": "yes", "os": "linux"])
    #expect(cluster.summary(seconds: 100) == [])
    cluster.node("e", taint: "edge", labels: ["edge": "yes", "os": "linux"])
    #expect(cluster.summary(seconds: 32) == ["crowded starling-gateway-1-x"])
  }

  @Test func theClustersDNSAsksTheStandbyLast() {
    var objects = ClusterObjects()
    func servers(adding name: String, at address: JSON) -> [String] {
      let key = ObjectKey(namespace: "home", name: name)
      objects.put(
        KubernetesObject(
          .services, key, ["spec": ["clusterIP": address, "clusterIPs": [address]]]), .services)
      return ClusterDNSPlanner.servers(objects, namespace: "home")
    }
    // Deleting the peers' Service undoes the edit.
    #expect(servers(adding: "starling-names", at: "10.96.0.2") == [])
    let both = servers(adding: "starling-dns", at: "10.96.0.9")
    let text = Corefile("").serving(["slice.local"], at: both).text
    #expect(
      text.contains("    forward . 10.96.0.9 10.96.0.2 {\n        policy sequential\n        max_"))
  }
}
