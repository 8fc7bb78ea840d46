public import Base

/// Decides when the names of endpoints are looked up, and which answers count.
///
/// The last addresses of a name stay while its lookups fail, also after a restart. They end once the name has been denied
/// for a minute, because another machine may get them.
public struct EndpointLookups: Sendable {
  public enum Outcome: Sendable {
    case found([IPAddress])
    /// The name does not exist, or has no address.
    case denied(String)
    case failed(String)
  }

  /// The pause between the lookups of a name. A managed database moves its name when it fails over.
  public static let interval: Duration = .seconds(5)
  static let denialLimit: Duration = .seconds(60)
  /// The limit of lookups at once.
  static let concurrency = 16

  private struct Entry: Sendable {
    var endedAt: Instant?
    var deniedSince: Instant?
  }

  /// The addresses of each name, ascending.
  public private(set) var answers: [String: [IPAddress]] = [:]
  /// The errors of the last lookups, keyed by name.
  public private(set) var errors: [String: String] = [:]
  private var entries: [String: Entry] = [:]
  private var running: Set<String> = []

  /// Reads `saved` of an earlier process. Damaged entries are left out.
  public init(saved: JSON = .null) {
    for member in saved.members ?? [] {
      answers[member.name] = (member.value.array ?? []).compactMap { IPAddress($0.string ?? "") }
    }
  }

  public var saved: JSON { .object(answers.mapValues { .array($0.map { .string("\($0)") }) }) }

  /// Sets the names that are needed, and forgets all others.
  public mutating func want(_ names: Set<String>) {
    entries = Dictionary(uniqueKeysWithValues: names.map { ($0, entries[$0] ?? Entry()) })
    answers = answers.filter { names.contains($0.key) }
    errors = errors.filter { names.contains($0.key) }
  }

  /// Returns the names to look up now, those that have waited longest first. Call `finish` for each.
  public mutating func begin(now: Instant) -> [String] {
    let due = entries.filter { name, entry in
      !running.contains(name) && entry.endedAt.map { now - $0 >= Self.interval } ?? true
    }
    let names = due.sorted {
      ($0.value.endedAt ?? .zero, $0.key) < ($1.value.endedAt ?? .zero, $1.key)
    }.prefix(Self.concurrency - running.count).map(\.key)
    running.formUnion(names)
    return names
  }

  public mutating func finish(_ name: String, _ outcome: Outcome, now: Instant) {
    running.remove(name)
    guard let old = entries[name] else { return }
    var entry = Entry(endedAt: now)
    switch outcome {
    case .found(let addresses): (answers[name], errors[name]) = (Set(addresses).sorted(), nil)
    case .failed(let reason): errors[name] = reason
    case .denied(let reason):
      let start = old.deniedSince ?? now
      (entry.deniedSince, errors[name]) = (start, reason)
      if now - start >= Self.denialLimit { answers[name] = nil }
    }
    entries[name] = entry
  }
}
