public import Base
internal import Kubernetes

/// The objects of `deploy/kubernetes` as `kubectl kustomize` makes them: with the images, and these where else they are
/// named.
public struct ManifestSet: Hashable, Sendable {
  /// The objects, in the order in which they are made.
  public var objects: [InstallObject]

  /// The reason why manifests cannot be used: they are part of the program, so this is a fault of the program.
  public struct Fault: Error, Hashable, Sendable, CustomStringConvertible {
    public var description: String

    init(_ description: String) { self.description = description }
  }

  /// Builds the objects of a kustomization.
  ///
  /// - Parameter files: the documents of each file that the kustomization lists.
  /// - Throws: `Fault` if a listed file is missing or a manifest cannot be used.
  public init(kustomization: JSON, files: [String: [JSON]]) throws(Fault) {
    var documents: [JSON] = []
    for name in (kustomization["resources"]?.array ?? []).compactMap(\.string) {
      guard let found = files[name] else { throw Fault("there is no \(name)") }
      documents += found
    }
    let names = try Self.names(kustomization)
    for index in documents.indices { Self.replaceImages(in: &documents[index], names) }
    for replacement in kustomization["replacements"]?.array ?? [] {
      try Self.apply(replacement, to: &documents)
    }
    objects = []
    for document in documents {
      guard let object = InstallObject(document) else {
        throw Fault("\(document["kind"]?.string ?? "an object") has a type that is not known")
      }
      objects.append(object)
    }
  }

  /// What each short name of an image stands for.
  private static func names(_ kustomization: JSON) throws(Fault) -> [String: String] {
    var out: [String: String] = [:]
    for entry in kustomization["images"]?.array ?? [] {
      guard let name = entry["name"]?.string, let tag = entry["newTag"]?.string else {
        throw Fault("an image has no name or no tag")
      }
      out[name] = "\(entry["newName"]?.string ?? name):\(tag)"
    }
    return out
  }

  private static func replaceImages(in json: inout JSON, _ names: [String: String]) {
    switch json {
    case .array(let items):
      json = .array(
        items.map { item in
          var item = item
          replaceImages(in: &item, names)
          return item
        })
    case .object(let members):
      for member in members {
        var value = member.value
        if member.name == "image", let image = value.string.flatMap({ names[$0] }) {
          value = .string(image)
        } else {
          replaceImages(in: &value, names)
        }
        if value != member.value { json[member.name] = value }
      }
    default: break
    }
  }

  private static func apply(_ replacement: JSON, to documents: inout [JSON]) throws(Fault) {
    guard let source = replacement["source"],
      let from = source["fieldPath"]?.string.flatMap({ FieldPath($0) }),
      let value = documents.first(where: { isSelected($0, by: source) }).flatMap(from.value(in:)),
      let text = value.string
    else { throw Fault("a replacement has no source") }
    for target in replacement["targets"]?.array ?? [] {
      let options = target["options"] ?? .empty
      for path in (target["fieldPaths"]?.array ?? []).compactMap(\.string) {
        guard let field = FieldPath(path),
          let index = documents.firstIndex(where: { isSelected($0, by: target["select"] ?? .null) }
          ),
          field.change(
            &documents[index], { $0 = .string(replaced($0.string ?? "", by: text, options)) })
        else { throw Fault("a replacement has no field \(path)") }
      }
    }
  }

  private static func isSelected(_ document: JSON, by selector: JSON) -> Bool {
    selector["kind"] != nil && document["kind"] == selector["kind"]
      && document.at("metadata", "name") == selector["name"]
  }

  /// The whole text, or the part of it between two delimiters.
  private static func replaced(_ old: String, by text: String, _ options: JSON) -> String {
    guard let delimiter = options["delimiter"]?.string?.first,
      let index = options["index"]?.integer.map({ Int($0) })
    else { return text }
    var parts = old.split(separator: delimiter, omittingEmptySubsequences: false).map { String($0) }
    if parts.indices.contains(index) { parts[index] = text }
    return parts.joined(separator: String(delimiter))
  }
}
