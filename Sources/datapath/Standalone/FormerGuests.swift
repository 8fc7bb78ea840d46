public import Base

/// The guests that have left a host's slices. Their connections go on while their link forwards, and have to be reset
/// once it does not. It knows only the last `limit` guests that left while this process ran.
public struct FormerGuests: Sendable {
  public static let limit = 256

  /// The latest one last.
  public private(set) var addresses: [IPAddress] = []
  private var guests: Set<IPAddress> = []

  public init() {}

  /// Takes the guests that the host has now.
  public mutating func follow(_ current: Set<IPAddress>) {
    let all = addresses + exchange(&guests, with: current).sorted()
    addresses = all.filter { !current.contains($0) }.suffix(Self.limit)
  }
}
