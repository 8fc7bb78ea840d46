internal import Base
internal import Connections
internal import Slices

/// Finds the service behind a slice address. It remembers addresses that have gone, for as long as clients call them.
struct CalledAddresses: Sendable {
  struct Target: Sendable {
    var slice: String
    var cluster: String
    var service: ServiceName?
    var ports: [ServicePort] = []
    /// When an export last had the address.
    var seenAt: Instant
    var calledAt = Instant.zero
  }

  private static let memory: Duration = .seconds(600)

  private var targets: [IPAddress: Target] = [:]
  private var readAt: Instant?

  /// Returns `nil` for an address outside of the cluster's slices.
  ///
  /// Reading all exports is costly, so it happens every 5 s at most, and sooner only for an unknown address.
  mutating func target(
    of call: ConnectionCounts.Kind, in view: ClustersetView, cluster: String, now: Instant
  ) -> (target: Target, isGone: Bool)? {
    if let name = call.emptyService {
      // A namespace is in one slice of a cluster.
      let slice = view.slices(of: cluster).first {
        $0.service(name) != nil && $0.member(cluster)?.includes(namespace: name.namespace) == true
      }
      return slice.map { (Target(slice: $0.name, cluster: "", service: name, seenAt: now), false) }
    }
    let address = call.destination.address
    let lifetime: Duration = targets[address]?.seenAt == readAt ? .seconds(5) : .milliseconds(500)
    if readAt.map({ $0 + lifetime <= now }) ?? true { read(view, cluster: cluster, now: now) }
    targets[address]?.calledAt = now
    if let known = targets[address] { return (known, known.seenAt != readAt) }
    for slice in view.slices(of: cluster)
    where slice.network?.ranges.contains(where: { $0.contains(address) }) == true {
      let owner = slice.members.first { $0.endpointRanges.contains(address) }
      // With overlay `pod`, Pods can be called without an export.
      let isGone = slice.network?.overlay != .pod
      return owner.map { (Target(slice: slice.name, cluster: $0.cluster, seenAt: now), isGone) }
    }
    return nil
  }

  private mutating func read(_ view: ClustersetView, cluster: String, now: Instant) {
    readAt = now
    for slice in view.slices(of: cluster) {
      for export in slice.exports where export.cluster != cluster {
        for endpoint in export.endpoints {
          targets[endpoint.address] = Target(
            slice: slice.name, cluster: export.cluster, service: export.service,
            ports: endpoint.ports.applied(to: export.ports), seenAt: now,
            calledAt: targets[endpoint.address]?.calledAt ?? .zero)
        }
      }
    }
    for (address, target) in targets where max(target.seenAt, target.calledAt) + Self.memory < now {
      targets[address] = nil
    }
  }
}
