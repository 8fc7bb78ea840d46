import Base
import Kubernetes
import Slices

@testable import Operator

/// What the owners of the namespace `shop` do and see in cluster `a`.
extension MCSWorld {
  func hasService(_ name: String) -> Bool { self[.services, name, in: "a"] != nil }

  mutating func wait(_ span: UInt64) {
    settle()
    milliseconds += span
    settle()
  }

  mutating func wish(_ value: String, for name: String) {
    put(.namespaces, "", "shop", labels: [ObjectNames.standInWish + name: value], in: "a")
    settle()
  }

  /// The reasons of the warnings that the next pass has for an import.
  mutating func warnings(about name: String) -> [String] {
    if let object = self[.serviceImports, name, in: "a"] { put(object, .serviceImports, in: "a") }
    _ = pass("a")
    let statements = planners["a"]?.statements[ServiceName(namespace: "shop", name: name)] ?? []
    return statements.filter(\.isWarning).map(\.reason).sorted()
  }
}
