/// The inputs that wait for the control half of a gateway. What does not fit is dropped, and the far side repeats it.
///
/// Each cluster has a share that no other can take, and handshakes have room of their own.
public struct ControlQueue: Sendable {
  /// An input, and the cluster whose packet has caused it, if that is proved.
  public struct Item: Sendable {
    let input: TunnelInput
    let cluster: String?

    public init(_ input: TunnelInput, from cluster: String? = nil) {
      (self.input, self.cluster) = (input, cluster)
    }
  }

  /// The number of inputs above which a cluster gets no more than its share.
  static let capacity = 1_024
  static let share = 64
  static let handshakeCapacity = 512

  private var inputs: [TunnelInput] = []
  private var handshakes: [TunnelInput] = []
  private var counts: [String?: Int] = [:]

  public init() {}

  /// Adds an input, or returns `false` if it does not fit.
  public mutating func add(_ item: Item) -> Bool {
    switch item.input {
    case .datagram:
      guard handshakes.count < Self.handshakeCapacity else { return false }
      handshakes.append(item.input)
      return true
    case .woken, .heard:
      // The tables say each of these once, and never again if it is lost.
      break
    default:
      guard inputs.count < Self.capacity || counts[item.cluster, default: 0] < Self.share else {
        return false
      }
      counts[item.cluster, default: 0] += 1
    }
    inputs.append(item.input)
    return true
  }

  /// Returns all that waits. Handshakes come last, so that no probe waits for TLS.
  public mutating func take() -> [TunnelInput] {
    defer { self = ControlQueue() }
    return inputs + handshakes
  }
}
