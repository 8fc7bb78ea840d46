public import Base

/// Keeps a store equal to one collection of an API server: a paged list, then a watch from the list's
/// version, for ever.
///
/// - Every path back to a list yields deletions: what the new list does not name is gone.
/// - "Gone" comes in two forms, as the status of a response and as an `ERROR` event within a watch;
///   both lead to a new list. A list's own token may expire too: then it is read without pages.
/// - A cut line is not an event: the watch begins again after the last whole one, so nothing is
///   lost and at most told twice.
/// - Every failure backs off with jitter; a wait ends only by progress: an event, a bookmark, or a
///   watch that lasted. A server that accepts watches and closes them at once causes no storm.
/// - An etcd that is restored from a backup has lower versions. A watch from a version in its future gets no error:
///   it is silent, and then skips all up to that version. So before a watch is resumed, a list of one object asks
///   for the present version. If that is lower, all is listed again. So it is if the server was away, because its
///   versions may have caught up since.
/// - A store that lacks objects, because they did not fit, is listed again whenever its watch ends.
/// - An object that cannot be read is set aside, and the watch goes on.
///
/// Source: "Efficient detection of changes" and "Unavailable resource versions" in the Kubernetes API concepts.
public struct WatchMachine: Sendable {
  public let configuration: WatchConfiguration
  public private(set) var store: ObjectStore
  /// Whether a full list was ever taken in. Until then absence means nothing.
  public private(set) var isSynced = false
  /// Whether the server answers now.
  public private(set) var isConnected = false
  /// Whether the type is served, as far as it is known.
  public private(set) var isServed = true

  private var rng: SeededGenerator
  private var phase = Phase.stopped
  private var call: Call = 0
  private var backoff = Backoff()
  private var version = ""
  private var listed: Set<ObjectKey> = []
  private var lines = LineSplitter()
  /// Set once a list's token has expired: then pages are too slow for the server's memory.
  private var listsWhole = false
  private var pageSize: PageSize
  /// The token of the page that was last asked for.
  private var token = ""
  private var failingSince: Instant?

  private enum Phase: Hashable, Sendable {
    case stopped
    case waiting(until: Instant, then: Next)
    case listing(deadline: Instant)
    /// Asking for the server's present version.
    case checking(deadline: Instant)
    case opening(deadline: Instant)
    case watching(since: Instant, deadline: Instant)
  }

  private enum Next: Hashable, Sendable { case list, watch }

  /// A watch that lasted this long was worth opening.
  static let settledAfter: Duration = .seconds(5)

  public init(_ configuration: WatchConfiguration, seed: UInt64) {
    self.configuration = configuration
    pageSize = PageSize(configuration.pageSize)
    store = ObjectStore(limits: configuration.limits)
    rng = SeededGenerator(seed: seed)
  }

  public var nextDeadline: Instant {
    switch phase {
    case .stopped: .distantFuture
    case .waiting(let until, _): until
    case .listing(let deadline), .checking(let deadline), .opening(let deadline): deadline
    case .watching(_, let deadline): deadline
    }
  }

  public mutating func handle(_ input: Input, now: Instant, effects: inout [Effect]) {
    let wasCurrent = store.failure == nil
    defer {
      if configuration.announcesFailures, isSynced, wasCurrent != (store.failure == nil) {
        effects.append(.changed([]))
      }
    }
    switch input {
    case .start:
      guard phase == .stopped else { return }
      list(now: now, effects: &effects)
    case .stop:
      cancel(&effects)
      phase = .stopped
      isConnected = false
    case .answered(let call, let response):
      guard call == self.call else { return }
      answered(response, now: now, effects: &effects)
    case .opened(let call):
      guard call == self.call, case .opening = phase else { return }
      (isConnected, store.failure) = (true, nil)
      phase = .watching(since: now, deadline: now + configuration.idleTimeout)
      effects.append(.event(.watching))
    case .received(let call, let bytes):
      guard call == self.call, case .watching(let since, _) = phase else { return }
      phase = .watching(since: since, deadline: now + configuration.idleTimeout)
      received(bytes, now: now, effects: &effects)
    case .ended(let call, let failure):
      guard call == self.call else { return }
      ended(failure, now: now, effects: &effects)
    case .tick:
      guard now >= nextDeadline else { return }
      expire(now: now, effects: &effects)
    case .shed(let excess):
      if !store.overflowed.contains(excess.namespace) {
        effects.append(.event(.overflowed(excess.namespace)))
      }
      effects.append(
        .changed(store.shed(.init(bytes: excess.bytes), of: excess.namespace).sorted()))
    }
  }

  /// Reports a failure. The store may be outdated until the next watch opens.
  private mutating func fail(
    _ event: WatchEvent, _ reason: String, now: Instant, effects: inout [Effect]
  ) {
    if case .watching(let since, _) = phase, now - since >= Self.settledAfter { succeed() }
    let since = failingSince ?? now
    (failingSince, store.failure) = (since, WatchFailure(since: since, reason: reason))
    effects.append(.event(event))
  }

  private mutating func malformed(_ reason: String, now: Instant, effects: inout [Effect]) {
    fail(.malformed(reason), "malformed response: \(reason)", now: now, effects: &effects)
    wait(then: .list, now: now)
  }

  private mutating func succeed() {
    backoff.succeed()
    failingSince = nil
  }

  // MARK: Requests

  private mutating func begin(
    _ request: APIRequest, isStream: Bool, _ effects: inout [Effect]
  ) {
    call += 1
    effects.append(.send(call, request, isStream: isStream))
  }

  private mutating func cancel(_ effects: inout [Effect]) {
    switch phase {
    case .stopped, .waiting: return
    case .listing, .checking, .opening, .watching:
      effects.append(.cancel(call))
      // Any data that still arrives for it is stale.
      call += 1
    }
  }

  private mutating func list(now: Instant, effects: inout [Effect]) {
    listed = []
    nextPage(token: "", now: now, effects: &effects)
  }

  private mutating func nextPage(token: String, now: Instant, effects: inout [Effect]) {
    phase = .listing(deadline: now + configuration.listTimeout)
    self.token = token
    let limit = listsWhole ? 0 : pageSize.count
    begin(listRequest(limit: limit, token: token), isStream: false, &effects)
  }

  private mutating func check(now: Instant, effects: inout [Effect]) {
    guard store.overflowed.isEmpty else { return list(now: now, effects: &effects) }
    phase = .checking(deadline: now + configuration.openTimeout)
    begin(listRequest(limit: 1, token: ""), isStream: false, &effects)
  }

  private func listRequest(limit: Int, token: String) -> APIRequest {
    .list(
      configuration.type, namespace: configuration.namespace,
      labelSelector: configuration.labelSelector, fieldSelector: configuration.fieldSelector,
      limit: limit, continuing: token)
  }

  private mutating func watch(now: Instant, effects: inout [Effect]) {
    lines = LineSplitter()
    phase = .opening(deadline: now + configuration.openTimeout)
    begin(
      .watch(
        configuration.type, namespace: configuration.namespace,
        labelSelector: configuration.labelSelector, fieldSelector: configuration.fieldSelector,
        from: version,
        timeoutSeconds: Int.random(in: configuration.watchSeconds, using: &rng)),
      isStream: true, &effects)
  }

  private mutating func wait(
    then next: Next, retryAfter: Int? = nil, now: Instant
  ) {
    let delay = backoff.fail(retryAfterSeconds: retryAfter, using: &rng)
    phase = .waiting(until: now + delay, then: next)
  }

  private mutating func expire(now: Instant, effects: inout [Effect]) {
    switch phase {
    case .stopped: break
    case .waiting(_, .list): list(now: now, effects: &effects)
    case .waiting(_, .watch): check(now: now, effects: &effects)
    case .listing, .checking, .opening:
      let next: Next = if case .opening = phase { .watch } else { .list }
      cancel(&effects)
      isConnected = false
      fail(.failed(.timedOut), "\(TransportFailure.timedOut)", now: now, effects: &effects)
      wait(then: next, now: now)
    case .watching(let since, _):
      cancel(&effects)
      effects.append(.event(.silent))
      resume(since: since, now: now, effects: &effects)
    }
  }

  // MARK: Answers

  private mutating func answered(
    _ response: APIResponse, now: Instant, effects: inout [Effect]
  ) {
    switch phase {
    case .listing where response.isSuccess: take(page: response, now: now, effects: &effects)
    case .listing: refused(response.failure, asked: .list, now: now, effects: &effects)
    case .checking where response.isSuccess: checked(response, now: now, effects: &effects)
    case .checking:
      let isAway = response.status >= 500
      refused(response.failure, asked: isAway ? .list : .watch, now: now, effects: &effects)
    case .opening: refused(response.failure, asked: .watch, now: now, effects: &effects)
    case .stopped, .waiting, .watching: break
    }
  }

  private mutating func checked(_ response: APIResponse, now: Instant, effects: inout [Effect]) {
    isConnected = true
    guard let present = ObjectPage(response.body)?.version, !present.isEmpty else {
      return malformed("no list", now: now, effects: &effects)
    }
    guard !isBehind(present) else { return wentBack(now: now, effects: &effects) }
    watch(now: now, effects: &effects)
  }

  /// Whether a version is lower than the known one. Those of one type are ordered if they are numbers (KEP-5504).
  private func isBehind(_ other: String) -> Bool {
    guard let other = UInt64(other), let known = UInt64(version) else { return false }
    return other < known
  }

  private mutating func wentBack(now: Instant, effects: inout [Effect]) {
    effects.append(.event(.wentBack))
    listAgain(now: now)
  }

  /// A watch that opened after a failure and cannot catch up has not ended that failure.
  private mutating func listAgain(now: Instant) {
    // Readers that act on failures also need to know of a list that takes long, or comes late.
    if configuration.announcesFailures { failingSince = failingSince ?? now }
    if let failingSince, store.failure == nil {
      store.failure = WatchFailure(since: failingSince, reason: "the watch cannot be resumed")
    }
    wait(then: .list, now: now)
  }

  private mutating func take(page response: APIResponse, now: Instant, effects: inout [Effect]) {
    isConnected = true
    guard let page = ObjectPage(response.body), !page.version.isEmpty else {
      return malformed("no list", now: now, effects: &effects)
    }
    pageSize.record(bytes: response.body.count)
    var changed: Set<ObjectKey> = []
    defer { if !changed.isEmpty { effects.append(.changed(changed.sorted())) } }
    let overflowed = store.overflowed
    for item in page.items {
      guard let item else {
        return malformed("an object without a name", now: now, effects: &effects)
      }
      listed.insert(item.key)
      put(item, &changed, &effects)
    }
    store.isHalfListed = !page.token.isEmpty
    if page.token.isEmpty { changed.formUnion(store.keepOnly(listed)) }
    if !changed.isEmpty { effects.append(.changed(exchange(&changed, with: []).sorted())) }
    guard page.token.isEmpty else {
      return nextPage(token: page.token, now: now, effects: &effects)
    }
    version = page.version
    finishList(
      isWholeAgain: !overflowed.isSubset(of: store.overflowed), now: now, effects: &effects)
  }

  private mutating func finishList(isWholeAgain: Bool, now: Instant, effects: inout [Effect]) {
    effects.append(.event(.listed(listed.count)))
    listed = []
    listsWhole = false
    // A type that is served again may have no objects, and its readers still have to learn of it.
    if !isSynced || !isServed || isWholeAgain {
      (isSynced, isServed) = (true, true)
      effects.append(.synced)
    }
    watch(now: now, effects: &effects)
  }

  private mutating func put(
    _ item: ReceivedObject, _ changed: inout Set<ObjectKey>, _ effects: inout [Effect]
  ) {
    let (key, before) = (item.key, store.overflowed)
    switch item {
    case .readable(var object):
      object.complete(as: configuration.type)
      let kept = configuration.reduce(object).trimmed()
      let size = kept.json.heapBytes
      changed.formUnion(store.makeRoom(for: key, bytes: size))
      if store.put(kept, bytes: size) { changed.insert(key) }
    case .unreadable(_, _, let reason):
      guard store.setAside(key, because: reason) else { break }
      changed.insert(key)
      if !before.contains(key.namespace) { effects.append(.event(.unreadable(key, reason))) }
    }
    guard store.overflowed.count > before.count else { return }
    changed.insert(key)
    effects += store.overflowed.subtracting(before).sorted().map { .event(.overflowed($0)) }
  }

  private mutating func refused(
    _ failure: APIFailure, asked: Next, now: Instant, effects: inout [Effect]
  ) {
    isConnected = true
    if failure.isGone { return gone(asked: asked, now: now, effects: &effects) }
    if failure.isVersionTooLarge { return wentBack(now: now, effects: &effects) }
    let isMissing = failure.isNotFound && configuration.isOptional
    if isMissing || (failure.isForbidden && configuration.mayBeForbidden) {
      return notServed(now: now, effects: &effects)
    }
    fail(.refused(failure), "\(failure)", now: now, effects: &effects)
    // A collection that vanished has to be listed when it is back.
    wait(
      then: failure.isNotFound ? .list : asked, retryAfter: failure.retryAfterSeconds, now: now)
  }

  private mutating func gone(asked: Next, now: Instant, effects: inout [Effect]) {
    effects.append(.event(.gone))
    if asked == .list { listsWhole = true }
    listAgain(now: now)
  }

  private mutating func notServed(now: Instant, effects: inout [Effect]) {
    (failingSince, store.failure) = (nil, nil)
    let gone = store.keepOnly([])
    if !gone.isEmpty { effects.append(.changed(gone)) }
    if isServed { effects.append(.event(.notServed)) }
    isServed = false
    if !isSynced {
      isSynced = true
      effects.append(.synced)
    }
    let jitter = Int64.random(
      in: 0...configuration.unservedRetry.nanoseconds / 4, using: &rng)
    phase = .waiting(
      until: now + configuration.unservedRetry + .nanoseconds(jitter), then: .list)
  }

  private mutating func ended(
    _ failure: TransportFailure?, now: Instant, effects: inout [Effect]
  ) {
    if case .listing = phase, failure == .tooLarge, !listsWhole, pageSize.shrink() {
      return nextPage(token: token, now: now, effects: &effects)
    }
    if let failure {
      fail(.failed(failure), "\(failure)", now: now, effects: &effects)
      isConnected = false
    }
    switch phase {
    case .stopped, .waiting: break
    case .listing:
      // What does not fit one answer never will.
      if failure == .tooLarge { listsWhole = false }
      wait(then: .list, now: now)
    case .checking: wait(then: .list, now: now)
    case .opening: wait(then: .watch, now: now)
    case .watching(let since, _):
      if failure == nil {
        resume(since: since, now: now, effects: &effects)
      } else {
        wait(then: .watch, now: now)
      }
    }
  }

  /// Opens the next watch: at once after one that lasted, else after a wait.
  private mutating func resume(since: Instant, now: Instant, effects: inout [Effect]) {
    if now - since >= Self.settledAfter {
      succeed()
      check(now: now, effects: &effects)
    } else {
      wait(then: .watch, now: now)
    }
  }

  // MARK: Events

  private mutating func received(_ bytes: [UInt8], now: Instant, effects: inout [Effect]) {
    var changed: Set<ObjectKey> = []
    defer { if !changed.isEmpty { effects.append(.changed(changed.sorted())) } }
    do {
      for line in try lines.split(bytes) {
        guard try take(JSONSpan(line[...]), &changed, now: now, effects: &effects) else { return }
      }
    } catch {
      // What the server meant is not known: read everything again.
      cancel(&effects)
      malformed("\(error)", now: now, effects: &effects)
    }
  }

  /// - Returns: `false` when the watch is over.
  private mutating func take(
    _ line: JSONSpan, _ changed: inout Set<ObjectKey>, now: Instant, effects: inout [Effect]
  ) throws(JSONError) -> Bool {
    let event = line.members(["type", "object"])
    let kind = event["type"]?.string
    let item = kind == "ERROR" ? nil : event["object"].flatMap(ReceivedObject.init)
    let version: String
    switch item {
    case .readable(let object): version = object.resourceVersion
    case .unreadable(_, let known, _): version = known
    case nil:
      let payload = try line.parse()["object"] ?? .null
      if kind == "ERROR" {
        cancel(&effects)
        failedEvent(payload, now: now, effects: &effects)
        return false
      }
      version = payload.at("metadata", "resourceVersion")?.string ?? ""
    }
    guard !version.isEmpty else {
      effects.append(.event(.malformed("an event without a version")))
      return true
    }
    guard !isBehind(version) else {
      cancel(&effects)
      wentBack(now: now, effects: &effects)
      return false
    }
    switch kind {
    case "BOOKMARK": break
    case "ADDED", "MODIFIED":
      guard let item else { return true }
      put(item, &changed, &effects)
    case "DELETED":
      guard let key = item?.key else { return true }
      if store.lists(key) { changed.insert(key) }
      store.remove(key)
    default:
      effects.append(.event(.malformed("an event of an unknown type")))
      return true
    }
    self.version = version
    succeed()
    return true
  }

  private mutating func failedEvent(
    _ payload: JSON, now: Instant, effects: inout [Effect]
  ) {
    let failure = APIFailure(
      code: payload["code"]?.integer.map { Int(clamping: $0) } ?? 500, status: payload)
    if failure.isGone || failure.reason == "Expired" || failure.reason == "Gone" {
      gone(asked: .watch, now: now, effects: &effects)
    } else if failure.isVersionTooLarge {
      wentBack(now: now, effects: &effects)
    } else {
      fail(.refused(failure), "\(failure)", now: now, effects: &effects)
      wait(then: .watch, retryAfter: failure.retryAfterSeconds, now: now)
    }
  }
}

extension APIFailure {
  /// The version lies in the server's future. All releases have this message; only some name the cause
  /// `ResourceVersionTooLarge` (kubernetes/kubernetes#94316).
  fileprivate var isVersionTooLarge: Bool {
    code == 504 && message.firstRange(of: "Too large resource version") != nil
  }
}
