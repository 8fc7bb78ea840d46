import Base
import Kubernetes
import Testing

@testable import Installer

@Suite struct PeerSetTests {
  private static let claim: JSON = ["metadata": ["name": "data"]]
  private static let onePod: JSON = ["statefulset.kubernetes.io/pod-name": "starling-0"]
  private static let allPods: JSON = ["app.kubernetes.io/name": "starling"]

  private func peers(
    replicas: JSON = 1, pod: JSON = .empty, claims: JSON? = [PeerSetTests.claim]
  ) -> KubernetesObject {
    let spec = JSON.object([
      "replicas": replicas, "template": ["spec": pod], "volumeClaimTemplates": claims,
    ])
    return KubernetesObject(.statefulSets, PeerSet.key, ["spec": spec])
  }

  private func service(_ selector: JSON, policy: JSON = "Local") -> KubernetesObject {
    let spec: JSON = [
      "selector": selector, "externalTrafficPolicy": policy, "ports": [["nodePort": 30123]],
    ]
    return KubernetesObject(.services, PeerSet.key, ["spec": spec])
  }

  @Test func onlyNodesThatAcceptAPeerAreUsable() throws {
    func usable(pod: JSON = .empty, _ change: (inout JSON) -> Void) throws -> Int {
      var facts = try ClusterSurveyTests.good
      facts.statefulSet = peers(pod: pod)
      change(&facts.nodes[0].json)
      return PeerSet(facts).usableNodes
    }
    let taint: JSON = ["key": "control-plane", "effect": "NoSchedule"]
    let preference: JSON = ["key": "spot", "effect": "PreferNoSchedule"]
    #expect(try usable { _ in } == 2)
    #expect(try usable { $0["spec"]?["unschedulable"] = true } == 1)
    #expect(try usable { $0["status"] = JSON.empty } == 1)
    #expect(try usable { $0["spec"]?["taints"] = [taint] } == 1)
    #expect(try usable { $0["spec"]?["taints"] = [preference] } == 2)
    let tolerations: [(JSON, Int)] = [
      (["operator": "Exists"], 2), (["key": "control-plane"], 2),
      (["key": "other", "operator": "Exists"], 1),
      (["operator": "Exists", "effect": "NoExecute"], 1),
    ]
    for (toleration, count) in tolerations {
      let found = try usable(pod: ["tolerations": [toleration]]) { $0["spec"]?["taints"] = [taint] }
      #expect(found == count)
    }
    let selected = try usable(pod: ["nodeSelector": ["disk": "ssd"]]) {
      $0["metadata"]?["labels"] = ["disk": "ssd"]
    }
    #expect(selected == 1)
  }

  @Test func peersThatAnAdminSetUpAreLeftAlone() {
    func isManaged(_ replicas: JSON, _ selector: JSON, advertise: String = "192.0.2.1:7946") -> Bool
    {
      var facts = ClusterFacts()
      facts.statefulSet = peers(replicas: replicas)
      facts.services = [service(selector)]
      facts.options["STARLING_ADVERTISE"] = advertise
      return PeerSet(facts).isManaged
    }
    #expect(isManaged(1, Self.onePod) && isManaged(1, Self.allPods) && isManaged(2, Self.allPods))
    #expect(!isManaged(2, Self.onePod) && !isManaged(0, Self.allPods))
    #expect(!isManaged(3, Self.allPods))
    #expect(!isManaged(1, Self.onePod, advertise: "starling-0=192.0.2.1:7946"))
  }

  @Test func theServiceKeepsItsPolicyAndAManualSelector() {
    let release = Release(version: "1", objects: [InstallObject(.services, service(Self.allPods))])
    for (replicas, selector): (JSON, JSON) in [(2, Self.onePod), (1, Self.allPods)] {
      var facts = ClusterFacts()
      (facts.statefulSet, facts.services) = (
        peers(replicas: replicas), [service(Self.onePod, policy: "Cluster")]
      )
      let spec = release.render(InstallSettings(adopting: facts))[0].object.spec
      #expect(spec["selector"] == selector && spec["externalTrafficPolicy"] == "Cluster")
    }
  }

  @Test func anEmptyDirStays() {
    let volumes: JSON = [["name": "data", "emptyDir": ["sizeLimit": "2Gi"]]]
    var facts = ClusterFacts()
    facts.statefulSet = peers(pod: ["volumes": volumes], claims: nil)
    let release = Release(version: "1", objects: [InstallObject(.statefulSets, peers())])
    #expect(release.render(InstallSettings(adopting: facts))[0].object == facts.statefulSet)
  }

  @Test func volumesNeedAClassAndAreDecidedOnce() throws {
    var facts = try ClusterSurveyTests.good
    func uses(_ name: String? = nil, isWanted: Bool = true) -> Bool {
      ClusterSurvey(facts).usesVolumes(storageClass: name, isWanted: isWanted)
    }
    #expect(uses() && !uses(isWanted: false))
    facts.statefulSet = peers(claims: nil)
    #expect(!uses() && !uses("local"))
    (facts.statefulSet, facts.storageClasses) = (nil, [])
    #expect(!uses() && uses("local"))
    #expect(ClusterSurvey(facts).problems(storageClass: nil, dns: nil).isEmpty)
    facts.statefulSet = peers()
    #expect(uses(isWanted: false))
  }

  @Test func aClusterThatLostBothPeersGetsItsNameBack() {
    let (first, second) = (NameClaimTests.original, NameClaimTests.new)
    var roster = NameClaimTests.roster(isAlive: false)
    roster.peers.append(.init(cluster: "us", key: second, isAlive: false))
    let record = InstallRecord(uid: "uid-us", peer: first, second: second)
    roster.records["us"] = InstallRecord(admission: .map(fields: record.fields))

    let wiped = NameClaim(of: ClusterIdentity(uid: "uid-us"), to: "us", in: roster)
    #expect(wiped.obstacle == nil && wiped.lost == [first, second])
    #expect(wiped.departure(isAsserted: false) == .cluster)
    #expect(NameClaim(of: ClusterIdentity(uid: "uid-new"), to: "us", in: roster).obstacle == .taken)
    #expect(ClusterIdentity(uid: "uid-new", keys: [second]).isCopy(in: roster))
  }
}
