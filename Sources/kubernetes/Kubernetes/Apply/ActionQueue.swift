public import Base

/// Sends what a comparison found, a few requests at a time, and keeps a failing object from being sent
/// in a loop.
///
/// It holds no plan of its own: every comparison replaces the queued actions. What succeeded is not sent
/// again while the watch has not brought it back; what failed waits with its own backoff, what the
/// server refuses for its content waits long, until the content changes, and an object that another
/// client keeps changing back is reverted ever more seldom. What replaces something is there before
/// that goes: kube-proxy, which looks once a second, would find nothing at all in between.
public struct ActionQueue: Sendable {
  public typealias Call = UInt64

  public enum Effect: Hashable, Sendable {
    case send(Call, ObjectDiffer.Action)
    case done(ObjectDiffer.Action)
    case refused(ObjectDiffer.Action, APIFailure)
    case failed(ObjectDiffer.Action, TransportFailure)
    /// The observed state is outdated: compare again.
    case compare
  }

  /// Requests under way at once. With more, a busy API server takes longer for each, so urgent ones wait.
  public static let concurrency = 4
  /// How long a watch may take to bring back what was written. Where it never shows what was wanted (a
  /// server that drops fields it does not know), twice as long each time, up to 2^6 as long.
  static let echo: Duration = .seconds(3)
  static let echoDoublings = 6
  /// The least time between two throttled requests: 20 a second, the default of kube-controller-manager.
  static let throttleInterval: Duration = .milliseconds(50)
  /// The least time from the failure of a webhook to the next request that has met one.
  static let webhookInterval: Duration = .milliseconds(250)
  static let refusedPause: Duration = .seconds(60)

  private struct Key: Hashable {
    var id: ObjectID
    var isStatus: Bool

    init(_ action: ObjectDiffer.Action) {
      id = action.id
      isStatus = action.kind == .status
    }
  }

  private struct Memory {
    var backoff = Backoff(first: .milliseconds(100), most: .seconds(30))
    var notBefore = Instant.zero
    /// What was sent last, and whether it was taken.
    var sent: ObjectDiffer.Action?
    var isTaken = false
    var isFinal = false
    /// The last time that it was answered.
    var hasFailed = false
    /// How often the very same was sent again, of the very same version.
    var repeats = 0

    /// Until when it waits. What was taken keeps back only the very same again.
    func wait(_ action: ObjectDiffer.Action) -> Instant {
      let isEcho =
        sent?.request == action.request && sent?.resourceVersion == action.resourceVersion
      return isTaken && !isEcho ? .zero : notBefore
    }
  }

  /// How often an object was reverted of late.
  private struct Dispute {
    var backoff = Backoff(first: .milliseconds(200), most: .seconds(60))
    var notBefore = Instant.zero
    var last = Instant.zero
  }

  /// A dispute is over after so long.
  static let disputeMemory: Duration = .seconds(300)

  private var waiting: [ObjectDiffer.Action] = []
  /// Some of `waiting` are deletions, which may have to wait for others.
  private var hasDeletions = false
  private var running: [Call: ObjectDiffer.Action] = [:]
  private var busy: Set<Key> = []
  private var memories: [Key: Memory] = [:]
  private var disputes: [Key: Dispute] = [:]
  private var notBefore = Instant.zero
  private var nextThrottled = Instant.zero
  /// The requests at which a webhook has failed. If it hangs, each takes its whole timeout, so they take turns.
  private var webhookFailures: [Key: (kind: ObjectDiffer.Action.Kind, webhook: String)] = [:]
  /// By the name of the webhook.
  private var webhookTurns: [String: Key] = [:]
  private var nextWebhookTry = Instant.zero
  private var global = Backoff(first: .milliseconds(500), most: .seconds(30))
  /// The last call that was under way when `global` last grew.
  private var lastCounted: Call = 0
  private var call: Call = 0
  private var rng: SeededGenerator

  public init(seed: UInt64) {
    rng = SeededGenerator(seed: seed)
  }

  public var isIdle: Bool { waiting.isEmpty && running.isEmpty }
  public var count: Int { waiting.count + running.count }

  /// The time at which the next waiting action may be sent; `distantFuture` if no action waits for a time.
  public var nextDeadline: Instant {
    guard running.count < Self.concurrency else { return .distantFuture }
    let written = hasDeletions ? ownersWritten : []
    var first = Instant.distantFuture
    for index in waiting.indices where !waiting[index].isThrottled || nextThrottled < first {
      let action = waiting[index]
      if !busy.contains(Key(action)), !isHeld(action, written) { first = min(first, wait(action)) }
    }
    return max(first, notBefore)
  }

  private func wait(_ action: ObjectDiffer.Action) -> Instant {
    guard let webhook = failedWebhook(of: action) else { return ownWait(action) }
    return webhookTurns[webhook] == Key(action)
      ? max(ownWait(action), nextWebhookTry) : .distantFuture
  }

  private func failedWebhook(of action: ObjectDiffer.Action) -> String? {
    webhookFailures[Key(action)].flatMap { $0.kind == action.kind ? $0.webhook : nil }
  }

  private func ownWait(_ action: ObjectDiffer.Action) -> Instant {
    let key = Key(action)
    let own = max(memories[key]?.wait(action) ?? .zero, action.isThrottled ? nextThrottled : .zero)
    return action.kind == .revert ? max(own, disputes[key]?.notBefore ?? .zero) : own
  }

  /// Owners of objects that are being written, or will be as soon as running requests end.
  private var ownersWritten: Set<String> {
    // Comparing a few names is faster than hashing each key.
    let names = busy.map(\.id.key.name)
    let next = waiting.indices.filter { names.contains(waiting[$0].id.key.name) }
      .map { waiting[$0] }.filter { busy.contains(Key($0)) }
    return Set((Array(running.values) + next).filter { isAwaited($0) }.map(\.owner))
  }

  /// Whether deletions of the same owner wait for it. Not for what failed: the old object may be
  /// what should no longer be used.
  private func isAwaited(_ action: ObjectDiffer.Action) -> Bool {
    action.kind != .delete && !action.owner.isEmpty && memories[Key(action)]?.hasFailed != true
  }

  private func isHeld(_ action: ObjectDiffer.Action, _ written: Set<String>) -> Bool {
    action.kind == .delete && written.contains(action.owner)
  }

  /// Replaces everything that was not sent yet.
  public mutating func replace(
    _ actions: [ObjectDiffer.Action], now: Instant, effects: inout [Effect]
  ) {
    waiting = actions
    hasDeletions = actions.contains { $0.kind == .delete }
    let keys = Set(actions.map { Key($0) })
    // An object in the desired state needs no memory.
    memories = memories.filter { keys.contains($0.key) || busy.contains($0.key) }
    webhookFailures = webhookFailures.filter { [memories] in memories[$0.key] != nil }
    disputes = disputes.filter { now - $0.value.last < Self.disputeMemory }
    for action in actions {
      let key = Key(action)
      guard let memory = memories[key], memory.isFinal, memory.sent?.request != action.request
      else { continue }
      memories[key] = nil
    }
    pump(now: now, effects: &effects)
  }

  public mutating func tick(now: Instant, effects: inout [Effect]) {
    pump(now: now, effects: &effects)
  }

  /// Sends nothing more: another acts now.
  public mutating func clear() {
    waiting = []
  }

  /// Looks at what waits from the front until enough is under way: an answer costs little, however much waits.
  private mutating func pump(now: Instant, effects: inout [Effect]) {
    passWebhookTurns()
    guard now >= notBefore, running.count < Self.concurrency else { return }
    var sent: [Int] = []
    var written = hasDeletions ? ownersWritten : []
    for (index, action) in waiting.enumerated() {
      guard running.count < Self.concurrency else { break }
      if action.isThrottled, now < nextThrottled { continue }
      let key = Key(action)
      let isDue = now >= wait(action)
      if hasDeletions, isDue, isAwaited(action) { written.insert(action.owner) }
      guard isDue, !busy.contains(key), !isHeld(action, written) else { continue }
      if action.isThrottled { nextThrottled = now + Self.throttleInterval }
      call += 1
      running[call] = action
      busy.insert(key)
      var memory = memories[key] ?? Memory()
      let isSame =
        memory.sent?.request == action.request
        && memory.sent?.resourceVersion == action.resourceVersion
      memory.repeats = isSame ? memory.repeats + 1 : 0
      memory.sent = action
      memory.isTaken = false
      memories[key] = memory
      effects.append(.send(call, action))
      sent.append(index)
    }
    for index in sent.reversed() { waiting.remove(at: index) }
  }

  /// Gives each webhook's turn to the request that is due first, unless one is under way. Half of `concurrency`
  /// stays free for other requests.
  private mutating func passWebhookTurns() {
    webhookTurns = webhookTurns.filter { [busy] in busy.contains($0.value) }
    guard !webhookFailures.isEmpty else { return }
    var candidates = waiting.compactMap { action in
      failedWebhook(of: action).map { (webhook: $0, key: Key(action), due: ownWait(action)) }
    }
    while webhookTurns.count < Self.concurrency / 2 {
      candidates.removeAll { webhookTurns[$0.webhook] != nil }
      guard let next = candidates.min(by: { $0.due < $1.due }) else { return }
      webhookTurns[next.webhook] = next.key
    }
  }

  public mutating func answered(
    _ call: Call, _ response: APIResponse, now: Instant, effects: inout [Effect]
  ) {
    guard let action = end(call) else { return }
    let key = Key(action)
    webhookFailures[key] = nil
    if response.isSuccess || (action.kind == .delete && response.status == 404) {
      global.succeed()
      taken(action, key, now)
      effects.append(.done(action))
    } else {
      let failure = response.failure
      if failure.concernsAllRequests { pause(after: call, failure.retryAfterSeconds, now: now) }
      refused(action, key, failure, now: now, effects: &effects)
    }
    pump(now: now, effects: &effects)
  }

  private mutating func taken(_ action: ObjectDiffer.Action, _ key: Key, _ now: Instant) {
    var memory = Memory()
    memory.sent = action
    memory.isTaken = true
    memory.repeats = memories[key]?.repeats ?? 0
    memory.notBefore = now + Self.echo * (1 << min(memory.repeats, Self.echoDoublings))
    memories[key] = memory
    if action.kind == .revert {
      var dispute = disputes[key] ?? Dispute()
      dispute.last = now
      dispute.notBefore = now + dispute.backoff.fail(using: &rng)
      disputes[key] = dispute
    }
  }

  private mutating func refused(
    _ action: ObjectDiffer.Action, _ key: Key, _ failure: APIFailure, now: Instant,
    effects: inout [Effect]
  ) {
    var memory = memories[key] ?? Memory()
    memory.isFinal = failure.isFinal
    memory.hasFailed = true
    if let webhook = failure.webhook {
      webhookFailures[key] = (action.kind, webhook)
      nextWebhookTry = now + Self.webhookInterval
    }
    memory.notBefore =
      now + (failure.isFinal ? Self.refusedPause : memory.backoff.fail(using: &rng))
    memories[key] = memory
    effects.append(.refused(action, failure))
    effects.append(.compare)
  }

  public mutating func failed(
    _ call: Call, _ failure: TransportFailure, now: Instant, effects: inout [Effect]
  ) {
    guard let action = end(call) else { return }
    memories[Key(action)]?.hasFailed = true
    pause(after: call, nil, now: now)
    effects.append(.failed(action, failure))
    effects.append(.compare)
  }

  /// Holds all requests. Those that were under way together count as one failure, or the wait would grow sixteenfold
  /// with each try, and outlast a short outage by far.
  private mutating func pause(after failed: Call, _ retryAfterSeconds: Int?, now: Instant) {
    var length = Duration.seconds(retryAfterSeconds ?? 0)
    if failed > lastCounted {
      (length, lastCounted) = (global.fail(retryAfterSeconds: retryAfterSeconds, using: &rng), call)
    }
    notBefore = max(notBefore, now + length)
  }

  private mutating func end(_ call: Call) -> ObjectDiffer.Action? {
    guard let action = running.removeValue(forKey: call) else { return nil }
    busy.remove(Key(action))
    return action
  }
}

extension APIFailure {
  /// The admission webhook that is down. It causes a 500 too, but only for the objects that it matches
  /// (`ErrCallingWebhook` in k8s.io/apiserver, pkg/util/webhook/error.go).
  fileprivate var webhook: String? {
    guard code == 500, let words = message.firstRange(of: "failed calling webhook") else {
      return nil
    }
    return String(message[words.upperBound...].prefix { $0 != ":" })
  }

  fileprivate var concernsAllRequests: Bool { isThrottled || (code >= 500 && webhook == nil) }
}
