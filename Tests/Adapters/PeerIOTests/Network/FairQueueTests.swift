import Base
import Testing

@testable import Fixtures
@testable import PeerIO
@testable import Sockets

@Suite(.adapter) struct FairQueueTests {
  @Test func lanesTakeTurnsAndKeepTheirOrder() {
    var queue = FairQueue<String, Int>(concurrency: 1)
    for number in 0..<3 { queue.append(number, to: "busy") }
    queue.append(10, to: "b")
    queue.append(20, to: "c")
    var started: [Int] = []
    while let (lane, item) = queue.next() {
      started.append(item)
      queue.finish(lane)
    }
    #expect(started == [0, 10, 20, 1, 2])
    #expect(!queue.isBusy("busy") && !queue.isWaiting)
  }

  @Test func aLaneThatDoesNotFinishDelaysItselfAlone() {
    var queue = FairQueue<String, Int>(concurrency: 2)
    for number in 0..<9 { queue.append(number, to: "stuck") }
    #expect(queue.next()?.item == 0)
    #expect(queue.next()?.item == 1)
    #expect(queue.next() == nil)
    queue.append(10, to: "b")
    #expect(queue.next()?.item == 10)
    queue.finish("stuck")
    #expect(queue.next()?.item == 2)
    #expect(queue.next() == nil)
  }

  @Test func whatIsNotReadyIsPassedOver() {
    var queue = FairQueue<String, Int>(concurrency: 1)
    queue.append(1, to: "a")
    queue.append(2, to: "b")
    #expect(queue.next { $0 == 2 }?.item == 2)
    #expect(queue.isWaiting)
    #expect(queue.next()?.item == 1)
  }

  @Test func oneSourceGetsAQuarterOfAPace() {
    var pace = SharedPace<String>(perSecond: 1_000, burst: .seconds(1))
    var now = Instant.zero + .seconds(100)
    var done: [String: Int] = [:]
    for _ in 0..<20_000 {
      now = now + .milliseconds(1)
      for source in ["greedy", "modest"] where pace.allows(source, now: now) {
        if source == "modest", (done[source] ?? 0) >= 100 { continue }
        pace.charge(10, to: source, now: now)
        done[source, default: 0] += 10
      }
    }
    // 20 s and the burst at 250 a second.
    #expect((5_000...5_500).contains(done["greedy"] ?? 0))
    #expect(done["modest"] == 100)
  }

  @Test func allSourcesTogetherKeepToThePace() {
    var pace = SharedPace<Int>(perSecond: 1_000, burst: .seconds(1))
    var now = Instant.zero + .seconds(100)
    var done = 0
    for _ in 0..<10_000 {
      now = now + .milliseconds(1)
      for source in 0..<50 where pace.allows(source, now: now) {
        pace.charge(1, to: source, now: now)
        done += 1
      }
    }
    #expect((10_000...11_100).contains(done))
  }
}

@Suite(.adapter) struct CheckQueueTests {
  private func job(_ bytes: Int, stranger: IPAddress? = nil, at now: Instant) -> CheckQueue.Job {
    .init(
      bytes: bytes, stranger: stranger, arrived: now, check: { _ in (1, {}) }, refuse: {})
  }

  @Test func strangersWaitForTheirPaceAndMembersDoNot() throws {
    var queue = CheckQueue()
    let now = Instant.zero + .seconds(100)
    let source = IPAddress(v4: 1)
    for _ in 0..<2 { queue.append(job(10, stranger: source, at: now), to: .pushes(source)) }
    let next = queue.next(now: now)
    let first = try #require(next)
    queue.finish(first.item, in: first.lane, work: 1_000, now: now)
    #expect(queue.next(now: now) == nil)
    queue.append(job(10, at: now), to: .stream(1))
    #expect(queue.next(now: now)?.lane == .stream(1))
    // 1,000 checks take a source 2 s, of which one may be owed.
    #expect(queue.next(now: now + .milliseconds(900)) == nil)
    #expect(queue.next(now: now + .milliseconds(1_100))?.lane == .pushes(source))
  }

  @Test func strangersAreRefusedRatherThanKeptWaiting() throws {
    var queue = CheckQueue()
    let now = Instant.zero + .seconds(100)
    let source = IPAddress(v4: 1)
    for _ in 0..<2 { queue.append(job(10, stranger: source, at: now), to: .pushes(source)) }
    let next = queue.next(now: now)
    let first = try #require(next)
    queue.finish(first.item, in: first.lane, work: 100_000, now: now)
    let late = now + CheckQueue.patience + .milliseconds(1)
    let second = queue.next(now: late)
    #expect(second?.item.isLate(late) == true)
    #expect(!job(10, at: now).isLate(late))
  }

  @Test func anEmptyLaneIsNeverFull() throws {
    var queue = CheckQueue()
    let now = Instant.zero
    for stream in 0..<40 { queue.append(job(1 << 20, at: now), to: .stream(StreamID(stream))) }
    #expect(queue.isFull(.stream(0)))
    queue.append(job(1, at: now), to: .stream(50))
    #expect(queue.isFull(.stream(50)))
    #expect(!queue.isFull(.stream(51)))
    while let (lane, job) = queue.next(now: now) { queue.finish(job, in: lane, work: 0, now: now) }
    #expect(!queue.isFull(.stream(50)) && queue.bytes(in: .stream(0)) == 0)
  }
}
