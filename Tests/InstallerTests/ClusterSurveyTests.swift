import Base
import Installer
import Kubernetes
import Operator
import Testing

@Suite struct ClusterSurveyTests {
  /// A cluster in which nothing is missing.
  static var good: ClusterFacts {
    get throws {
      var facts = ClusterFacts()
      facts.version = ["major": "1", "minor": "34+", "gitVersion": "v1.34.3"]
      facts.nodes = try (1...2).map { number in
        try object(
          """
          {"metadata": {"name": "n\(number)"}, "spec": {"podCIDRs": ["10.244.\(number).0/24"]},
           "status": {"addresses": [{"type": "InternalIP", "address": "172.30.0.\(number)"}],
                      "conditions": [{"type": "Ready", "status": "True"}]}}
          """)
      }
      facts.storageClasses = [
        try object(
          """
          {"metadata": {"name": "local",
            "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}
          """)
      ]
      facts.configMaps = [
        try object(#"{"metadata": {"name": "coredns"}, "data": {"Corefile": ".:53 {\n}\n"}}"#)
      ]
      facts.serviceRanges = ["10.96.0.0/16"]
      return facts
    }
  }

  static func object(_ text: String) throws -> KubernetesObject {
    try #require(KubernetesObject(try JSON(parsing: text)))
  }

  private func problems(_ change: (inout ClusterFacts) throws -> Void) throws -> [InstallProblem] {
    var facts = try Self.good
    try change(&facts)
    return ClusterSurvey(facts).problems(storageClass: nil, dns: nil)
  }

  @Test func aClusterInventoryIsNotTheServicesAPI() throws {
    var facts = try Self.good
    facts.customResources = [
      try Self.object(
        #"{"metadata": {"name": "clusterprofiles.multicluster.x-k8s.io"}, "spec": {"group": "multicluster.x-k8s.io"}}"#
      )
    ]
    #expect(ClusterSurvey(facts).needsServiceTypes)
  }

  // MARK: - What has to be put right

  @Test func aGoodClusterHasNoProblem() throws {
    #expect(try problems { _ in }.isEmpty)
  }

  @Test func eachThingThatIsMissingIsNamedWithWhatToDo() throws {
    let cases: [(String, (inout ClusterFacts) throws -> Void)] = [
      (
        "Kubernetes v1.29.9",
        { $0.version = ["major": "1", "minor": "29", "gitVersion": "v1.29.9"] }
      ),
      ("Kubernetes unknown", { $0.version = .null }),
      ("create clusterroles", { $0.missingRights = ["create clusterroles"] }),
      ("CoreDNS", { $0.configMaps = [] }),
      ("node", { $0.nodes = [] }),
      (
        "Submariner",
        {
          $0.customResources = [
            try Self.object(#"{"metadata": {"name": "servicediscoveries.submariner.io"}}"#)
          ]
        }
      ),
      (
        "serves none of the versions",
        {
          $0.customResources = [
            try Self.object(
              """
              {"metadata": {"name": "serviceexports.multicluster.x-k8s.io"},
               "spec": {"group": "multicluster.x-k8s.io", "versions": [{"name": "v1", "served": true}]}}
              """)
          ]
        }
      ),
      (
        "being deleted",
        {
          $0.namespace = try Self.object(
            #"{"metadata": {"name": "starling-system", "deletionTimestamp": "2026-01-01T00:00:00Z"}}"#
          )
        }
      ),
      (
        "Helm",
        {
          $0.statefulSet = try Self.object(
            """
            {"metadata": {"name": "starling", "annotations": {"meta.helm.sh/release-name": "starling"}}}
            """)
        }
      ),
    ]
    for (word, change) in cases {
      let found = try problems(change)
      #expect(found.count == 1 && found[0].what.contains(word), "\(word): \(found)")
      #expect(found.allSatisfy { !$0.fix.isEmpty })
    }
  }

  @Test func aNamedStorageClassHasToBeThere() throws {
    let survey = ClusterSurvey(try Self.good)
    #expect(survey.problems(storageClass: "local", dns: nil).isEmpty)
    #expect(survey.problems(storageClass: "fast", dns: nil).first?.fix.contains("local") == true)
    // A peer that has its volume needs no class.
    var facts = try Self.good
    (facts.hasVolume, facts.storageClasses) = (true, [])
    #expect(ClusterSurvey(facts).problems(storageClass: nil, dns: nil).isEmpty)
  }

  // MARK: - What is found out

  @Test func rangesComeFromTheNodes() throws {
    let survey = ClusterSurvey(try Self.good)
    // A node that comes later has the next range.
    #expect(survey.podRanges.map(\.description) == ["10.244.0.0/16"])
    #expect(survey.nodeRanges.map(\.description) == ["172.30.0.0/24"])
    #expect(survey.serviceRanges.map(\.description) == ["10.96.0.0/16"])
  }

  @Test func withoutThemPodsSayIt() throws {
    var facts = try Self.good
    for index in facts.nodes.indices { facts.nodes[index].json["spec"] = .empty }
    facts.pods = [
      try Self.object(
        #"{"metadata": {"name": "a"}, "status": {"podIPs": [{"ip": "10.9.7.4"}, {"ip": "fd00::5"}]}}"#
      ),
      try Self.object(
        #"{"metadata": {"name": "b"}, "spec": {"hostNetwork": true}, "status": {"podIPs": [{"ip": "172.30.0.1"}]}}"#
      ),
    ]
    #expect(ClusterSurvey(facts).podRanges.map(\.description) == ["10.9.0.0/16", "fd00::/56"])
    // Nodes in the same network: the range stays beside them.
    facts.pods = [
      try Self.object(#"{"metadata": {"name": "a"}, "status": {"podIPs": [{"ip": "172.30.9.4"}]}}"#)
    ]
    #expect(ClusterSurvey(facts).podRanges.map(\.description) == ["172.30.9.0/24"])
  }

  @Test func theDNSAdapterFollowsFromTheConfigMaps() throws {
    var facts = try Self.good
    #expect(ClusterSurvey(facts).adapter == .coredns)
    facts.configMaps.append(try Self.object(#"{"metadata": {"name": "coredns-custom"}}"#))
    #expect(ClusterSurvey(facts).adapter == .custom)
    facts.configMaps = []
    #expect(ClusterSurvey(facts).adapter == nil)
  }

  @Test func optionsAreThoseOfThePeer() throws {
    var choices = InstallChoices()
    (choices.cluster, choices.addresses) = ("eu", ["203.0.113.1:7946"])
    let settings = ClusterSurvey(try Self.good).settings(
      choices, of: Release(version: "1", objects: []))
    #expect(
      settings.options == [
        "STARLING_CLUSTER": "eu", "STARLING_ADVERTISE": "203.0.113.1:7946",
        "STARLING_KUBERNETES_DNS_ADAPTER": "coredns", "STARLING_RANGES_PODS": "10.244.0.0/16",
        "STARLING_RANGES_SERVICES": "10.96.0.0/16", "STARLING_RANGES_NODES": "172.30.0.0/24",
      ])
  }

  @Test(arguments: [
    ("eu", "eu"), ("kind-eu", "kind-eu"), ("admin@Prod_1", "admin-prod-1"),
    ("arn:aws:eks:eu-1:1234:cluster/shop", "shop"),
    ("gke_project_europe-west1_shop", "gke-project-europe-west1-shop"),
    ("///", ""), ("", ""),
  ])
  func aContextNamesItsCluster(_ context: String, _ name: String) {
    #expect(ClusterName.suggested(for: context) == name)
  }
}
