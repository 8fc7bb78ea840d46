import Base
import SetReconciliation
import Testing

@testable import Replication

@Suite("Slices' scopes, compaction")
struct ScopeTests {
  private static let blue = Scope.slice("blue")

  private func gateway(_ world: SmallWorld, _ value: Value?, at time: UInt64) -> Changeset {
    world.eu.write(
      "slice/blue/gateway/eu", value, in: world.test.state, under: world.euGrant.id, at: time,
      scope: Self.blue)
  }

  @Test func aClusterCountsWhileItIsAMember() {
    var world = SmallWorld()
    let write = gateway(world, 1, at: 5)
    #expect(world.test.take(write) == .notCounting(.notMember(slice: "blue", cluster: "eu")))
    #expect(world.test.state.digest(Self.blue) == .zero)
    #expect(world.test.take(world.join("eu", at: 6)) == .accepted)
    #expect(world.test.state.value("slice/blue/gateway/eu", scope: Self.blue) == 1)
    #expect(world.test.state.members(of: "blue") == ["eu"])
    #expect(!world.test.state.mayRead(Self.blue, cluster: "eu"))
    world.test.take(world.admit("eu", at: 6))
    #expect(world.test.state.mayRead(Self.blue, cluster: "eu"))
    #expect(!world.test.state.mayRead(Self.blue, cluster: "us"))
    #expect(world.test.state.slices == ["blue"])
    let leave = world.admin.write(
      "slice/blue/member/eu", nil, in: world.test.state, under: world.adminGrant.id, at: 7)
    #expect(world.test.take(leave) == .accepted)
    #expect(world.test.state.value("slice/blue/gateway/eu", scope: Self.blue) == nil)
    #expect(world.test.state.compared(Self.blue).isEmpty && world.test.state.slices.isEmpty)
    #expect(world.test.state.contains(write.id))
  }

  @Test func othersSlicesAreNotHeld() {
    var world = SmallWorld(cluster: "us")
    world.test.take(world.join("eu"))
    let write = gateway(world, 1, at: 5)
    #expect(world.test.take(write) == .refused(.scopeNotHeld(Self.blue)))
    world.test.take(world.join("us", at: 6))
    #expect(world.test.take(write) == .accepted)
    #expect(world.test.state.isHeld(Self.blue))
    let leave = world.admin.write(
      "slice/blue/member/us", nil, in: world.test.state, under: world.adminGrant.id, at: 7)
    #expect(world.test.take(leave) == .accepted)
    #expect(!world.test.state.contains(write.id) && !world.test.state.isHeld(Self.blue))
    #expect(world.test.changes.toForget.contains(write.id))
    #expect(world.test.state.compared(Self.blue).isEmpty)
  }

  @Test func anOwnFloorBindsTheScopeThatCarriesIt() {
    var world = SmallWorld()
    world.test.takeAll([world.join("eu"), gateway(world, 1, at: 5)])
    let info = world.eu.write(
      "cluster/eu/info", 1, in: world.test.state, under: world.euGrant.id, at: 5)
    world.test.takeAll([info, gateway(world, 1, at: 5)])
    let floor = world.eu.floor(
      world.euGrant.id, below: 9, under: world.euGrant.id, at: 10, scope: Self.blue)
    #expect(world.test.take(floor) == .accepted)
    #expect(world.test.state.value("cluster/eu/info") == 1)
    #expect(world.test.state.value("slice/blue/gateway/eu", scope: Self.blue) == nil)
  }

  @Test func compactionForgetsDeletionsWithoutFlicker() throws {
    var world = SmallWorld()
    world.test.takeAll([world.admit("eu"), world.join("eu")])
    func path(_ i: Int) -> String { "slice/blue/export/eu/shop/s\(i)" }
    var time: UInt64 = 10
    for value in [Value.integer(1), nil] as [Value?] {
      for i in 0..<200 where value != nil || i % 10 != 0 {
        time += 1
        world.test.take(
          world.eu.write(
            path(i), value, in: world.test.state, under: world.euGrant.id, at: time,
            scope: Self.blue))
      }
    }
    let before = world.test.state.shown(Self.blue)
    #expect(before.count == 20 && world.test.state.comparedCount(Self.blue) == 200)
    var steps = 0
    func next() -> [CompactionStep] {
      world.test.state.compaction(
        under: world.euGrant.id, scope: Self.blue, now: HybridTime(milliseconds: time + 1))
    }
    while steps <= 10, case let round = next(), !round.isEmpty {
      for step in round {
        steps += 1
        let compact = world.eu.make(under: world.euGrant.id, time: step.time, scope: Self.blue) {
          ($0.writes, $0.floors) = (step.writes, step.floors)
        }
        let isPremature = world.test.state.isPrematureFloor(compact, now: world.test.now)
        #expect(!isPremature)
        #expect(world.test.take(compact) == .accepted)
        #expect(world.test.state.shown(Self.blue) == before)
      }
    }
    #expect(steps > 0 && steps <= 5)
    #expect(world.test.state.comparedCount(Self.blue) < 60)
    #expect(HistoryTests.oracleDifference(world.test.state, genesis: world.genesis) == nil)
  }
}

@Suite("Parts of the state")
struct StatePartTests {
  @Test func bucketsAreASortedSet() {
    var rng = SeededGenerator(seed: 5)
    for bound in [10, 300, 100_000] {
      var buckets = SortedBuckets<Int>()
      var set: Set<Int> = []
      for _ in 0..<6_000 {
        let element = Int.random(in: 0..<bound, using: &rng)
        if Int.random(in: 0..<3, using: &rng) > 0 {
          #expect(buckets.insert(element) == set.insert(element).inserted)
        } else {
          #expect(buckets.remove(element) == (set.remove(element) != nil))
        }
      }
      #expect(buckets.count == set.count)
      #expect(buckets.elements(below: .max) == set.sorted())
      #expect(buckets.elements(below: bound / 2) == set.filter { $0 < bound / 2 }.sorted())
      var tail: [Int] = []
      buckets.forEach(from: bound / 3) {
        tail.append($0)
        return tail.count < 5
      }
      #expect(tail == Array(set.filter { $0 >= bound / 3 }.sorted().prefix(5)))
    }
  }

  @Test func theClockOnlyGoesForward() {
    var clock = HybridClock()
    var now = Fake.now
    var last = HybridTime.zero
    for step in 0..<200_000 {
      if step % 70_000 == 0 { now.wallMilliseconds -= 5 }
      let next = clock.next(now: now)
      #expect(next > last)
      last = next
    }
    let ahead = HybridTime(milliseconds: now.wallMilliseconds + 900)
    clock.observe(ahead, now: now)
    #expect(clock.next(now: now) > ahead)
    #expect(clock.ahead(now: now) == .milliseconds(900))
  }

  @Test func aClockThatWasADayAheadWorksAgainAtOnce() {
    var now = Fake.now
    now.wallMilliseconds += 86_400_000
    var clock = HybridClock()
    let wrong = clock.next(now: now)
    now = Fake.now
    #expect(clock.next(now: now).milliseconds == now.wallMilliseconds)
    clock.observe(wrong, now: now)
    clock = HybridClock(latest: wrong)
    let bound = now.wallMilliseconds + HybridClock.maximumAheadMilliseconds
    for _ in 0..<100_000 { #expect(clock.next(now: now).milliseconds <= bound) }
    clock = HybridClock(latest: .max)
    #expect(clock.next(now: now) < .max)
  }
}
