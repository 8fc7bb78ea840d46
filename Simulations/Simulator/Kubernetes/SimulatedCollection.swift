internal import Base
internal import Kubernetes

/// A failure of an API server.
public enum APIServerTrouble: CaseIterable, Sendable {
  /// The server is unreachable.
  case away
  /// 429 with `Retry-After`.
  case busy
  /// It remembers nothing: 410 for every watch and every second page.
  case forgetful
  /// Watches break off in the middle of a line.
  case cutting
  /// Its lists lack the last changes, which the next watch delivers. A real server does that only if a list sets
  /// `resourceVersion`, which Starling's do not ("Semantics for get and list" in the Kubernetes API concepts). It stands for
  /// the mix of older and newer collections that a peer sees while it lists them after a restore of etcd.
  case stale
}

/// One collection of an API server: lists in pages, watches from a version on as far back as it
/// remembers, and what goes wrong with them.
struct SimulatedCollection {
  /// Of one request; a watch's lines come one by one.
  enum Answer {
    case response(APIResponse)
    case watch(lines: [[UInt8]])
    case unreachable
  }

  /// Changes that it remembers.
  private static let memory = 8
  /// A stale list lacks at most this many changes, and none that is older than `lag`.
  private static let staleness = 3
  private static let lag: Duration = .seconds(5)

  private struct Snapshot {
    var version: Int
    var objects: [ObjectKey: KubernetesObject]
    /// The time of the next change.
    var end = Instant.distantFuture
  }

  private(set) var version = 100
  private(set) var objects: [ObjectKey: KubernetesObject] = [:]
  private var log: [(version: Int, line: [UInt8])] = []
  /// Older ones cannot be watched from.
  private var oldest = 100
  /// As it was after each change that is remembered, for answers from a cache.
  private var past: [Snapshot] = []

  // MARK: Content

  /// Stores an object, or deletes it (`nil`), and returns the line that watches get.
  mutating func store(_ new: KubernetesObject?, at key: ObjectKey, now: Instant) -> [UInt8]? {
    guard var object = new ?? objects[key] else { return nil }
    past.append(Snapshot(version: version, objects: objects, end: now))
    if past.count > Self.staleness { past.removeFirst() }
    version += 1
    let kind = new == nil ? "DELETED" : objects[key] == nil ? "ADDED" : "MODIFIED"
    object.json["metadata"]?["resourceVersion"] = .string("\(version)")
    objects[key] = new == nil ? nil : object
    let line = Self.line(kind, object.json)
    log.append((version, line))
    if log.count > Self.memory { oldest = log.removeFirst().version }
    return line
  }

  static func line(_ kind: String, _ object: JSON) -> [UInt8] {
    let event: JSON = ["type": .string(kind), "object": object]
    return event.bytes + [0x0a]
  }

  /// The present version, or that of a cache that is behind.
  func bookmark(during trouble: APIServerTrouble?, now: Instant) -> [UInt8] {
    let seen = snapshot(during: trouble, now: now)
    return Self.line("BOOKMARK", ["metadata": ["resourceVersion": .string("\(seen.version)")]])
  }

  // MARK: Requests

  func answer(_ request: APIRequest, during trouble: APIServerTrouble?, now: Instant) -> Answer {
    let query = Self.query(request.target)
    let isWatch = query["watch"] == "true"
    switch trouble {
    case .away: return .unreachable
    case .busy: return .response(Self.status(429, "TooManyRequests", retryAfter: "1"))
    case .forgetful where isWatch || query["continue"] != nil:
      return .response(Self.status(410, "Expired"))
    default: break
    }
    return isWatch
      ? watch(from: query["resourceVersion"] ?? "")
      : list(query, of: snapshot(during: trouble, now: now))
  }

  private func watch(from text: String) -> Answer {
    guard let from = Int(text), from >= oldest else {
      // One of the two forms in which a server says so.
      let gone = Self.gone
      return version.isMultiple(of: 2)
        ? .response(APIResponse(status: 410, body: gone.bytes))
        : .watch(lines: [Self.line("ERROR", gone)])
    }
    return .watch(lines: log.filter { $0.version > from }.map(\.line))
  }

  private var present: Snapshot { Snapshot(version: version, objects: objects) }

  private func snapshot(during trouble: APIServerTrouble?, now: Instant) -> Snapshot {
    trouble == .stale ? past.first { now < $0.end + Self.lag } ?? present : present
  }

  /// All pages of a list are of one version: the token names it, and the place to go on from.
  private func list(_ query: [String: String], of snapshot: Snapshot) -> Answer {
    var seen = snapshot
    var start = 0
    if let token = query["continue"] {
      let parts = token.split(separator: "-").compactMap { Int($0) }
      guard parts.count == 2, let kept = (past + [present]).last(where: { $0.version == parts[0] })
      else { return .response(APIResponse(status: 410, body: Self.gone.bytes)) }
      (seen, start) = (kept, parts[1])
    }
    let keys = seen.objects.keys.sorted()
    let limit = query["limit"].flatMap { Int($0) } ?? keys.count
    let end = min(keys.count, start + max(limit, 1))
    var metadata: JSON = ["resourceVersion": .string("\(seen.version)")]
    if end < keys.count { metadata["continue"] = .string("\(seen.version)-\(end)") }
    let items = keys[min(start, end)..<end].compactMap { seen.objects[$0]?.json }
    let page: JSON = ["metadata": metadata, "items": .array(items)]
    return .response(APIResponse(status: 200, body: page.bytes))
  }

  private static let gone: JSON = ["kind": "Status", "code": 410, "reason": "Expired"]

  static func status(
    _ code: Int, _ reason: String, retryAfter: String? = nil
  ) -> APIResponse {
    let body: JSON = [
      "kind": "Status", "code": .integer(Int64(code)), "reason": .string(reason),
    ]
    return APIResponse(status: code, retryAfter: retryAfter, body: body.bytes)
  }

  private static func query(_ target: String) -> [String: String] {
    let parts = target.split(separator: "?", maxSplits: 1)
    guard parts.count == 2 else { return [:] }
    var out: [String: String] = [:]
    for pair in parts[1].split(separator: "&") {
      let sides = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      out[String(sides[0])] = sides.count == 2 ? String(sides[1]) : ""
    }
    return out
  }
}
