internal import Base
internal import Slices

/// The exports of one service as clients may have them, while access filters are still learning some of its addresses.
///
/// Only new addresses wait. An endpoint that goes is gone at once, unless that leaves its export with new ones alone. It then
/// stays, and gets connections if no cluster has a ready endpoint. It comes before the terminating Pods of other clusters,
/// which may be about to exit. If the new one goes too before its time, it takes that place at its time. So an export is
/// never empty for the wait, and no endpoint stays for longer than one wait.
struct DelayedImport: Sendable {
  /// The exports, with the former endpoints as they were when they went.
  private var held: [ServiceExport]
  /// The clusters whose former endpoints count as terminating, so that clients prefer others.
  private var lastResorts: Set<String> = []
  /// The time at which clients get each new address.
  private var releases: [IPAddress: Instant] = [:]
  /// The time at which each of them came.
  private var arrivals: [IPAddress: Instant] = [:]
  /// The clusters whose former endpoints stay, each with the ready endpoints that have gone and still wait.
  private var nextKept: [String: [ServiceEndpoint]] = [:]
  /// Whether clients have a ready endpoint that does not wait, so that they need no former one.
  private var hasBetter = false

  /// - Parameter exports: those that clients have now.
  init(_ exports: [ServiceExport]) { held = exports }

  var exports: [ServiceExport] {
    var out = held
    for index in out.indices where lastResorts.contains(out[index].cluster) {
      for place in out[index].endpoints.indices where out[index].endpoints[place].ready {
        out[index].endpoints[place].isTerminating = true
      }
    }
    return out
  }

  /// The time of the next release; `nil` if no address waits.
  var deadline: Instant? { releases.values.min() }

  /// How long clients can rely on a former endpoint. Withdrawn endpoints serve only for `SliceView.withdrawalTime`.
  private static let keepingTime: Duration = .milliseconds(4_500)

  /// The longest wait, since this peer may just not see the leader's writes.
  private var longestDelay: Duration {
    nextKept.isEmpty || hasBetter ? .seconds(20) : Self.keepingTime
  }

  /// Lets those of the addresses that still wait do so for longer.
  mutating func postpone(_ addresses: Set<IPAddress>, to time: Instant) {
    for (address, arrival) in arrivals where addresses.contains(address) {
      guard let old = releases[address] else { continue }
      releases[address] = max(old, min(time, arrival + longestDelay))
    }
  }

  /// - Parameters:
  ///   - own: this cluster's export.
  ///   - inherited: the addresses that clients have from another process.
  ///   - release: the time for the addresses that are new in `current`.
  mutating func update(
    from previous: [ServiceExport], to current: [ServiceExport], own: ServiceExport?,
    inherited: Set<IPAddress>, release: Instant, now: Instant
  ) {
    guard now < release || !releases.isEmpty else { return }
    let known = Set((previous + held).flatMap(\.endpoints).map(\.address))
    let (earlier, queued) = (exchange(&releases, with: [:]), exchange(&nextKept, with: [:]))
    for address in current.flatMap(\.endpoints).map(\.address) {
      let time = earlier[address] ?? (known.contains(address) ? now : release)
      if now < time, !inherited.contains(address) { releases[address] = time }
    }
    let (given, marked) = (exchange(&held, with: []), exchange(&lastResorts, with: []))
    hasBetter = (current.flatMap(\.endpoints) + (own?.endpoints ?? [])).contains {
      $0.ready && !$0.isTerminating && $0.health != .failing && releases[$0.address] == nil
    }
    for var export in current {
      let ready = Set(export.endpoints.filter(\.ready).map(\.address))
      export.endpoints.removeAll { releases[$0.address] != nil }
      if !ready.isEmpty, !export.endpoints.contains(where: \.ready) {
        let gone = (queued[export.cluster, default: []] + previous.endpoints(of: export.cluster))
          .filter { $0.ready && earlier[$0.address] != nil && !ready.contains($0.address) }
        let due = gone.filter { earlier[$0.address, default: now] <= now }
        let waiting = gone.filter { earlier[$0.address, default: now] > now }
        for endpoint in waiting { releases[endpoint.address] = earlier[endpoint.address] }
        nextKept[export.cluster] = waiting
        export.keep(due.isEmpty ? given.endpoints(of: export.cluster) : due)
        let isOld = ready.union(waiting.map(\.address)).contains(where: waitsLong)
        if hasBetter || marked.contains(export.cluster) && isOld {
          lastResorts.insert(export.cluster)
        }
      }
      held.append(export)
    }
    arrivals = releases.keys.reduce(into: [:]) { [arrivals] in $0[$1] = arrivals[$1] ?? now }
  }

  /// Returns true if the endpoints that an address replaces may cease to serve before its release.
  private func waitsLong(_ address: IPAddress) -> Bool {
    guard let arrival = arrivals[address], let release = releases[address] else { return false }
    return release > arrival + Self.keepingTime
  }
}

extension [ServiceExport] {
  fileprivate func endpoints(of cluster: String) -> [ServiceEndpoint] {
    first { $0.cluster == cluster }?.endpoints ?? []
  }
}

extension ServiceExport {
  /// Lists the ready ones of these endpoints in an export without any. One that has failed counts as terminating.
  fileprivate mutating func keep(_ former: [ServiceEndpoint]) {
    var kept = former.filter(\.ready)
    let failed = Set(endpoints.filter { !$0.isTerminating }.map(\.address))
    for index in kept.indices where failed.contains(kept[index].address) {
      kept[index].isTerminating = true
    }
    let addresses = Set(kept.map(\.address))
    endpoints = (endpoints.filter { !addresses.contains($0.address) } + kept)
      .sorted { $0.address < $1.address }
  }
}
