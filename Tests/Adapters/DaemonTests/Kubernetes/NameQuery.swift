import Base
import Foundation

@testable import Fixtures

/// Asks the name server at `address:port` for IPv4 addresses. It shares no code with that server (RFC 1035 section 4.1).
enum NameQuery {
  struct NoAnswer: Error {}

  static func resolve(_ name: String, at server: String) throws -> [String] {
    Array(try answer(name, at: server).dropFirst())
  }

  /// The response code, `NOERROR` and so on, then the addresses.
  static func answer(_ name: String, at server: String) throws -> [String] {
    var query: [UInt8] = [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
    for label in name.utf8.split(separator: 0x2e) { query += [UInt8(label.count)] + Array(label) }
    query += [0, 0, 1, 0, 1]
    var rest = try exchange(query, with: server)[...]
    func take(_ count: Int) throws -> [Int] {
      guard rest.count >= count else { throw NoAnswer() }
      defer { rest.removeFirst(count) }
      return rest.prefix(count).map { Int($0) }
    }
    let head = try take(query.count)
    let code = head[3] & 15
    var out = [[0: "NOERROR", 2: "SERVFAIL", 3: "NXDOMAIN"][code] ?? "\(code)"]
    for _ in 0..<head[7] {
      // A name ends with an empty label or a pointer.
      while case let length = try take(1)[0], length > 0 {
        _ = try take(length < 0xc0 ? length : 1)
        if length >= 0xc0 { break }
      }
      let record = try take(10)
      let data = try take(record[8] << 8 | record[9])
      if record.starts(with: [0, 1]) { out.append(data.map { "\($0)" }.joined(separator: ".")) }
    }
    return out
  }

  private static func exchange(_ query: [UInt8], with server: String) throws -> [UInt8] {
    guard let server = IPEndpoint(server) else { throw NoAnswer() }
    let file = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    defer { close(file) }
    var timeout = timeval(tv_sec: 30, tv_usec: 0)
    setsockopt(file, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
    var target = sockaddr_in.make("\(server.address)", server.port)
    guard target.with({ address, length in connect(file, address, length) }) == 0,
      send(file, query, query.count, 0) == query.count
    else { throw NoAnswer() }
    var buffer = [UInt8](repeating: 0, count: 512)
    var count: Int
    repeat { count = recv(file, &buffer, buffer.count, 0) } while count < 0 && errno == EINTR
    return Array(buffer.prefix(max(0, count)))
  }
}
