package import Base
package import Diagnosis
internal import Host
internal import NIOCore
internal import Naming
internal import POSIX
internal import Sockets

/// Sends real packets from this process.
package struct Prober: Sendable {
  private let source: IPAddress?
  private let timeout: Duration

  /// - Parameter timeout: for each probe.
  package init(from source: IPAddress? = nil, timeout: Duration = .milliseconds(1500)) {
    (self.source, self.timeout) = (source, timeout)
  }

  var deadline: Instant { SystemClock.now.instant + timeout }

  package static var localAddresses: Set<IPAddress> {
    Set(
      ((try? System.enumerateDevices()) ?? []).compactMap {
        $0.address.flatMap { IPEndpoint($0) }?.address
      })
  }

  /// Runs a test. Its text or its error becomes the result's detail.
  package static func check(_ name: String, _ body: () async throws -> String) async -> ProbeResult
  {
    do {
      return ProbeResult(name, .passed, try await body())
    } catch {
      return ProbeResult(name, .failed, "\(error)")
    }
  }

  // MARK: Names

  /// The name servers that applications here ask (resolv.conf(5)).
  package static var systemServers: [IPEndpoint] {
    let addresses = SystemResolver.setup.servers
    return (addresses.isEmpty ? [IPAddress(v4: 0x7f00_0001)] : addresses).prefix(3).map {
      IPEndpoint($0, port: 53)
    }
  }

  /// Asks like a stub resolver: the first server that answers decides, also with NXDOMAIN.
  private func ask(_ name: String, _ type: UInt16, at servers: [IPEndpoint]) async throws
    -> [RecordData]
  {
    guard let domain = DomainName(name) else { throw ProbeError("\(name) is not a domain name") }
    let query = DNSMessage(
      id: .random(in: 0...UInt16.max), questions: [.init(name: domain, type: type)], edns: .init())
    var problems: [String] = []
    for server in servers {
      do {
        let socket = try ProbeSocket(
          to: server, isStream: false, from: source?.family == server.address.family ? source : nil)
        let end = SystemClock.now.instant + timeout / servers.count
        let reply = try DNSMessage(try await socket.exchange(until: end) { query.encoded() })
        guard reply.id == query.id, reply.isResponse else { throw ProbeError("not a DNS answer") }
        if reply.code == 0 { return reply.answers.map(\.data) }
        let names: [UInt8: String] = [2: "SERVFAIL", 3: "NXDOMAIN", 5: "REFUSED"]
        problems.append("\(server): \(names[reply.code] ?? "code \(reply.code)")")
        if reply.code == 3 { break }
      } catch {
        problems.append("\(server): \(error)")
      }
    }
    throw ProbeError(
      servers.isEmpty ? "no DNS server is configured" : problems.joined(separator: "; "))
  }

  /// Returns at least one address of a name, or throws.
  package func resolve(_ name: String, at servers: [IPEndpoint] = systemServers) async throws
    -> [IPAddress]
  {
    if let address = IPAddress(name) { return [address] }
    for type in [RecordType.a, RecordType.aaaa] {
      let addresses = try await ask(name, type, at: servers).compactMap { data -> IPAddress? in
        if case .address(let address) = data { address } else { nil }
      }
      if !addresses.isEmpty { return addresses }
    }
    throw ProbeError("the name has no address")
  }

  /// Asks for the record that a peer shows to every client (KEP-1645).
  package func zone(at servers: [IPEndpoint]) async -> ProbeResult {
    await Self.check("dns") {
      let records = try await ask("dns-version.clusterset.local", RecordType.txt, at: servers)
      guard !records.isEmpty else { throw ProbeError("the answer is empty") }
      return "clusterset.local is answered"
    }
  }

  /// Returns whether `servers` name a peer as the server of a zone. Peers have their name in one of `homes`.
  package func isForwarded(_ zone: String, homes: [String], at servers: [IPEndpoint]) async -> Bool
  {
    let records = (try? await ask(zone, RecordType.ns, at: servers)) ?? []
    return homes.compactMap { DomainName("ns.dns.\($0)") }.contains { records.contains(.name($0)) }
  }

  // MARK: Connections

  func open(_ target: IPEndpoint) async throws -> ProbeSocket {
    let socket = try ProbeSocket(to: target, isStream: true, from: source)
    try await socket.connected(until: deadline)
    return socket
  }

  /// Opens a TCP connection and closes it; returns why that failed.
  package func connect(_ target: IPEndpoint) async -> ProbeError? {
    do {
      _ = try await open(target)
      return nil
    } catch {
      return ProbeError("\(error)")
    }
  }

  /// Returns true if a server takes a TCP connection.
  package func accepts(at target: IPEndpoint) async -> Bool { await knock(target) == nil }

  /// Tests a TCP port without completing the handshake; returns why that failed.
  func knock(_ target: IPEndpoint) async -> ProbeError? {
    do {
      try await ProbeSocket(to: target, isStream: true, from: source, isHalfOpen: true).connected(
        until: deadline)
      return nil
    } catch {
      return ProbeError("\(error)")
    }
  }

  /// Resolves a name and contacts its first addresses, as a client would.
  package func request(
    _ name: String, port: UInt16, isUDP: Bool, at servers: [IPEndpoint] = systemServers
  ) async -> [ProbeResult] {
    let (lookup, addresses) = await lookUp(name, at: servers)
    return await [lookup] + contact(addresses, port: port, isUDP: isUDP)
  }

  /// Resolves a name, and describes the outcome.
  package func lookUp(_ name: String, at servers: [IPEndpoint] = systemServers) async -> (
    result: ProbeResult, addresses: [IPAddress]
  ) {
    var addresses: [IPAddress] = []
    let lookup = await Self.check("dns") {
      addresses = try await resolve(name, at: servers)
      return addresses.prefix(8).map(\.description).joined(separator: ", ")
    }
    return (lookup, addresses)
  }

  package func contact(_ addresses: [IPAddress], port: UInt16, isUDP: Bool) async -> [ProbeResult] {
    guard port > 0 else {
      return [ProbeResult("tcp", .skipped, "the service has no TCP or UDP port")]
    }
    return await addresses.prefix(8).concurrentMap { address in
      let target = IPEndpoint(address, port: port)
      guard isUDP else {
        let problem = await connect(target)
        return ProbeResult(
          "tcp", problem == nil ? .passed : .failed,
          "\(target): \(problem?.description ?? "connected")")
      }
      do {
        _ = try await ProbeSocket(to: target, isStream: false, from: source).exchange(
          until: deadline
        ) { [10] }
        return ProbeResult("udp", .passed, "\(target): answered")
      } catch {
        // Most servers ignore a datagram that they do not understand.
        return ProbeResult(
          "udp", error as? ProbeError == .silence ? .skipped : .failed, "\(target): \(error)")
      }
    }
  }

  /// Tests the path to a closed port of another gateway. Its refusals are the packets that come back.
  package func closedPort(_ target: IPEndpoint, datagramPort: UInt16) async -> [ProbeResult] {
    async let sizes = datagrams(to: IPEndpoint(target.address, port: datagramPort), isClosed: true)
    let problem = await connect(target)
    var out = [
      ProbeResult(
        "tcp", problem == nil || problem == .refused ? .passed : .failed,
        "\(target): \(problem?.description ?? "connected")")
    ]
    if out[0].outcome == .passed {
      out.append(
        ProbeResult(
          "policy", problem == nil ? .failed : .passed,
          "\(target) is not exported, and is \(problem == nil ? "open" : "closed")"))
    }
    return await out + sizes
  }

  /// Tests the path to an `EchoServer`.
  package func echo(_ target: IPEndpoint) async -> [ProbeResult] {
    let stream = await Self.check("tcp") {
      let socket = try await open(target)
      let bytes = [EchoServer.echo] + (1..<32_768).map { UInt8($0 % 251) }
      try await socket.send(bytes, until: deadline)
      var answer: [UInt8] = []
      while answer.count < bytes.count, case let more = try await socket.receive(until: deadline),
        !more.isEmpty
      {
        answer += more
      }
      guard answer == bytes else { throw ProbeError("the echo differs from what was sent") }
      return "\(bytes.count) bytes in each direction"
    }
    return await [stream] + datagrams(to: target, isClosed: false)
  }

  /// Sends small datagrams, and those of the path's MTU. The kernel limits the rate of refusals, so a closed port gets few.
  private func datagrams(to target: IPEndpoint, isClosed: Bool) async -> [ProbeResult] {
    await [("udp", isClosed ? [64] : [64, 576, 1200]), ("mtu", [9000])].concurrentMap {
      name, sizes in
      await Self.check(name) {
        var sent = 0
        for size in sizes {
          let socket = try ProbeSocket(to: target, isStream: false, from: source)
          do {
            let answer = try await socket.exchange(until: deadline) {
              sent = max(64, min(size, socket.mtu))
              return Array(repeating: 0, count: sent - socket.headerBytes)
            }
            guard answer.count + socket.headerBytes == sent else {
              throw ProbeError("a wrong echo")
            }
          } catch let error as ProbeError {
            if !isClosed || error != .refused {
              throw ProbeError("\(sent) bytes to \(target): \(error)")
            }
          }
        }
        return "packets of \(sent) bytes pass"
      }
    }
  }
}
