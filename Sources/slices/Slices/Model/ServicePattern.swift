/// Selects services: `namespace/name`, `namespace/*` or `*`.
package enum ServicePattern {
  static let rule = "namespace/name, namespace/* or *"

  static func valid(_ text: String) -> String? {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false).map { String($0) }
    guard parts.count == 2 else { return text == "*" ? text : nil }
    return NameRules.isLabel(parts[0]) && (parts[1] == "*" || NameRules.isLabel(parts[1]))
      ? text : nil
  }

  /// Returns the three patterns that select a service, the narrowest first.
  package static func all(matching service: ServiceName) -> [String] {
    [service.description, "\(service.namespace)/*", "*"]
  }
}
