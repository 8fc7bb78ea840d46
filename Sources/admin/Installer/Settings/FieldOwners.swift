internal import Base
internal import Kubernetes

/// Who has set the fields of an object. An API server records that in `metadata.managedFields`, and a program that changes
/// a field takes it from its former owners (kubernetes.io/docs/reference/using-api/server-side-apply).
struct FieldOwners {
  /// A field of another program than the installer.
  struct Field {
    var path: FieldPath
    var manager: String
    /// Whether the program applies whole manifests, and so also owns the fields that were never edited.
    var isApplied: Bool
  }

  private(set) var ofOthers: [Field] = []
  /// Empty if the installer has never applied the object.
  private(set) var ofInstaller: Set<FieldPath> = []

  init(_ object: KubernetesObject) {
    for entry in object.metadata["managedFields"]?.array ?? [] where entry["subresource"] == nil {
      let manager = entry["manager"]?.string ?? ""
      let paths = Self.leaves(of: entry["fieldsV1"] ?? .empty, at: FieldPath())
      if manager == Ownership.installer {
        ofInstaller.formUnion(paths)
        continue
      }
      // Policies are installed by server-side apply, so a client-side apply of one is an edit.
      let isApplied =
        entry["operation"] == "Apply"
        || (manager == "kubectl-client-side-apply" && object.spec["validations"] == nil)
      ofOthers += paths.map { Field(path: $0, manager: manager, isApplied: isApplied) }
    }
  }

  /// The format is that of `FieldsV1` in k8s.io/apimachinery/pkg/apis/meta/v1.
  private static func leaves(of fields: JSON, at path: FieldPath) -> [FieldPath] {
    guard let members = fields.members, !members.isEmpty else {
      return path.steps.isEmpty ? [] : [path]
    }
    return members.flatMap { member -> [FieldPath] in
      let rest = String(member.name.dropFirst(2))
      if member.name.hasPrefix("f:") { return leaves(of: member.value, at: path + .member(rest)) }
      guard member.name.hasPrefix("k:"), let key = try? JSON(parsing: rest) else { return [] }
      return leaves(of: member.value, at: path + .item(key))
    }
  }
}
