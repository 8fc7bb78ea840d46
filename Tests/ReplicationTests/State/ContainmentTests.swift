import Base
import Testing

@testable import Replication

/// What one author does wrong, or a clock, harms no other author and does not last.
@Suite struct ContainmentTests {
  @Test func compactionNeverEndsWhatComesNext() throws {
    var world = SmallWorld()
    world.test.takeAll([world.admit("eu")])
    // Written and deleted; some were written by a clock that was a day ahead.
    for (time, name, value) in [
      (100, "y", 1), (200, "y", nil), (86_400_000, "x", 1), (1_000, "x", nil),
    ] as [(UInt64, String, Value?)] {
      for i in 0..<40 {
        world.test.take(
          world.eu.write(
            "cluster/eu/\(name)\(i)", value, in: world.test.state, under: world.euGrant.id,
            at: time + UInt64(i)))
      }
    }
    let now = HybridTime(milliseconds: 2_000)
    let steps = world.test.state.compaction(under: world.euGrant.id, scope: .clusterset, now: now)
    let floor = try #require(steps.first?.floors.first)
    #expect(floor.time <= now)
    for step in steps {
      let changeset = world.eu.make(under: world.euGrant.id, time: step.time) {
        ($0.writes, $0.floors) = (step.writes, step.floors)
      }
      #expect(world.test.take(changeset) == .accepted)
    }
    let next = world.eu.write(
      "cluster/eu/next", 1, in: world.test.state, under: world.euGrant.id, at: 2_001)
    #expect(world.test.take(next) == .accepted)
    #expect(world.test.state.value("cluster/eu/next") == 1)
    #expect(world.test.state.shown(.clusterset).count == 2)
  }

  /// Deletions of registers that never were free nothing, and a key that is above its quota can still revoke.
  @Test func whatPassesAFullQuotaIsBounded() throws {
    var limits = StateLimits()
    limits.quota.bytes = 64 << 10
    var world = SmallWorld(limits: limits)
    func fill(_ test: inout TestState, _ admin: Author, under grant: Digest, _ value: Value?) -> Int
    {
      var accepted = 0
      for number in 0..<200 {
        let write = admin.blindWrite(
          "slice/s/\(value == nil)\(number)", value, under: grant, at: 10)
        if test.take(write, from: .client) == .accepted { accepted += 1 }
      }
      return accepted
    }
    let (admin, grant) = (world.admin, world.adminGrant.id)
    let values = fill(&world.test, admin, under: grant, 1)
    #expect(values < 200)
    let revocation = world.admin.floor(
      world.euGrant.id, below: nil, under: world.adminGrant.id, at: 11)
    #expect(world.test.take(revocation, from: .client) == .accepted)
    let deletions = fill(&world.test, admin, under: grant, nil)
    #expect((1..<200).contains(deletions))
    let use = try #require(world.test.state.quotasOfGrants(now: 0).first { $0.kind == .memory })
    #expect(use.isFull && use.used <= 2 * use.limit && use.grant == world.adminGrant.id)
  }

  /// Each write seems to replace a large value, but a floor of its author voids it.
  @Test func aVoidChangesetEarnsNoRoom() throws {
    var limits = StateLimits()
    limits.quota.bytes = 64 << 10
    var world = SmallWorld(limits: limits)
    let (admin, grant) = (world.admin, world.adminGrant.id)
    let value = Value.bytes([UInt8](repeating: 1, count: 8_000))
    let large = admin.blindWrite("slice/s/large", value, under: grant, at: 10)
    let floor = admin.floor(grant, below: 20, keep: [large.id], under: grant, at: 21)
    for changeset in [large, floor] { #expect(world.test.take(changeset) == .accepted) }
    for number in 0..<400 {
      _ = world.test.take(admin.blindWrite("slice/s/n\(number)", nil, under: grant, at: 30))
      let void = admin.write(
        "slice/s/large", .integer(Int64(number)), in: world.test.state, under: grant, at: 11)
      _ = world.test.take(void)
    }
    let use = try #require(world.test.state.quotasOfGrants(now: 0).first { $0.kind == .memory })
    #expect(use.isFull && use.used <= use.limit * 2 + use.limit / 8)
  }

  @Test func onlyItsSubjectsFloorOnAGrantHasToWait() {
    var world = SmallWorld()
    let (grant, now) = (world.euGrant.id, world.test.now)
    let live = world.eu.blindWrite("cluster/eu/live", 1, under: grant, at: 10)
    #expect(world.test.take(live) == .accepted)
    let own = world.eu.floor(grant, below: 20, under: grant, at: 21)
    let foreign = world.admin.floor(grant, below: 20, under: grant, at: 21)
    var forged = own
    forged.endorsements = foreign.endorsements
    let waits = [own, foreign, forged].map { world.test.state.isPrematureFloor($0, now: now) }
    #expect(waits == [true, false, false])
  }

  @Test func aRestartOfAPeerRenewsLittleOfAnOverdraft() throws {
    var limits = StateLimits()
    limits.quota.bytes = 64 << 10
    var world = SmallWorld(limits: limits)
    var stored = [world.adminGrant, world.euGrant]
    for start in 0..<6 {
      world.test = TestState(world.genesis, limits: limits)
      var changes = StateChanges()
      world.test.state.load(stored, now: Fake.now, changes: &changes)
      for number in 0..<200 {
        let deletion = world.admin.blindWrite(
          "slice/s/\(start)-\(number)", nil, under: world.adminGrant.id, at: 10)
        if world.test.take(deletion) == .accepted { stored.append(deletion) }
      }
    }
    let use = try #require(world.test.state.quotasOfGrants(now: 0).first { $0.kind == .memory })
    #expect(use.used > 2 * use.limit && use.used <= 2 * use.limit + (2 + 5) * use.limit / 16)
  }

  @Test func whoGrantsSharesItsMemory() {
    var limits = StateLimits()
    limits.quota.bytes = 64 << 10
    var world = SmallWorld(limits: limits)
    var accepted = 0
    for i in 0..<40 {
      let key = Author("sub-\(i)", in: world.genesis)
      let grant = world.admin.grant(
        key.key, [.slice("*")], under: world.adminGrant.id, at: UInt64(10 + i))
      guard world.test.take(grant) == .accepted else { break }
      let text = Value.string(String(repeating: "x", count: 8_000))
      let write = key.blindWrite("slice/s\(i)", text, under: grant.id, at: UInt64(100 + i))
      if world.test.take(write) == .accepted { accepted += 1 }
    }
    #expect((3..<10).contains(accepted))
    #expect(world.test.changes.alarms.count >= 1)
    // Clusters have a share of their own.
    let own = world.eu.blindWrite("cluster/eu/info", 1, under: world.euGrant.id, at: 500)
    #expect(world.test.take(own) == .accepted)
  }

  /// An admin of some slices uses up neither a cluster's room for slices nor a peer's.
  @Test func oneAdminLeavesRoomForTheSlicesOfOthers() {
    var limits = StateLimits()
    limits.slices = 8
    var world = SmallWorld(limits: limits)
    let team = Author("team", in: world.genesis)
    let grant = world.admin.grant(team.key, [.slice("team-*")], under: world.adminGrant.id, at: 5)
    world.test.take(grant)
    func join(
      _ cluster: String, _ number: Int, by author: Author, _ under: Digest
    ) -> IngestOutcome {
      world.test.take(
        author.blindWrite(
          "slice/team-\(number)/member/\(cluster)", 1, under: under, at: UInt64(100 + number)),
        from: .client)
    }
    let first = (0..<10).map { join("eu", $0, by: team, grant.id) }
    #expect(first.count { $0 == .accepted } == 8)
    #expect(first.last == .refused(.overQuota(.slices(8))))
    // A slice may have as many members as it likes.
    let others = (0..<40).map { join("us-\($0)", $0 % 8, by: team, grant.id) }
    #expect(others.allSatisfy { $0 == .accepted })
    // A grantor answers for its grants, and the root has no such limit.
    #expect(join("eu", 30, by: world.admin, world.adminGrant.id) != .accepted)
    #expect(join("eu", 31, by: world.root, world.genesis.id) == .accepted)
  }

  /// A slice that is gone leaves its place to another.
  @Test func placesOfSlicesAreUsedAgain() {
    var world = SmallWorld()
    for number in 0...StateLimits.scopes {
      let path = "slice/s\(number)/member/eu"
      for value: Value? in [1, nil] {
        let write = world.root.write(
          path, value, in: world.test.state, under: world.genesis.id, at: UInt64(10 + number))
        world.test.take(write)
      }
    }
    #expect(world.test.take(world.join("eu", at: 100_000)) == .accepted)
    #expect(world.test.state.members(of: "blue") == ["eu"])
  }

  /// Void changesets hold the place of their slice for a week, and no longer.
  @Test func placesOfSlicesWithVoidChangesAreUsedAgain() {
    var world = SmallWorld()
    var time: UInt64 = 10
    func write(_ author: Author, _ path: String, _ value: Value?, in scope: Scope = .clusterset) {
      time += 1
      let grant = author.key == world.eu.key ? world.euGrant : world.adminGrant
      world.test.take(
        author.write(path, value, in: world.test.state, under: grant.id, at: time, scope: scope))
    }
    for number in 0..<6 {
      let slice = "s\(number)"
      write(world.admin, "slice/\(slice)/member/eu", 1)
      write(world.eu, "slice/\(slice)/gateway/eu", 1, in: .slice(slice))
      #expect(world.test.state.scopes.contains(.slice(slice)))
      write(world.admin, "slice/\(slice)/member/eu", nil)
      guard number % 2 == 1 else { continue }
      world.test.now.wallMilliseconds += StateLimits().graceMilliseconds
      // `write` captures `world`, so two of its parts cannot be changed at once.
      var test = world.test
      test.state.release(now: test.now, changes: &test.changes)
      world.test = test
    }
    #expect(world.test.state.index.scopes.count == 3)
  }

  @Test func theSealedEnrolmentGetsInBesideManyOthers() {
    var world = SmallWorld()
    let token = world.admin.make(under: world.adminGrant.id, at: 5) {
      $0.grant = Grant(
        subject: world.eu.key, capabilities: [.enrol("us")], joinKey: Fake.key("one-time"))
    }
    world.test.takeAll([world.admit("eu"), world.admit("us"), token])
    for i in 0..<(StateLimits.heldEnrolments + 10) {
      world.test.take(
        world.eu.grant(Fake.key("thief-\(i)"), [.own("us")], under: token.id, at: 6))
    }
    let good = world.eu.grant(Fake.key("us-1"), [.own("us")], under: token.id, at: 7)
    #expect(world.test.take(good) != .accepted)
    let seal = world.admin.make(under: world.adminGrant.id, at: 8) {
      $0.floors = [Floor(grant: token.id, time: .max, keep: [good.id])]
    }
    #expect(world.test.take(seal) == .accepted)
    #expect(world.test.take(good) == .accepted)
    #expect(world.test.state.admittedPeers[Fake.key("us-1")] == "us")
  }

  @Test func whatAThiefMakesDoesNotPushOutWhatTheThiefRevoked() {
    var limits = StateLimits()
    limits.notCounting = 50
    var world = SmallWorld(limits: limits)
    let lost = world.admit("eu")
    world.test.take(lost)
    world.test.take(
      world.root.floor(world.adminGrant.id, below: nil, under: world.genesis.id, at: 9))
    let thief = Author("thief", in: world.genesis)
    let grant = world.root.grant(thief.key, [.slice("*")], under: world.genesis.id, at: 10)
    world.test.take(grant)
    for i in 0..<200 {
      world.test.take(
        thief.blindWrite("slice/s/r\(i)", 1, under: grant.id, at: UInt64(100 + i)))
    }
    world.test.now.wallMilliseconds += 1
    world.test.take(world.root.floor(grant.id, below: nil, under: world.genesis.id, at: 400))
    world.test.state.release(now: world.test.now, changes: &world.test.changes)
    #expect(world.test.state.logEntry(lost.id) != nil)
    #expect(world.test.state.count < 70)
  }

  @Test func revokingAndRevivingMuchHasAPace() {
    var limits = StateLimits()
    limits.rejudgedAtOnce = 1_000
    var world = SmallWorld(limits: limits)
    let sub = Author("sub", in: world.genesis)
    let grant = world.admin.grant(sub.key, [.slice("*")], under: world.adminGrant.id, at: 10)
    world.test.take(grant)
    for i in 0..<400 {
      world.test.take(sub.blindWrite("slice/s/r\(i)", 1, under: grant.id, at: UInt64(100 + i)))
    }
    var outcomes: [IngestOutcome] = []
    for i in 0..<20 {
      let time = UInt64(1_000 + i)
      // Each floor on the own grant voids the revocation before it.
      outcomes.append(
        world.test.take(
          i.isMultiple(of: 2)
            ? world.admin.floor(grant.id, below: nil, under: world.adminGrant.id, at: time)
            : world.admin.floor(
              world.adminGrant.id, below: time, keep: [grant.id, world.euGrant.id],
              under: world.adminGrant.id, at: time),
          from: .client))
    }
    #expect(outcomes.first == .accepted && outcomes.last == .refused(.tooFast))
    #expect(outcomes.count { $0 == .accepted } < 10)
    // Others go on.
    let other = world.root.write(
      "slice/other", 1, in: world.test.state, under: world.genesis.id, at: 2_000)
    #expect(world.test.take(other, from: .client) == .accepted)
    world.test.now.instant = world.test.now.instant + .seconds(10)
    let later = world.admin.write(
      "slice/later", 1, in: world.test.state, under: world.adminGrant.id, at: 3_000)
    #expect(world.test.take(later, from: .client) == .accepted)
  }

  @Test func whatHasNoEffectIsNotAccepted() {
    var world = SmallWorld()
    var outcomes: [IngestOutcome] = []
    for i in 0..<20 {
      let write = world.admin.write(
        "slice/blue", .integer(Int64(i)), in: world.test.state, under: world.adminGrant.id,
        at: UInt64(10_000 - 100 * i))
      outcomes.append(world.test.take(write, from: .client))
    }
    let limit = StateLimits().siblings
    #expect(outcomes.prefix(limit).allSatisfy { $0 == .accepted })
    #expect(outcomes.last == .refused(.overtaken(limit)))
  }

  @Test func waitingForATurnLeavesNothingBehind() {
    var world = SmallWorld(quota: Quota(registers: 1, bytes: 1 << 20, changesetsPerMinute: 0))
    world.test.take(world.admit("eu"))
    for i in 0..<40 {
      world.test.take(
        world.eu.write(
          "cluster/eu/info", .integer(Int64(i)), in: world.test.state, under: world.euGrant.id,
          at: UInt64(10 + i)))
    }
    #expect(world.test.state.waitingCount >= 30)
    for _ in 0..<10 {
      world.test.now.instant = world.test.now.instant + .seconds(1)
      world.test.now.wallMilliseconds += 1_000
      world.test.state.release(now: world.test.now, changes: &world.test.changes)
    }
    #expect(world.test.state.waitingCount == 0)
    #expect(world.test.state.value("cluster/eu/info") != nil)
  }
}
