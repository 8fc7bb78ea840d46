internal import Base
internal import Slices

/// The diversions of all Services, as NodeNetworks have them.
struct NodeDiversions: Hashable, Sendable {
  private struct Entry: Hashable, Sendable {
    var service: ServiceName
    var diversion: Diversion
    /// The end of a handover.
    var end: Instant?
  }

  /// The most diversions of a slice, and the most endpoints in one list, that a NodeNetwork accepts.
  static let limit = 1_024
  static let listLimit = 64
  /// The endpoints of a slice's diversions together. It keeps a NodeNetwork below the size that etcd accepts.
  static let endpointLimit = 8_192
  /// How long a diversion outlives the Service's last Pod. kube-proxy learns of the borrowed endpoints only then, and
  /// refuses connections until its next pass.
  static let handoverTime: Duration = .seconds(10)

  /// Keyed by slice.
  private var entries: [String: [Entry]] = [:]

  /// The time at which the next handover ends.
  var deadline: Instant? { entries.values.joined().compactMap(\.end).min() }

  /// Replaces the diversions, and returns true if they changed.
  mutating func update(_ diversions: [ServiceName: [Diversion]], now: Instant) -> Bool {
    let old = exchange(&entries, with: [:])
    let earlier = Dictionary(grouping: old.values.joined(), by: \.service)
    for (service, own) in diversions.sorted(by: { $0.key < $1.key }) {
      for diversion in own where entries[diversion.slice, default: []].count < Self.limit {
        var entry = Entry(service: service, diversion: diversion)
        if diversion.isHandover {
          let last = earlier[service]?.first { $0.diversion.hasPort(of: diversion) }
          entry.end = last.map { $0.end ?? now + Self.handoverTime }
          guard let end = entry.end, now < end else { continue }
        }
        entries[diversion.slice, default: []].append(entry)
      }
    }
    return entries != old
  }

  /// Returns the field `diversions` of a slice in a node's NodeNetwork; `nil` if there are none.
  func json(of slice: String, on node: String) -> JSON? {
    guard let entries = entries[slice] else { return nil }
    let most = min(Self.listLimit, Self.endpointLimit / (2 * entries.count))
    return .array(
      entries.map { entry in
        let diversion = entry.diversion
        return .object([
          "service": .string("\(entry.service)"),
          "clusterIP": .string("\(IPEndpoint(diversion.address, port: diversion.port))"),
          "transport": .string(diversion.transport.rawValue),
          "permille": .integer(Int64(diversion.permille)),
          "sticky": diversion.isSticky ? true : nil,
          "targets": Self.sample(diversion.permille > 0 ? diversion.targets : [], most, node),
          "local": Self.sample(diversion.local, most, node),
        ])
      })
  }

  /// Each node takes other endpoints of a long list, so that all of them get traffic.
  private static func sample(_ all: [IPEndpoint], _ most: Int, _ node: String) -> JSON? {
    var texts = all.map { "\($0)" }
    if texts.count > most {
      let ranked = texts.map { (StableHash.of("\(node) \($0)"), $0) }.sorted { $0 < $1 }
      texts = ranked.prefix(most).map(\.1).sorted()
    }
    return texts.isEmpty ? nil : .array(texts.map { .string($0) })
  }
}
