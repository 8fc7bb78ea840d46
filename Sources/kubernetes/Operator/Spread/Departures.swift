internal import Base
internal import Slices

/// Gives notice before a spread ends the last Pods behind a front door: the endpoints of other clusters become ready first.
///
/// Traefik sends no request to a terminating Pod, and takes a change at most every 2 s (`providersThrottleDuration` in its
/// static configuration). Without notice it would have no endpoint for that time.
struct Departures: Sendable {
  /// The time from the notice to the order. The notice stays as long after it, until the Pods are listed as terminating.
  static let notice: Duration = .seconds(5)

  private struct Departure: Sendable {
    var services: Set<ServiceName>
    var start: Instant
    /// `nil` while the order stands.
    var end: Instant?
  }

  private var departures: [DeploymentName: Departure] = [:]

  /// The Services whose Pods are about to go.
  var services: Set<ServiceName> { Set(departures.values.flatMap(\.services)) }

  /// - Parameter emptied: the Deployments that are to have no Pod, with their Services that have a door.
  mutating func update(_ emptied: [DeploymentName: Set<ServiceName>], now: Instant) {
    for (name, departure) in departures where emptied[name] == nil {
      let end = departure.end ?? now + Self.notice
      if end <= now { departures[name] = nil } else { departures[name]?.end = end }
    }
    for (name, services) in emptied {
      departures[name] = Departure(services: services, start: departures[name]?.start ?? now)
    }
  }

  /// Returns true if a Deployment has to keep its Pods for now.
  func holds(_ name: DeploymentName, now: Instant) -> Bool {
    departures[name].map { now < $0.start + Self.notice } ?? false
  }

  func deadline(after now: Instant) -> Instant? {
    departures.values.map { $0.end ?? $0.start + Self.notice }.filter { $0 > now }.min()
  }
}
