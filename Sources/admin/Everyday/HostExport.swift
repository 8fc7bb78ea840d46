internal import API
package import Admin
package import Base
internal import DiagnosisIO
internal import Glibc
package import Slices
internal import Sockets

/// `starling export` and `starling unexport` on a host.
package struct HostExport: Sendable {
  package let service: ServiceName
  /// `nil`: that of the namespace.
  package var slice: String?
  package var ports: [ServicePort] = []
  /// IP addresses or DNS names. Empty: the server runs on this host.
  package var addresses: [String] = []
  /// The prefixes of the names' addresses.
  package var within: [IPPrefix] = []
  /// The path of an HTTP check.
  package var check: String?
  /// True to export although other clusters serve the name on other ports.
  package var isForced = false
  private let session: AdminSession

  /// The peer has to resolve a name, load its rules and publish the export in this time.
  private static let patience: Duration = .seconds(15)

  package init(_ service: ServiceName, _ session: AdminSession) {
    (self.service, self.session) = (service, session)
  }

  /// Prints a services file with the entry. With its slice given, that needs no peer.
  package func print() async throws {
    var name = slice
    if name == nil {
      name = try await session.withPeer {
        try await SliceChoice.slice(of: service.namespace, wanted: nil, $0)
      }
    }
    session.print("\(lines: JSON(["services": [try entry(in: name ?? "")]] as Value).yaml)")
  }

  /// Returns when the peer has published the export.
  package func run(writers: WriterChoice) async throws {
    _ = try entry(in: slice ?? "any")
    try checkNames()
    try await session.withPeer { client in
      _ = try await client.host()
      let name = try await SliceChoice.slice(of: service.namespace, wanted: slice, client)
      let services = try await client.get("/v1/services", as: [APIService].self)
      let review = ExportReview(service, ports: ports, in: name, among: services)
      let slices = try await client.get("/v1/slices", as: [APISlice].self)
      try review.checkLimit(slices.first { $0.name == name }?.spec)
      if !isForced { try review.checkPorts() }
      // With a peer in another network namespace, this process sees other servers.
      let seesServers = if_nametoindex(GatewayDevice.deviceName(of: name)) != 0
      if seesServers { try await checkLoopback() }
      let closed = review.closedPorts(commanded: try await client.host().commanded)
      if writers.answer == nil || session.options.preview == nil {
        try session.preview(steps(in: name, closing: closed)) { [] }
      } else {
        for step in steps(in: name, closing: closed) { session.note("it would \(step)") }
      }
      if writers.answer != nil {
        let own = try await client.get("/v1/status", as: APIStatus.self).cluster
        try await writers.sign(in: name, exporters: Set([own].compactMap { $0 }))
      }
      try await client.change(host: APIHostChange(export: try entry(in: name)))
      let found = try await published(client) { export in
        export.map {
          $0.slice == name && $0.exporters.contains { $0.isLocal && !$0.endpoints.isEmpty }
        } ?? false
      }
      session.print(
        "exported \(service) into slice \(name); clients call \(found?.names.first ?? service.clustersetName)\n"
      )
      for port in closed {
        session.note("warning: port \(port) is no longer exported; give --port for each port")
      }
      if let warning = review.portWarning { session.note("warning: \(warning)") }
      if addresses.contains(where: Self.isWildcard) {
        session.note("a wildcard address is exported as 127.0.0.1")
      }
      if seesServers { await warnOfClosedPorts() }
      try await writers.finish(in: name)
    }
  }

  private func steps(in slice: String, closing closed: [String]) -> [String] {
    let list = ports.map { "\($0.port):\($0.targetPort)/\($0.transport.rawValue.lowercased())" }
    let places = "\(list.joined(separator: ", ")) of \(targets.joined(separator: ", "))"
    return ["export \(places) as \(service) into slice \(slice)"]
      + closed.map { "close port \($0)" }
  }

  /// Returns when the peer has withdrawn the export.
  package func takeBack(ignoresAbsent: Bool) async throws {
    try await session.withPeer { client in
      if session.options.preview != nil {
        let isKnown = try await !entries(client).isEmpty
        try session.preview(isKnown ? ["stop exporting \(service)"] : []) { [] }
      }
      var wasExported = true
      do {
        try await client.change(host: APIHostChange(unexport: "\(service)"))
      } catch let error as AdminError
        where ignoresAbsent && error.message.hasPrefix(APIProblem.notFound("").title)
      {
        wasExported = false
      }
      _ = try await published(client) { $0 == nil }
      session.print("\(service) is \(wasExported ? "no longer" : "not") exported\n")
    }
  }

  /// Prints what `takeBack` removes.
  package func printPresent() async throws {
    let entries = try await session.withPeer { try await self.entries($0) }
    guard !entries.isEmpty else {
      throw AdminError(
        .failed, "no command has exported \(service) here", fix: "See `starling get host`.")
    }
    session.print("\(lines: JSON(["services": .list(entries)] as Value).yaml)")
  }

  private func entries(_ client: PeerClient) async throws -> [Value] {
    ExportReview.entries(of: service, in: try await client.host().commanded)
  }

  /// A server that listens on all addresses, as `ss -l` shows it, also listens on loopback.
  private static func isWildcard(_ text: String) -> Bool {
    ["*", "[::]"].contains(text) || IPAddress(text)?.value == 0
  }

  private var targets: [String] {
    var seen: Set<String> = []
    return (addresses.isEmpty ? ["localhost"] : addresses)
      .map { $0 == "localhost" || Self.isWildcard($0) ? "127.0.0.1" : $0 }
      .filter { seen.insert($0).inserted }
  }

  /// Node.js and others take `localhost` for ::1, to which Linux forwards no packet (RFC 4291 section 2.5.3).
  private func checkLoopback() async throws {
    guard targets.contains("127.0.0.1") else { return }
    for port in ports.filter({ $0.transport == .tcp }).prefix(4).map(\.targetPort) {
      guard await !Prober().accepts(at: IPEndpoint(IPAddress(v4: 0x7f00_0001), port: port)),
        await Prober().accepts(at: IPEndpoint(IPAddress(v6: 1), port: port))
      else { continue }
      throw AdminError(
        .failed,
        "the server answers at [::1]:\(port) but not at 127.0.0.1, and other clusters cannot reach ::1; nothing was changed",
        fix: "Let the server listen on 127.0.0.1.")
    }
  }

  /// The server may start later, so this is only a warning.
  private func warnOfClosedPorts() async {
    let targets = targets.compactMap { IPAddress($0) }
    for port in ports.filter({ $0.transport == .tcp }).prefix(4) {
      guard let target = targets.first.map({ IPEndpoint($0, port: port.targetPort) }),
        await !Prober().accepts(at: target)
      else { continue }
      session.note(
        "warning: no server answers at \(target); start it, or correct --port and --address")
    }
  }

  /// A mistyped name must not replace an export that works. The peer asks the same resolver.
  private func checkNames() throws(AdminError) {
    for name in targets where IPAddress(name) == nil {
      let found = AddressResolver.addresses(of: name, limit: 64)
      guard !found.addresses.contains(where: within.hold) else { continue }
      let reason =
        found.addresses.first.map { "resolves to \($0), which is not in --within" }
        ?? "has no address: \(found.error)"
      throw AdminError(.failed, "\(name) \(reason); nothing was sent")
    }
  }

  /// Waits until this host's export, or its absence, meets a condition.
  private func published(_ client: PeerClient, _ isDone: (APIService?) -> Bool) async throws
    -> APIService?
  {
    let end = ContinuousClock.now + Self.patience
    repeat {
      try await Task.sleep(for: .milliseconds(100))
      let found = try await client.get("/v1/services", as: [APIService].self).first {
        $0.namespace == service.namespace && $0.name == service.name
          && $0.exporters.contains(where: \.isLocal)
      }
      if isDone(found) { return found }
    } while ContinuousClock.now < end
    throw AdminError(
      .timedOut, "the peer has saved the change of \(service), and has not published it yet",
      fix: "See why: starling explain \(service)")
  }

  /// Returns the entry of a services file, checked as the peer does.
  private func entry(in slice: String) throws(AdminError) -> Value {
    guard !ports.isEmpty else {
      throw .usage(
        "the port of \(service) is missing",
        fix:
          "On a host, use --port 8080. For a Service of Kubernetes, name its cluster with --context."
      )
    }
    guard !targets.contains(where: { $0 == "[::1]" || IPAddress($0) == IPAddress(v6: 1) }) else {
      throw .usage("other clusters cannot reach ::1", fix: "Let the server listen on 127.0.0.1.")
    }
    let names = targets.filter { IPAddress($0) == nil }
    guard names.isEmpty == within.isEmpty else {
      throw .usage(
        names.isEmpty
          ? "--within needs an --address that is a DNS name"
          : "\"\(names[0])\" is not an IP address",
        fix:
          "A name needs the prefixes of its addresses: --address db.example.org --within 10.20.0.0/16"
      )
    }
    let ranges = Value.list(within.map { .string("\($0)") })
    let endpoints: [Value] = targets.map {
      names.contains($0) ? ["address": .string($0), "within": ranges] : ["address": .string($0)]
    }
    var fields: [String: Value] = [
      "namespace": .string(service.namespace), "name": .string(service.name),
      "ports": .list(ports.map(value)), "endpoints": .list(endpoints),
      "export": ["slice": .string(slice)],
    ]
    fields["check"] = check.map { ["http": .string($0)] }
    do throws(ManifestError) {
      _ = try LocalServices(["services": [.map(fields: fields)]])
    } catch {
      throw .usage(
        "\(lines: error.description.replacing("services[0].", with: ""))", fix: "Nothing was sent.")
    }
    return .map(fields: fields)
  }

  private func value(of port: ServicePort) -> Value {
    var fields: [String: Value] = ["port": .integer(Int64(port.port))]
    if ports.count > 1 {
      fields["name"] = .string("\(port.transport.rawValue.lowercased())-\(port.port)")
    }
    if port.targetPort != port.port { fields["targetPort"] = .integer(Int64(port.targetPort)) }
    if port.transport != .tcp { fields["protocol"] = .string(port.transport.rawValue) }
    return .map(fields: fields)
  }
}
