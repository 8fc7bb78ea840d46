internal import Base
internal import Connections
internal import Glibc
internal import NIOCore
internal import POSIX
internal import Sockets

/// Why a probe failed.
package struct ProbeError: Error, Hashable, CustomStringConvertible {
  package let description: String

  init(_ description: String) { self.description = description }
  init(code: Int32) { description = String(cString: strerror(code)).lowercased() }

  package static let refused = ProbeError(code: ECONNREFUSED)
  static let silence = ProbeError("no answer")

  /// Whether the network caused it, and not a shortage in this process.
  var isOfPath: Bool {
    self == .silence
      || [ECONNREFUSED, EHOSTUNREACH, ENETUNREACH, EACCES].contains { self == ProbeError(code: $0) }
  }
}

/// A connected socket with deadlines. Probes need the kernel's own errors and path MTU, which SwiftNIO handles itself.
final class ProbeSocket {
  private let file: Int32
  private let family: IPAddress.Family
  /// Waits in the kernel, which gives exact times and occupies the thread: for benchmarks.
  var blocks = false

  /// - Parameters:
  ///   - source: an address of this host; `nil`: the kernel chooses.
  ///   - isHalfOpen: ends the handshake with a reset, so that the server's application gets no connection.
  init(
    to target: IPEndpoint, isStream: Bool, from source: IPAddress? = nil, isHalfOpen: Bool = false
  ) throws {
    family = target.address.family
    file = try Self.open(family, isStream: isStream, at: source)
    if isHalfOpen {
      // With TCP_DEFER_ACCEPT a client delays its ACK (`tcp_rcv_synsent_state_process` in Linux's net/ipv4/tcp_input.c).
      var (on, abort) = (Int32(1), linger(l_onoff: 1, l_linger: 0))
      setsockopt(file, Int32(IPPROTO_TCP), TCP_DEFER_ACCEPT, &on, 4)
      setsockopt(file, SOL_SOCKET, SO_LINGER, &abort, socklen_t(MemoryLayout<linger>.size))
    }
    var priority = FlowRules.probePriority
    setsockopt(file, SOL_SOCKET, SO_PRIORITY, &priority, 4)
    let status = try target.socketAddress().withSockAddr { [file] in
      connect(file, $0, socklen_t($1)) == 0 ? 0 : errno
    }
    guard status == 0 || status == EINPROGRESS else { throw ProbeError(code: status) }
  }

  deinit { close(file) }

  private static func open(_ family: IPAddress.Family, isStream: Bool, at source: IPAddress?) throws
    -> Int32
  {
    let local = try source.map { try IPEndpoint($0, port: 0).socketAddress() }
    let kind = Int32((isStream ? SOCK_STREAM : SOCK_DGRAM).rawValue) | O_NONBLOCK | O_CLOEXEC
    let file = socket(family == .v4 ? AF_INET : AF_INET6, kind, 0)
    guard file >= 0 else { throw ProbeError(code: errno) }
    let status = local?.withSockAddr { bind(file, $0, socklen_t($1)) == 0 ? 0 : errno } ?? 0
    guard status == 0 else {
      close(file)
      throw ProbeError(code: status)
    }
    return file
  }

  /// The path MTU that the kernel knows, and the part of it that the headers of IP and UDP take (ip(7), ipv6(7)).
  var mtu: Int {
    Int(family == .v4 ? option(Int32(IPPROTO_IP), IP_MTU) : option(Int32(IPPROTO_IPV6), IPV6_MTU))
  }
  var headerBytes: Int { family == .v4 ? 28 : 48 }

  private func option(_ level: Int32, _ name: Int32) -> Int32 {
    var (value, size): (Int32, socklen_t) = (0, 4)
    getsockopt(file, level, name, &value, &size)
    return value
  }

  private func wait(_ events: Int32, until deadline: Instant) async throws {
    var entry = pollfd(fd: file, events: Int16(events), revents: 0)
    var pause = Duration.milliseconds(1)
    while poll(&entry, 1, blocks ? 100 : 0) <= 0 {
      guard SystemClock.now.instant < deadline else { throw ProbeError.silence }
      if !blocks { try await Task.sleep(for: pause) }
      pause = min(pause * 2, .milliseconds(50))
    }
  }

  func connected(until deadline: Instant) async throws {
    try await wait(POLLOUT, until: deadline)
    let status = option(SOL_SOCKET, SO_ERROR)
    if status != 0 { throw ProbeError(code: status) }
  }

  func send(_ bytes: [UInt8], until deadline: Instant) async throws {
    var rest = bytes[...]
    while !rest.isEmpty {
      try await wait(POLLOUT, until: deadline)
      let count = rest.withUnsafeBytes {
        Glibc.send(file, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      guard count >= 0 || errno == EAGAIN else { throw ProbeError(code: errno) }
      rest = rest.dropFirst(max(0, count))
    }
  }

  /// Returns one datagram, or the next bytes of a stream; empty at its end.
  func receive(until deadline: Instant) async throws -> [UInt8] {
    try await wait(POLLIN, until: deadline)
    return try [UInt8](unsafeUninitializedCapacity: 65_536) { buffer, count in
      let length = recv(file, buffer.baseAddress, buffer.count, 0)
      guard length >= 0 else { throw ProbeError(code: errno) }
      count = length
    }
  }

  func finishSending() { shutdown(file, Int32(SHUT_WR)) }

  /// Sends a datagram until an answer or a refusal comes back. `datagram` can follow the path MTU as it is learned.
  func exchange(until deadline: Instant, _ datagram: () -> [UInt8]) async throws -> [UInt8] {
    while true {
      do {
        try await send(datagram(), until: deadline)
        return try await receive(until: min(deadline, SystemClock.now.instant + .milliseconds(300)))
      } catch let error as ProbeError
        where [.silence, ProbeError(code: EMSGSIZE)].contains(error)
        && SystemClock.now.instant < deadline
      {
        continue
      }
    }
  }
}
