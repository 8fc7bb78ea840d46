import Base
import Replication
import Slices
import Testing

@testable import Planning

@Suite struct SpreadTests {
  private static let web = DeploymentName(namespace: "shop", name: "web")

  private func manifest(_ entries: Value...) throws -> SliceManifest {
    let members: [Value] = ["a", "b", "c"].map { ["cluster": .string($0), "namespaces": ["shop"]] }
    return try SliceManifest([
      "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": ["name": "blue"],
      "spec": ["cidr": "10.11.0.0/16", "members": .list(members), "spread": .list(entries)],
    ])
  }

  private func registers() -> RegisterTable {
    var table = RegisterTable()
    table.apply(
      ["a", "b", "c"].map { .init(path: "cluster/\($0)", value: ClusterAdmission().value) })
    return table
  }

  private func member(
    _ cluster: String, _ state: ReplicaReport.State = .scaling, cap: Int = 100, running: Int = 0,
    share: Int? = nil, ceiling: Int? = nil, _ presence: SpreadShares.Member.Presence = .present
  ) -> SpreadShares.Member {
    var report = ReplicaReport(state)
    (report.cap, report.replicas, report.ready) = (cap, running, running)
    (report.share, report.ceiling) = (share ?? running, ceiling)
    return .init(cluster, report, presence: presence)
  }

  private func shares(
    _ total: Int, _ members: [SpreadShares.Member], _ edit: (inout Spread) -> Void = { _ in }
  ) -> SpreadShares {
    var spread = Spread(Self.web, replicas: total)
    edit(&spread)
    return SpreadShares(spread, members: members)
  }

  private func counts(_ shares: SpreadShares) -> [Int] { shares.members.map { shares[$0.cluster] } }

  @Test func anEntryHasItsOwnRegisterAndReadsBack() throws {
    let wanted = try manifest(
      [
        "deployment": "shop/web", "replicas": 30, "order": ["cluster/a", "rest"],
        "perCluster": ["min": 1, "max": 30], "lostAfter": "20s", "whenAlone": "hold",
      ], ["deployment": "shop/api", "replicas": 0, "weights": ["b": 2]])
    var table = registers()
    table.apply(try SlicePlan(applying: wanted, to: table).writes)
    #expect(ClustersetView(table).slices["blue"]?.spreads == wanted.spreads)
    let stored = try #require(try SliceManifest(named: "blue", in: table))
    #expect(try SliceManifest(stored.document()).spreads == wanted.spreads)
    #expect(try SlicePlan(applying: stored, to: table).isEmpty)
    let plan = try SlicePlan(applying: manifest(), to: table)
    #expect(
      plan.writes == ["api", "web"].map { .init(path: "slice/blue/spread/shop/\($0)", value: nil) })
  }

  @Test(
    arguments: [
      (["deployment": "web", "replicas": 1], "spread[1].deployment"),
      (["deployment": "shop/first", "replicas": 1], "already has an entry in spec.spread[0]"),
      (["deployment": "shop/web"], "spread[1].replicas"),
      (["deployment": "shop/web", "replicas": -1], "spread[1].replicas"),
      (["deployment": "shop/web", "replicas": 1, "perCluster": ["min": 2, "max": 1]], "max"),
      (["deployment": "shop/web", "replicas": 1, "order": ["local"]], "for each caller"),
      (
        ["deployment": "shop/web", "replicas": 1, "order": ["rest"], "weights": ["a": 1]],
        "combined"
      ),
      (["deployment": "shop/web", "replicas": 1, "lostAfter": "1s"], "10s to 24h"),
      (["deployment": "shop/web", "replicas": 1, "lostafter": "1m"], "lostAfter"),
    ] as [(Value, String)])
  func badEntriesAreRefused(entry: Value, text: String) {
    let error = #expect(throws: ManifestError.self) {
      try manifest(["deployment": "shop/first", "replicas": 1], entry)
    }
    #expect(error?.errors.contains { "\($0)".contains(text) } == true, "\(error as Any)")
  }

  @Test(
    arguments: [
      (["deployment": "bank/web", "replicas": 1], "lists the namespace bank"),
      (["deployment": "shop/web", "replicas": 7, "perCluster": ["max": 2]], "allows 6 of 7"),
      (["deployment": "shop/web", "replicas": 2, "perCluster": ["min": 1]], "adds up to 3"),
      (["deployment": "shop/web", "replicas": 1, "order": ["cluster/d", "rest"]], "not a member"),
    ] as [(Value, String)])
  func thePlanWarnsOfEntriesThatDoNotFitTheMembers(entry: Value, text: String) throws {
    let notes = try SlicePlan(applying: manifest(entry), to: registers()).notes
    #expect(notes.filter { $0.hasPrefix("spread") }.map { $0.contains(text) } == [true])
  }

  @Test(arguments: ["0.1.0", "0.2.0"])
  func thePlanNamesAnOldMemberAndLowCaps(version: String) throws {
    var table = registers()
    let old = ClusterInfo(certificateAuthority: [1], peers: [], version: version)
    table.apply([.init(path: "cluster/c/info", value: old.value)])
    table.apply(
      ["a", "b", "c"].map {
        .init(
          scope: .slice("blue"), path: "slice/blue/replicas/\($0)/shop/web",
          value: member($0, cap: 2).report?.register)
      })
    let notes = try SlicePlan(
      applying: manifest(["deployment": "shop/web", "replicas": 7]), to: table
    ).notes
    #expect(notes.contains { $0.contains("c runs release \(version)") })
    #expect(notes.contains { $0.contains("the caps allow 6 of 7") })
  }

  @Test func thePlanPointsToTheChecksOfANewEntryAndThenNamesWhatClustersLack() throws {
    var table = registers()
    let wanted = try manifest(["deployment": "shop/web", "replicas": 2])
    func notes() throws -> [String] {
      try SlicePlan(applying: wanted, to: table).notes.filter { $0.hasPrefix("spread") }
    }
    #expect(try notes().map { $0.hasSuffix("starling explain spread/shop/web") } == [true])
    table.apply(try SlicePlan(applying: wanted, to: table).writes)
    #expect(try notes() == [])
    table.apply(
      [member("a"), member("b", .noDeployment), member("c", .noConsent)].map {
        .init(
          scope: .slice("blue"), path: "slice/blue/replicas/\($0.cluster)/shop/web",
          value: $0.report?.register)
      })
    #expect(
      try notes() == [
        "spread shop/web: b: the Deployment is missing",
        "spread shop/web: c: the Deployment lacks the annotation starling.dev/spread-max",
      ])
  }

  @Test func aDrainNamesTheRoomThatIsLeft() throws {
    var table = registers()
    table.apply(
      try SlicePlan(applying: manifest(["deployment": "shop/web", "replicas": 7]), to: table).writes
    )
    func shortages(after members: SpreadShares.Member...) -> [String?] {
      table.apply(
        members.map {
          .init(
            scope: .slice("blue"), path: "slice/blue/replicas/\($0.cluster)/shop/web",
            value: $0.report?.register)
        })
      return SpreadDrain.all(of: "a", ClustersetView(table), in: table).map(\.shortage)
    }
    #expect(shortages(after: member("a", running: 3), member("b", cap: 2)) == [nil])
    #expect(
      shortages(after: member("c", ceiling: 3)) == [
        "the other clusters allow 5 of 7 replicas of shop/web"
      ])
    #expect(shortages(after: member("c")) == [nil])
    #expect(shortages(after: member("a"), member("c", cap: 1)) == [])
  }

  @Test func aDrainPromisesReplicasOnlyWhereTheyCanStart() throws {
    func drain(_ others: SpreadShares.Member..., down: Set<String> = []) throws -> SpreadDrain {
      var table = registers()
      let entry = try manifest(["deployment": "shop/web", "replicas": 7])
      table.apply(try SlicePlan(applying: entry, to: table).writes)
      table.apply(
        ([member("a", running: 3)] + others).map {
          .init(
            scope: .slice("blue"), path: "slice/blue/replicas/\($0.cluster)/shop/web",
            value: $0.report?.register)
        })
      return try #require(
        SpreadDrain.all(of: "a", ClustersetView(table), in: table, down: down).first)
    }
    let (roomy, closed) = (member("b", running: 2), member("c", cap: 0))
    #expect(try drain(roomy, closed).isMoving)
    #expect(try drain(roomy, closed).room == 7)
    #expect(try !drain(roomy, closed, down: ["b"]).isMoving)
    #expect(try drain(roomy, closed, down: ["b"]).room == 0)
    #expect(try !drain(member("b", cap: 2, running: 2), closed).isMoving)
    #expect(try !drain(member("b", .noConsent, running: 4), closed).isMoving)
    #expect(try drain(closed).isMoving)
  }

  @Test func aHoldNamesItsCauseAndShowsTheCountsAsShares() {
    func status(_ shares: SpreadShares) -> SpreadStatus {
      SpreadStatus(slice: "blue", shares, hold: shares.hold)
    }
    let typo = status(shares(3, [member("a")]) { $0.order = [.cluster("z")] })
    #expect(typo.message.contains("names no member") && typo.nonMembers == ["z"])
    #expect(status(shares(3, [member("a", .noDeployment)])).message.contains("no selected cluster"))
    let low = status(shares(20, [member("a", cap: 6, running: 4), member("b", cap: 6)]))
    #expect(low.shares.members.map(low.share) == [4, 0])
  }

  @Test func minimumsComeFirstAndThenOrderOrWeights() {
    let all = [member("a", cap: 6), member("b"), member("c")]
    #expect(counts(shares(10, all)) == [4, 3, 3])
    #expect(counts(shares(10, all) { $0.order = [.cluster("a"), .rest] }) == [6, 2, 2])
    #expect(counts(shares(10, all) { $0.order = [.cluster("c"), .cluster("a")] }) == [0, 0, 10])
    #expect(
      counts(shares(10, all) { ($0.order, $0.perCluster) = ([.cluster("c"), .rest], 1...7) })
        == [2, 1, 7])
    #expect(counts(shares(8, all) { $0.weights = ["a": 1, "b": 3] }) == [2, 6, 0])
    #expect(counts(shares(8, all) { $0.weights = ["a": 1000] }) == [6, 1, 1])
  }

  @Test(arguments: 1...40 as ClosedRange<UInt64>)
  func oneMoreReplicaNeverMovesAnother(seed: UInt64) {
    var rng = SeededGenerator(seed: seed)
    let all = ["a", "b", "c", "d"].map { member($0, cap: Int.random(in: 1...30, using: &rng)) }
    let weights = all.reduce(into: [:]) { $0[$1.cluster] = Int.random(in: 0...1000, using: &rng) }
    let caps = all.map { $0.report?.cap ?? 0 }
    var before = [1, 1, 1, 1]
    for total in 4...caps.reduce(0, +) {
      let next = counts(shares(total, all) { ($0.weights, $0.perCluster) = (weights, 1...99) })
      #expect(next.reduce(0, +) == total)
      #expect(next.indices.allSatisfy { (before[$0]...caps[$0]).contains(next[$0]) })
      before = next
    }
  }

  @Test func aFullClusterKeepsAskingWhileOthersTakeItsShare() {
    let found = shares(9, [member("a", ceiling: 1), member("b"), member("c")])
    #expect(counts(found) == [1, 4, 4] && found.asked(of: "a") == 3 && found.asked(of: "b") == 4)
  }

  private func member(
    _ cluster: String, pods: ReplicaReport.Pods, cap: Int = 100, ready: Int = 0
  ) -> SpreadShares.Member {
    var out = member(cluster, cap: cap, running: ready)
    out.report?.pods = pods
    out.report?.working = pods == .failing ? ready : nil
    #expect(out.report.flatMap { ReplicaReport($0.register) } == out.report)
    return out
  }

  @Test func failingReplicasMoveWithinTheCapsToWhereTheyRun() {
    let found = shares(
      9,
      [
        member("a", pods: .failing), member("b", pods: .running, cap: 5, ready: 3),
        member("c", pods: .untried),
      ])
    #expect(counts(found) == [1, 5, 3] && found.stranded == 1)
    #expect(["a", "b", "c"].map(found.asked) == [3, 5, 3])
  }

  @Test(arguments: [ReplicaReport.Pods.untried, .failing])
  func aStandbyTriesOnePodAndGetsNoShare(pods: ReplicaReport.Pods) {
    let found = shares(4, [member("a", pods: .failing), member("b", pods: pods)]) {
      $0.order = [.cluster("a"), .rest]
    }
    #expect(counts(found) == [4, 0] && ["a", "b"].map(found.asked) == [4, 1])
    let status = SpreadStatus(slice: "blue", found, hold: nil)
    #expect(status.reason == .podsFailing && status.isStuck)
  }

  @Test func anOlderReleaseKeepsTheShareThatItComputesItself() {
    let (failing, old) = (member("a", pods: .failing), member("b", running: 5))
    #expect(counts(shares(9, [failing, old, member("c", pods: .running)])) == [0, 3, 6])
    let status = SpreadStatus(slice: "blue", shares(8, [failing, old]), hold: nil)
    #expect(counts(status.shares) == [4, 4] && status.message.contains("b: its release"))
  }

  @Test func theCureOfAMissingConsentNamesGitAndWhatTheReleaseReads() {
    var members = [member("a", .noConsent), member("b", .noConsent)]
    members[0].report?.pods = .untried
    let cures = SpreadStatus(slice: "blue", shares(2, members), hold: nil).hindered.map(\.cure)
    #expect(cures.map { $0.contains("shop label") } == [true, false])
    #expect(cures.allSatisfy { $0.contains("in Git") })
  }

  @Test func anUnconfirmedPeerThatShouldTakeOverIsStuck() {
    let stuck = [SpreadShares.Member.Presence.present, .lost].map {
      SpreadStatus(
        slice: "blue", shares(2, [member("a"), member("b", running: 2, $0)]), hold: .unconfirmed
      ).isStuck
    }
    #expect(stuck == [false, true])
  }

  @Test func replicasWithoutConsentCountAndLeaveTheMinimums() {
    #expect(counts(shares(9, [member("a", .noConsent, running: 5), member("b")])) == [5, 4])
    let liar = member("a", .noConsent, running: Spread.replicaLimit)
    #expect(shares(9, [liar, member("b")]) { $0.perCluster = 2...9 }["b"] == 2)
  }

  @Test func onlyReadyPodsWithinAShareReplaceOthers() {
    let surplus = [member("a", running: 9), member("b", running: 9), member("c", share: 3)]
    #expect(shares(9, surplus).needed(of: "a") == 6)
    #expect(shares(6, [member("a"), member("b", running: 3, share: 1)]).needed(of: "a") == 5)
    #expect(shares(6, [member("a"), member("b", running: 3, .doubtful)]).needed(of: "a") == 6)
  }

  @Test func aSilentClusterKeepsWhatItHasAndALostOneNothing() {
    #expect(counts(shares(9, [member("a"), member("b", running: 2, .silent)])) == [7, 2])
    #expect(counts(shares(9, [member("a"), member("b", running: 2, .lost)])) == [9, 0])
  }

  @Test func badInputKeepsTheCountsUntilAClusterIsLost() {
    #expect(shares(9, [member("a"), .init("b", nil)]).hold == .unreported(["b"]))
    #expect(shares(9, [member("a"), .init("b", nil)]) { $0.order = [.cluster("a")] }.hold == nil)
    #expect(shares(9, [member("a"), member("b", .notKubernetes)]).hold == nil)
    #expect(shares(9, [member("a", cap: 4), member("b", cap: 4)]).hold == .capsTooLow(sum: 8))
    let lost = shares(9, [member("a", cap: 4), member("b", cap: 4, running: 2, .lost)])
    #expect(lost.hold == nil && SpreadStatus(slice: "blue", lost, hold: nil).reason == .noRoom)
  }
}
