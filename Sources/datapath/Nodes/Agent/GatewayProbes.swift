public import Base
public import NodeObjects

/// The probes that find which gateways answer: each is asked every 300 ms, and three unanswered questions in a row make
/// it dead; one answer makes it live again.
public struct GatewayProbes: Sendable {
  public static let intervalMilliseconds = 300
  public static let missLimit = 3
  /// The rounds of questions without any answer after which a slice is stranded: about 5 s.
  public static let strandingLimit = 16

  /// The rounds for which a gateway's word holds: 12 s.
  private static let wordLimit = 40

  private struct State: Hashable, Sendable {
    var unanswered = 0
    var hasAnswered = false
    /// What the gateway has told last, and the rounds since.
    var blocks: AnsweringBlocks?
    var age = 0
  }

  public struct Key: Hashable, Comparable, Sendable {
    public var slice: String
    public var gateway: IPAddress

    public init(slice: String, gateway: IPAddress) {
      self.slice = slice
      self.gateway = gateway
    }

    public static func < (a: Key, b: Key) -> Bool { (a.slice, a.gateway) < (b.slice, b.gateway) }
  }

  private var states: [Key: State] = [:]
  /// The rounds since a gateway of each slice answered.
  private var silences: [String: Int] = [:]
  /// The last entry that `reported` has had for each slice, and the rounds since.
  private var lastReported: [String: (blocks: AnsweringBlocks, age: Int)] = [:]

  public init() {}

  /// Sets the gateways to probe, and forgets all other gateways.
  ///
  /// - Parameter slices: all that the node serves, also those without a gateway.
  public mutating func expect(_ keys: [Key], in slices: [String] = []) {
    silences = Dictionary(slices.map { [silences] in ($0, silences[$0] ?? 0) }) { $1 }
    let old = states
    states = Dictionary(keys.map { ($0, old[$0] ?? State()) }, uniquingKeysWith: { a, _ in a })
  }

  /// One question goes out to each of these.
  public mutating func ask() -> [Key] {
    let earlier = lastReported.filter { $0.value.age < Self.strandingLimit }
    lastReported = reported.mapValues { (blocks: $0, age: 1) }
      .merging(earlier.mapValues { (blocks: $0.blocks, age: $0.age + 1) }) { new, _ in new }
    for key in states.keys {
      states[key]?.unanswered += 1
      states[key]?.age += 1
    }
    for slice in silences.keys { silences[slice]? += 1 }
    return states.keys.sorted()
  }

  public mutating func answered(_ key: Key) {
    states[key]?.unanswered = 0
    states[key]?.hasAnswered = true
    silences[key.slice]? = 0
  }

  public mutating func told(_ blocks: AnsweringBlocks, by key: Key) {
    states[key]?.blocks = blocks
    states[key]?.age = 0
  }

  /// The blocks that answer, keyed by slice. A slice is left out if that is unknown.
  ///
  /// The last report holds for `strandingLimit` rounds. Otherwise a node would return to a lost cluster whenever its own
  /// gateways stop, or a new one starts.
  public var answering: [String: AnsweringBlocks] {
    var out = reported.merging(lastReported.mapValues(\.blocks)) { present, _ in present }
    for slice in stranded { out[slice] = AnsweringBlocks() }
    return out
  }

  /// The blocks that any live gateway reaches, keyed by slice. A slice is left out while one of them does not say.
  private var reported: [String: AnsweringBlocks] {
    var (out, unknown) = ([String: AnsweringBlocks](), Set<String>())
    for (key, state) in states where state.unanswered <= Self.missLimit {
      if let blocks = state.blocks, state.age <= Self.wordLimit {
        out[key.slice, default: AnsweringBlocks()].formUnion(blocks)
      } else {
        unknown.insert(key.slice)
      }
    }
    return out.filter { !unknown.contains($0.key) }
  }

  /// The slices that have had no way to other clusters for a while.
  public var stranded: Set<String> { Set(silences.filter { $0.value > Self.strandingLimit }.keys) }

  /// Returns `nil` if the slices have no gateway. One that is new beside others may still be starting, and does not count.
  public func reach(in slices: [SlicePart]) -> GatewayReach? {
    let lists = slices.map { slice in
      slice.gateways.filter { !$0.isNew }.map {
        (pod: $0.underlay, state: states[Key(slice: slice.name, gateway: $0.address)] ?? State())
      }
    }.filter { !$0.isEmpty }
    guard !lists.isEmpty else { return nil }
    func isSilent(_ state: State) -> Bool { state.unanswered > Self.strandingLimit }
    return GatewayReach(
      silent: Set(lists.joined().filter { isSilent($0.state) }.map(\.pod)).sorted(),
      isSettled: lists.joined().allSatisfy { $0.state.hasAnswered || isSilent($0.state) },
      hasWay: lists.allSatisfy { $0.contains { $0.state.hasAnswered && !isSilent($0.state) } })
  }

  /// The addresses of dead gateways, keyed by slice.
  public var dead: [String: Set<IPAddress>] {
    states.reduce(into: [:]) { out, entry in
      if entry.value.unanswered > Self.missLimit {
        out[entry.key.slice, default: []].insert(entry.key.gateway)
      }
    }
  }
}
