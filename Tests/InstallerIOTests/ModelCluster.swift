import Base
import Kubernetes
import Testing

@testable import Installer
@testable import InstallerIO

/// An API server as far as plans depend on it: it keeps the owners of fields, and fills in defaults.
struct ModelCluster {
  private struct Entry {
    var json: JSON
    var installer: [FieldPath] = [] { didSet { installerFields = Self.fields(installer) } }
    var admin: [FieldPath] = []
    var installerFields = JSON.empty

    /// The paths in the format of `managedFields`.
    static func fields(_ paths: [FieldPath]) -> JSON {
      var fields = JSON.empty
      for path in paths {
        let steps = path.steps.map { step -> FieldPath.Step in
          switch step {
          case .member(let name): .member("f:\(name)")
          case .item(let key): .member("k:\(key)")
          }
        }
        FieldPath(steps: steps).set(.empty, in: &fields)
      }
      return fields
    }
  }

  struct Cut: Error {}

  let profile: Profile
  var facts: ClusterFacts
  private var entries: [ObjectID: Entry] = [:]
  /// The workloads whose template has changed, once for each change.
  var restarted: [ObjectID] = []
  /// The number of writes that succeed before the run is cut off.
  var writesLeft = Int.max
  /// The values of `writesLeft` after each step, and in the middle of those with several objects.
  var marks: Set<Int> = []

  static let release = (try? Release.embedded()) ?? Release(version: "", objects: [])

  init(_ profile: Profile) { (self.profile, facts) = (profile, profile.facts) }

  subscript(id: ObjectID) -> KubernetesObject? { entries[id].flatMap { KubernetesObject($0.json) } }

  var objects: [ObjectID: JSON] { entries.mapValues(\.json) }

  func value(_ id: ObjectID, _ path: String) -> JSON? {
    entries[id].flatMap { FieldPath(path)?.value(in: $0.json) }
  }

  var survey: ClusterSurvey {
    var facts = facts
    facts.setObjects(Self.release.ids.compactMap(live))
    facts.customResources += entries.keys.filter { $0.type == .customResources }.compactMap(live)
      .map(\.object)
    facts.saved = self[ObjectID(.secrets, Revision.secret)].flatMap { Revision(saved: $0) }
    return ClusterSurvey(facts)
  }

  private func live(_ id: ObjectID) -> InstallObject? {
    guard let entry = entries[id], var object = KubernetesObject(entry.json) else { return nil }
    let ofInstaller: JSON = [
      "manager": .string(Ownership.installer), "operation": "Apply",
      "fieldsV1": entry.installerFields,
    ]
    let ofAdmin: JSON = [
      "manager": "kubectl-edit", "operation": "Update", "fieldsV1": Entry.fields(entry.admin),
    ]
    object.json["metadata"]?["managedFields"] = [ofInstaller, ofAdmin]
    if let template = object.spec["template"], template != JSON.null {
      let count = object.spec["replicas"] ?? 2
      let ready = id.type == .statefulSets && !facts.isMember ? 0 : count
      object.json["status"] = [
        "desiredNumberScheduled": count, "updatedReplicas": count, "availableReplicas": ready,
        "readyReplicas": ready,
      ]
    }
    if object.spec["type"] == "LoadBalancer", let address = profile.balancer {
      object.json["status"] = ["loadBalancer": ["ingress": [["hostname": .string(address)]]]]
    }
    return InstallObject(id.type, object)
  }

  // MARK: - Writes

  /// Sets or removes a field, as `kubectl edit` does.
  mutating func edit(_ id: ObjectID, _ text: String, _ value: JSON?) {
    if let path = FieldPath(text) { edit(id, path, value) }
  }

  mutating func edit(_ id: ObjectID, _ path: FieldPath, _ value: JSON?) {
    guard var entry = entries[id] else { return }
    path.set(value, in: &entry.json)
    entry.installer.removeAll { $0.isWithin(path) }
    entry.admin = entry.admin.filter { !$0.isWithin(path) } + (value == nil ? [] : [path])
    entries[id] = entry
  }

  mutating func delete(where isGone: (ObjectID) -> Bool) {
    entries = entries.filter { !isGone($0.key) }
  }

  /// A forced server-side apply: it takes the fields that it changes, and leaves those that only the admin has.
  mutating func apply(_ item: InstallObject) {
    let old = entries[item.id]
    var entry = Entry(json: item.object.json)
    if item.type != .customResources { entry.installer = Self.leaves(of: entry.json) }
    for path in old?.admin ?? [] {
      let (own, theirs) = (path.value(in: entry.json), old.flatMap { path.value(in: $0.json) })
      guard own == nil || own == theirs else { continue }
      path.set(theirs, in: &entry.json)
      entry.admin.append(path)
    }
    Self.fillDefaults(&entry.json, item.type, replicas: old?.json.at("spec", "replicas"))
    if let before = old?.json.at("spec", "template"), before != entry.json.at("spec", "template") {
      restarted.append(item.id)
    }
    entries[item.id] = entry
  }

  private static func leaves(of json: JSON, at path: FieldPath = FieldPath()) -> [FieldPath] {
    let isAtomic =
      ["nodeSelector", "selector", "subjects", "volumeClaimTemplates"].contains(path.names.last)
      || (path.names.last == "variables" && json.array == nil)
    if !isAtomic, let members = json.members, !members.isEmpty {
      return members.flatMap { leaves(of: $0.value, at: path + .member($0.name)) }
    }
    guard !isAtomic, let items = json.array, items.allSatisfy({ $0["name"] != nil }) else {
      return [path]
    }
    return items.flatMap { leaves(of: $0, at: path + .item(.object(["name": $0["name"]]))) }
  }

  private static func fillDefaults(_ json: inout JSON, _ type: ResourceType, replicas: JSON?) {
    func each(_ path: String, _ name: String, _ value: JSON) {
      FieldPath(path)?.change(&json) { list in
        list = .array(
          (list.array ?? []).map { item in
            var item = item
            item[name] = item[name] ?? value
            return item
          })
      }
    }
    each("spec.template.spec.containers", "imagePullPolicy", "IfNotPresent")
    each("spec.volumeClaimTemplates", "status", ["phase": "Pending"])
    each("spec.matchConstraints.resourceRules", "scope", "*")
    if type == .services, json.at("spec", "type") != nil { each("spec.ports", "nodePort", 30123) }
    if [.statefulSets, .deployments].contains(type) { json["spec"]?["replicas"] = replicas ?? 1 }
  }

  // MARK: - Commands

  mutating func run(_ plan: InstallPlan) throws {
    try #require(plan.problems.isEmpty, "\(plan.problems)")
    for step in plan.steps {
      let before = writesLeft
      defer { marks.formUnion([writesLeft, writesLeft + (before - writesLeft) / 2]) }
      switch step {
      // Objects of one step are applied in any order.
      case .apply(let items): for item in items.reversed() { try write { $0.apply(item) } }
      case .delete(let id): try write { $0.entries[id] = nil }
      case .start(let id): try write { $0.entries[id]?.json["spec"]?["replicas"] = 1 }
      default: break
      }
    }
  }

  private mutating func write(_ change: (inout ModelCluster) -> Void) throws {
    guard writesLeft > 0 else { throw Cut() }
    writesLeft -= 1
    change(&self)
  }

  func installPlan(
    _ stage: InstallChoices.Stage = .start, of release: Release = release, force: Bool = false,
    _ choose: (inout InstallChoices) -> Void = { _ in }
  ) -> InstallPlan {
    var choices = InstallChoices()
    (choices.cluster, choices.stage) = ("eu", stage)
    choose(&choices)
    return InstallPlan(installing: release, choices, in: survey, force: force)
  }

  /// Both plans of `starling install`, and then the admission.
  mutating func install(
    _ release: Release = release, _ choose: (inout InstallChoices) -> Void = { _ in }
  ) throws {
    for stage in [InstallChoices.Stage.start, .exposed] {
      try run(installPlan(stage, of: release, choose))
    }
    facts.isMember = true
  }

  func upgradePlan(to release: Release = release, tag: String? = "next", force: Bool = false)
    -> InstallPlan
  {
    InstallPlan(upgradingTo: release, ImageChoice(tag: tag), in: survey, force: force)
  }

  func rollbackPlan() throws -> InstallPlan {
    let survey = survey
    return InstallPlan(restoring: try #require(survey.facts.saved), from: Self.release, in: survey)
  }

  /// Makes the objects those of an installer that stored no settings and no rendered objects.
  mutating func forgetRecords() {
    for key in [InstallObject.baseKey, InstallSettings.key] {
      let path = FieldPath(members: "metadata", "annotations", key)
      for id in entries.keys {
        guard var entry = entries[id] else { continue }
        path.set(nil, in: &entry.json)
        entry.installer.removeAll { $0 == path }
        entries[id] = entry
      }
    }
  }
}
