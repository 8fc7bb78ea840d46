internal import Base
internal import Slices

/// Gives notice before a spread ends the last Pods behind a front door: the endpoints of other clusters become ready first.
///
/// Traefik sends no request to a terminating Pod, and takes a change at most every 2 s (`providersThrottleDuration` in its
/// static configuration). Without notice it would have no endpoint for that time.
struct Departures: Sendable {
  /// The time from the written notice to the order. The notice stays as long after it, until the Pods are listed as terminating.
  static let notice: Duration = .seconds(5)
  /// The longest wait for the notice to be written. If the order is refused, the notice ends after twice that time.
  static let writeTimeout: Duration = .seconds(30)

  private struct Departure: Sendable {
    var services: Set<ServiceName>
    var start: Instant
    var writtenAt: Instant?
    /// The time since which the order has not stood.
    var endedAt: Instant?

    var holdEnd: Instant { writtenAt.map { $0 + notice } ?? start + writeTimeout }
    var noticeEnd: Instant { endedAt.map { $0 + notice } ?? start + writeTimeout * 2 }
  }

  private var departures: [DeploymentName: Departure] = [:]

  /// Returns the Services whose Pods are about to go.
  func services(now: Instant) -> Set<ServiceName> {
    Set(departures.values.filter { now < $0.noticeEnd }.flatMap(\.services))
  }

  /// - Parameter emptied: the Deployments that are to have no Pod, with their Services that have a door.
  mutating func update(_ emptied: [DeploymentName: Set<ServiceName>], mayWrite: Bool, now: Instant)
  {
    for (name, departure) in departures where emptied[name] == nil {
      if departure.noticeEnd <= now {
        departures[name] = nil
      } else if departure.endedAt == nil {
        departures[name]?.endedAt = now
      }
    }
    for (name, services) in emptied {
      var departure = departures[name] ?? Departure(services: services, start: now)
      (departure.services, departure.endedAt) = (services, nil)
      if !mayWrite, departure.writtenAt == nil { departure.start = now }
      departures[name] = departure
    }
  }

  /// Notes the notices that are written.
  ///
  /// - Parameter isPending: whether a Service has an outstanding request for an EndpointSlice.
  mutating func confirm(now: Instant, isPending: (ServiceName) -> Bool) {
    for (name, departure) in departures
    where departure.writtenAt == nil && !departure.services.contains(where: isPending) {
      departures[name]?.writtenAt = now
    }
  }

  /// Returns true if a Deployment has to keep its Pods for now.
  func holds(_ name: DeploymentName, now: Instant) -> Bool {
    departures[name].map { now < $0.holdEnd } ?? false
  }

  func deadline(after now: Instant) -> Instant? {
    departures.values.flatMap { [$0.holdEnd, $0.noticeEnd] }.filter { $0 > now }.min()
  }
}
