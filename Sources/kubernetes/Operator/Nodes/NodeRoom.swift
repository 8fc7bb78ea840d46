internal import Base
internal import NodeObjects
internal import Slices

/// Keeps NodeNetworks small enough for etcd. Only endpoints and a gateway's imports are left out, those of the largest namespace
/// first, so the callers and the access rules of a node always get through.
struct NodeRoom: Sendable {
  private enum Item: Hashable, Comparable, Sendable {
    /// By the gateway's port.
    case imported(UInt16)
    /// By slice address.
    case endpoint(IPAddress)
  }

  /// The size of a spec in bytes of JSON. etcd takes 1.5 MiB in one request ("System limits" at etcd.io), with the status.
  static let limit = 1_400_000

  /// The items that are left out, keyed by place.
  private var leftOut: [String: [Item: ServiceName]] = [:]

  /// The slice addresses that some place does not serve.
  var refused: [ServiceName: Set<IPAddress>] {
    var out: [ServiceName: Set<IPAddress>] = [:]
    for case (.endpoint(let address), let service) in leftOut.values.joined() {
      out[service, default: []].insert(address)
    }
    return out
  }

  /// The imports of which some gateway lacks ports.
  var refusedImports: Set<ServiceName> {
    Set(leftOut.values.joined().compactMap { if case .imported = $0.key { $0.value } else { nil } })
  }

  /// The reasons for the ServiceExports.
  var refusals: [ServiceName: String] {
    var out: [ServiceName: String] = [:]
    for (place, items) in leftOut.sorted(by: { $0.key < $1.key }) {
      for case (.endpoint, let service) in items where out[service] == nil {
        out[service] =
          "namespace \(service.namespace) has used its share of the NodeNetwork \(place), so endpoints there are left out; export fewer ports or Pods"
      }
    }
    return out
  }

  func hasRoom(for address: IPAddress, at place: String) -> Bool {
    leftOut[place]?[.endpoint(address)] == nil
  }

  func hasRoom(for item: SlicePart.Import, at place: String) -> Bool {
    leftOut[place]?[.imported(item.port)] == nil
  }

  /// Returns true if the place had left something out.
  @discardableResult
  mutating func forget(_ place: String) -> Bool { leftOut.removeValue(forKey: place) != nil }

  /// Leaves items of a planned spec out. Plan the place again if it returns true.
  ///
  /// - Parameters:
  ///   - excess: the bytes by which the spec exceeds `limit`.
  ///   - withdrawn: the slice addresses that are no longer exported. A namespace loses those first.
  mutating func shrink(
    _ spec: NodeNetworkSpec, by excess: Int, at place: String, withdrawn: Set<IPAddress>
  ) -> Bool {
    var all: [(turn: Int, service: ServiceName, item: Item, size: Int)] = []
    for part in spec.slices {
      for endpoint in part.endpoints {
        guard let service = endpoint.service else { continue }
        let turn = withdrawn.contains(endpoint.address) ? 1 : 0
        all.append((turn, service, .endpoint(endpoint.address), endpoint.json.bytes.count + 1))
      }
      for item in part.imports ?? [] {
        if let service = item.service {
          all.append((0, service, .imported(item.port), item.json.bytes.count + 1))
        }
      }
    }
    all.sort { ($0.turn, $0.service, $0.item) < ($1.turn, $1.service, $1.item) }
    // The access filter grows with the endpoints too, so one round may free more than the excess. It frees at most half.
    let total = all.reduce(0) { $0 + $1.size }
    let surplus = FairShare.surplus(
      of: all.map { ($0.service.namespace, $0.size) }, in: max(total / 2, total - excess))
    let before = leftOut[place]?.count ?? 0
    for index in surplus { leftOut[place, default: [:]][all[index].item] = all[index].service }
    return leftOut[place]?.count ?? 0 > before
  }
}
