import Base
import Kubernetes
import Testing

/// A machine and its server, joined by hand.
private struct Watched {
  var machine: WatchMachine
  var server = CollectionServer()
  var now = Instant.zero
  var effects: [WatchMachine.Effect] = []
  var events: [WatchEvent] = []
  var changed: Set<ObjectKey> = []
  var syncs = 0
  var requests = 0
  /// The watch that is open: its call, and how far it was served.
  var stream: (call: WatchMachine.Call, version: Int)?
  /// Answers the next requests in place of the server.
  var refusals: [APIResponse] = []
  /// A list without pages is more than the transport takes.
  var isTooLarge = false
  /// So is a page of more objects.
  var largestPage = Int.max

  init(pageSize: Int = 3, optional: Bool = false, limits: ObjectStore.Limits = .standard) {
    var configuration = WatchConfiguration(.services)
    configuration.pageSize = pageSize
    configuration.isOptional = optional
    configuration.limits = limits
    machine = WatchMachine(configuration, seed: 7)
  }

  mutating func handle(_ input: WatchMachine.Input) {
    var effects: [WatchMachine.Effect] = []
    machine.handle(input, now: now, effects: &effects)
    for effect in effects { perform(effect) }
  }

  private mutating func perform(_ effect: WatchMachine.Effect) {
    effects.append(effect)
    switch effect {
    case .event(let event): events.append(event)
    case .changed(let keys): changed.formUnion(keys)
    case .cancel(let call): if stream?.call == call { stream = nil }
    case .synced: syncs += 1
    case .send(let call, let request, let isStream):
      requests += 1
      if !refusals.isEmpty { return handle(.answered(call, refusals.removeFirst())) }
      if isTooLarge, !isStream, CollectionServer.query(request)["limit"] == nil {
        server.tokensExpire = false
        return handle(.ended(call, .tooLarge))
      }
      if Int(CollectionServer.query(request)["limit"] ?? "") ?? 0 > largestPage {
        return handle(.ended(call, .tooLarge))
      }
      guard isStream else { return handle(.answered(call, server.answer(list: request))) }
      switch server.open(request) {
      case .success(let version):
        stream = (call, version)
        handle(.opened(call))
      case .failure(let failure):
        handle(.answered(call, CollectionServer.failure(failure.code, failure.reason)))
      }
    }
  }

  /// Serves what the open watch has not told, in pieces; a forgotten version as an `ERROR` event.
  mutating func serve(pieces size: Int = 7, cutAfter limit: Int = .max) {
    guard let (call, version) = stream else { return }
    guard let (bytes, reached) = server.lines(since: version) else {
      return handle(.received(call, CollectionServer.goneEvent()))
    }
    var rest = bytes.prefix(limit)
    let isCut = bytes.count > limit
    if !isCut { stream?.version = reached }
    while !rest.isEmpty {
      let piece = rest.prefix(size)
      rest = rest.dropFirst(piece.count)
      handle(.received(call, Array(piece)))
    }
    if isCut, stream?.call == call {
      stream = nil
      handle(.ended(call, .unreachable("reset")))
    }
  }

  mutating func advance(_ delay: Duration) {
    let end = now + delay
    while machine.nextDeadline <= end {
      now = max(now, machine.nextDeadline)
      handle(.tick)
    }
    now = end
  }

  /// The number of complete lists.
  var lists: Int { events.count { if case .listed = $0 { true } else { false } } }

  mutating func endWatch(_ failure: TransportFailure?) {
    guard let call = stream?.call else { return }
    stream = nil
    handle(.ended(call, failure))
  }

  /// Follows some changes. Then the server is what it was before them, and changes in another way.
  static func restored() -> Watched {
    var world = Watched()
    for name in ["a", "b"] { world.server.write(name, value: 1) }
    let backup = world.server
    world.handle(.start)
    world.server.delete("a")
    for name in ["b", "c", "d"] { world.server.write(name, value: 2) }
    world.serve()
    world.server = backup
    world.server.write("e", value: 1)
    world.changed = []
    return world
  }

  var isEqual: Bool {
    machine.store.objects.map(\.json)
      == server.objects.keys.sorted().map {
        server.objects[$0]?.json ?? .null
      }
  }
}

@Suite struct WatchTests {
  @Test func aVersionThatIsGoneIsAnAnnouncedFailureUntilTheNextWatch() throws {
    var configuration = WatchConfiguration(.services)
    configuration.announcesFailures = true
    var world = Watched()
    world.machine = WatchMachine(configuration, seed: 7)
    world.handle(.start)
    world.handle(.received(try #require(world.stream?.call), CollectionServer.goneEvent()))
    #expect(world.machine.store.failure?.since == .zero)
    world.advance(.seconds(1))
    #expect(world.machine.store.failure == nil)
  }

  @Test func aFailureLastsIfTheNextWatchCannotCatchUp() throws {
    var world = Watched()
    world.handle(.start)
    world.endWatch(.unreachable("reset"))
    world.advance(.seconds(1))
    let call = try #require(world.stream?.call)
    world.handle(.received(call, CollectionServer.goneEvent()))
    #expect(world.machine.store.failure?.since == .zero)
    world.advance(.seconds(1))
    #expect(world.machine.store.failure == nil)
  }

  @Test(arguments: [false, true])
  func aFailureAndItsEndAreAnnouncedOnlyOnRequest(isWanted: Bool) {
    var configuration = WatchConfiguration(.services)
    configuration.announcesFailures = isWanted
    var world = Watched()
    world.machine = WatchMachine(configuration, seed: 7)
    world.handle(.start)
    world.refusals = Array(repeating: CollectionServer.failure(429, "TooManyRequests"), count: 3)
    world.endWatch(.unreachable("reset"))
    #expect(world.effects.count { $0 == .changed([]) } == (isWanted ? 1 : 0))
    world.advance(.seconds(60))
    #expect(world.refusals.isEmpty && world.machine.store.failure == nil)
    #expect(world.effects.count { $0 == .changed([]) } == (isWanted ? 2 : 0))
  }

  @Test func listsInPagesThenWatches() {
    var world = Watched()
    for index in 0..<10 { world.server.write("s\(index)", value: 1) }
    world.handle(.start)
    #expect(world.machine.isSynced && world.isEqual && world.server.pagesServed == 4)
    #expect(world.effects.contains(.synced))
    world.changed = []
    world.server.write("s3", value: 2)
    world.server.delete("s4")
    world.serve()
    #expect(world.isEqual && world.changed.map(\.name).sorted() == ["s3", "s4"])
    #expect(world.requests == 5)
  }

  @Test func goneOnOpeningListsAgainAndYieldsDeletions() {
    var world = Watched()
    for index in 0..<5 { world.server.write("s\(index)", value: 1) }
    world.handle(.start)
    if let call = world.stream?.call {
      world.stream = nil
      world.handle(.ended(call, nil))
    }
    world.server.delete("s1")
    world.server.write("s9", value: 1)
    world.server.compact()
    world.changed = []
    world.advance(.seconds(2))
    #expect(world.events.contains(.gone) && world.isEqual)
    #expect(world.changed.map(\.name).sorted() == ["s1", "s9"])
  }

  @Test func goneAsAnEventListsAgainAndYieldsDeletions() {
    var world = Watched()
    for index in 0..<5 { world.server.write("s\(index)", value: 1) }
    world.handle(.start)
    world.server.delete("s1")
    world.server.compact()
    world.serve()
    world.advance(.seconds(2))
    #expect(world.events.contains(.gone) && world.isEqual && world.machine.store.count == 4)
  }

  @Test(arguments: [nil, TransportFailure.unreachable("reset")])
  func aRestoreIsNoticedWhenTheWatchEnds(failure: TransportFailure?) {
    var world = Watched.restored()
    world.endWatch(failure)
    world.advance(.seconds(2))
    #expect(world.events.contains(.wentBack) && world.isEqual && world.lists == 2)
    #expect(world.changed.map(\.name).sorted() == ["a", "b", "c", "d", "e"])
    world.server.write("f", value: 1)
    world.serve()
    #expect(world.isEqual && world.lists == 2)
  }

  @Test func aRestoreIsNoticedBehindASilentWatch() {
    var world = Watched.restored()
    world.advance(.seconds(102))
    #expect(world.events.contains(.wentBack) && world.isEqual)
  }

  @Test func aRestoreIsNoticedInAnEvent() throws {
    let tooLarge: JSON = [
      "type": "ERROR",
      "object": [
        "kind": "Status", "code": 504, "reason": "Timeout",
        "message": "Timeout: Too large resource version: 106, current: 103",
      ],
    ]
    for line in [Watched.restored().server.bookmark().bytes, tooLarge.bytes + [0x0a]] {
      var world = Watched.restored()
      let call = try #require(world.stream?.call)
      world.handle(.received(call, line))
      world.advance(.seconds(1))
      #expect(world.events.contains(.wentBack) && world.isEqual)
    }
  }

  @Test func aServerThatWasAwayIsListedAgainThoughItsVersionsCaughtUp() {
    var world = Watched.restored()
    for value in Int64(0)..<10 { world.server.write("e", value: value) }
    world.refusals = [CollectionServer.failure(503, "ServiceUnavailable")]
    world.endWatch(.unreachable("reset"))
    world.advance(.seconds(2))
    #expect(world.isEqual && world.lists == 2)
  }

  @Test func anExpiredTokenIsReadWithoutPages() {
    var world = Watched()
    for index in 0..<10 { world.server.write("s\(index)", value: 1) }
    world.server.tokensExpire = true
    world.handle(.start)
    world.advance(.seconds(1))
    #expect(world.isEqual && world.machine.isSynced && world.server.pagesServed == 3)
  }

  @Test func aListThatIsTooLargeIsReadInPagesAgain() {
    var world = Watched()
    for index in 0..<10 { world.server.write("s\(index)", value: 1) }
    (world.server.tokensExpire, world.isTooLarge) = (true, true)
    world.handle(.start)
    world.advance(.seconds(10))
    #expect(world.events.contains(.failed(.tooLarge)))
    #expect(world.isEqual && world.machine.isSynced)
  }

  @Test func aPageThatIsTooLargeIsAskedForAgainAtOnceWithFewerObjects() {
    var world = Watched(pageSize: 16)
    for index in 0..<10 { world.server.write("s\(index)", value: 1) }
    world.largestPage = 5
    world.handle(.start)
    #expect(world.isEqual && world.machine.isSynced && world.machine.store.failure == nil)
  }

  @Test func aCutLineIsToldAgain() {
    var world = Watched()
    world.handle(.start)
    world.server.write("a", value: 1)
    world.server.write("b", value: 1)
    world.serve(cutAfter: 150)
    #expect(world.machine.store.count == 1)
    world.advance(.seconds(1))
    world.serve()
    #expect(world.isEqual && world.lists == 1)
  }

  @Test func bookmarksMoveTheVersionOn() {
    var world = Watched()
    world.handle(.start)
    let (bytes, version) = world.server.bookmark()
    world.server.write("elsewhere", value: 1)
    world.server.delete("elsewhere")
    let later = world.server.bookmark()
    world.server.compact()
    if let call = world.stream?.call {
      world.handle(.received(call, bytes + later.bytes))
      world.stream = nil
      world.handle(.ended(call, nil))
    }
    world.advance(.seconds(1))
    #expect(later.version > version && !world.events.contains(.gone))
    #expect(world.stream?.version == later.version && world.lists == 1)
  }

  @Test func silenceEndsAWatch() {
    var world = Watched()
    world.handle(.start)
    world.advance(.seconds(99))
    #expect(world.server.watchesOpened == 1)
    world.advance(.seconds(2))
    #expect(world.server.watchesOpened == 2 && world.events.contains(.silent))
    #expect(world.lists == 1)
    // An idle hour costs a watch every 100 seconds.
    world.advance(.seconds(3600))
    #expect(world.server.watchesOpened <= 39)
  }

  @Test func throttlingIsObeyed() {
    var world = Watched()
    world.refusals = [CollectionServer.failure(429, "TooManyRequests", retryAfter: "20")]
    world.handle(.start)
    world.advance(.seconds(19))
    #expect(world.requests == 1)
    world.advance(.seconds(11))
    #expect(world.machine.isSynced)
  }

  @Test func stormsBackOff() {
    var world = Watched()
    world.refusals = Array(
      repeating: CollectionServer.failure(429, "TooManyRequests"), count: 100_000)
    world.handle(.start)
    world.advance(.seconds(600))
    #expect((20...60).contains(world.requests))

    // A server that accepts every list and refuses every watch.
    var gone = Watched()
    gone.handle(.start)
    let before = gone.requests
    for _ in 0..<100_000 where gone.now < Instant.zero + .seconds(600) {
      gone.server.write("x", value: 1)
      gone.server.compact()
      gone.serve()
      gone.now = max(gone.now, gone.machine.nextDeadline)
      gone.server.write("x", value: 2)
      gone.handle(.tick)
    }
    #expect(gone.requests - before < 200)
  }

  @Test func watchesThatCloseAtOnceBackOff() {
    var world = Watched()
    world.handle(.start)
    var closed = 0
    for _ in 0..<100_000 where world.now < Instant.zero + .seconds(600) {
      if let call = world.stream?.call {
        world.stream = nil
        closed += 1
        world.handle(.ended(call, nil))
      }
      world.now = max(world.now, world.machine.nextDeadline)
      world.handle(.tick)
    }
    #expect((20...60).contains(closed))
  }

  @Test func aTypeThatIsNotServedHasNoObjects() {
    var world = Watched(optional: true)
    world.refusals = [CollectionServer.failure(404, "NotFound")]
    world.handle(.start)
    #expect(world.machine.isSynced && !world.machine.isServed && world.machine.store.count == 0)
    world.server.write("a", value: 1)
    world.advance(.seconds(13))
    #expect(world.machine.isServed && world.isEqual)
  }

  @Test func aTypeThatIsServedAgainIsReportedAlsoWithoutObjects() {
    var world = Watched(optional: true)
    world.refusals = [CollectionServer.failure(404, "NotFound")]
    world.handle(.start)
    world.advance(.seconds(13))
    #expect(world.machine.isServed && world.machine.store.count == 0 && world.syncs == 2)
  }

  @Test func tooManyObjectsAreNoDeletions() {
    var world = Watched(limits: .init(objects: 4, bytes: 1 << 20))
    for index in 0..<6 { world.server.write("s\(index)", value: 1) }
    world.handle(.start)
    #expect(world.machine.store.overflowed == ["n"] && world.machine.store.count == 4)
    #expect(world.events.count { if case .overflowed = $0 { true } else { false } } == 1)
  }

  @Test(arguments: [nil, TransportFailure.timedOut])
  func aFullStoreIsWholeAgainOnceThereIsRoom(end: TransportFailure?) {
    var world = Watched(limits: .init(objects: 2, bytes: 1 << 20))
    for name in ["a", "b", "c"] { world.server.write(name, value: 1) }
    world.handle(.start)
    world.server.delete("a")
    world.serve()
    world.advance(.seconds(60))
    #expect(world.machine.store.overflowed == ["n"] && world.lists == 1)
    world.endWatch(end)
    world.advance(.seconds(30))
    #expect(world.isEqual && world.machine.store.overflowed.isEmpty && world.syncs == 2)
  }

  @Test func answersToOldRequestsAreIgnored() {
    var world = Watched()
    world.server.write("a", value: 1)
    world.handle(.start)
    let stale = APIResponse(status: 200, body: Array(#"{"metadata":{"resourceVersion":"1"}}"#.utf8))
    world.handle(.answered(1, stale))
    world.handle(.received(1, CollectionServer.goneEvent()))
    world.handle(.ended(1, .timedOut))
    #expect(world.isEqual && world.stream != nil)
  }

  @Test func hostileBytesAreNoEvents() {
    var rng = SeededGenerator(seed: 9)
    for _ in 0..<300 {
      var world = Watched()
      world.server.write("a", value: 1)
      world.handle(.start)
      guard let call = world.stream?.call else { continue }
      var line = CollectionServer.goneEvent()
      switch Int.random(in: 0..<4, using: &rng) {
      case 0: line = JSONTests.random(&rng, depth: 4).bytes + [0x0a]
      case 1:
        line =
          JSON.object([
            "type": "ADDED", "object": ["metadata": JSONTests.random(&rng, depth: 3)],
          ]).bytes + [0x0a]
      case 2: line = (0..<64).map { _ in .random(in: 0...255, using: &rng) }
      default: line[Int.random(in: line.indices, using: &rng)] = 0x7b
      }
      world.handle(.received(call, line))
      if let call = world.stream?.call { world.handle(.ended(call, nil)) }
      world.advance(.seconds(60))
      world.serve()
      #expect(world.isEqual)
    }
  }

  /// After any history, once it is quiet the store is the server's.
  @Test(arguments: UInt64(0)..<40) func anyHistoryConverges(seed: UInt64) {
    var rng = SeededGenerator(seed: seed)
    var world = Watched(pageSize: Int.random(in: 1...6, using: &rng))
    world.handle(.start)
    for _ in 0..<400 {
      let name = "s\(Int.random(in: 0..<12, using: &rng))"
      switch Int.random(in: 0..<12, using: &rng) {
      case 0...3: world.server.write(name, value: .random(in: 0...3, using: &rng))
      case 4: world.server.delete(name)
      case 5: world.serve(pieces: Int.random(in: 1...40, using: &rng))
      case 6: world.serve(cutAfter: Int.random(in: 0...300, using: &rng))
      case 7: world.server.compact()
      case 8: world.server.tokensExpire.toggle()
      case 9: world.advance(.milliseconds(Int.random(in: 0...3000, using: &rng)))
      case 10: world.refusals.append(CollectionServer.failure(503, "ServiceUnavailable"))
      default:
        guard let call = world.stream?.call else { continue }
        world.stream = nil
        world.handle(.ended(call, Bool.random(using: &rng) ? nil : .timedOut))
      }
    }
    world.refusals = []
    for _ in 0..<20 {
      world.advance(.seconds(40))
      world.serve()
    }
    let isEqual = world.isEqual
    #expect(isEqual)
  }
}
