internal import Connections

/// The latest flows of one slice at one peer, in memory.
///
/// A position counts all connections, also those in no flow, so a reader learns exactly how many it has missed.
public struct FlowBuffer: Sendable {
  /// One peer's share of a `FlowPage`.
  public struct Part: Codable, Hashable, Sendable {
    public var flows: [Flow] = []
    public var dropped: Int64 = 0
    public var position: Int64
  }

  static let keptRows = 1_024
  /// The number of failures that outlast the rows after them.
  private static let keptFailures = 256
  public static let pageRows = 400
  /// A peer cannot send an answer above 256 KiB.
  private static let pageBytes = 200 << 10

  private let origin: Int64
  private var position: Int64
  /// Each flow with the position after it.
  private var rows: [(end: Int64, flow: Flow)] = []

  /// Creates a buffer whose positions are above those of every buffer of an earlier second.
  public init(startedAt milliseconds: UInt64) {
    origin = Int64(min(milliseconds / 1000, 1 << 34)) << 28
    position = origin
  }

  public mutating func add(_ flow: Flow) {
    skip(flow.connections)
    rows.append((position, flow))
    guard rows.count >= 2 * Self.keptRows else { return }
    let failures = rows.dropLast(Self.keptRows).filter(\.flow.outcome.isFailure)
    rows = Array(failures.suffix(Self.keptFailures) + rows.suffix(Self.keptRows))
  }

  /// Notes connections that are in no flow.
  public mutating func skip(_ count: Int64) { position += min(count, 1 << 28) }

  /// Returns the flows after a position; without one, the latest.
  public func part(after last: Int64?, _ filter: FlowFilter) -> Part {
    var out = Part(position: position)
    let start = last.map { (origin...position).contains($0) ? $0 : origin }
    let unread = start.map { start in rows.drop { $0.end <= start } } ?? rows[...]
    let wanted = unread.filter { filter.wants($0.flow) }
    var (bytes, end) = (0, position)
    for row in wanted.suffix(start == nil ? Self.pageRows : .max) {
      let flow = row.flow
      let names = [
        flow.slice, flow.cluster, flow.node, flow.namespace, flow.pod, flow.serviceAccount,
        flow.service, flow.toCluster, flow.rule,
      ]
      bytes += names.reduce(400) { $0 + ($1?.utf8.count ?? 0) }
      guard bytes <= Self.pageBytes, out.flows.count < Self.pageRows else {
        out.position = end
        break
      }
      out.flows.append(row.flow)
      end = row.end
    }
    if let start {
      let read = unread.prefix { $0.end <= out.position }
      out.dropped = max(0, read.reduce(out.position - start) { $0 - $1.flow.connections })
    }
    return out
  }
}
