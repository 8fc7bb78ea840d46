public import Base

/// `cluster/<c>/namespaces`: the slice that each of a Kubernetes cluster's namespaces names in its label. A namespace
/// takes part only if it agrees with the slice. Clusters that ask for no label have no such register.
public struct NamespaceLabels: Hashable, Sendable {
  /// The key of the slice label on a Namespace.
  public static let name = SliceLabel.key
  /// The limit on labelled namespaces. A cluster with more publishes none.
  public static let limit = 1_024

  /// Slice names keyed by namespace.
  public var slices: [String: String]

  /// Creates the labels, or returns `nil` if `slices` has more than `limit` entries.
  public init?(_ slices: [String: String]) {
    guard slices.count <= Self.limit else { return nil }
    self.slices = slices
  }

  public init(_ value: Value) throws(ManifestError) {
    let errors = FieldErrors()
    var reader = FieldReader(value, at: "", errors: errors)
    slices = reader.textMap("slices", limit: Self.limit)
    guard errors.isEmpty else { throw errors.result }
  }

  public var value: Value {
    var writer = FieldWriter(withDefaults: false)
    writer.put("slices", slices)
    return writer.value
  }

  /// Of the namespaces that a slice names, those without its label. Ascending.
  package func missing(_ namespaces: [String], in slice: String) -> [String] {
    guard namespaces != [SliceMember.everyNamespace] else {
      return slices.values.contains(slice) ? [] : namespaces
    }
    return namespaces.filter { slices[$0] != slice }
  }

  /// Lets a namespace take part.
  public static func command(_ namespace: String, in slice: String) -> String {
    let namespace = namespace == SliceMember.everyNamespace ? "NAMESPACE" : namespace
    return "kubectl label --overwrite namespace \(namespace) \(name)=\(slice)"
  }

  /// The problem and its fix.
  package static func problem(_ namespace: String, in slice: String, of cluster: String) -> String {
    let finding =
      namespace == SliceMember.everyNamespace
      ? "no namespace of \(cluster) takes part yet"
      : "namespace \(namespace) of \(cluster) does not take part yet"
    return "\(finding); run there: \(command(namespace, in: slice))"
  }
}
