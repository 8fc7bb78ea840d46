/// Decides when a peer tells other clusters that it has lost its API server, and that it has it again.
public struct OutageDetector: Sendable {
  /// The time between two checks.
  public static let interval: Duration = .seconds(5)
  /// The longest time from a loss to its report. The first failed check may be a watch that reconnects.
  static let delay: Duration = interval * 2

  private var hasFailed = false

  public init() {}

  /// Takes one check. Returns whether there is an outage, or `nil` if the published state is to stay.
  public mutating func check(isConnected: Bool, isPublished: Bool) -> Bool? {
    defer { hasFailed = !isConnected }
    if isConnected { return isPublished ? false : nil }
    return hasFailed && !isPublished ? true : nil
  }
}
