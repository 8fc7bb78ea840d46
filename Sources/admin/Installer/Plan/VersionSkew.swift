internal import Base

/// The rule for which releases work together.
public enum VersionSkew {
  /// The rule in words.
  public static let rule =
    "Releases 0.1 to 0.4 work together; others can differ by one minor version."

  /// Whether peers of both versions, such as `0.1.0` and `0.2.3`, can be in one ClusterSet and open each other's store.
  public static func allows(_ one: String, _ other: String) -> Bool {
    guard let a = numbers(one), let b = numbers(other), a[0] == b[0] else { return false }
    return abs(a[1] - b[1]) <= 1 || (a[0] == 0 && [a[1], b[1]].allSatisfy { 1...4 ~= $0 })
  }

  /// Whether the first release is earlier than the second.
  public static func precedes(_ one: String, _ other: String) -> Bool {
    (numbers(one) ?? []).lexicographicallyPrecedes(numbers(other) ?? [])
  }

  /// Returns why `install` of the release `own` leaves a cluster alone; `nil` if the cluster runs that release.
  public static func installProblem(running: String, own: String, context: String)
    -> InstallProblem?
  {
    guard running != own else { return nil }
    return InstallProblem(
      "it runs release \(running)",
      fix: precedes(own, running)
        ? "This is \(own). Use the starling of that release."
        : "Leave this context out, or run: starling upgrade --context \(context.shellWord)"
    )
  }

  /// Returns the major and minor version, and the patch if it is a number.
  private static func numbers(_ version: String) -> [Int]? {
    let parts = version.split(separator: ".").prefix(3).map { UInt16($0) }.prefix { $0 != nil }
    return parts.count < 2 ? nil : parts.map { Int($0 ?? 0) }
  }
}
