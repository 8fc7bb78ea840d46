import Base
import Installer
import Kubernetes
import Operator
import Testing

@Suite struct UpgradeTests {
  private func peers(_ image: String) -> InstallObject {
    let container: JSON = [
      "name": "peer", "image": .string(image), "resources": ["limits": ["memory": "512Mi"]],
    ]
    let spec: JSON = [
      "replicas": 2, "template": ["spec": ["containers": [container]]],
      "volumeClaimTemplates": [["spec": ["storageClassName": "fast"]]],
    ]
    var object = KubernetesObject(
      .statefulSets, ObjectKey(namespace: "n", name: "starling"), ["spec": spec])
    object.json["metadata"]?["resourceVersion"] = "7"
    return InstallObject(.statefulSets, object)
  }

  private func report(_ state: TunnelState, loss: Int64 = 0) -> SliceGatewayReport {
    var tunnel = TunnelReport(remote: "us", replica: "0", state: state)
    tunnel.figures[.lossPermille] = loss
    return SliceGatewayReport(slice: "blue", gateway: "0", pod: "p", tunnels: [tunnel])
  }

  @Test func aSavedRevisionHasNeitherKeysNorReplicas() throws {
    let keys = KubernetesObject(.secrets, ObjectKey(namespace: "n", name: "starling-identity"))
    let live = Revision(live: [
      peers("r.example:5000/team/starling:1"), InstallObject(.secrets, keys),
    ])
    let read = try #require(Revision(saved: live.saved.object))
    #expect(read.objects.map(\.type) == [.statefulSets])
    #expect(read.objects[0].object.spec["replicas"] == nil)
    #expect(read.objects[0].object.resourceVersion.isEmpty)
    #expect(read.image == "r.example:5000/team/starling:1")
    #expect(Revision(saved: keys) == nil)
  }

  @Test func theStandbyOfANewerReleaseMarksAnInterruptedUpgrade() throws {
    let template: JSON = ["spec": ["containers": [["image": "starling:2"]]]]
    let names = InstallObject(
      .deployments, KubernetesObject(.deployments, PeerSet.names, ["spec": ["template": template]]))
    #expect(Revision([names, peers("starling:1")]).isMixed)
    #expect(!Revision([peers("starling:1")]).sharesAddress)
    let read = try #require(Revision(saved: Revision([names, peers("starling:2")]).saved.object))
    #expect(read.sharesAddress && !read.isMixed && read.image == "starling:2")
  }

  @Test func aStatusOfTheOldTemplateIsNotARollout() {
    var set = peers("starling:2").object
    set.json["metadata"]?["generation"] = 2
    set.json["status"] = ["observedGeneration": 1, "updatedReplicas": 2, "availableReplicas": 2]
    #expect(!set.isRolledOut)
    set.json["status"]?["observedGeneration"] = 2
    #expect(set.isRolledOut)
    set.json["status"]?["availableReplicas"] = 1
    #expect(!set.isRolledOut)
  }

  @Test func releasesDifferByOneMinorVersion() {
    #expect(VersionSkew.allows("0.1.0", "0.2.7") && VersionSkew.allows("0.3.0", "0.2.0"))
    for version in ["0.5.0", "1.2.0", "", "next", "0.-9223372036854775808"] {
      #expect(!VersionSkew.allows(version, "0.2.0"))
    }
  }

  @Test func theFirstFourReleasesWorkTogether() {
    for earlier in ["0.1.0", "0.2.0", "0.3.1"] {
      #expect(VersionSkew.allows(earlier, "0.4.0") && VersionSkew.allows("0.4.0", earlier))
    }
    #expect(VersionSkew.allows("0.1.0", "0.3.0") && VersionSkew.allows("0.5.0", "0.4.0"))
    #expect(!VersionSkew.allows("0.5.0", "0.3.0") && !VersionSkew.allows("1.1.0", "1.3.0"))
  }

  @Test func installRecommendsNoUpgradeToAnEarlierRelease() {
    func fix(_ running: String) -> String? {
      VersionSkew.installProblem(running: running, own: "0.3.0", context: "eu")?.fix
    }
    #expect(fix("0.3.0") == nil)
    for earlier in ["0.1.0", "0.2.0"] {
      #expect(fix(earlier)?.hasSuffix("starling upgrade --context eu") == true)
    }
    for later in ["0.3.1", "0.10.0", "1.0.0"] {
      #expect(fix(later) == "This is 0.3.0. Use the starling of that release.")
    }
  }

  @Test func onlyLastingLossStopsAnUpgrade() {
    var detector = LossDetector(before: [report(.established)])
    #expect(detector.lost(in: [], at: .seconds(0)).isEmpty)
    #expect(
      detector.lost(in: [report(.connecting), report(.established)], at: .seconds(20)).isEmpty)
    #expect(detector.lost(in: [report(.unreachable)], at: .seconds(40)).isEmpty)
    #expect(
      detector.lost(in: [report(.established, loss: 500)], at: .seconds(71)) == ["us in blue"])
    #expect(LossDetector(before: [report(.unreachable)]).missing(in: []).isEmpty)
  }
}
