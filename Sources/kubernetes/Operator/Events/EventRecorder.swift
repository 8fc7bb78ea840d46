public import Base
public import Kubernetes
internal import Slices

/// Turns statements into Events (`events.k8s.io/v1`), each once and within a budget.
///
/// The input is the set of statements that hold now, and a statement is reported when it begins to hold. An Event's
/// name follows from its content, so replicas and restarts do not report it twice.
public struct EventRecorder: Sendable {
  public struct Statement: Hashable, Comparable, Sendable {
    public var about: ObjectID
    public var uid: String
    public var isWarning: Bool
    /// The reason in CamelCase, stable: programs read it.
    public var reason: String
    /// A printable note for people. The API takes 1 KiB.
    public var note: String

    public init(
      _ object: KubernetesObject, _ type: ResourceType, isWarning: Bool = false, reason: String,
      note: String
    ) {
      about = ObjectID(type, object.key)
      uid = object.uid
      self.isWarning = isWarning
      self.reason = String(reason.prefix(128))
      self.note = note.printable(limit: 1024)
    }

    init(
      _ object: KubernetesObject, _ type: ResourceType, isWarning: Bool = false,
      reason: EventReason, note: String
    ) {
      self.init(object, type, isWarning: isWarning, reason: reason.rawValue, note: note)
    }

    public static func < (a: Self, b: Self) -> Bool {
      (a.about, a.reason, a.note) < (b.about, b.reason, b.note)
    }
  }

  /// The limit on the number of remembered groups.
  public static let limit = 10_000
  public static let budget = TokenBucket.Limit(1, per: .seconds(2), burst: 60)

  private var holding: [String: Set<Statement>] = [:]
  private var tokens = TokenBucket()
  /// The number of statements that were dropped because the budget was used up.
  public private(set) var suppressed: UInt64 = 0

  /// Those of the last `record` of a group.
  private(set) var lastSuppressed: Set<Statement> = []

  public init() {}

  /// Replaces the statements of a group.
  ///
  /// - Returns: the requests for the new statements, in a stable order. Send each once, without a retry.
  public mutating func record(
    _ statements: Set<Statement>, of group: String, instance: String, now: Now
  ) -> [APIRequest] {
    let new = statements.subtracting(holding[group] ?? []).sorted()
    if holding.count >= Self.limit { holding = [:] }
    holding[group] = statements.isEmpty ? nil : statements
    let requests = new.compactMap { request(for: $0, instance, now) }
    lastSuppressed = Set(new.dropFirst(requests.count))
    return requests
  }

  /// Records an event that happened once, and returns the request to send, if any.
  public mutating func record(
    once statement: Statement, instance: String, now: Now
  ) -> APIRequest? {
    request(for: statement, instance, now)
  }

  private mutating func request(
    for statement: Statement, _ instance: String, _ now: Now
  ) -> APIRequest? {
    guard tokens.take(of: Self.budget, now: now.instant) else {
      suppressed += 1
      return nil
    }
    let id = statement.about
    // Events about objects of the whole cluster live in `default`, as the API asks.
    let namespace = id.key.namespace.isEmpty ? "default" : id.key.namespace
    // The name changes every ten minutes, so that a recurring statement is reported again.
    let age = now.wallMilliseconds / 600_000
    let digest = String(
      StableHash.of("\(statement.uid) \(id) \(statement.reason) \(statement.note) \(age)"),
      radix: 16)
    let name = "\(id.key.name.prefix(200)).\(digest)"
    let time = CivilDate.rfc3339(now.wallMilliseconds)
    let object = KubernetesObject(
      .events, ObjectKey(namespace: namespace, name: name),
      [
        "eventTime": .string(String(time.dropLast()) + ".000000Z"),
        "reportingController": "starling.dev/peer",
        "reportingInstance": .string(String(instance.prefix(128))),
        "action": "Reconcile", "reason": .string(statement.reason),
        "note": .string(statement.note), "type": statement.isWarning ? "Warning" : "Normal",
        "regarding": .object([
          "apiVersion": .string(id.type.apiVersion), "kind": .string(id.type.kind),
          "name": .string(id.key.name),
          "namespace": id.key.namespace.isEmpty ? nil : .string(id.key.namespace),
          "uid": statement.uid.isEmpty ? nil : .string(statement.uid),
        ]),
      ])
    return .create(object, .events)
  }
}
