public import Base
public import Slices

/// Follows the connections to other clusters from their first packet to their outcome, by the copies of `FlowRules`.
///
/// It blames nothing for its own shortcomings: while copies are lost, the connections that wait count as dropped.
public struct ConnectionTracker: Sendable {
  /// The origin of the copies.
  public enum Post: Sendable {
    /// `FlowRules.script`: calls and their answers.
    case border
    /// `FlowRules.filterTable`: calls before and after a node's filters. Only those that vanish between count, and
    /// those to empty ports.
    case filters
  }

  private struct Waiting: Sendable {
    var kind: ConnectionCounts.Kind
    var start: Now
    /// The outcome if nothing comes back; `nil` if the protocol decides.
    var fate: ConnectionCounts.Outcome?
  }

  private struct Border: Sendable {
    var description: SliceBorder
    /// Made for the first call.
    var lookups: (members: Set<IPAddress>, judge: AccessJudge?)?
  }

  /// TCP repeats its first packet after 1 s and after 3 s (RFC 6298). A caller that goes on counts again.
  public static let patience: Duration = .seconds(5)
  /// The time for the refusal of a datagram.
  static let datagramPatience: Duration = .seconds(2)
  static let waitingLimit = 32_768

  private let post: Post
  private var borders: [Border] = []
  private var emptyPorts: [IPEndpoint: [(border: Int, port: SliceBorder.EmptyPort)]] = [:]
  private var waiting: [OpeningPacket.Ends: Waiting] = [:]
  private var counts = ConnectionCounts()
  /// The number that the next copy should have.
  private var expected: UInt32?
  private var hasOverflowed = false

  public init(_ post: Post) { self.post = post }

  /// Sets the slices whose packet rules are in force. Read the copies that wait before.
  public mutating func follow(_ new: [SliceBorder]) {
    borders = new.map { border in
      borders.first { $0.description == border } ?? Border(description: border)
    }
    emptyPorts = [:]
    for (index, border) in new.enumerated() {
      for port in border.emptyPorts {
        emptyPorts[port.clusterIP, default: []].append((index, port))
      }
    }
  }

  /// Takes a datagram of `PacketLog`.
  public mutating func read(_ bytes: [UInt8], count: Int, now: Now) {
    PacketLog.read(bytes, count: count) { copy in
      if let expected, expected != copy.number {
        // A connection has two copies.
        counts.drop((Int64(copy.number &- expected) + 1) / 2)
        forgetWaiting()
      }
      expected = copy.number &+ 1
      guard let packet = OpeningPacket(bytes, in: copy.packet) else { return }
      switch packet.meaning {
      case .call where post == .filters && copy.isLeaving: waiting[packet.ends] = nil
      case .call: begin(packet.ends, now: now)
      case .answer, .refusal:
        guard let call = waiting.removeValue(forKey: packet.ends) else { return }
        end(call, as: packet.meaning == .answer ? .answered : .refused)
      }
    }
  }

  /// Notes that the kernel has dropped copies, which may be later than those that are still to be read.
  public mutating func noteOverflow() { hasOverflowed = true }

  /// Judges the connections that have waited too long. Call it when no copy is left to read.
  public mutating func settle(now: Now) {
    if exchange(&hasOverflowed, with: false) { forgetWaiting() }
    for (ends, call) in waiting {
      let isStream = ends.transport == .tcp
      guard call.start.instant + (isStream ? Self.patience : Self.datagramPatience) <= now.instant
      else { continue }
      waiting[ends] = nil
      end(call, as: call.fate ?? (isStream || call.kind.stop != nil ? .unanswered : .sent))
    }
    // A dictionary keeps the room of a burst.
    if waiting.isEmpty { waiting = [:] }
  }

  /// Returns the outcomes since the last call.
  public mutating func take() -> ConnectionCounts { exchange(&counts, with: ConnectionCounts()) }

  private mutating func forgetWaiting() {
    counts.drop(Int64(waiting.count))
    waiting = [:]
  }

  private mutating func begin(_ ends: OpeningPacket.Ends, now: Now) {
    let empty = emptyPorts[ends.server]?.first { $0.port.transport == ends.transport }
    guard waiting[ends] == nil,
      let index = empty?.border
        ?? borders.firstIndex(where: { $0.description.isRemote(ends.server.address) })
    else { return }
    guard waiting.count < Self.waitingLimit else { return counts.drop(1) }
    let (border, source) = (borders[index].description, ends.caller.address)
    let lookups =
      borders[index].lookups ?? (Set(border.members), border.filter.map(AccessJudge.init))
    borders[index].lookups = lookups
    var kind = ConnectionCounts.Kind(from: source, to: ends.server, ends.transport, .unanswered)
    kind.caller =
      border.doors.contains(source) ? ConnectionCounts.Kind.frontDoor : border.pods[source]
    if let port = empty?.port {
      // Other callers never get an endpoint of another cluster.
      guard lookups.members.contains(source) else { return }
      kind.emptyService = port.service
      // The kernel limits the rate of refusals, so the caller may repeat its packet.
      waiting[ends] = Waiting(kind: kind, start: now, fate: port.isDropped ? .unanswered : .refused)
      return
    }
    kind.rule = lookups.judge?.rule(.outbound, from: source, to: ends.server, ends.transport)
    if !lookups.members.contains(source), !border.memberRanges.hold(source) {
      (kind.stop, kind.rule) = (.membership, nil)
    } else if post == .filters {
      kind.stop = .nodeFilter
    } else if let judge = lookups.judge, judge.isEnforced, kind.rule == nil,
      !judge.isExempt(ends.server.address)
    {
      kind.stop = .accessRules
    }
    waiting[ends] = Waiting(kind: kind, start: now)
  }

  private mutating func end(_ call: Waiting, as outcome: ConnectionCounts.Outcome) {
    var kind = call.kind
    kind.outcome = outcome
    // The rules have changed before a repeated packet.
    if outcome == .answered { kind.stop = nil }
    let time = call.start.wallMilliseconds
    counts.add(kind, ConnectionCounts.Tally(first: time, last: time))
  }
}
