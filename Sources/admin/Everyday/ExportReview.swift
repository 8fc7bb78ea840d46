internal import API
internal import Admin
internal import Base
internal import Slices

/// Compares a host's new export with what its slice has already.
struct ExportReview {
  private let service: ServiceName
  private let ports: [ServicePort]
  private let slice: String
  private let present: APIService?
  /// The number of this cluster's exports in the slice.
  private let ownCount: Int

  init(_ service: ServiceName, ports: [ServicePort], in slice: String, among all: [APIService]) {
    (self.service, self.ports, self.slice) = (service, ports, slice)
    let services = all.filter { $0.slice == slice }
    present = services.first { $0.namespace == service.namespace && $0.name == service.name }
    ownCount = services.count { $0.exporters.contains(where: \.isLocal) }
  }

  /// Returns the entries of a services file that have this name.
  static func entries(of service: ServiceName, in file: Value) -> [Value] {
    (file["services"]?.list ?? []).filter {
      $0["namespace"]?.string == service.namespace && $0["name"]?.string == service.name
    }
  }

  private var isExporter: Bool { present?.exporters.contains(where: \.isLocal) == true }
  private var others: [String] { present?.exporters.filter { !$0.isLocal }.map(\.cluster) ?? [] }

  private func has(_ port: Int, _ transport: String) -> Bool {
    ports.contains { Int($0.port) == port && $0.transport.rawValue == transport.uppercased() }
  }

  /// The ports of the name that this export lacks. Their clients would get its address too.
  private var lacking: [APIServicePort] {
    others.isEmpty ? [] : present?.ports.filter { !has($0.port, $0.transport) } ?? []
  }

  /// - Parameter spec: that of the slice.
  func checkLimit(_ spec: Value?) throws(AdminError) {
    let given = spec?["exports"]?["servicesPerCluster"]?.integer
    let limit = given.map { Int($0) } ?? ExportRules.defaultServicesPerCluster
    guard !isExporter, ownCount >= limit else { return }
    throw AdminError(
      .failed, "this cluster has \(ownCount) exports in slice \(slice), which is the limit",
      fix: "Remove one with `starling unexport`, or use another slice.")
  }

  /// A cluster that exports the name already may be the first to change its port, and gets only `portWarning`.
  func checkPorts() throws(AdminError) {
    guard !isExporter, let port = lacking.first, let own = ports.first else { return }
    let transport = port.transport.uppercased() == "TCP" ? "" : "/\(port.transport.lowercased())"
    throw AdminError(
      .failed,
      "\(others.joined(separator: " and ")) exports \(service) with port \(port.port), so clients of that port would fail here; nothing was changed",
      fix:
        "Use --port \(port.port):\(own.targetPort)\(transport), or --force to export other ports.")
  }

  /// Says that the exporters' ports differ afterwards; `nil` if they do not.
  var portWarning: String? {
    let known = present?.ports ?? []
    let added = ports.filter { own in
      !known.contains {
        $0.port == Int(own.port) && $0.transport.uppercased() == own.transport.rawValue
      }
    }
    guard !others.isEmpty, !added.isEmpty || (!isExporter && !lacking.isEmpty) else { return nil }
    return
      "\(others.joined(separator: " and ")) exports \(service) with other ports, and a call fails if it reaches a cluster that lacks its port"
  }

  /// Returns the ports of this host's earlier export that the new one lacks.
  func closedPorts(commanded: Value) -> [String] {
    Self.entries(of: service, in: commanded).flatMap { $0["ports"]?.list ?? [] }.compactMap {
      port in
      let (number, transport) = (Int(port["port"]?.integer ?? 0), port["protocol"]?.string ?? "TCP")
      return has(number, transport) ? nil : "\(number)/\(transport.lowercased())"
    }
  }
}
