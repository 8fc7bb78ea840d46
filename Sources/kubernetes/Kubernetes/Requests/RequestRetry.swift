internal import Base

/// Decides whether a command sends a request again, and when.
public struct RequestRetry: Sendable {
  /// The pauses between these repeats add up to about 11 s.
  public static let repeatLimit = 10
  /// Repeats after a timeout, each of which takes long.
  public static let timeoutLimit = 2
  /// No repeat begins later than this after the first attempt.
  public static let timeLimit: Duration = .seconds(120)

  private let request: APIRequest
  private var backoff = Backoff(first: .milliseconds(200), most: .seconds(2))
  private var generator: SeededGenerator
  private var timeouts = 0
  /// Whether the server may have carried out an attempt that failed.
  private var isInDoubt = false

  public init(_ request: APIRequest, seed: UInt64) {
    self.request = request
    generator = SeededGenerator(seed: seed)
  }

  /// Returns the pause before the next attempt; `nil` if this answer stands.
  ///
  /// - Parameter elapsed: since the first attempt began.
  public mutating func pause(after response: APIResponse, elapsed: Duration) -> Duration? {
    guard [429, 500, 502, 503, 504].contains(response.status) else { return nil }
    if response.status != 429 { isInDoubt = true }
    return pause(elapsed, retryAfterSeconds: response.failure.retryAfterSeconds)
  }

  /// Returns the pause before the next attempt; `nil` if this failure stands.
  ///
  /// - Parameter wasReached: whether the server has answered an earlier request. If not, it is unreachable and not slow.
  public mutating func pause(
    after failure: TransportFailure, elapsed: Duration, wasReached: Bool
  ) -> Duration? {
    switch failure {
    case .untrusted, .noCredentials, .tooLarge: return nil
    case .timedOut: timeouts += 1
    case .unreachable: break
    }
    isInDoubt = true
    guard wasReached, timeouts <= Self.timeoutLimit else { return nil }
    return pause(elapsed, retryAfterSeconds: nil)
  }

  private mutating func pause(_ elapsed: Duration, retryAfterSeconds: Int?) -> Duration? {
    guard backoff.failures < Self.repeatLimit, !isInDoubt || isIdempotent else { return nil }
    let pause = backoff.fail(retryAfterSeconds: retryAfterSeconds, using: &generator)
    return elapsed + pause <= Self.timeLimit ? pause : nil
  }

  private var body: JSON? { request.body.flatMap { try? JSON(parsing: $0) } }
  private var target: [Substring] { request.target.split { $0 == "?" || $0 == "&" } }
  private var isDryRun: Bool { target.contains("dryRun=All") }

  /// Patches here state values, and a name can be created only once. A name that the server chooses is new each time.
  private var isIdempotent: Bool {
    request.method != .post || isDryRun || body?.at("metadata", "generateName") == nil
  }

  // MARK: Lost answers

  /// Returns a read of the object if `response` may be a conflict with an earlier attempt of this very write.
  public func check(after response: APIResponse) -> APIRequest? {
    guard isInDoubt, response.status == 409, !isDryRun, let path = target.first else { return nil }
    switch request.method {
    case .get, .delete: return nil
    case .put, .patch: return APIRequest(.get, path: String(path))
    case .post:
      guard let name = body?.at("metadata", "name")?.string else { return nil }
      return APIRequest(.get, path: "\(path)/\(APIPath.encode(name, .segment))")
    }
  }

  /// Returns whether the answer to `check` has all that the request wanted to write.
  public func isWritten(in response: APIResponse) -> Bool {
    guard response.isSuccess, let stored = try? JSON(parsing: response.body), var wanted = body
    else { return false }
    wanted["metadata"]?["resourceVersion"] = nil
    return Self.has(stored, wanted)
  }

  /// The server adds defaults, and `null` in a merge patch removes a member (RFC 7386 section 2).
  private static func has(_ stored: JSON, _ wanted: JSON) -> Bool {
    if let members = wanted.members {
      return members.allSatisfy { has(stored[$0.name] ?? .null, $0.value) }
    }
    guard let items = wanted.array, let found = stored.array else { return stored == wanted }
    return items.count == found.count && zip(found, items).allSatisfy { has($0, $1) }
  }
}
