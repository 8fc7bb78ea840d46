public import Base
internal import CLinux
internal import Dispatch
internal import Glibc
internal import Synchronization

/// `host:port` to addresses. A numeric address costs a parse; names are resolved on other threads and
/// cached, so that no event loop waits for a name server.
///
/// Members choose the names of their peers. Each cluster therefore has its own share of the cache and of the
/// look-ups, and they take turns: names that no server answers for delay that cluster alone. `""` stands for
/// what this peer's configuration names.
public final class AddressResolver: Sendable {
  static let namesPerCluster = 32
  static let lookupsPerCluster = 2
  static let lookups = 32
  static let maximumAddresses = 8
  static let freshFor: Duration = .seconds(30)
  /// The first time, then twice as long each time.
  static let failedFor: Duration = .seconds(5)
  static let failedForMost: Duration = .seconds(80)
  static let unusedFor: Duration = .seconds(600)
  /// How long `resolve` waits for its turn and the answer.
  package static let timeout: Duration = .seconds(5)

  package typealias Answer = Result<[IPEndpoint], NetworkError>

  fileprivate struct Entry {
    /// The last good one, if there was any; `nil` until the first.
    var answer: Answer?
    var until: ContinuousClock.Instant
    var usedAt: ContinuousClock.Instant
    var failures = 0
    var isResolving = false
    var waiting: [UInt64: CheckedContinuation<Answer, Never>] = [:]
  }

  fileprivate struct State {
    var clusters: [String: [String: Entry]] = [:]
    var queue = FairQueue<String, String>(concurrency: AddressResolver.lookupsPerCluster)
    var running = 0
    var lastWaiting: UInt64 = 0
  }

  private let state = Mutex(State())
  private let ask: @Sendable (String) -> Answer

  public convenience init() {
    self.init(ask: Self.askNameServer)
  }

  /// - Parameter ask: resolves a name; may block.
  package init(ask: @escaping @Sendable (String) -> Answer) {
    self.ask = ask
  }

  /// The address as it is known now: numeric, or from the cache. Starts to resolve a name that is unknown or
  /// stale, so that a later call has it.
  public func lookup(_ text: String, of cluster: String = "") -> IPEndpoint? {
    try? known(text, of: cluster)?.get().first
  }

  /// The same with the reason if no address is known; `nil` while a name server is asked for the
  /// first time.
  package func known(_ text: String, of cluster: String = "") -> Answer? {
    if let numeric = IPEndpoint(text) { return .success([numeric]) }
    guard Self.split(text) != nil else { return .failure(.badAddress(text)) }
    let now = ContinuousClock.now
    let (known, isDue) = state.withLock { state -> (Answer?, Bool) in
      guard state.touch(text, of: cluster, now: now), let entry = state.clusters[cluster]?[text]
      else { return (nil, false) }
      let isDue = entry.until <= now && !entry.isResolving
      if isDue { state.demand(text, of: cluster) }
      return (entry.answer, isDue)
    }
    if isDue { startLookups() }
    return known
  }

  /// All addresses, after asking a name server where that is needed.
  public func resolve(
    _ text: String, of cluster: String = ""
  ) async throws(NetworkError) -> [IPEndpoint] {
    if let numeric = IPEndpoint(text) { return [numeric] }
    guard Self.split(text) != nil else { throw .badAddress(text) }
    let answer = await withCheckedContinuation { wait(for: text, of: cluster, $0) }
    return try answer.get()
  }

  private func wait(
    for text: String, of cluster: String, _ continuation: CheckedContinuation<Answer, Never>
  ) {
    let number = state.withLock { state -> UInt64? in
      guard state.touch(text, of: cluster, now: .now) else { return nil }
      state.lastWaiting += 1
      state.clusters[cluster]?[text]?.waiting[state.lastWaiting] = continuation
      state.demand(text, of: cluster)
      return state.lastWaiting
    }
    guard let number else {
      return continuation.resume(
        returning: .failure(.unresolvable(text, "too many look-ups for its cluster")))
    }
    startLookups()
    let deadline = DispatchTime.now() + .nanoseconds(Int(Self.timeout.nanoseconds))
    DispatchQueue.global().asyncAfter(deadline: deadline) {
      let late = self.state.withLock {
        $0.clusters[cluster]?[text]?.waiting.removeValue(forKey: number)
      }
      late?.resume(returning: .failure(.unresolvable(text, "no DNS server answered in time")))
    }
  }

  private func startLookups() {
    while let (cluster, text) = state.withLock({ $0.next() }) {
      // A queue of its own has a thread of its own: the threads of the global queues are few.
      DispatchQueue(label: "starling.resolver").async {
        self.finish(text, of: cluster, self.ask(text))
      }
    }
  }

  private func finish(_ text: String, of cluster: String, _ answer: Answer) {
    let waiting = state.withLock { $0.finish(text, of: cluster, answer, now: .now) }
    for continuation in waiting { continuation.resume(returning: answer) }
    startLookups()
  }

  /// `nil` if the text is not of the form `host:port`.
  private static func split(_ text: String) -> (host: String, port: UInt16)? {
    guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...])
    else { return nil }
    let host = text[..<colon]
    guard !host.isEmpty, !host.contains(":"), host.utf8.count <= 253 else { return nil }
    return (String(host), port)
  }

  /// Blocks.
  private static func askNameServer(_ text: String) -> Answer {
    guard let (host, port) = split(text) else { return .failure(.badAddress(text)) }
    let found = addresses(of: host)
    return found.addresses.isEmpty
      ? .failure(.unresolvable(host, found.error))
      : .success(found.addresses.map { IPEndpoint($0, port: port) })
  }

  /// Looks a name up without the cache, and blocks meanwhile. `isDenied` says that a name server knows no address for it.
  package static func addresses(of host: String, limit: Int = maximumAddresses)
    -> (addresses: [IPAddress], error: String, isDenied: Bool)
  {
    var found = [starling_address](repeating: starling_address(), count: limit)
    let count = starling_resolve(host, &found, Int32(limit))
    guard count >= 0 else {
      // -5 is `EAI_NODATA`, which netdb.h has only with `_GNU_SOURCE`.
      return ([], String(cString: starling_resolve_error(count)), [EAI_NONAME, -5].contains(count))
    }
    let addresses = found.prefix(Int(count)).compactMap { address in
      withUnsafeBytes(of: address.bytes) {
        IPAddress(bytes: $0.prefix(address.family == 4 ? 4 : 16))
      }
    }
    return (addresses, "no address found", false)
  }
}

extension AddressResolver.State {
  /// Makes sure that there is an entry for a name, in place of the one of that cluster that was not used for
  /// the longest time; `false` if all of them are being resolved.
  fileprivate mutating func touch(
    _ text: String, of cluster: String, now: ContinuousClock.Instant
  ) -> Bool {
    if clusters[cluster]?[text] != nil {
      clusters[cluster]?[text]?.usedAt = now
      return true
    }
    if clusters[cluster] == nil { forgetUnused(now) }
    let names = clusters[cluster] ?? [:]
    if names.count >= AddressResolver.namesPerCluster {
      let idle = names.filter { !$0.value.isResolving }
      guard let oldest = idle.min(by: { $0.value.usedAt < $1.value.usedAt }) else { return false }
      clusters[cluster]?[oldest.key] = nil
    }
    clusters[cluster, default: [:]][text] = .init(until: now, usedAt: now)
    return true
  }

  private mutating func forgetUnused(_ now: ContinuousClock.Instant) {
    clusters = clusters.filter { cluster in
      cluster.value.values.contains {
        $0.isResolving || now - $0.usedAt < AddressResolver.unusedFor
      }
    }
  }

  fileprivate mutating func demand(_ text: String, of cluster: String) {
    guard clusters[cluster]?[text]?.isResolving == false else { return }
    clusters[cluster]?[text]?.isResolving = true
    queue.append(text, to: cluster)
  }

  fileprivate mutating func next() -> (cluster: String, text: String)? {
    guard running < AddressResolver.lookups, let (cluster, text) = queue.next() else { return nil }
    running += 1
    return (cluster, text)
  }

  /// - Returns: who waits for the answer.
  fileprivate mutating func finish(
    _ text: String, of cluster: String, _ answer: AddressResolver.Answer,
    now: ContinuousClock.Instant
  ) -> [CheckedContinuation<AddressResolver.Answer, Never>] {
    running -= 1
    queue.finish(cluster)
    guard var entry = clusters[cluster]?[text] else { return [] }
    if case .success = answer {
      entry.answer = answer
      entry.failures = 0
      entry.until = now + AddressResolver.freshFor
    } else {
      // The last known addresses are better than none.
      if (try? entry.answer?.get()) == nil { entry.answer = answer }
      entry.until =
        now + min(AddressResolver.failedFor * (1 << entry.failures), AddressResolver.failedForMost)
      entry.failures = min(entry.failures + 1, 8)
    }
    entry.isResolving = false
    let waiting = entry.waiting.values.map { $0 }
    entry.waiting = [:]
    clusters[cluster]?[text] = entry
    return waiting
  }
}
