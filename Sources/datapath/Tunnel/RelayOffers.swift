internal import Base

/// The gateways that have said that they reach a link's far side.
struct RelayOffers: Sendable {
  private struct Offer {
    var cost: Duration
    /// Questions since its last yes.
    var unanswered = 0
  }

  /// Keyed by the relay's link.
  private var offers: [Int: Offer] = [:]
  /// Counts the rounds of questions and of hellos, so that all gateways get their turn.
  var seeks = 0
  var calls = 0
  /// When a relayed link asks for a shorter way.
  var seekAt = Instant.zero
  /// A relay with a much shorter way than the one in use, and until when it is called.
  var shorter: (relay: Int, until: Instant)?
  /// Whether this link's own far side has offered to relay for any other.
  var isHelpful = false

  /// Returns the cost of the way from that relay on.
  func cost(from relay: Int) -> Duration? { offers[relay]?.cost }

  /// The links of those gateways, in any order.
  var relays: [Int] { Array(offers.keys) }

  mutating func asked(_ relay: Int) {
    offers[relay]?.unanswered += 1
    if offers[relay]?.unanswered ?? 0 > 2 { offers[relay] = nil }
  }

  mutating func offered(by relay: Int, cost: Duration) {
    offers[relay] = Offer(cost: cost)
  }

  mutating func forget(_ relay: Int) {
    offers[relay] = nil
    if shorter?.relay == relay { shorter = nil }
  }
}
