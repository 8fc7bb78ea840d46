import Base
import Kubernetes
import Slices
import Testing

@testable import Diagnosis
@testable import Operator

@Suite struct ObjectDiagnosisTests {
  private var world = ClusterWorld()
  private let service: KubernetesObject

  init() throws {
    try world.apply("blue", "shop")
    world.label(["shop": "blue"])
    service = world.put(.services)
    world.put(.serviceExports)
    world.put(.serviceImports)
    world.export(from: "a", into: "blue", isReady: false)
    world.export(from: "b", into: "blue")
  }

  private func findings(_ reasons: [String]) -> [Finding] {
    var diagnosis = ObjectDiagnosis(world.objects, view: world.view, cluster: "a")
    diagnosis.warnings = reasons.map {
      .init(service, .services, isWarning: true, reason: $0, note: "the note")
    }
    return diagnosis.findings
  }

  private func explain(_ reasons: String..., name: String = "web.shop") -> [Explanation.Step] {
    var local = ClusterCondition(cluster: "a", zones: ["slice.local"], view: world.view)
    local.slices["blue"] = .init(lastChange: "", validity: (true, ""), membership: (true, ""))
    local.reachability["blue"] = Reachability(local: "a", reachable: ["b"])
    (local.services, local.findings) = (ClusterServices(world.objects), findings(reasons))
    local.services?.routes = { _ in
      ServiceRoutes(slice: "blue", ordinary: OrdinaryRoutes(delivery: .diverted))
    }
    return Explanation(name: name, in: local).steps
  }

  @Test func onlyMembersSeeTheDetailsOfAWarning() throws {
    let found = try #require(findings(["AnyReason"]).first)
    let shown = found.redacted(sharing: ["blue"], of: 2).attributed(to: "a")
    #expect(
      [shown.code, shown.object, shown.message, shown.command] == [
        "AnyReason", "service/shop/web", "the note", "",
      ])
    #expect(shown.severity == .warning && shown.advice == "")
    let hidden = found.redacted(sharing: ["red"], of: 2)
    #expect(
      hidden.code == "AnyReason" && !["shop", "note", "blue"].contains { "\(hidden)".contains($0) })
  }

  @Test func aWarningWithAFindingOfItsOwnIsNotRepeated() {
    #expect(
      findings([
        "NoService", "NotConsented", "SliceNotServed", "SpreadLimited", "PortConflict,TypeConflict",
      ]) == [])
  }

  @Test mutating func aStalledSliceIsReported() {
    world.put(.slices, "blue", status: ["conditions": [["type": "Ready", "status": "False"]]])
    #expect(world.findings().isEmpty)
    world.put(
      .slices, "blue",
      status: [
        "conditions": [
          ["type": "Stalled", "status": "True", "reason": "Drifted", "message": "why"]
        ]
      ])
    #expect(world.findings()["SliceStalled"]?.message == "Drifted: why")
  }

  @Test(arguments: [
    ("affinity", "local", 0), ("affinity", "Local", 1), ("aliases", "a,b", 0),
    ("aliases", "a, b", 1), ("front-door", "true", 1),
  ])
  mutating func anIgnoredAnnotationIsReported(name: String, value: String, count: Int) {
    world.put(.serviceExports, annotations: ["starling.dev/\(name)": value])
    #expect(findings([]).map(\.code) == Array(repeating: "AnnotationIgnored", count: count))
  }

  @Test(arguments: [([:], 1), (["app": "web"], 1), (["app": "db"], 0), (["tier": "a"], 0)])
  mutating func onlyAPolicyOfTheServersIsBlamed(labels: [String: String], count: Int) throws {
    let range = try #require(world.view.slices["blue"]?.network?.cidr)
    var objects = world.objects
    func put(_ type: ResourceType, _ name: String, _ spec: JSON) -> Int {
      let key = ObjectKey(namespace: type == .nodeNetworks ? "" : "shop", name: name)
      objects.put(KubernetesObject(type, key, ["spec": spec]), type)
      return ClusterServices(objects).closedPolicies(.init(namespace: "shop", name: "web"), range)
        .count
    }
    #expect(put(.services, "web", ["selector": ["app": "web"]]) == 0)
    // Without node agents, callers have no slice address.
    #expect(put(.networkPolicies, "closed", ["podSelector": ["matchLabels": .texts(labels)]]) == 0)
    #expect(put(.nodeNetworks, "n1", [:]) == count)
    let rule: JSON = ["from": [["ipBlock": ["cidr": .string("\(range)")]]]]
    #expect(put(.networkPolicies, "open", ["ingress": [rule]]) == 0)
  }

  @Test mutating func aFrontDoorSpansWithoutAnExport() {
    world.put(.services, "door", annotations: [ObjectNames.frontDoor: "true"])
    let entry = ClusterServices(world.objects).entry(ServiceName(namespace: "shop", name: "door"))
    #expect(entry.holder == .own(isExported: false, span: "true"))
  }

  @Test(arguments: [false, true]) mutating func explainChecksTheImportsAddress(isMissing: Bool) {
    var imported = world.put(.serviceImports)
    imported.json["spec"] = ["type": "ClusterSetIP", "ips": isMissing ? [] : ["10.96.0.7"]]
    world.objects.put(imported, .serviceImports)
    let steps = explain(name: "web.shop.svc.clusterset.local")
    #expect(
      steps.contains { $0.outcome == .failed && $0.detail.contains("no ClusterIP") } == isMissing)
  }

  @Test func explainSaysWhoGetsTheShares() {
    #expect(explain().last?.detail.hasPrefix("b 100%") == true)
    let steps = explain("OutsideClientsUnserved")
    #expect(steps.contains { $0.outcome == .warning && $0.detail == "the note" })
    #expect(steps.last?.detail.hasPrefix("for Pods of the slice: b 100%") == true)
  }

  @Test mutating func explainGivesNoSharesForAServiceThatDoesNotSpan() {
    let steps = explain("NotSpanning")
    #expect(
      steps.count { $0.detail == "the note" } == 1 && !steps.contains { $0.detail.contains("%") })
    world.put(.services, annotations: ["starling.dev/span": "false"])
    #expect(explain().last?.outcome == .failed && explain().last?.detail == "0 ready")
  }
}
