internal import Base
public import Kubernetes

/// The fields that this cluster's MCS types have. Another project may have installed an earlier or a later release of them.
///
/// Server-side apply refuses an object with a field that its schema lacks. In kubernetes-sigs/mcs-api, `config/crd`, a
/// ServiceImport has `spec.ipFamilies` and `status.conditions` only after v0.3.0, and `status.endpointSliceObjects` only
/// after v0.5.0.
public struct MCSSchema: Hashable, Sendable {
  /// The definition of ServiceImports.
  public static let definition = ObjectID(
    ResourceType(
      group: "apiextensions.k8s.io", plural: "customresourcedefinitions",
      kind: "CustomResourceDefinition", isNamespaced: false),
    ObjectKey(name: ResourceType.serviceImports.description))

  /// The watch of that one definition.
  public static var watch: WatchConfiguration {
    var configuration = WatchConfiguration(definition.type)
    configuration.fieldSelector = "metadata.name=\(definition.key.name)"
    configuration.keeps = [["spec", "versions"]]
    configuration.isOptional = true
    configuration.mayBeForbidden = true
    return configuration
  }

  /// The OpenAPI schema of a ServiceImport; `nil` if it is not known.
  private var root: JSON?

  /// Reads the schema of the served version `imports`. A definition that cannot be read is taken to have the fields of v0.5.0.
  public init(_ objects: some ObjectSource, imports: ResourceType) {
    let versions = objects[Self.definition]?.spec["versions"]?.array ?? []
    root = versions.first { $0["name"]?.string == imports.version }?.at("schema", "openAPIV3Schema")
  }

  /// Returns the part of a ServiceImport's spec that the cluster accepts.
  func importSpec(_ spec: JSON) -> JSON {
    Self.fit(spec, to: root?.at("properties", "spec"))
  }

  /// Returns the part of a ServiceImport's status that the cluster accepts.
  func importStatus(_ status: JSON) -> JSON {
    var out = status
    if root == nil { out["endpointSliceObjects"] = nil }
    return Self.fit(out, to: root?.at("properties", "status"))
  }

  /// False if the conditions of a ServiceExport may lack `observedGeneration`. They do in v0.1.0, whose ServiceImport has
  /// room for one address only.
  var hasExportGenerations: Bool {
    root?.at("properties", "spec", "properties", "ips", "maxItems")?.integer != 1
  }

  /// Drops the members that a schema does not declare, and the items beyond its limit.
  private static func fit(_ value: JSON, to schema: JSON?) -> JSON {
    guard let schema else { return value }
    switch value {
    case .array(let items):
      let limit = schema["maxItems"]?.integer.map { Int(clamping: max(0, $0)) } ?? items.count
      return .array(items.prefix(limit).map { fit($0, to: schema["items"]) })
    case .object(let members):
      guard schema["x-kubernetes-preserve-unknown-fields"] != true,
        schema["additionalProperties"] == nil
      else { return value }
      var out = value
      for member in members {
        out[member.name] = schema.at("properties", member.name).map { fit(member.value, to: $0) }
      }
      return out
    default: return value
    }
  }
}
