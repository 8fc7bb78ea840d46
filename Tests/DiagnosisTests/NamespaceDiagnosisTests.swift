import Base
import Diagnosis
import Kubernetes
import Slices
import Testing

@Suite struct NamespaceDiagnosisTests {
  private var world = ClusterWorld()

  init() throws {
    try world.apply("default", "*")
    world.label(["shop": "default"])
  }

  @Test func anExportWithoutItsServiceNeedsTheService() {
    #expect(world.findings().isEmpty)
    #expect(
      world.findings(refusingWeb: true)["ExportRefused"]?.advice.hasPrefix("Create the Service")
        == true)
  }

  @Test mutating func noCureMovesANamespaceWhoseSliceIsGone() {
    world.put(.services)
    world.label([:])
    #expect(
      world.findings(refusingWeb: true)["NamespaceUnlabelled"]?.command.hasSuffix("=default")
        == true)
    world.label(["shop": "gone"])
    let found = world.findings(refusingWeb: true)
    #expect(found.keys.sorted() == ["ExportRefused", "SliceMissing"])
    #expect(found.values.allSatisfy { $0.command == "" && $0.advice.hasPrefix("Apply the slice") })
    #expect(world.findings().keys.sorted() == ["SliceMissing"])

    var local = ClusterCondition(cluster: "a", zones: ["slice.local"], view: world.view)
    local.slices["default"] = .init(lastChange: "", validity: (true, ""), membership: (true, ""))
    let fixes = Explanation(name: "web.shop", in: local).steps.map(\.fix).joined()
    #expect(fixes.contains("Apply the slice") && !fixes.contains("slice=default"))
  }

  @Test mutating func noCureMovesANamespaceThatItsSliceHasDropped() throws {
    try world.apply("blue", "other")
    world.put(.services)
    world.label(["shop": "blue", "other": "blue"])
    #expect(world.findings(refusingWeb: true).keys.sorted() == ["ExportRefused"])
  }

  @Test(arguments: [
    ("kustomize.toolkit.fluxcd.io/name", "Flux"), ("helm.toolkit.fluxcd.io/name", "Flux"),
    ("argocd.argoproj.io/tracking-id", "Argo CD"),
  ])
  mutating func aDeployedNamespaceIsLabelledInGit(key: String, tool: String) throws {
    world.label([:])
    world.put(.namespaces, "shop", labels: [key: "apps"], annotations: [key: "apps"])
    let found = try #require(world.findings(refusingWeb: true)["NamespaceUnlabelled"])
    #expect(found.advice.contains("in Git: \(tool)") && found.command == "")
    #expect(found.message.hasSuffix("starling.dev/slice=default"))
  }

  @Test(arguments: [
    (["kubectl-label"], "Override", 2), (["kubectl-label"], "Merge", 0),
    (["kustomize-controller"], "", 0),
    (["kubectl-label", "kustomize-controller"], "", 0),
  ])
  func aLabelThatFluxWillRemoveIsReported(managers: [String], policy: String, count: Int) {
    let fields: JSON = [
      "f:metadata": [
        "f:labels": [
          "f:starling.dev/slice": .empty, "f:stand-in.starling.dev/db": .empty, "f:team": .empty,
        ]
      ]
    ]
    let entries = managers.map { manager -> JSON in
      ["manager": .string(manager), "fieldsV1": fields]
    }
    let metadata: JSON = [
      "annotations": .texts(["kustomize.toolkit.fluxcd.io/ssa": policy]),
      "labels": .texts([
        "starling.dev/slice": "blue", "stand-in.starling.dev/db": "false", "team": "x",
      ]),
      "managedFields": .array(entries),
    ]
    var probes = ClusterProbes()
    probes.fluxNamespaces = [["metadata": metadata]]
    #expect(probes.findings.map(\.code) == Array(repeating: "LabelNotInGit", count: count))
  }

  @Test mutating func aNameOfTwoSlicesIsReportedUnlessANamespaceSettlesIt() throws {
    try world.apply("blue", "shop", inB: "other")
    world.label(["shop": "blue"])
    world.export(from: "a", into: "blue", aliases: ["store"])
    world.export(from: "b", into: "default")
    #expect(world.findings().isEmpty)
    world.export(from: "b", into: "default", aliases: ["store"])
    #expect(world.findings()["NameAmbiguous"]?.object == "alias/store")
    world.label([:])
    #expect(world.findings()["NameAmbiguous"]?.object == "service/shop/web")
  }

  @Test mutating func aNameThatASliceOfAllNamespacesHidesIsReported() throws {
    try world.apply("blue", "other", inB: "shop")
    world.export(from: "b", into: "blue")
    #expect(world.findings()["NameAmbiguous"] == nil)
    world.label(["other": "blue"])
    #expect(world.findings()["NameAmbiguous"]?.object == "service/shop/web")
  }

  @Test mutating func explainNamesTheSliceThatHidesAName() throws {
    try world.apply("blue", "other", inB: "shop")
    world.export(from: "b", into: "blue")
    var local = ClusterCondition(cluster: "a", zones: ["slice.local"], view: world.view)
    local.services = ClusterServices(world.objects)
    func isHidden(_ name: String) -> Bool {
      Explanation(name: name, in: local).steps.contains {
        $0.detail.contains("belongs to slice default")
      }
    }
    #expect(isHidden("web.shop.svc.slice.local") && !isHidden("web.shop.blue.slice.local"))
  }

  @Test mutating func aSliceWithoutItsReverseZonesIsReported() throws {
    try world.apply("blue", "one", length: 17)
    #expect(world.findings()["LimitReached"] == nil)
    try world.apply("red", "two", length: 17)
    #expect(world.findings()["LimitReached"]?.object == "slice/red")
  }
}
