import Base
import Kubernetes
import Testing

@testable import Installer

@Suite struct ExposureTests {
  private typealias Fixtures = ServiceFixtures
  private static let release = Release(
    version: "1", objects: [InstallObject(.services, Fixtures.manifest)])
  private static let aws = "service.beta.kubernetes.io/aws-load-balancer-"

  /// - Parameter installed: the Services of an install that has ended.
  private func cluster(_ provider: String = "", installed: KubernetesObject...) throws
    -> ClusterFacts
  {
    var facts = try ClusterSurveyTests.good
    facts.nodes[0].json["spec"]?["providerID"] = .string(provider)
    facts.services = installed
    if !installed.isEmpty { facts.options["STARLING_ADVERTISE"] = "172.30.0.1:30123" }
    return facts
  }

  private func exposure(
    _ facts: ClusterFacts, annotating edits: [String] = [],
    _ choose: (inout ExposureChoices) -> Void = { _ in }
  ) -> Exposure {
    var choices = ExposureChoices()
    choices.annotations = edits.compactMap { AnnotationEdit($0) }
    choose(&choices)
    return Exposure(facts, choices)
  }

  private func peers(_ exposure: Exposure) throws -> KubernetesObject {
    var settings = InstallSettings()
    settings.peerService = exposure.peerService(at: [])
    return Self.release.render(settings)[0].object
  }

  private func gateways(_ exposure: Exposure) -> KubernetesObject {
    var settings = InstallSettings()
    settings.gatewayService = exposure.gatewayService
    return Self.release.render(settings)[1].object
  }

  @Test(arguments: ["", "kind://docker/kind/n1", "k3s://n1", "azure:///subscriptions/s"])
  func mostPlatformsTakeTheManifestAsItIs(_ provider: String) throws {
    #expect(try peers(exposure(try cluster(provider))) == Fixtures.manifest)
  }

  @Test func googleGetsOnlyTCP() throws {
    let facts = try cluster("gce://project/zone/n1")
    let service = try peers(exposure(facts))
    #expect(Fixtures.protocols(service) == ["TCP"] && service.annotations.isEmpty)
    #expect(try peers(exposure(facts) { $0.protocols = .both }) == Fixtures.manifest)
  }

  @Test func bothControllersOfAWSMakePublicLoadBalancers() throws {
    let plan = exposure(try cluster("aws:///zone/i-1"))
    let (service, gateways) = (try peers(plan), self.gateways(plan))
    #expect(Fixtures.protocols(service) == ["TCP"])
    for annotations in [service.annotations, gateways.annotations] {
      #expect(annotations[Self.aws + "type"] == "nlb")
      #expect(annotations[Self.aws + "scheme"] == "internet-facing")
    }
    #expect(gateways.annotations[Self.aws + "healthcheck-port"] == "10256")
    #expect(service.annotations[Self.aws + "healthcheck-port"] == nil)
  }

  @Test(arguments: ["scheme=internal", "internal=true"])
  func eitherAnnotationKeepsBothControllersPrivate(_ edit: String) throws {
    let plan = exposure(try cluster("aws:///zone/i-1"), annotating: [Self.aws + edit])
    for service in [try peers(plan), self.gateways(plan)] {
      #expect(service.annotations[Self.aws + "scheme"] == "internal")
      #expect(service.annotations[Self.aws + "internal"] == "true")
    }
  }

  @Test func nodePortsNeedNothingOfACloud() throws {
    let plan = exposure(try cluster("aws:///zone/i-1")) { $0.serviceType = .nodePort }
    let service = try peers(plan)
    #expect(service.spec["type"] == "NodePort" && service.annotations.isEmpty)
    #expect(Fixtures.protocols(service) == ["UDP", "TCP"])
    #expect(!plan.awaitsBalancer && !plan.balancesGateways(peers: nil))
    let again = exposure(try cluster("aws:///zone/i-1", installed: Fixtures.live(service)))
    #expect(try peers(again).spec == Fixtures.live(service).spec)
  }

  @Test func aSecondInstallKeepsTheChoicesOfTheFirst() throws {
    let first = exposure(try cluster(), annotating: ["a=1", "b=2"]) {
      ($0.protocols, $0.loadBalancerClass) = (.tcp, "example.org/lb")
      $0.gatewayAnnotations = ["b-", "c=3"].compactMap { AnnotationEdit($0) }
    }
    var live = Fixtures.live(try peers(first), at: "203.0.113.1")
    live.json["metadata"]?["annotations"]?["of-a-controller"] = "x"
    let facts = try cluster(installed: live, Fixtures.live(self.gateways(first)))
    let again = try peers(exposure(facts))
    #expect(again.annotations == ["a": "1", "b": "2"] && again.spec == live.spec)
    #expect(self.gateways(exposure(facts)) == self.gateways(first))
    #expect(self.gateways(first).annotations == ["a": "1", "c": "3"])

    let changed = try peers(exposure(facts, annotating: ["a-"]) { $0.protocols = .both })
    #expect(changed.annotations == ["b": "2"])
    #expect(changed.spec["ports"]?.array?.map { $0["nodePort"] } == [30123, 30123])
    #expect(exposure(facts) { $0.loadBalancerClass = "example.org/lb" }.problems.isEmpty)
    #expect(exposure(facts) { $0.loadBalancerClass = "example.org/new" }.problems.count == 2)
  }

  @Test func defaultsRepairARefusedServiceAndLeaveOneThatWorks() throws {
    var facts = try cluster("aws:///zone/i-1")
    facts.services = [Fixtures.live()]
    let repaired = try peers(exposure(facts))
    #expect(Fixtures.protocols(repaired) == ["TCP"] && !repaired.annotations.isEmpty)
    facts.services = [Fixtures.live(at: "lb.example.org")]
    let kept = try peers(exposure(facts))
    #expect(Fixtures.protocols(kept) == ["UDP", "TCP"] && kept.annotations.isEmpty)
  }

  @Test func aRollbackKeepsThePeersService() throws {
    let first = exposure(try cluster("aws:///zone/i-1")) { $0.loadBalancerClass = "example.org/lb" }
    let applied = try peers(first)
    let facts = try cluster("aws:///zone/i-1", installed: Fixtures.live(applied))
    var release = Fixtures.manifest
    release.json["spec"]?["selector"] = ["app": "another release"]
    release.setAnnotations(["removed-since": "1"])
    let saved = Release(Revision([InstallObject(.services, release)]), beside: Self.release)
    let service = saved.render(InstallSettings(adopting: facts))[0].object
    #expect(service.annotations == applied.annotations && Fixtures.protocols(service) == ["TCP"])
    #expect(service.spec["loadBalancerClass"] == "example.org/lb")
    #expect(service.spec["selector"] == release.spec["selector"])
  }

  @Test func onlyAPoolThatAssignsAddressesPromisesALoadBalancer() throws {
    var facts = try cluster()
    func prospect() -> LoadBalancers.Prospect { exposure(facts).prospect(of: Fixtures.live()) }
    func pool(_ spec: JSON) -> KubernetesObject {
      KubernetesObject(.configMaps, ObjectKey(name: "pool"), ["spec": spec])
    }
    facts.customResources = [
      KubernetesObject(.customResources, ObjectKey(name: "ciliumloadbalancerippools.cilium.io"))
    ]
    #expect(prospect() == .unknown)
    facts.addressPools = [pool(["disabled": true]), pool(["autoAssign": false])]
    #expect(prospect() == .unknown)
    facts.addressPools.append(pool(.empty))
    #expect(prospect() == .likely)
  }

  @Test func nodePortsReplaceALoadBalancerOnlyOutsideOfCloudsAndWithoutAFlag() throws {
    var taken = Fixtures.live()
    taken.json["metadata"]?["finalizers"] = ["service.kubernetes.io/load-balancer-cleanup"]
    #expect(exposure(try cluster()).prospect(of: taken) == .likely)
    #expect(exposure(try cluster("gce://p/z/n1")).prospect(of: taken) == .required)
    #expect(
      exposure(try cluster()) { $0.serviceType = .loadBalancer }.prospect(of: taken) == .required)

    let fallenBack = try cluster(installed: Fixtures.live())
    #expect(exposure(try cluster()).awaitsBalancer && !exposure(fallenBack).awaitsBalancer)
    #expect(exposure(fallenBack) { $0.serviceType = .loadBalancer }.awaitsBalancer)
  }

  @Test func gatewaysGetALoadBalancerIfThePeersGotARealOne() throws {
    let (new, real) = (exposure(try cluster()), Fixtures.live(at: "203.0.113.1"))
    #expect(new.balancesGateways(peers: real))
    #expect(!new.balancesGateways(peers: real, isFixed: true))
    #expect(!new.balancesGateways(peers: Fixtures.live()))
    #expect(!new.balancesGateways(peers: Fixtures.live(at: "172.30.0.2")))
    #expect(!exposure(try cluster(installed: real)).balancesGateways(peers: real))

    let shared = try cluster(installed: real, self.gateways(new))
    #expect(exposure(shared).balancesGateways(peers: real))
    #expect(!exposure(shared) { $0.gatewayType = .nodePort }.balancesGateways(peers: real))
    #expect(
      exposure(try cluster()) { $0.gatewayType = .loadBalancer }.balancesGateways(peers: nil))
  }

  @Test func aDryRunPredictsTheGatewaysLoadBalancer() throws {
    var facts = try cluster()
    #expect(!exposure(facts).balancesGateways(peers: nil))
    for (address, isReal) in [("203.0.113.1", true), ("172.30.0.1", false)] {
      facts.services = [Fixtures.live(at: address)]
      facts.services[0].json["metadata"]?["name"] = "ingress"
      #expect(exposure(facts).balancesGateways(peers: nil) == isReal)
    }
  }

  @Test func eachGatewayHasItsOwnPortOfTheSharedService() throws {
    let service = self.gateways(exposure(try cluster()))
    let ports = try #require(service.spec["ports"]?.array)
    #expect(ports.count == 8 && service.spec["externalTrafficPolicy"] == "Cluster")
    #expect(
      ports[1] == ["name": "tunnel-1", "protocol": "UDP", "port": 7901, "targetPort": "tunnel-1"])
    // The peer deletes Services with these labels that it has not planned.
    #expect(service.labels["app.kubernetes.io/component"] == nil)
    #expect(service.labels["app.kubernetes.io/managed-by"] == nil)
  }

  @Test func anEditSetsOrRemovesOneAnnotation() {
    #expect(AnnotationEdit("example.org/tags=a=1,b=2-")?.value == "a=1,b=2-")
    #expect(AnnotationEdit("empty=")?.value == "")
    #expect(AnnotationEdit("a.b_c-").map { $0.key == "a.b_c" && $0.value == nil } == true)
    let long = String(repeating: "k", count: 64)
    for text in ["", "-", "key", "=1", "a/=1", "/a=1", "a/b/c=1", "a b=1", "ä=1", "\(long)=1"] {
      #expect(AnnotationEdit(text) == nil, "\(text)")
    }
  }
}
