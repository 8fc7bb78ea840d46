import Base
import Installer
import Kubernetes
import Testing

@Suite struct LaptopTests {
  private static func survey(ofNodesWith info: JSON) throws -> ClusterSurvey {
    try ClusterSurvey.good { $0.setOnNodes("status", "nodeInfo", info) }
  }

  private static func script(forRuntime runtime: String) -> String? {
    let info: JSON = ["containerRuntimeVersion": .string(runtime)]
    let node = KubernetesObject.named("n1", ["status": ["nodeInfo": info]])
    return ImageLoaderPod.command(on: node).last
  }

  @Test func minikubeIsKnownByItsLabels() throws {
    let survey = try ClusterSurvey.good {
      $0.setOnNodes("metadata", "labels", ["minikube.k8s.io/name": "eu"])
    }
    #expect(survey.platform == .minikube)
    #expect(survey.dataPath(PlatformChoices()) == .nodes)
  }

  @Test func k3dIsK3s() throws {
    let info: JSON = ["osImage": "K3s v1.34.3+k3s1", "kubeletVersion": "v1.34.3+k3s1"]
    #expect(try Self.survey(ofNodesWith: info).platform == .k3s)
  }

  @Test func dockerDesktopGetsNoNodeAgents() throws {
    let survey = try Self.survey(ofNodesWith: ["osImage": "Docker Desktop"])
    #expect(survey.platform == .dockerDesktop)
    #expect(survey.obstacleOfNodes?.contains("shared mount") == true)
    #expect(survey.dataPath(PlatformChoices()) == .gateways)
  }

  @Test func dockerDesktopGetsNodePorts() throws {
    var facts = try ClusterSurveyTests.good
    #expect(Exposure(facts, ExposureChoices()).awaitsBalancer)
    facts.setOnNodes("status", "nodeInfo", ["osImage": "Docker Desktop"])
    #expect(!Exposure(facts, ExposureChoices()).awaitsBalancer)
  }

  /// Its nodes are containers of kind's image, which shares its mounts.
  @Test func dockerDesktopWithTheProvisionerKindIsKind() throws {
    let survey = try ClusterSurvey.good {
      $0.setOnNodes("spec", "providerID", "kind://docker/desktop/desktop-control-plane")
    }
    #expect(survey.platform == .kind)
    #expect(survey.dataPath(PlatformChoices()) == .nodes)
  }

  @Test func dockerLoadsImagesWhereItIsTheRuntime() {
    #expect(Self.script(forRuntime: "docker://28.5.1")?.hasPrefix("(exec docker load)") == true)
  }

  @Test(arguments: ["containerd://2.1.5-k3s1", "cri-o://1.34.0", ""])
  func otherRuntimesTryTheSocketOfK3sBeforeItsProgram(_ runtime: String) throws {
    let script = try #require(Self.script(forRuntime: runtime))
    let lines = script.split(separator: "\n").map { String($0) }
    let socket = try #require(lines.firstIndex { $0.contains("exec ctr --address") })
    let program = try #require(lines.firstIndex { $0.contains("exec k3s ctr") })
    #expect(socket < program)
    #expect(!script.contains("docker"))
  }
}
