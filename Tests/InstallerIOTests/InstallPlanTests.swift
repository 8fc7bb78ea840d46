import Base
import Kubernetes
import Testing

@testable import Installer

/// Plans of the real manifests, in a model of a cluster.
@Suite struct InstallPlanTests {
  static let dnsPolicy = ObjectID(.admissionPolicies, ObjectKey(name: "starling-peer-dns"))
  static let options = InstallSettings.optionsMap
  static let block = "spec.variables.[name=begin]"

  static func resources(_ container: String, _ rest: String) -> String {
    "spec.template.spec.containers.[name=\(container)].resources.\(rest)"
  }

  /// What admins do to an installation. A value of `nil` removes the field.
  static let edits: [(id: ObjectID, path: String, value: JSON?)] = [
    (Release.agents, resources("agent", "limits.memory"), "300Mi"),
    (Release.names, resources("names", "limits"), nil),
    (
      Release.peers, "spec.template.spec.nodeSelector",
      ["kubernetes.io/os": "linux", "disk": "ssd"]
    ),
    (Release.peers, "spec.template.spec.tolerations", [["key": "system"]]),
    (Release.peers, "spec.template.spec.containers.[name=peer].livenessProbe", nil),
    (options, "data.STARLING_RANGES_PODS", "10.244.0.0/24"),
    (options, "data.STARLING_LOG_LEVEL", "debug"),
    (dnsPolicy, block, ["name": "begin", "expression": "'# ours'"]),
    (Release.peerService, "spec.loadBalancerSourceRanges", ["192.0.2.0/24"]),
  ]

  static func installed(_ profile: Profile = Profile.all[0], isEdited: Bool = false) throws
    -> ModelCluster
  {
    var cluster = ModelCluster(profile)
    try cluster.install {
      $0.images = ImageChoice(registry: "r.example.org:5000/team", tag: "mine")
    }
    for edit in isEdited ? edits : [] { cluster.edit(edit.id, edit.path, edit.value) }
    return cluster
  }

  static func expectEdits(
    in cluster: ModelCluster, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    for edit in edits where cluster[edit.id] != nil {
      #expect(
        cluster.value(edit.id, edit.path) == edit.value, "\(edit.path)",
        sourceLocation: sourceLocation)
    }
  }

  @Test func everyPlatformHasAProfile() {
    #expect(Set(Profile.all.map(\.platform)) == Set(Platform.allCases))
    for profile in Profile.all {
      let survey = ClusterSurvey(profile.facts)
      #expect(survey.platform == profile.platform)
      #expect(survey.problems(storageClass: nil, dns: nil).isEmpty)
    }
  }

  @Test(arguments: Profile.all) func aSecondInstallPlansNothing(_ profile: Profile) throws {
    let cluster = try Self.installed(profile)
    #expect(cluster.restarted.isEmpty)
    for stage in [InstallChoices.Stage.start, .exposed] {
      let plan = cluster.installPlan(stage)
      #expect(plan.steps.isEmpty && plan.effects.isEmpty, "\(plan.actions)")
    }
    #expect(cluster[Release.peers]?.images == ["r.example.org:5000/team/starling:mine"])
  }

  @Test(arguments: Profile.all) func installAndUpgradeKeepTheSameEdits(_ profile: Profile) throws {
    var cluster = try Self.installed(profile, isEdited: true)
    var upgraded = cluster
    let (install, upgrade) = (cluster.installPlan(), upgraded.upgradePlan())
    #expect(install.actions == ["store the settings"] && install.restarts.isEmpty)
    #expect(install.keptEdits == upgrade.keptEdits && install.keptEdits.count >= 5)
    #expect(install.lostEdits.isEmpty && upgrade.lostEdits.isEmpty)
    try cluster.install()
    Self.expectEdits(in: cluster)
    #expect(cluster.restarted.isEmpty && cluster.installPlan().steps.isEmpty)

    try upgraded.run(upgrade)
    Self.expectEdits(in: upgraded)
    #expect(upgraded.restarted.map(\.title) == upgrade.restarts)
    #expect(upgraded[Release.peers]?.images == ["r.example.org:5000/team/starling:next"])
    try upgraded.install()
    try upgraded.run(try upgraded.rollbackPlan())
    Self.expectEdits(in: upgraded)
    #expect(upgraded[Release.peers]?.spec == cluster[Release.peers]?.spec)
  }

  /// Cuts a command after each of its steps, and in the middle of those with several objects.
  private func expectToResume(_ start: ModelCluster, _ command: (inout ModelCluster) throws -> Void)
    throws
  {
    var whole = start
    (whole.writesLeft, whole.marks) = (.max, [])
    try command(&whole)
    let writes = Int.max - whole.writesLeft
    try #require(writes > 1)
    for count in 1..<writes where whole.marks.contains(.max - count) {
      var cluster = start
      cluster.writesLeft = count
      #expect(throws: ModelCluster.Cut.self) { try command(&cluster) }
      cluster.writesLeft = .max
      try command(&cluster)
      let differing = Set(whole.objects.keys).union(cluster.objects.keys).filter {
        whole[$0] != cluster[$0]
      }
      #expect(differing.isEmpty, "after \(count) of \(writes) writes")
      #expect(cluster.restarted == whole.restarted, "after \(count) of \(writes) writes")
    }
  }

  @Test(arguments: Profile.all) func aRunThatIsCutResumesToTheSameObjects(_ profile: Profile) throws
  {
    try expectToResume(ModelCluster(profile)) { try $0.install() }
    var cluster = try Self.installed(profile, isEdited: true)
    try expectToResume(cluster) { try $0.install { $0.addresses = ["peers.example.org:7946"] } }
    try expectToResume(cluster) { try $0.run($0.upgradePlan()) }
    try cluster.run(cluster.upgradePlan())
    try expectToResume(cluster) { try $0.run(try $0.rollbackPlan()) }
  }

  // MARK: - Edits that cannot stay

  private var otherRelease: Release {
    var release = ModelCluster.release
    release.version = "9.0.0"
    release.objects = release.objects.map { item in
      var item = item
      FieldPath("\(Self.block).expression")?.change(&item.object.json) { $0 = "'# new'" }
      FieldPath(Self.resources("feed", "limits.memory"))?.change(&item.object.json) { $0 = "1Gi" }
      return item
    }
    return release
  }

  @Test func anEditOfAFieldThatTheReleaseChangesStopsThePlan() throws {
    var cluster = try Self.installed(isEdited: true)
    let refused = cluster.upgradePlan(to: otherRelease).problems
    #expect(refused.count == 1 && refused[0].what.contains("spec.variables[begin]"))
    #expect(cluster.installPlan(of: otherRelease).problems.count == 1)

    let forced = cluster.upgradePlan(to: otherRelease, force: true)
    #expect(forced.lostEdits.map(\.id) == [Self.dnsPolicy])
    try cluster.run(forced)
    #expect(cluster.value(Self.dnsPolicy, "\(Self.block).expression") == "'# new'")
    #expect(cluster.value(Release.agents, Self.resources("agent", "limits.memory")) == "300Mi")
    #expect(cluster.value(Release.agents, Self.resources("feed", "limits.memory")) == "1Gi")
  }

  @Test func aFlagReplacesAnEditOfItsField() throws {
    var cluster = try Self.installed()
    let image = "spec.template.spec.containers.[name=agent].image"
    cluster.edit(Release.agents, image, "hotfix:1")
    cluster.edit(Release.peerService, "spec.type", "NodePort")
    try cluster.install()
    #expect(cluster.value(Release.agents, image) == "hotfix:1")
    #expect(cluster.value(Release.peerService, "spec.type") == "NodePort")
    for plan in [cluster.upgradePlan(), cluster.upgradePlan(tag: "mine")] {
      #expect(plan.lostEdits.map(\.id) == [Release.agents] && plan.problems.isEmpty)
    }
    try cluster.install { $0.exposure.serviceType = .loadBalancer }
    #expect(cluster.value(Release.peerService, "spec.type") == "LoadBalancer")
  }

  @Test func anEditedOptionBecomesTheSettingAndThePlanSaysSo() throws {
    var cluster = try Self.installed()
    cluster.edit(Self.options, "data.STARLING_KUBERNETES_DNS_ADAPTER", "none")
    #expect(cluster.installPlan().keptEdits.count == 1 && cluster.installPlan().restarts.isEmpty)
    let flagged = cluster.installPlan { $0.dns = ClusterSurvey(cluster.profile.facts).adapter }
    #expect(flagged.lostEdits.count == 1 && flagged.restarts == ["the peers"])
  }

  @Test func settingsThatCannotBeKeptStopThePlan() throws {
    let ofDefaultClass = try Self.installed()
    #expect(ofDefaultClass.installPlan { $0.storageClass = "local" }.problems.isEmpty)
    #expect(ofDefaultClass.installPlan { $0.storageClass = "fast" }.problems.count == 1)
    var cluster = try Self.installed(Profile.all[3])
    #expect(
      cluster.installPlan { $0.storageClass = "fast" }.problems.first?.what.contains("no volumes")
        == true)
    cluster.edit(
      InstallSettings.binding, "metadata.annotations",
      .texts([InstallSettings.key: #"{"format":"v2"}"#]))
    for plan in [cluster.installPlan(force: true), cluster.upgradePlan(force: true)] {
      #expect(plan.problems.first?.what.contains("stored settings") == true)
    }
  }

  @Test func anInstallWithoutRecordsIsAdopted() throws {
    var cluster = try Self.installed(isEdited: true)
    cluster.forgetRecords()
    let refused = cluster.upgradePlan().problems
    #expect(refused.count == 1 && refused[0].what.contains("starling-peer-dns"))
    try cluster.run(cluster.upgradePlan(force: true))
    for command in [{ $0.upgradePlan(tag: "third") }, { try $0.rollbackPlan() }]
      as [(ModelCluster) throws -> InstallPlan]
    {
      var next = cluster
      try next.run(try command(cluster))
      try next.run(next.upgradePlan(tag: "last", force: true))
      for edit in Self.edits where edit.id != Self.dnsPolicy && !edit.path.hasSuffix("Probe") {
        #expect(next.value(edit.id, edit.path) == edit.value, "\(edit.path)")
      }
    }
  }

  /// Later releases have to read this text.
  @Test func theStoredFormatOpensWhole() throws {
    let text = try JSON(
      parsing: """
        {"format": "starling-settings-v1", "release": "0.3.0", "image": "r/starling:1", "nodeImage": "r/starling-node:1",
         "storageClass": "fast", "dataPath": "nodes", "cniConf": "/a/conf", "cniBin": "/a/bin", "dnsConfigMaps": ["dns"],
         "allowedKeys": {"starling-peer-services": ["a/b"]}, "options": {"STARLING_CLUSTER": "eu"},
         "peerService": {"type": "NodePort", "annotations": {"a": "1"}, "tcpOnly": true, "nodePorts": {"TCP": 30123},
                         "trafficPolicy": "Cluster", "selector": {"app": "one"}},
         "gatewayService": {"type": "LoadBalancer", "class": "a/lb", "annotations": {}, "tcpOnly": false, "nodePorts": {}},
         "edits": [{"kind": "DaemonSet", "namespace": "starling-system", "name": "starling-node", "value": {},
                    "path": ["spec", "template", "spec", "containers", {"name": "agent"}, "resources"]}]}
        """
    ).description
    var binding = Profile.object("starling")
    binding.setAnnotations(["starling.dev/settings": text])
    #expect(InstallSettings(storedOn: binding)?.stored == text)
  }

  // MARK: - Restarts

  @Test func onlyANodeOutsideOfTheRangesRestartsThePeers() throws {
    var cluster = try Self.installed(Profile.all[1])
    cluster.facts.nodes.append(cluster.profile.node(3))
    try cluster.install()
    #expect(cluster.restarted.isEmpty)
    #expect(
      cluster.value(Self.options, "data.STARLING_ADVERTISE")?.string?.hasSuffix(".3:30123") == true)

    cluster.facts.nodes.append(cluster.profile.node(4, in: "172.31.0"))
    #expect(cluster.installPlan().restarts == ["the peers"])
    try cluster.install()
    #expect(cluster.restarted == [Release.peers] && cluster.installPlan().steps.isEmpty)
  }

  @Test func anotherTagIsStagedAndCanBeRolledBack() throws {
    var cluster = try Self.installed()
    let plan = cluster.installPlan { $0.images.tag = "other" }
    let waits = plan.steps.filter(\.isWait)
    #expect(waits == [Release.agents, Release.names, Release.peers].map(InstallStep.awaitRollout))
    #expect(plan.fallback?.image == "r.example.org:5000/team/starling:mine")

    cluster.facts.nodes[1] = cluster.profile.node(2, isReady: false)
    #expect(
      cluster.installPlan { $0.images.tag = "other" }.problems.first?.what
        == "the node n2 is not ready")
    #expect(cluster.installPlan().problems.isEmpty)
    #expect(cluster.upgradePlan(tag: "mine").problems.count == 1)
  }

  @Test func aRollbackReplacesWorkingAgentsAfterTheGateways() throws {
    var cluster = try Self.installed()
    try cluster.run(cluster.upgradePlan())
    let template: JSON = ["spec": ["containers": [["image": "next"]]]]
    cluster.facts.gateways = [Profile.object("gateway", ["spec": ["template": template]])]
    let last = try cluster.rollbackPlan().actions.suffix(3)
    #expect(
      last == [
        "wait for the gateways", "change the DaemonSet starling-node", "wait for the node agents",
      ])

    let survey = cluster.survey
    let forced = InstallPlan(
      restoring: try #require(survey.facts.saved), from: ModelCluster.release, in: survey,
      force: true)
    let afterFirstWait = forced.actions.drop { !$0.hasPrefix("wait") }
    #expect(!afterFirstWait.isEmpty && !afterFirstWait.contains { $0.hasPrefix("change") })
  }

  @Test func aRollbackToOlderAgentsFirstAsksForCopies() throws {
    var cluster = try Self.installed()
    try cluster.run(cluster.upgradePlan())
    #expect(try !cluster.rollbackPlan().steps.contains(.awaitNodeCopies))

    var older = try #require(cluster.survey.facts.saved)
    for index in older.objects.indices {
      older.objects[index].object.json["spec"]?["template"]?["metadata"]?["labels"]?[
        ObjectNames.readsTables] = nil
      older.objects[index] = older.objects[index].annotated(InstallObject.baseKey, nil)
    }
    let steps = InstallPlan(restoring: older, from: ModelCluster.release, in: cluster.survey).steps
    let home = ObjectID(.namespaces, ObjectKey(name: ClusterSurvey.namespace))
    func annotation(_ value: JSON) -> InstallStep {
      .patch(home, ["metadata": ["annotations": [ObjectNames.nodeCopies: value]]])
    }
    #expect(
      steps.starts(with: [annotation("rollback"), .awaitNodeCopies])
        && steps.last == annotation(.null))
  }

  @Test func aRollbackIsRefusedWhileTheEarlierReleaseWouldLoseABlock() throws {
    var cluster = try Self.installed()
    try cluster.run(cluster.upgradePlan())
    var older = try #require(cluster.survey.facts.saved)
    for index in older.objects.indices where older.objects[index].type == .clusterRoles {
      let rules = older.objects[index].object.json["rules"]?.array ?? []
      older.objects[index].object.json["rules"] = .array(
        rules.filter { $0["resources"]?.array?.contains("nodetables") != true })
      older.objects[index] = older.objects[index].annotated(InstallObject.baseKey, nil)
    }
    func problems() -> [String] {
      InstallPlan(restoring: older, from: ModelCluster.release, in: cluster.survey).problems
        .map(\.what)
    }
    #expect(problems() == [])
    let member: JSON = ["cluster": "us", "furtherBlocks": ["10.113.16.0/20"]]
    cluster.facts.slices = [Profile.object("blue", ["status": ["members": [member]]])]
    #expect(
      problems() == ["the previous release cannot reach the further blocks of us in the slice blue"]
    )
    #expect(try cluster.rollbackPlan().problems.isEmpty)
  }

  @Test(arguments: [("100m", "40m"), ("200m", "200m")])
  func theRequestOfAnEarlierReleaseIsNoEdit(before: String, after: String) throws {
    var cluster = try Self.installed()
    let path = "spec.template.spec.containers.[name=agent].resources.requests.cpu"
    cluster.edit(Release.agents, path, .string(before))
    cluster.forgetRecords()
    try cluster.run(cluster.upgradePlan())
    #expect(cluster.value(Release.agents, path) == .string(after))
  }

  @Test func anEditedImageIsNoCutUpgrade() throws {
    var cluster = try Self.installed()
    try cluster.run(cluster.upgradePlan())
    cluster.edit(Release.names, "spec.template.spec.containers.[name=names].image", "debug")
    #expect(cluster.upgradePlan(tag: "third").fallback?.image?.hasSuffix(":next") == true)
  }

  @Test func anEditedLabelOfTheNamespaceStopsThePlan() throws {
    var cluster = try Self.installed()
    let home = ObjectID(.namespaces, ObjectKey(name: ClusterSurvey.namespace))
    cluster.edit(home, "metadata.labels.team", "network")
    #expect(cluster.installPlan().problems.isEmpty)
    let label = try #require(
      cluster[home]?.labels.keys.sorted().first { $0.hasPrefix("pod-security") })
    cluster.edit(home, FieldPath(members: "metadata", "labels", label), "restricted")
    #expect(cluster.installPlan().problems.count == 1 && cluster.upgradePlan().problems.count == 1)
    try cluster.run(cluster.installPlan(force: true))
    #expect(
      cluster[home]?.labels[label] != "restricted" && cluster[home]?.labels["team"] == "network")
  }

  @Test func aTagThatNeverWorkedDoesNotStay() throws {
    var cluster = try Self.installed()
    cluster.facts.isMember = false
    let plan = cluster.installPlan()
    #expect(
      plan.settings.images?.peer
        == "r.example.org:5000/team/starling:\(ModelCluster.release.version)")
    #expect(plan.steps.contains(.replaceStuckPeers) && !plan.steps.contains(where: \.isWait))
  }

  // MARK: - Applications

  @Test func aPlanNamesWhatItLeavesWithoutAWayOrWithoutPods() throws {
    var cluster = try Self.installed()
    cluster.facts.imports = [("here", ["eu"]), ("there", ["us"]), ("both", ["eu", "us"])].map {
      name, clusters in
      let list = clusters.map { JSON.texts(["cluster": $0]) }
      return Profile.object(name, ["status": ["clusters": .array(list)]], in: "shop")
    }
    cluster.facts.deployments = [("idle", 0, true), ("busy", 2, true), ("own", 0, false)].map {
      name, count, isSpread in
      var item = Profile.object(name, ["spec": ["replicas": .integer(Int64(count))]], in: "shop")
      if isSpread { item.json["metadata"]?["labels"] = ["starling.dev/spread-max": "5"] }
      return item
    }
    #expect(
      InstallPlan(removing: "eu", in: cluster.survey).effects == [
        "leaves other clusters without a way to the service shop/here",
        "leaves clients here without a way to the service shop/there",
        "leaves the Deployment shop/idle without Pods: its spread ends here at 0",
      ])

    let gateway = Profile.object(
      "gateway", ["spec": ["template": ["spec": ["containers": [["image": "old"]]]]]])
    cluster.facts.gateways = [gateway, gateway]
    #expect(
      cluster.upgradePlan().outages.isEmpty && cluster.upgradePlan().restarts.last == "the gateways"
    )
    cluster.facts.gateways = [gateway]
    #expect(cluster.upgradePlan().outages.count == 2)
  }
}
