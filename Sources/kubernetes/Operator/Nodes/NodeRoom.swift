internal import Base
internal import NodeObjects
internal import Slices

/// Keeps NodeNetworks small enough for etcd. Only endpoints are left out, those of the largest namespace first, so the callers
/// and the access rules of a node always get through.
struct NodeRoom: Sendable {
  /// The size of a spec in bytes of JSON. etcd takes 1.5 MiB in one request ("System limits" at etcd.io), with the status.
  static let limit = 1_400_000

  /// The endpoints that are left out, keyed by place, then by slice address.
  private var leftOut: [String: [IPAddress: ServiceName]] = [:]

  /// The slice addresses that some place does not serve.
  var refused: [ServiceName: Set<IPAddress>] {
    leftOut.values.joined().reduce(into: [:]) { $0[$1.value, default: []].insert($1.key) }
  }

  /// The reasons for the ServiceExports.
  var refusals: [ServiceName: String] {
    var out: [ServiceName: String] = [:]
    for (place, endpoints) in leftOut.sorted(by: { $0.key < $1.key }) {
      for service in Set(endpoints.values) where out[service] == nil {
        out[service] =
          "namespace \(service.namespace) has used its share of the NodeNetwork \(place), so endpoints there are left out; export fewer ports or Pods"
      }
    }
    return out
  }

  func hasRoom(for address: IPAddress, at place: String) -> Bool { leftOut[place]?[address] == nil }

  mutating func forget(_ place: String) { leftOut[place] = nil }

  /// Leaves endpoints of a planned spec out. Plan the place again if it returns true.
  ///
  /// - Parameters:
  ///   - size: of the spec, in bytes of JSON.
  ///   - withdrawn: the slice addresses that are no longer exported. A namespace loses those first.
  mutating func shrink(
    _ spec: NodeNetworkSpec, size: Int, at place: String, withdrawn: Set<IPAddress>
  ) -> Bool {
    guard size > Self.limit else { return false }
    let all = spec.slices.flatMap(\.endpoints).compactMap { endpoint in
      endpoint.service.map {
        (service: $0, address: endpoint.address, size: endpoint.json.bytes.count + 1)
      }
    }.sorted {
      (withdrawn.contains($0.address) ? 1 : 0, $0.service, $0.address)
        < (withdrawn.contains($1.address) ? 1 : 0, $1.service, $1.address)
    }
    // The access filter grows with the endpoints too, so one round may free more than the excess. It frees at most half.
    let total = all.reduce(0) { $0 + $1.size }
    let room = max(total / 2, total - (size - Self.limit))
    let surplus = FairShare.surplus(of: all.map { ($0.service.namespace, $0.size) }, in: room)
    let before = leftOut[place]?.count ?? 0
    for index in surplus { leftOut[place, default: [:]][all[index].address] = all[index].service }
    return leftOut[place]?.count ?? 0 > before
  }
}
