import Base
import Kubernetes
import Replication
import Slices
import Testing

@testable import Operator

/// What clients of cluster `a` get under the ordinary name of a Service.
extension MCSWorld {
  static func withOrdinaryNames(overlay: SliceOverlay = .service) throws -> MCSWorld {
    try MCSWorld(["a", "b", "c"], overlay: overlay, dns: SliceDNS(ordinaryNames: true))
  }

  mutating func set(_ section: SlicePath.Section, to value: Value?) {
    apply([RegisterWrite(path: SlicePath.section("blue", section).text, value: value)])
  }

  /// Changes a Service of cluster `a` as another client does.
  mutating func edit(_ name: String, _ change: (inout JSON) -> Void) throws {
    var object = try #require(self[.services, name, in: "a"])
    change(&object.json)
    put(object, .services, in: "a")
  }

  mutating func annotate(_ name: String, span: String) throws {
    try edit(name) { $0["metadata"]?["annotations"] = .texts([ObjectNames.span: span]) }
  }

  func borrowedSlices(_ name: String) -> [K8s.EndpointSlice] {
    (objects["a"]?.list(K8s.EndpointSlice.self) ?? []).filter {
      ObjectDiffer.isOurs($0.object) && $0.labels[ObjectNames.serviceName] == name
    }
  }

  /// The cluster of each ready borrowed endpoint, or of each in reserve, ascending.
  func borrowed(_ name: String, ready: Bool = true) -> [String] {
    borrowedSlices(name).flatMap(\.endpoints).filter { $0.isReady == ready }
      .map { cluster(of: $0.address, name) }.sorted()
  }

  /// The cluster of each borrowed hostname.
  func members(_ name: String) -> [String] {
    borrowedSlices(name).flatMap(\.endpoints).compactMap { endpoint in
      endpoint.hostname.map { "\($0)@\(cluster(of: endpoint.address, name))" }
    }.sorted()
  }

  func cluster(of address: IPAddress?, _ name: String) -> String {
    let exports = view.slices["blue"]?.service(ServiceName(namespace: "shop", name: name))?.exports
    return exports?.first { $0.endpoints.contains { $0.address == address } }?.cluster ?? "none"
  }

  /// The notes of the Events that the next pass has for a Service, keyed by reason.
  mutating func notes(_ name: String) throws -> [String: String] {
    try edit(name) { _ in }
    _ = pass("a")
    let statements = planners["a"]?.statements[ServiceName(namespace: "shop", name: name)] ?? []
    return statements.reduce(into: [:]) { $0[$1.reason] = $1.note }
  }

  /// Settles, and checks that a peer which starts now finds nothing to change.
  mutating func settleAndRestart(sourceLocation: SourceLocation = #_sourceLocation) {
    let hasSettled = settle()
    restart("a")
    let left = pass("a")
    #expect(hasSettled && left.isEmpty, sourceLocation: sourceLocation)
  }
}
