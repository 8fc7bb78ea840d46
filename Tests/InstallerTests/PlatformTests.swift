import Base
import Installer
import Kubernetes
import Operator
import Testing

extension ClusterSurvey {
  /// Returns the survey of a good cluster after a change.
  static func good(_ change: (inout ClusterFacts) throws -> Void) throws -> ClusterSurvey {
    var facts = try ClusterSurveyTests.good
    try change(&facts)
    return ClusterSurvey(facts)
  }

  func problems(_ change: (inout PlatformChoices) -> Void = { _ in }) -> [InstallProblem] {
    problems(storageClass: nil, dns: nil, choices: PlatformChoices(change))
  }

  func options(_ change: (inout PlatformChoices) -> Void = { _ in }) -> [String: String] {
    var choices = InstallChoices()
    (choices.cluster, choices.platform) = ("eu", PlatformChoices(change))
    return settings(choices, of: Release(version: "1", objects: [])).options
  }
}

extension PlatformChoices {
  init(_ change: (inout PlatformChoices) -> Void) {
    self.init()
    change(&self)
  }
}

extension KubernetesObject {
  static func named(_ name: String, _ members: [String: JSON?] = [:]) -> KubernetesObject {
    KubernetesObject(.configMaps, ObjectKey(name: name), members)
  }
}

extension ClusterFacts {
  mutating func setOnNodes(_ part: String, _ field: String, _ value: JSON) {
    for index in nodes.indices { nodes[index].json[part]?[field] = value }
  }
}

@Suite struct PlatformTests {
  @Test(
    arguments: [
      (Platform.k3s, "status", "nodeInfo", ["kubeletVersion": "v1.34.3+k3s1"]),
      (.rke2, "spec", "providerID", "rke2://n1"),
      (.kind, "spec", "providerID", "kind://docker/kind/n1"),
      (.talos, "status", "nodeInfo", ["osImage": "Talos (v1.11.0)"]),
      (.eks, "metadata", "labels", ["eks.amazonaws.com/nodegroup": "a"]),
      (.gke, "metadata", "labels", ["cloud.google.com/gke-nodepool": "a"]),
      (.aks, "metadata", "labels", ["kubernetes.azure.com/cluster": "a"]),
      // kubeadm on a cloud's machines.
      (.plain, "spec", "providerID", "gce://project/zone/n1"),
    ] as [(Platform, String, String, JSON)])
  func nodesShowThePlatform(_ platform: Platform, _ part: String, _ field: String, _ value: JSON)
    throws
  {
    #expect(try ClusterSurvey.good { $0.setOnNodes(part, field, value) }.platform == platform)
  }

  @Test func theVersionOrATypeShowsThePlatform() throws {
    #expect(
      try ClusterSurvey.good { $0.version["gitVersion"] = "v1.34.1-gke.100" }.platform == .gke)
    #expect(
      try ClusterSurvey.good { $0.customResources = [.named("dnses.operator.openshift.io")] }
        .platform == .openShift)
  }

  // MARK: - Nodes

  @Test(
    arguments: [
      ("Autopilot", "name", "gk3-shop-pool-1"),
      ("Fargate", "labels", ["eks.amazonaws.com/compute-type": "fargate"]),
      ("Windows", "labels", ["kubernetes.io/os": "windows"]),
      ("virtual", "labels", ["type": "virtual-kubelet"]),
    ] as [(String, String, JSON)])
  func oneNodeHasToRunGateways(_ word: String, _ field: String, _ value: JSON) throws {
    let all = try ClusterSurvey.good { $0.setOnNodes("metadata", field, value) }.problems()
    #expect(all.count == 1 && all[0].what.contains(word))
    let one = try ClusterSurvey.good { $0.nodes[0].json["metadata"]?[field] = value }
    #expect(one.problems().isEmpty)
  }

  @Test func autopilotWithoutNodesIsKnownByItsRefusal() throws {
    let survey = try ClusterSurvey.good {
      $0.nodes = []
      $0.admission.refusals[.gateways] = "[denied by autogke-disallow-privilege]"
    }
    #expect(survey.problems().map(\.fix) == ["Use a GKE Standard cluster."])
  }

  @Test(arguments: ["Talos (v1.11.0)", "Bottlerocket OS 1.40.0 (aws-k8s-1.34)"])
  func aNodeWithoutAShellTakesNoArchives(_ system: String) throws {
    let survey = try ClusterSurvey.good {
      $0.nodes[1].json["status"]?["nodeInfo"] = ["osImage": .string(system)]
    }
    #expect(survey.problems().isEmpty)
    #expect(survey.loadProblems.first?.what.contains("n2 runs \(system)") == true)
    #expect(try ClusterSurvey.good { _ in }.loadProblems.isEmpty)
  }

  // MARK: - Storage

  @Test(arguments: ["kubernetes.io/aws-ebs", "ebs.csi.aws.com"])
  func aClassNeedsItsDriver(_ provisioner: String) throws {
    var facts = try ClusterSurveyTests.good
    facts.storageClasses[0].json["provisioner"] = .string(provisioner)
    let without = ClusterSurvey(facts)
    #expect(!without.usesVolumes(storageClass: nil, isWanted: true) && without.problems().isEmpty)
    #expect(without.obstacleOfVolumes?.contains("ebs.csi.aws.com") == true)
    let named = without.problems(storageClass: "local", dns: nil)
    #expect(named.count == 1 && named[0].what.contains("ebs.csi.aws.com"))

    facts.storageDrivers = ["ebs.csi.aws.com"]
    #expect(ClusterSurvey(facts).usesVolumes(storageClass: nil, isWanted: true))
    #expect(ClusterSurvey(facts).problems(storageClass: "local", dns: nil).isEmpty)
  }

  @Test func aProvisionerWithoutCSIIsTakenToRun() throws {
    let survey = try ClusterSurvey.good {
      $0.storageClasses[0].json["provisioner"] = "rancher.io/local-path"
    }
    #expect(survey.usesVolumes(storageClass: nil, isWanted: true))
  }

  // MARK: - The data path

  private func ovn(viaHost: Bool) -> KubernetesObject {
    let gateway: JSON = ["gatewayConfig": ["routingViaHost": .bool(viaHost)]]
    return .named(
      "cluster",
      ["spec": ["defaultNetwork": ["type": "OVNKubernetes", "ovnKubernetesConfig": gateway]]])
  }

  @Test func ovnNeedsThePathOfGateways() throws {
    let byOperator = try ClusterSurvey.good { $0.networkOperator = ovn(viaHost: false) }
    let byNodes = try ClusterSurvey.good {
      $0.setOnNodes(
        "metadata", "annotations",
        ["k8s.ovn.org/l3-gateway-config": #"{"default":{"mode":"shared"}}"#])
    }
    for survey in [byOperator, byNodes] {
      #expect(survey.options()["STARLING_KUBERNETES_DATA_PATH"] == "gateways")
      #expect(survey.problems().isEmpty)
      #expect(
        survey.problems { $0.dataPath = .nodes }.first?.fix.contains("routingViaHost") == true)
    }
    let viaHost = try ClusterSurvey.good { $0.networkOperator = ovn(viaHost: true) }
    #expect(viaHost.dataPath(.init()) == .nodes)
    #expect(viaHost.dataPath(.init { $0.dataPath = .gateways }) == .gateways)
  }

  @Test func anInstalledPathStays() throws {
    var facts = try ClusterSurveyTests.good
    (facts.statefulSet, facts.networkOperator) = (.named("starling"), ovn(viaHost: false))
    #expect(ClusterSurvey(facts).dataPath(.init()) == .nodes)
    (facts.networkOperator, facts.options) = (nil, ["STARLING_KUBERNETES_DATA_PATH": "gateways"])
    let survey = ClusterSurvey(facts)
    #expect(survey.dataPath(.init()) == .gateways)
    #expect(survey.problems { $0.dataPath = .gateways }.isEmpty)
    #expect(survey.problems { $0.dataPath = .nodes }.first?.fix.contains("uninstall") == true)
  }

  // MARK: - CNI folders

  @Test func cniFoldersFollowTheUserTheAgentsAndThePlatform() throws {
    var facts = try ClusterSurveyTests.good
    #expect(ClusterSurvey(facts).cniFolders(.init()) == .standard)
    facts.version["gitVersion"] = "v1.34.3+k3s1"
    #expect(ClusterSurvey(facts).cniFolders(.init()).bin == "/var/lib/rancher/k3s/data/cni")
    facts.nodes[0].json["metadata"]?["annotations"] = [
      "k3s.io/node-args": #"["server","--flannel-backend","none"]"#
    ]
    #expect(ClusterSurvey(facts).cniFolders(.init()) == .standard)

    let agent: JSON = [
      "command": ["starling-node", "--cni-conf", "/a/conf", "--cni-bin", "/a/bin"]
    ]
    facts.agents = .named(
      "starling-node", ["spec": ["template": ["spec": ["containers": [agent]]]]])
    let folders = ClusterSurvey(facts).cniFolders(.init { $0.cniBinFolder = "/b/bin" })
    #expect(folders.conf == "/a/conf" && folders.bin == "/b/bin")
  }

  @Test func choicesThatNoClusterCouldTakeAreRefused() {
    for folder in ["", "opt/cni", "/", "/opt", "/usr/bin", "/var/lib", "/opt/../etc"] {
      #expect(PlatformChoices { $0.cniBinFolder = folder }.problem != nil, "\(folder)")
    }
    for name in ["", "kube-system/coredns", "a,b"] {
      #expect(PlatformChoices { $0.dnsConfigMap = name }.problem != nil, "\(name)")
    }
    for key in ["", "team=a", "a\"] || true || [\""] {
      #expect(PlatformChoices { $0.allowedAnnotations = [key] }.problem != nil, "\(key)")
    }
    let good = PlatformChoices {
      ($0.cniBinFolder, $0.dnsConfigMap) = ("/var/lib/cni/bin", "dns.main")
      $0.allowedAnnotations = ["example.com/team"]
    }
    #expect(good.problem == nil)
  }

  // MARK: - The types of the MCS API

  @Test func olderServiceTypesPassIfBothShareAVersion() throws {
    func problems(exports: String, imports: String?) throws -> [String] {
      try ClusterSurvey.good {
        $0.customResources = [("serviceexports", exports), ("serviceimports", imports)].compactMap {
          (name: String, version: String?) in
          version.map {
            .named(
              "\(name).multicluster.x-k8s.io",
              ["spec": ["versions": [["name": .string($0), "served": true]]]])
          }
        }
      }.problems().map(\.what)
    }
    #expect(try problems(exports: "v1alpha1", imports: "v1alpha1").isEmpty)
    #expect(try problems(exports: "v1alpha1", imports: nil).first?.contains("has only") == true)
    #expect(try problems(exports: "v1alpha1", imports: "v1beta1").first?.contains("share") == true)
  }
}
