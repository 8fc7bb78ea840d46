internal import Base
public import Connections
internal import Glibc
public import POSIX

/// The Unix socket beside an agent's document, over which the agent gives its counts to its feed. Nothing touches a disk,
/// and neither side ever waits.
public final class CountsSocket {
  private let file: Descriptor
  private let path: String

  /// Opens the agent's end.
  public init(document: String) throws(SystemError) {
    let type = Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
    let number = socket(AF_UNIX, type, 0)
    guard number >= 0 else { throw SystemError("a socket for counts") }
    file = Descriptor(number)
    path = document + ".counts"
  }

  /// Makes it the feed's end.
  public func listen() throws(SystemError) {
    unlink(path)
    guard withAddress({ Int(bind(file.number, $0, $1)) }) == 0, chmod(path, 0o600) == 0 else {
      throw SystemError("cannot listen on \(path)")
    }
  }

  /// Sends as much as the feed takes, and leaves the rest.
  public func send(_ counts: inout ConnectionCounts) {
    while !counts.isEmpty {
      let part = counts.takePart()
      let bytes = part.json.bytes
      guard withAddress({ sendto(file.number, bytes, bytes.count, 0, $0, $1) }) == bytes.count
      else { return counts.add(part) }
    }
  }

  /// Adds what the agent has sent since the last call.
  public func receive(into counts: inout ConnectionCounts) {
    var byte: UInt8 = 0
    for _ in 0..<64 {
      let size = recv(file.number, &byte, 1, Int32(MSG_PEEK | MSG_TRUNC))
      guard size >= 0 else { return }
      var bytes = [UInt8](repeating: 0, count: min(size, ConnectionCounts.partBytes))
      guard recv(file.number, &bytes, bytes.count, 0) == size, let json = try? JSON(parsing: bytes)
      else { continue }
      counts.add(ConnectionCounts(json))
    }
  }

  private func withAddress(_ call: (UnsafePointer<sockaddr>, socklen_t) -> Int) -> Int {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    guard path.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else {
      errno = ENAMETOOLONG
      return -1
    }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    return withUnsafePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        call($0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
  }
}
