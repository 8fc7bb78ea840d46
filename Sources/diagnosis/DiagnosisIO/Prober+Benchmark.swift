package import Base
package import Diagnosis
internal import POSIX

extension Prober {
  /// Measures round trips of one byte over TCP to an `EchoServer` for a second.
  package func latency(to target: IPEndpoint) async throws -> ProbeResult {
    let socket = try await open(target)
    socket.blocks = true
    var times: [Double] = []
    let end = SystemClock.now.instant + .seconds(1)
    repeat {
      let start = SystemClock.now.instant
      try await socket.send([EchoServer.echo], until: deadline)
      guard try await socket.receive(until: deadline) == [EchoServer.echo] else {
        throw ProbeError("a wrong echo")
      }
      times.append(Double((SystemClock.now.instant - start).nanoseconds / 1000) / 1000)
    } while SystemClock.now.instant < end
    times.sort()
    let (median, tail) = (times[times.count / 2], times[times.count * 99 / 100])
    var result = ProbeResult(
      "latency", .passed,
      "median \(median) ms, 99th percentile \(tail) ms, \(times.count) round trips")
    result.figures = ["medianMilliseconds": median, "p99Milliseconds": tail]
    return result
  }

  /// Sends one TCP stream to an `EchoServer` for two seconds. The time ends when the server has read all of it.
  package func throughput(to target: IPEndpoint) async throws -> ProbeResult {
    let socket = try await open(target)
    socket.blocks = true
    let block = [UInt8](repeating: 0, count: 128 << 10)
    let start = SystemClock.now.instant
    var bytes = 0
    repeat {
      try await socket.send(block, until: deadline)
      bytes += block.count
    } while SystemClock.now.instant < start + .seconds(2)
    socket.finishSending()
    guard try await socket.receive(until: deadline + .seconds(20)).isEmpty else {
      throw ProbeError("an unexpected answer")
    }
    let rate =
      (Double(bytes) * 8 / (SystemClock.now.instant - start).milliseconds / 100).rounded() / 10
    var result = ProbeResult("throughput", .passed, "\(rate) Mbit/s")
    result.figures = ["megabitsPerSecond": rate]
    return result
  }
}
