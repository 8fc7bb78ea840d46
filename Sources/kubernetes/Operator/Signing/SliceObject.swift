internal import Base
public import Kubernetes
internal import Replication
internal import Slices

/// A Slice object with a spec: a user's request. One without a spec is a mirror, which the peer owns.
public struct SliceObject: Sendable {
  /// The annotation whose change makes the peer sign the spec again, over later changes of others.
  static let reapplyAnnotation = "starling.dev/reapply"
  /// The annotation that, with `Keep`, leaves the slice when the object is deleted.
  static let deletionAnnotation = "starling.dev/on-delete"

  public let object: KubernetesObject

  /// Returns `nil` for a mirror.
  public init?(_ object: KubernetesObject) {
    guard object.json["spec"] != nil else { return nil }
    self.object = object
  }

  public var name: String { object.name }
  var reapply: String { object.annotations[Self.reapplyAnnotation] ?? "" }
  /// True also for a value with a mistake, which must not delete a slice.
  var keepsSlice: Bool {
    object.annotations[Self.deletionAnnotation, default: "Delete"] != "Delete"
  }

  /// Whether its status says that it waits for a person.
  var isStalled: Bool {
    object.status["conditions"]?.array?.contains { $0["type"] == "Stalled" } == true
  }

  /// Reads the spec as `starling apply` does.
  func manifest() throws(ManifestError) -> SliceManifest {
    if let value = object.annotations[Self.deletionAnnotation], !["Delete", "Keep"].contains(value)
    {
      throw ManifestError([
        FieldError(
          path: "metadata.annotations.\(Self.deletionAnnotation)", reason: "is not known",
          allowed: "Delete, Keep")
      ])
    }
    return try SliceManifest([
      "apiVersion": .string(Manifest.apiVersion), "kind": .string(SliceManifest.kind),
      "metadata": ["name": .string(name)], "spec": Self.value(object.spec),
    ])
  }

  /// Fractions become text, as they do in a file.
  private static func value(_ json: JSON) -> Value {
    switch json {
    case .null: .null
    case .bool(let truth): .bool(truth)
    case .integer(let number): .integer(number)
    case .number(let number): Int64(exactly: number).map { .integer($0) } ?? .string("\(number)")
    case .string(let text): .string(text)
    case .array(let items): .list(items.map(value))
    case .object(let members): .map(members.map { Value.Field($0.name, value($0.value)) })
    }
  }
}

/// The last version of an object that the slice has matched; `status.applied`.
struct AppliedSpec: Hashable, Sendable {
  var uid: String
  var generation: Int64
  var reapply: String
  /// The slice's newest changeset at that moment.
  var changeset: Digest
  /// The time of the newest change that this version stands for. An admin's later write does not move it.
  var time: HybridTime
  var isInForce = false

  func describes(_ object: SliceObject) -> Bool {
    generation == object.object.generation && reapply == object.reapply
  }

  var json: JSON {
    .object([
      "uid": .string(uid), "generation": .integer(generation), "reapply": .string(reapply),
      "changeset": .string(changeset.hex), "hlc": .string("\(time.rawValue)"),
      "inForce": .bool(isInForce),
    ])
  }
}

extension AppliedSpec {
  init(_ object: SliceObject, changeset: Digest, time: HybridTime) {
    self.init(
      uid: object.object.uid, generation: object.object.generation, reapply: object.reapply,
      changeset: changeset, time: time)
  }

  /// Reads an object's status; `nil` if it has none, or that of another object.
  init?(of object: KubernetesObject) {
    guard let json = object.status["applied"], json["uid"]?.string == object.uid,
      let generation = json["generation"]?.integer,
      let changeset = json["changeset"]?.string.flatMap({ Digest(hex: $0) }),
      let time = json["hlc"]?.string.flatMap({ UInt64($0) })
    else { return nil }
    self.init(
      uid: object.uid, generation: generation, reapply: json["reapply"]?.string ?? "",
      changeset: changeset, time: HybridTime(rawValue: time), isInForce: json["inForce"] == true)
  }
}
