internal import Base
internal import Diagnosis
internal import Dispatch
internal import Foundation
internal import POSIX
internal import Synchronization

/// Writes flows to standard output, one JSON object in each line. A line with `dropped` counts the connections left out.
final class FlowLog: Sendable {
  private struct State {
    var bucket = TokenBucket()
    var dropped: Int64 = 0
    /// The lines that wait for a slow reader.
    var waiting = 0
  }

  private let cluster: String
  private let limit: TokenBucket.Limit
  private let state = Mutex(State())
  private let writer = DispatchQueue(label: "flows")

  private static let waitingLimit = 16_384

  init(cluster: String, linesPerSecond: Int) {
    self.cluster = cluster
    limit = TokenBucket.Limit(linesPerSecond, burst: 10 * linesPerSecond)
  }

  /// It never waits for the reader.
  func write(_ flows: [Flow], dropped: Int64) {
    let now = SystemClock.now
    let (kept, lost) = state.withLock { state -> ([Flow], Int64) in
      var (kept, lost) = ([Flow](), exchange(&state.dropped, with: 0) + dropped)
      for flow in flows {
        if state.waiting + kept.count < Self.waitingLimit,
          state.bucket.take(of: limit, now: now.instant)
        {
          kept.append(flow)
        } else {
          lost += flow.connections
        }
      }
      // The line that says so is not rationed, but it needs room too.
      if state.waiting >= Self.waitingLimit {
        state.dropped = min(1 << 53, exchange(&lost, with: 0))
      }
      state.waiting += kept.count + (lost > 0 ? 1 : 0)
      return (kept, lost)
    }
    guard !kept.isEmpty || lost > 0 else { return }
    writer.async { [self] in
      let encoder = JSONEncoder()
      encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
      var lines = kept.compactMap { try? Array(encoder.encode($0)) }
      if lost > 0 {
        let time = CivilDate.rfc3339(now.wallMilliseconds, fractionDigits: 3)
        let note: JSON = [
          "time": .string(time), "cluster": .string(cluster), "dropped": .integer(lost),
        ]
        lines.append(note.bytes)
      }
      // Line by line, so that lines of the peer's own log on the same pipe fall between them.
      for line in lines { try? Files.write(line + [0x0a], to: STDOUT_FILENO, "standard output") }
      state.withLock { $0.waiting -= kept.count + (lost > 0 ? 1 : 0) }
    }
  }
}
