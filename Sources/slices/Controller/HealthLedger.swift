internal import Base
internal import Slices

/// Turns the platform's probes into the health that this cluster publishes with its exports. So other clusters get results
/// only when they change.
///
/// It begins with what the registers say, so a new leader or a restarted host goes on where the last process stopped.
struct HealthLedger: Sendable {
  private var probes: [ServiceName: [IPAddress: EndpointProbes]] = [:]
  private var exports: [ServiceName: ExportHealth] = [:]
  private var deadlines: [ServiceName: Instant] = [:]

  var nextDeadline: Instant { deadlines.values.min() ?? .distantFuture }

  /// Returns the services that have to be judged again.
  mutating func follow(_ current: [ServiceName: [IPAddress: EndpointProbes]], now: Instant) -> Set<
    ServiceName
  > {
    let previous = exchange(&probes, with: current)
    var out = Set(deadlines.filter { $0.value <= now }.keys)
    if previous != current {
      out.formUnion(Set(previous.keys).union(current.keys).filter { previous[$0] != current[$0] })
    }
    return out
  }

  /// Sets the health of an export and of its endpoints.
  mutating func judge(_ export: inout ServiceExport, in slice: SliceView?, now: Instant) {
    let service = export.service
    let known = exports.removeValue(forKey: service)
    deadlines[service] = nil
    let hasResets = slice?.traffic.resetAfter.milliseconds ?? 0 > 0
    export.hasNoVolumes = hasResets && !export.hasVolumes
    if hasResets, let found = probes[service] {
      for (index, endpoint) in export.endpoints.enumerated() {
        export.endpoints[index].isNodeLost = found[endpoint.address]?.isNodeLost == true
      }
    }
    guard let slice, slice.traffic.probes(service) else { return }
    var health =
      known ?? ExportHealth(published: slice.service(service)?.export(of: export.cluster))
    deadlines[service] = health.judge(&export, by: probes[service] ?? [:], now: now)
    exports[service] = health
  }

  mutating func forget(among services: Changes<ServiceName>, where isGone: (ServiceName) -> Bool) {
    for service in services.elements(or: Set(exports.keys)) where isGone(service) {
      (exports[service], deadlines[service]) = (nil, nil)
    }
  }
}
