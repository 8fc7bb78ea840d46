/// The news that a controller's runner has collected since its last input.
public struct PendingNews: Sendable {
  /// A later kind includes the earlier ones.
  public enum Kind: Comparable, Sendable { case liveness, change }

  private var kind: Kind?

  public init() {}

  public mutating func add(_ new: Kind) { kind = max(kind ?? new, new) }

  /// Returns the input that tells the news, and forgets it.
  public mutating func takeInput() -> Controller.Input {
    switch exchange(&kind, with: nil) {
    case .change: .changed
    case .liveness: .livenessChanged
    case nil: .tick
    }
  }
}
