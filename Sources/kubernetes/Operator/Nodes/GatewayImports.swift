internal import Base
internal import NodeObjects
internal import Slices

/// One port of an imported service, which gateways lead to other clusters.
struct GatewayImport: Hashable, Sendable {
  struct Key: Hashable, Comparable, Sendable {
    var slice: String
    var service: ServiceName
    var transport: TransportProtocol
    /// The service's port.
    var port: UInt16

    var text: String { "\(slice)/\(service)/\(transport.rawValue)/\(port)" }

    func isFor(_ other: ServicePort) -> Bool { (port, transport) == (other.port, other.transport) }

    static func < (a: Self, b: Self) -> Bool { a.text < b.text }
  }

  var key: Key
  /// The selected endpoints of other clusters, ascending.
  var targets: [IPEndpoint]
  var sessions: Sessions
  var weights = ClusterWeights()

  /// Returns the entry of a NodeNetwork.
  ///
  /// - Parameter number: the gateways' port.
  func entry(at number: UInt16) -> SlicePart.Import {
    var out = SlicePart.Import(
      port: number, transport: key.transport, targets: targets, sessions: sessions)
    (out.service, out.servicePort) = (key.service, key.port)
    out.weights = weights
    return out
  }

  /// Returns the imports in the gateways' NodeNetworks, keyed by the gateways' port.
  ///
  /// - Parameter parts: keyed by the name of their NodeNetwork.
  static func written(in parts: [String: [SlicePart]]) -> [UInt16: GatewayImport] {
    var out: [UInt16: GatewayImport] = [:]
    for slice in parts.sorted(by: { $0.key < $1.key }).flatMap(\.value) {
      for entry in slice.imports ?? [] where out[entry.port] == nil {
        guard let service = entry.service, let port = entry.servicePort else { continue }
        out[entry.port] = GatewayImport(
          key: Key(slice: slice.name, service: service, transport: entry.transport, port: port),
          targets: entry.targets, sessions: entry.sessions, weights: entry.weights)
      }
    }
    return out
  }
}

/// Gives each import a port of the gateways. A port that is written stays, so it survives a change of the leader.
struct GatewayImports: Sendable {
  /// How long a port outlives its import. kube-proxy sends calls there until it has seen the change.
  static let lingerTime: Duration = KubeProxyTiming.syncPeriod * 5

  /// The imports, keyed by the gateways' port.
  private(set) var ports: [UInt16: GatewayImport] = [:]
  /// The imports for which no port was left.
  private(set) var leftOut: [GatewayImport.Key] = []
  /// The time at which each written port ends, if its import is no longer wanted.
  private var ends: [UInt16: Instant] = [:]

  /// The time at which `ports` changes by itself.
  var deadline: Instant? { ends.filter { ports[$0.key] != nil }.values.min() }

  /// Updates the ports, and returns true if they changed.
  mutating func update(
    _ wanted: [GatewayImport], written: [UInt16: GatewayImport], now: Instant
  ) -> Bool {
    let range = GatewayImportPorts.range
    let surplus = Self.surplus(of: wanted, written: written)
    var unplaced = Dictionary(wanted.filter { !surplus.contains($0.key) }.map { ($0.key, $0) }) {
      $1
    }
    var next: [UInt16: GatewayImport] = [:]
    var nextEnds: [UInt16: Instant] = [:]
    for (number, old) in written.sorted(by: { $0.key < $1.key }) {
      if let item = unplaced.removeValue(forKey: old.key) {
        next[number] = item
        continue
      }
      let end = ends[number] ?? now + Self.lingerTime
      nextEnds[number] = end
      if now < end { next[number] = old }
    }
    // While all gateways are replaced nothing is written, and EndpointSlices may still name the ports.
    for (number, old) in ports where written[number] == nil {
      next[number] = unplaced.removeValue(forKey: old.key)
    }
    var taken = Set(next.keys).union(written.keys)
    leftOut = surplus.sorted()
    for item in unplaced.values.sorted(by: { $0.key < $1.key }) {
      guard taken.count < range.count else {
        leftOut.append(item.key)
        continue
      }
      var number = range.lowerBound + UInt16(StableHash.of(item.key.text) % UInt64(range.count))
      while !taken.insert(number).inserted {
        number = number == range.upperBound ? range.lowerBound : number + 1
      }
      next[number] = item
    }
    ends = nextEnds
    return exchange(&ports, with: next) != next
  }

  /// Returns the imports that exceed their namespace's share of the ports. Within a namespace, written ones stay.
  private static func surplus(of wanted: [GatewayImport], written: [UInt16: GatewayImport]) -> Set<
    GatewayImport.Key
  > {
    guard wanted.count > GatewayImportPorts.range.count else { return [] }
    let present = Set(written.values.map(\.key))
    let keys = wanted.map(\.key).sorted()
    let ranked = keys.filter(present.contains) + keys.filter { !present.contains($0) }
    let surplus = FairShare.surplus(
      of: ranked.map { ($0.service.namespace, 1) }, in: GatewayImportPorts.range.count)
    return Set(surplus.map { ranked[$0] })
  }

  /// Returns the imports of a slice in a NodeNetwork.
  func all(of slice: String, within ranges: [IPPrefix]) -> [SlicePart.Import] {
    ports.filter { $0.value.key.slice == slice }.sorted { $0.key < $1.key }.map { number, item in
      var item = item
      // The slice's range may have changed since the port was written.
      func isOutside(_ target: IPEndpoint) -> Bool {
        !ranges.contains { $0.contains(target.address) }
      }
      item.targets.removeAll(where: isOutside)
      item.sessions.spares.removeAll(where: isOutside)
      return item.entry(at: number)
    }
  }
}
