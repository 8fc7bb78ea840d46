import Base
import Installer
import Kubernetes
import Testing

/// Dry runs, and the manifests that follow from them. `test_preflight.py` has both with the real manifests.
@Suite struct AdaptationTests {
  private static let documents = """
    [{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "starling", "namespace": "starling-system"},
      "spec": {"template": {"spec": {"serviceAccountName": "starling", "containers": [
        {"name": "peer", "image": "starling", "env": [{"name": "IMAGE", "value": "starling:1"}]}]}}}},
     {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "starling-node", "namespace": "starling-system"},
      "spec": {"template": {"spec": {"containers": [{"name": "agent", "image": "starling-node"}]}}}},
     {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
      "metadata": {"name": "starling-peer-services"},
      "spec": {"variables": [{"name": "allowedKeys", "expression": "[\\"neg\\"]"}]}},
     {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy",
      "metadata": {"name": "starling-peer-gateways"},
      "spec": {"variables": [{"name": "allowedKeys", "expression": "[]"}, {"name": "image", "expression": "'starling:1'"}]}}]
    """
  private static let denial =
    "pods is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no"

  private let set: Release

  init() throws {
    let images = ["starling", "starling-node"].map { name -> JSON in
      ["name": .string(name), "newTag": "1"]
    }
    let manifests = try ManifestSet(
      kustomization: ["resources": ["all"], "images": .array(images)],
      files: ["all": try JSON(parsing: Self.documents).array ?? []])
    set = Release(version: "1", objects: manifests.objects)
  }

  /// Returns the survey of a cluster whose admission is `admit`.
  private func survey(_ admit: (inout KubernetesObject) throws(APIFailure) -> Void) throws
    -> ClusterSurvey
  {
    var facts = try ClusterSurveyTests.good
    facts.admission.namespace = "default"
    for trial in AdmissionTrial.all(of: set, in: "default", ClusterSurvey(facts)) {
      var object = trial.item.object
      do throws(APIFailure) {
        try admit(&object)
        facts.admission.record(trial, .success(object))
      } catch {
        facts.admission.record(trial, .failure(error))
      }
    }
    return ClusterSurvey(facts)
  }

  private func refusing(_ prefix: String, _ message: String = denial) throws -> ClusterSurvey {
    try survey { object throws(APIFailure) in
      if object.name.hasPrefix(prefix) { throw APIFailure(code: 403, message: message) }
    }
  }

  private func adapted(_ survey: ClusterSurvey, _ choices: PlatformChoices = .init())
    -> [KubernetesObject]
  {
    var flags = InstallChoices()
    flags.platform = choices
    return set.render(survey.settings(flags, of: set)).filter { $0.type != .configMaps }.map(
      \.object)
  }

  private func expressions(_ policy: KubernetesObject) -> [String] {
    (policy.spec["variables"]?.array ?? []).compactMap { $0["expression"]?.string }
  }

  @Test func aPlainClusterGetsTheManifestsAsTheyAre() throws {
    let plain = try survey { _ in }
    #expect(adapted(plain) == set.objects.map(\.object) && plain.adaptations(.init()).isEmpty)
  }

  @Test func refusedAgentsLeadToThePathOfGateways() throws {
    let survey = try refusing("starling-node")
    #expect(survey.problems().isEmpty)
    #expect(!adapted(survey).contains { $0.name == "starling-node" })
    #expect(survey.adaptations(.init()).first?.contains(Self.denial) == true)
    #expect(survey.problems { $0.dataPath = .nodes }.first?.what.contains("node agents") == true)
  }

  @Test(arguments: [denial, "admission webhook \"w\" denied the request: no"])
  func refusedGatewaysStopTheInstall(_ message: String) throws {
    let problems = try refusing("starling-gateway", message).problems()
    #expect(problems.count == 1 && problems[0].what.contains(message))
    #expect(problems.first?.fix.contains("create that namespace") == true)
  }

  @Test(arguments: [
    "pods is forbidden: violates PodSecurity \"baseline:latest\"",
    "pods is forbidden: insufficient quota to match these scopes",
    "admission webhook \"w\" does not support dry run",
  ])
  func otherFailuresOfADryRunStopNothing(_ message: String) throws {
    let survey = try refusing("starling", message)
    #expect(survey.problems().isEmpty && survey.dataPath(.init()) == .nodes)
  }

  @Test func aPodIsTriedAgainWithoutAMissingAccount() throws {
    let trials = AdmissionTrial.all(of: set, in: "default", try survey { _ in })
    let pod = try #require(trials.first { $0.part == .peers && $0.item.type == .pods })
    let failure = APIFailure(code: 403, message: "error looking up service account default/x")
    let next = try #require(pod.retry(after: failure))
    #expect(next.item.object.spec["serviceAccountName"] == nil && next.retry(after: failure) == nil)
  }

  @Test func keysOfWebhooksAndOfTheUserAreAllowedAndStay() throws {
    let hooked = try survey { object in
      object.json["metadata"]?["annotations"] = ["hook/a": "1"]
      object.json["spec"]?["template"]?["metadata"]?["labels"]?["hook/b"] = "1"
    }
    let objects = adapted(hooked, .init { $0.allowedAnnotations = ["user/c"] })
    #expect(expressions(objects[2]) == [#"["neg","hook/a","user/c"]"#])
    #expect(expressions(objects[3])[0] == #"["hook/b","user/c"]"#)
    #expect(adapted(try ClusterSurvey.good { $0.policies = Array(objects[2...]) }) == objects)
  }

  @Test func aRewrittenImageStandsEverywhere() throws {
    let hooked = try survey { object in
      let containers = object.containers.map { container in
        var container = container
        container["image"] = .string("mirror/\(container["image"]?.string ?? "")")
        return container
      }
      object.json["spec"]?["template"]?["spec"]?["containers"] = .array(containers)
    }
    let objects = adapted(hooked)
    #expect(objects.flatMap(\.images) == ["mirror/starling:1", "mirror/starling-node:1"])
    #expect(objects[0].containers[0]["env"] == [["name": "IMAGE", "value": "mirror/starling:1"]])
    #expect(expressions(objects[3])[1] == "'mirror/starling:1'")
  }
}
