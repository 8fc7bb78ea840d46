internal import Base

/// Where members see this gateway. A member's message only notes that work is due, because the work concerns all links.
struct OuterAddresses: Sendable {
  /// How long `known` is used.
  fileprivate static let lifetime: Duration = .milliseconds(100)

  fileprivate var known: [IPEndpoint] = []
  fileprivate var knownUntil = Instant.zero
  /// When the relayed links punch again after a change.
  fileprivate(set) var deadline = Instant.distantFuture
}

extension TunnelControl {
  /// Returns the addresses at which members see the listening port: public ones first, then by the number of witnesses.
  mutating func outerAddresses(_ now: Instant) -> [IPEndpoint] {
    guard now >= outer.knownUntil else { return outer.known }
    var witnesses: [IPEndpoint: Int] = [:]
    for case let session? in sessions
    where session.liveness.alive && session.closesAt == nil && isUDP(session.target)
      && session.target.local.port == 0
    {
      if let seen = session.observed, HolePunch.isUsable(seen) { witnesses[seen, default: 0] += 1 }
    }
    outer.known = witnesses.map { (HolePunch.isInner($0.key) ? 1 : 0, -$0.value, $0.key) }
      .sorted(by: <).prefix(TunnelLimits.outerAddresses).map(\.2)
    outer.knownUntil = now + OuterAddresses.lifetime
    return outer.known
  }

  /// A member sees this gateway at another address than before, so rounds that failed may succeed now.
  mutating func outerAddressChanged(_ now: Instant) {
    outer.deadline = min(outer.deadline, now + timing.punchEvery)
  }

  mutating func tickOuterAddresses(_ now: Instant) {
    guard outer.deadline <= now else { return }
    outer.deadline = .distantFuture
    for number in links.indices { hurryPunch(number, now) }
  }
}
