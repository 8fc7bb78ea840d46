import Base
import Foundation
import Synchronization

let loopback = IPAddress(v4: 0x7f00_0001)

private let nextPort = Atomic<Int>(Int(getpid()) % 12_000)

/// Free for TCP and UDP, and below what the kernel gives to outgoing connections: a port of that
/// range may be taken by the time that it is used.
///
/// It reads the kernel's tables instead of binding: a process that another test starts could inherit the socket.
func freePort() throws -> Int {
  let tables = ["tcp", "tcp6", "udp", "udp6"].compactMap {
    try? FileHandle(forReadingAtPath: "/proc/net/\($0)")?.readToEnd()
  }
  for _ in 0..<1_000 {
    let port = 20_000 + nextPort.wrappingAdd(1, ordering: .relaxed).newValue % 12_000
    let entry = Data(String(format: ":%04X ", port).utf8)
    if tables.allSatisfy({ $0.range(of: entry) == nil }) { return port }
  }
  throw CancellationError()
}

/// The number of this process's descriptors that are IPv4 sockets with this local port.
/// A test that binds the port again is less exact: a process that another test starts could inherit the socket.
func descriptors(boundTo port: UInt16) throws -> Int {
  try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").compactMap(Int32.init).count
  {
    descriptor in
    var (address, size) = (sockaddr_in(), socklen_t(MemoryLayout<sockaddr_in>.size))
    let result = withUnsafeMutablePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &size) }
    }
    return result == 0 && address.sin_family == AF_INET && address.sin_port == port.bigEndian
  }
}
