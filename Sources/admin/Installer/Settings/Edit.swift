internal import Base
public import Kubernetes

/// A field of one of Starling's objects that an admin has changed, added or removed.
public struct Edit: Hashable, Sendable, CustomStringConvertible {
  public let id: ObjectID
  let path: FieldPath
  /// `nil` if the field was removed.
  let value: JSON?

  public var description: String { "\(path) of the \(id.type.kind) \(id.key.name)" }

  /// Whether the field has to fit the release's programs, so that neither of two changes can simply win.
  var isGuarded: Bool {
    let guarded: Set = [
      "rules", "subjects", "selector", "image", "command", "args", "env", "volumes", "volumeMounts",
    ]
    let isPolicy = [.admissionPolicies, .admissionBindings].contains(id.type)
    return path.names.first != "metadata" && (isPolicy || !guarded.isDisjoint(with: path.names))
  }

  /// Whether the field describes the site: its value stays right in every release.
  var isOfSite: Bool {
    let names = path.names
    let ofSite: Set = [
      "annotations", "resources", "nodeSelector", "affinity", "tolerations",
      "topologySpreadConstraints", "priorityClassName", "imagePullSecrets",
    ]
    return switch id.type {
    case .configMaps: names.first == "data"
    case .services:
      !names.contains { ["selector", "ports"].contains($0) || $0.hasPrefix("clusterIP") }
    default: !isGuarded && !ofSite.isDisjoint(with: names)
    }
  }
}

extension Edit {
  init?(json: JSON) {
    guard let type = ResourceType.installed.first(where: { json["kind"] == .string($0.kind) }),
      let name = json["name"]?.string, let path = FieldPath(json: json["path"])
    else { return nil }
    let key = ObjectKey(namespace: json["namespace"]?.string ?? "", name: name)
    self.init(id: ObjectID(type, key), path: path, value: json["value"])
  }

  var json: JSON {
    .object([
      "kind": .string(id.type.kind), "namespace": .string(id.key.namespace),
      "name": .string(id.key.name), "path": path.json, "value": value,
    ])
  }
}

/// Finds an admin's edits in one object.
struct EditSearch {
  private let id: ObjectID
  private let live: KubernetesObject
  /// The object without edits, as the settings of the cluster give it.
  private let wanted: JSON
  private let base: JSON?
  private let owners: FieldOwners
  private let isOtherRelease: Bool

  init(_ live: InstallObject, wanted: KubernetesObject, isOtherRelease: Bool) {
    self.isOtherRelease = isOtherRelease
    (id, self.live, self.wanted) = (live.id, live.object, wanted.json)
    base = live.base?.object.json
    owners = FieldOwners(live.object)
  }

  /// Returns the edits, of which none is inside another.
  ///
  /// - Parameter stored: those that an earlier plan has kept. Each ends when its field changes.
  func edits(besides stored: [Edit]) -> [Edit] {
    let found = (resources + changes).filter { !isFormerDefault($0) }
    let all = stored.filter { $0 == edit($0.path) } + found + removals
    var out: [Edit] = []
    for edit in all.sorted(by: { $0.path.description < $1.path.description })
    where !out.contains(where: { edit.path.isWithin($0.path) }) {
      out.append(edit)
    }
    return out
  }

  /// Whether the field stays without the installer. An apply would make it an owner, and so keep the field when the admin's
  /// own manifest no longer has it.
  func isHeld(_ edit: Edit) -> Bool {
    edit.path.value(in: wanted) == nil && owners.ofOthers.contains { $0.path == edit.path }
  }

  private func edit(_ path: FieldPath) -> Edit {
    Edit(id: id, path: path, value: path.value(in: live.json))
  }

  /// The resources of the node agents in release 0.2.0, which left no `base` to compare with.
  private static let formerAgents: JSON = {
    let containers = [("agent", "100m", "128Mi"), ("feed", "20m", "256Mi")].map {
      name, cpu, memory -> JSON in
      let resources: JSON = [
        "requests": ["cpu": .string(cpu), "memory": "32Mi"], "limits": ["memory": .string(memory)],
      ]
      return ["name": .string(name), "resources": resources]
    }
    return ["spec": ["template": ["spec": ["containers": .array(containers)]]]]
  }()

  private func isFormerDefault(_ edit: Edit) -> Bool {
    base == nil && id == Release.agents && edit.value != nil
      && edit.value == edit.path.value(in: Self.formerAgents)
  }

  /// These count with any owner, because the rollback of release 0.2.0 takes them over.
  private var resources: [Edit] {
    let containers = FieldPath(members: "spec", "template", "spec", "containers")
    return (containers.value(in: wanted)?.array ?? []).compactMap { container in
      let item = containers + .item(.object(["name": container["name"]]))
      guard item.value(in: live.json) != nil else { return nil }
      let found = edit(item + .member("resources"))
      return found.value == found.path.value(in: base ?? wanted) ? nil : found
    }
  }

  private var changes: [Edit] {
    owners.ofOthers.compactMap { field in
      let found = edit(field.path)
      let name = field.path.names.last ?? ""
      guard let value = found.value, !name.hasPrefix("starling.dev/") else { return nil }
      guard let own = field.path.value(in: wanted) else {
        // An apply leaves additions alone. Those of people are recorded, for an object that gets lost.
        let isOfPerson = field.manager.hasPrefix("kubectl") && !name.hasPrefix("kubectl.")
        return found.isOfSite && isOfPerson ? found : nil
      }
      guard !isSame(value, own) else { return nil }
      if found.isOfSite { return found }
      guard value != base.flatMap(field.path.value) else { return nil }
      // Manifests that were applied by hand differ from ours also where the release has changed.
      let isTaken = !owners.ofInstaller.isEmpty && !owners.ofInstaller.contains(field.path)
      let isOfOverlay = !isOtherRelease && !own.fields(notIn: value).isEmpty
      return !field.isApplied || isTaken || isOfOverlay ? found : nil
    }
  }

  private var removals: [Edit] {
    (base?.fields(notIn: live.json) ?? []).map(edit).filter {
      $0.value == nil && $0.path.value(in: wanted) != nil
        && $0.path.names.last?.hasPrefix("starling.dev/") != true
    }
  }

  /// People and the installer write the same list in CEL with different spaces.
  private func isSame(_ one: JSON, _ other: JSON) -> Bool {
    guard id.type == .admissionPolicies else { return one == other }
    return one.description.filter { $0 != " " } == other.description.filter { $0 != " " }
  }
}

extension InstallObject {
  /// The annotation with the object as it was rendered, before edits. It changes with the object, so a run that was cut off
  /// leaves it right.
  static let baseKey = "starling.dev/rendered"

  /// The object as the installer last rendered it; `nil` if another tool or an older release has applied it.
  var base: InstallObject? {
    object.annotations[Self.baseKey].flatMap { try? JSON(parsing: $0) }
      .flatMap { InstallObject($0) }.flatMap { $0.id == id ? $0 : nil }
  }

  func applying(_ edits: [Edit]) -> InstallObject {
    var out = self
    for edit in edits where edit.id == id { edit.path.set(edit.value, in: &out.object.json) }
    return out
  }

  func annotated(_ key: String, _ value: String?) -> InstallObject {
    var out = self
    FieldPath(members: "metadata", "annotations", key)
      .set(value.map(JSON.string), in: &out.object.json)
    return out
  }
}
