internal import Base
internal import Kubernetes
internal import Slices

/// Another team of the slice, which writes odd and oversized objects into its own namespace. The invariants of the application
/// have to hold beside it.
final class OtherTeam {
  static let namespace = "ads"

  private let site: Site
  private let server: SimulatedAPIServer
  private var rng: SeededGenerator
  private var steps = 40

  init(_ site: Site, server: SimulatedAPIServer, seed: UInt64) {
    (self.site, self.server) = (site, server)
    rng = SeedStreams(seed: seed).stream("other team \(site.name)")
  }

  /// Returns true for the real address of one of its endpoints.
  static func owns(_ address: IPAddress) -> Bool {
    IPPrefix("198.18.0.0/16")?.contains(address) == true
  }

  func start() {
    server.apply(
      ObjectID(.namespaces, ObjectKey(name: Self.namespace)),
      labels: [ObjectNames.slice: TrafficPlan.slice])
    schedule()
  }

  private func schedule() {
    guard steps > 0 else { return }
    steps -= 1
    site.after(rng.duration(upTo: .seconds(2))) { [self] in
      write()
      schedule()
    }
  }

  private func id(_ type: ResourceType, _ name: String) -> ObjectID {
    ObjectID(type, ObjectKey(namespace: Self.namespace, name: name))
  }

  private func write() {
    let types: [ResourceType] = [.pods, .services, .endpointSlices, .serviceExports]
    let target = id(rng.pick(types) ?? .pods, "odd-\(rng.below(3))")
    switch rng.below(8) {
    case 0: server.delete(target)
    case 1, 2: impersonate()
    case 3: export(endpoints: rng.below(80))
    default: server.apply(target, ["odd": oddity()])
    }
  }

  private func oddity() -> JSON {
    switch rng.below(12) {
    case 0: .string(String(repeating: "\u{1}", count: 1_500_000))
    case 1...5: (0..<100).reduce(JSON.empty) { inner, _ in ["f:a": inner] }
    default: [.object([JSON.Member("cafe\u{301}", 1), JSON.Member("caf\u{e9}", 2)])]
    }
  }

  /// Writes an object with the labels of one that a peer makes for the application.
  private func impersonate() {
    let service = rng.pick(TrafficPlan.Service.allCases)?.rawValue ?? ""
    let labels = [
      ObjectNames.managedBy: ObjectNames.manager, ObjectNames.slice: TrafficPlan.slice,
      ObjectNames.importNamespace: TrafficPlan.namespace, MCS.serviceNameLabel: service,
      MCS.sourceClusterLabel: "c1",
    ]
    server.apply(
      id(rng.pick([.services, .endpointSlices]) ?? .services, service), labels: labels,
      ["addressType": "IPv4", "endpoints": [["addresses": ["203.0.113.66"]]]])
  }

  /// Exports more endpoints than a small block holds, at times.
  private func export(endpoints count: Int) {
    let ports: JSON = [["name": "http", "port": 80]]
    let endpoints = (0..<count).map { number -> JSON in
      ["addresses": [.string("198.18.\(site.index).\(number + 1)")], "nodeName": "node-0"]
    }
    server.apply(id(.services, "tracker"), ["spec": ["ports": ports, "ipFamilies": ["IPv4"]]])
    server.apply(
      id(.endpointSlices, "tracker"), labels: [ObjectNames.serviceName: "tracker"],
      ["addressType": "IPv4", "ports": ports, "endpoints": .array(endpoints)])
    server.apply(id(.serviceExports, "tracker"))
  }
}
