extension Collection where Element: Sendable {
  /// Transforms all elements at once, and keeps their order. The first error cancels the others.
  package func concurrentMap<T: Sendable>(
    _ body: @escaping @Sendable (Element) async throws -> T
  ) async rethrows -> [T] {
    try await withThrowingTaskGroup(of: (Int, T).self) { group in
      for (index, element) in enumerated() {
        group.addTask { (index, try await body(element)) }
      }
      var out: [T?] = Array(repeating: nil, count: count)
      for try await (index, result) in group { out[index] = result }
      return out.compactMap { $0 }
    }
  }
}
