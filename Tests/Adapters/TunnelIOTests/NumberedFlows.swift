import Foundation

@testable import Fixtures

/// UDP flows from a to b that are sent at the same time, each with numbered datagrams.
struct NumberedFlows {
  private let senders: [Int32]
  private let receivers: [Int32]
  private let port: UInt16
  private static let size = 1_000

  init(_ pair: GatewayPair, count: Int, port: UInt16 = 5_400) throws {
    self.port = port
    let kind = Int32(SOCK_DGRAM.rawValue)
    senders = try (0..<count).map { _ in
      try pair.lab.socket(pair.namespace(0), kind, bind: GatewayPair.innerA)
    }
    receivers = try (0..<count).map {
      try pair.lab.socket(
        pair.namespace(1), kind, bind: GatewayPair.innerB, port: port + UInt16($0))
    }
  }

  /// Sends datagrams of 1,000 bytes with these numbers in each flow, at most two a millisecond.
  func send(_ numbers: Range<Int>) {
    var targets = receivers.indices.map {
      sockaddr_in.make(GatewayPair.innerB, port + UInt16($0))
    }
    var payload = [UInt8](repeating: 0, count: Self.size)
    for number in numbers {
      (payload[0], payload[1]) = (UInt8(number >> 8 & 255), UInt8(number & 255))
      for (index, sender) in senders.enumerated() {
        _ = targets[index].with { address, length in
          sendto(sender, payload, payload.count, 0, address, length)
        }
      }
      if number % 2 == 1 { usleep(1_000) }
    }
  }

  /// Sends this many datagrams in each flow, and returns the numbers in the order of their arrival, up to the first loss.
  /// Those under way fit into every queue, so a gateway that waits for a processor loses none.
  func exchange(_ count: Int) -> [[Int]] {
    var arrived = receivers.map { _ in [Int]() }
    var buffer = [UInt8](repeating: 0, count: 2_000)
    var timeout = timeval(tv_sec: 30, tv_usec: 0)
    for receiver in receivers {
      setsockopt(receiver, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
    }
    for start in stride(from: 0, to: count, by: 20) {
      let window = start..<min(start + 20, count)
      send(window)
      for (flow, receiver) in receivers.enumerated() {
        while arrived[flow].count < window.upperBound {
          let size = recv(receiver, &buffer, buffer.count, 0)
          if size < 0, errno == EINTR { continue }
          guard size == Self.size else { return arrived }
          arrived[flow].append(Int(buffer[0]) << 8 | Int(buffer[1]))
        }
      }
    }
    return arrived
  }

  func close() {
    for file in senders + receivers { Glibc.close(file) }
  }
}
