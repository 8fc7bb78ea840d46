import Base
import Kubernetes
import Testing

@testable import Installer

@Suite struct RepairTests {
  private static let role = ObjectID(.clusterRoles, ObjectKey(name: "starling"))

  private func repair(
    _ cluster: ModelCluster, _ health: PeerHealth = PeerHealth(), dropsEdits: Bool = false
  ) -> Repair {
    var health = health
    health.workloads = [Release.peers, Release.names].compactMap(cluster.survey.facts.object)
    return Repair(cluster.survey, health, of: ModelCluster.release, dropsEdits: dropsEdits)
  }

  @Test(arguments: Profile.all) func lostObjectsReturnWithTheirSettingsAndEdits(_ profile: Profile)
    throws
  {
    var cluster = try InstallPlanTests.installed(profile, isEdited: true)
    try cluster.run(repair(cluster).plan)
    let (before, healthy) = (cluster, repair(cluster))
    #expect(healthy.findings.isEmpty && healthy.remaining.isEmpty && healthy.plan.steps.isEmpty)

    cluster.delete { $0 != InstallSettings.binding && !Revision.kept.contains($0.type) }
    let found = repair(cluster)
    #expect(found.findings.contains("the StatefulSet starling is missing") && !found.needsInstall)
    try cluster.run(found.plan)
    try cluster.install()
    for id in before.objects.keys {
      #expect(
        cluster[id]?.spec == before[id]?.spec
          && cluster[id]?.json["data"] == before[id]?.json["data"], "\(id)")
    }
  }

  @Test func theSettingsReturnFromTheObjects() throws {
    var cluster = try InstallPlanTests.installed()
    let before = cluster.objects
    cluster.facts.peerRelease = ModelCluster.release.version
    cluster.delete { $0 == InstallSettings.binding }
    try cluster.run(repair(cluster).plan)
    #expect(cluster.objects == before && cluster.restarted.isEmpty)
  }

  @Test func onlyEditsThatHarmAreTakenBack() throws {
    var cluster = try InstallPlanTests.installed(isEdited: true)
    let rules = try #require(cluster.value(Self.role, "rules")?.array)
    cluster.edit(Self.role, "rules", .array(rules + [["apiGroups": ["more"]]]))
    #expect(repair(cluster).findings.isEmpty)
    cluster.edit(Self.role, "rules", .array(Array(rules.dropFirst())))
    cluster.edit(Release.peerService, "spec.selector", ["app": "other"])
    #expect(repair(cluster).findings.count == 2)
    try cluster.run(repair(cluster).plan)
    #expect(cluster.value(Self.role, "rules")?.array == rules && cluster.restarted.isEmpty)
    InstallPlanTests.expectEdits(in: cluster)

    let reset = repair(cluster, dropsEdits: true).plan
    try cluster.run(reset)
    #expect(Set(cluster.restarted.map(\.title)) == Set(reset.restarts) && reset.restarts.count == 3)
    #expect(
      cluster.value(Release.agents, InstallPlanTests.resources("agent", "limits.memory")) == "128Mi"
    )
  }

  @Test func aLostNamespaceNeedsAnInstallThatKeepsTheSettings() throws {
    var cluster = try InstallPlanTests.installed(isEdited: true)
    try cluster.install()
    let before = cluster
    cluster.delete { [$0.key.namespace, $0.key.name].contains(ClusterSurvey.namespace) }
    cluster.facts.isMember = false
    #expect(repair(cluster).needsInstall)
    try cluster.install { $0.keepsTag = true }
    for id in before.objects.keys { #expect(cluster[id]?.spec == before[id]?.spec, "\(id)") }
    InstallPlanTests.expectEdits(in: cluster)
  }

  @Test func anotherReleaseGetsNoObjectsOfThisOne() throws {
    var cluster = try InstallPlanTests.installed()
    cluster.facts.peerRelease = "0.2.0"
    cluster.delete { $0 == Self.role }
    cluster.edit(Release.peers, "spec.replicas", 0)
    #expect(repair(cluster).plan.steps == [.start(Release.peers), .awaitRollout(Release.peers)])
  }

  @Test func aVolumeGoesOnlyIfItsNodeIsDownAndItsKeyIsSaved() throws {
    var cluster = try InstallPlanTests.installed()
    var health = PeerHealth()
    let pod = PeerSet.pod(0)
    health.pods = [Profile.object(pod.name, ["spec": ["nodeName": "n2"]], in: pod.namespace)]
    let term: JSON = ["matchExpressions": [["key": "host", "operator": "In", "values": ["n2"]]]]
    let local = Profile.object(
      "v", ["spec": ["nodeAffinity": ["required": ["nodeSelectorTerms": [term]]]]])
    health.volumes[pod.name] = local
    #expect(repair(cluster, health).plan.steps.isEmpty)

    cluster.facts.nodes[1] = cluster.profile.node(2, isReady: false)
    let unsaved = repair(cluster, health)
    #expect(
      unsaved.plan.steps.isEmpty && unsaved.remaining.first?.what.contains("only copy") == true)
    health.savedEntries = [PeerSet.entry(of: pod)]
    #expect(repair(cluster, health).plan.steps.isEmpty)
    health.isStateSaved = true
    let moved: [InstallStep] = [.release(pod), .awaitRollout(Release.peers)]
    #expect(
      repair(cluster, health).plan.steps == [.delete(ObjectID(.claims, PeerSet.claim(of: pod)))]
        + moved)
    health.volumes[pod.name] = Profile.object("shared")
    #expect(repair(cluster, health).plan.steps == moved)
  }
}
