internal import Base
internal import Slices

/// The exports of one service as clients may have them, while access filters are still learning some of its addresses.
///
/// Only new addresses wait. An endpoint that goes is gone at once, unless that leaves its export with new ones alone. It then
/// stays as a terminating endpoint, which gets connections only if no cluster has a better one.
struct HeldImport: Sendable {
  private(set) var exports: [ServiceExport]
  /// The time at which clients get each new address.
  private var releases: [IPAddress: Instant] = [:]
  /// The time until which the former endpoints of each cluster may stay.
  private var standInEnds: [String: Instant] = [:]

  /// - Parameter exports: those that clients have now.
  init(_ exports: [ServiceExport]) { self.exports = exports }

  /// The time of the next release; `nil` if no address waits.
  var deadline: Instant? { releases.values.min() }

  /// - Parameter release: the time for the addresses that are new in `current`.
  mutating func update(
    from previous: [ServiceExport], to current: [ServiceExport], release: Instant, now: Instant
  ) {
    guard now < release || !releases.isEmpty else { return }
    let known = Set(previous.flatMap(\.endpoints).map(\.address))
    let (earlier, ends) = (exchange(&releases, with: [:]), exchange(&standInEnds, with: [:]))
    for address in current.flatMap(\.endpoints).map(\.address) {
      let time = known.contains(address) ? earlier[address] ?? now : release
      if now < time { releases[address] = time }
    }
    let given = exchange(&exports, with: [])
    for var export in current {
      let first = export.endpoints.filter(\.ready).compactMap { releases[$0.address] }.min()
      export.endpoints.removeAll { releases[$0.address] != nil }
      if let end = first.map({ ends[export.cluster] ?? $0 }), now < end,
        !export.endpoints.contains(where: \.ready)
      {
        standInEnds[export.cluster] = end
        export.keep(given.first { $0.cluster == export.cluster }?.endpoints ?? [])
      }
      exports.append(export)
    }
  }
}

extension ServiceExport {
  /// Lists the ready ones of these endpoints as terminating.
  fileprivate mutating func keep(_ former: [ServiceEndpoint]) {
    var kept = former.filter(\.ready)
    for index in kept.indices { kept[index].isTerminating = true }
    let addresses = Set(kept.map(\.address))
    endpoints = (endpoints.filter { !addresses.contains($0.address) } + kept)
      .sorted { $0.address < $1.address }
  }
}
