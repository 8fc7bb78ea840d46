import Base
import Installer
import Kubernetes
import Testing

/// The ClusterSet has the clusters `eu` and `us`. The peer of `us` has the key `original`, made in the cluster `uid-us`.
@Suite struct NameClaimTests {
  static let original = PublicKey(words: (2, 0, 0, 0))
  static let new = PublicKey(words: (3, 0, 0, 0))
  static let record = InstallRecord(uid: "uid-us", peer: original)

  /// - Parameter isRecorded: `false` for a host, and for a cluster of an earlier release.
  static func roster(isAlive: Bool = true, isRecorded: Bool = true) -> NameRoster {
    var roster = NameRoster(peers: [
      .init(cluster: "eu", key: PublicKey(words: (1, 0, 0, 0)), isAlive: true),
      .init(cluster: "us", key: original, isAlive: isAlive),
    ])
    roster.clusters = ["eu", "us"]
    if isRecorded { roster.records["us"] = record }
    return roster
  }

  private let member = ClusterIdentity(uid: "uid-us", name: "us", keys: [NameClaimTests.original])
  private let empty = ClusterIdentity(uid: "uid-new")
  private let twin = ClusterIdentity(uid: "uid-new", name: "us", keys: [NameClaimTests.new])

  private func claim(_ identity: ClusterIdentity, _ roster: NameRoster) -> NameClaim {
    NameClaim(of: identity, to: "us", in: roster)
  }

  @Test(arguments: [true, false], [true, false])
  func aNameBelongsToTheClusterThatHoldsItsKey(isAlive: Bool, isRecorded: Bool) {
    let roster = Self.roster(isAlive: isAlive, isRecorded: isRecorded)
    #expect(claim(member, roster).obstacle == nil)
    #expect(claim(member, roster).departure(isAsserted: false) == .cluster)
    // With nothing of Starling, and with a peer that waits for its admission.
    for newcomer in [empty, twin] {
      #expect(claim(newcomer, roster).obstacle == .taken)
      #expect(claim(newcomer, roster).departure(isAsserted: false) == .stays)
    }
    #expect(NameClaim(of: empty, to: "asia", in: roster).obstacle == nil)
  }

  @Test func aClusterKeepsItsNameUnderAnyContext() {
    #expect(Self.roster().name(of: member) == "us" && Self.roster().name(of: empty) == nil)
    #expect(NameClaim(of: member, to: "prod", in: Self.roster()).obstacle == .named("us"))
  }

  @Test func anInterruptedInstallGoesOn() {
    var roster = Self.roster(isAlive: false)
    // The admission was signed, and the peer does not run at the moment.
    #expect(claim(ClusterIdentity(uid: "uid-us"), roster).obstacle == nil)
    // The peer waits, and nothing was signed.
    roster.peers.removeLast()
    #expect(claim(twin, roster).obstacle == nil)
  }

  @Test func aClusterThatLostItsPeerIsKnownByItsUID() {
    let wiped = ClusterIdentity(uid: "uid-us")
    let roster = Self.roster(isAlive: false)
    #expect(roster.name(of: wiped) == "us")
    #expect(claim(wiped, roster).obstacle == nil && claim(wiped, roster).lost == [Self.original])
    #expect(claim(wiped, roster).departure(isAsserted: false) == .cluster)
  }

  @Test func aCopyOfEtcdDoesNotTakeTheNameOfAPeerThatRuns() {
    let clone = ClusterIdentity(uid: "uid-us")
    #expect(Self.roster().name(of: clone) == nil)
    #expect(claim(clone, Self.roster()).obstacle == .taken)
    #expect(claim(clone, Self.roster()).departure(isAsserted: true) == .stays)
  }

  @Test(arguments: [true, false])
  func aTwinThatWasAdmittedTakesOnlyItsOwnPeerAlong(isAlive: Bool) {
    var roster = Self.roster(isAlive: isAlive, isRecorded: false)
    roster.peers.append(.init(cluster: "us", key: Self.new, isAlive: true))
    #expect(claim(twin, roster).departure(isAsserted: true) == .peers([Self.new]))
    #expect(claim(member, roster).departure(isAsserted: false) == .peers([Self.original]))
    #expect(claim(twin, roster).obstacle == (isAlive ? .shared : nil))

    let both = ClusterIdentity(uid: "uid-us", name: "us", keys: [Self.original, Self.new])
    #expect(claim(both, roster).obstacle == nil)
    #expect(claim(both, roster).departure(isAsserted: false) == .cluster)
  }

  @Test func aRestoredSecretMakesNoMember() {
    let restored = ClusterIdentity(uid: "uid-new", name: "us", keys: [Self.original])
    var annotated = restored
    annotated.records = [Self.record]
    for one in [claim(restored, Self.roster()), claim(annotated, Self.roster(isRecorded: false))] {
      #expect(one.obstacle == .copy && one.departure(isAsserted: true) == .stays)
    }
    // The record of a key that the cluster no longer has says nothing.
    annotated.keys = [Self.new]
    #expect(!annotated.isCopy(in: Self.roster()))
  }

  @Test func afterAReplacementTheNameIsFreeForANewKeyOnly() {
    var roster = Self.roster()
    roster.peers.removeLast()
    roster.revoked = [Self.original]
    #expect(claim(member, roster).obstacle == nil)
    roster.invited = ["us"]
    #expect(claim(empty, roster).obstacle == nil)
    #expect(claim(member, roster).obstacle == .replaced)
    // Its successor needs the places in the slices.
    #expect(claim(member, roster).departure(isAsserted: false) == .stays)
    roster.peers.append(.init(cluster: "us", key: Self.new, isAlive: false))
    #expect(claim(member, roster).departure(isAsserted: true) == .stays)
  }

  @Test func aGivenNameIsRemovedOnlyIfNothingSpeaksAgainstIt() {
    func departure(_ roster: NameRoster) -> NameClaim.Departure {
      claim(empty, roster).departure(isAsserted: true)
    }
    #expect(departure(Self.roster(isAlive: false, isRecorded: false)) == .cluster)
    #expect(departure(Self.roster(isAlive: true, isRecorded: false)) == .stays)
    #expect(departure(Self.roster(isAlive: false, isRecorded: true)) == .stays)
    #expect(departure(NameRoster()) == .unknown)
  }

  @Test func recordsAreReadAsTheyAreWritten() throws {
    #expect(InstallRecord(admission: .map(fields: Self.record.fields)) == Self.record)
    #expect(InstallRecord(admission: .map(fields: [:])) == nil)
    var json = Self.record.patch
    json["metadata"]?["name"] = "starling-identity"
    let secret = try #require(KubernetesObject(json))
    #expect(InstallRecord(secret: secret) == Self.record)
  }

  // MARK: - Advice

  private func commands(
    _ identity: ClusterIdentity, _ arguments: [String],
    _ roster: NameRoster = NameClaimTests.roster()
  ) -> [String] {
    let claim = claim(identity, roster)
    let advice = NameAdvice(
      arguments: arguments, claims: [claim], roster: roster, peer: ("eu", "kubernetes:eu"))
    let lines = advice.problem(of: claim, context: "new")?.fix.split(separator: "\n") ?? []
    return lines.filter { $0.hasPrefix("    ") }.map { String($0.dropFirst(4)) }
  }

  @Test func bothWaysOnRepeatWhatWasTyped() {
    var roster = Self.roster()
    roster.clusters.insert("us-2")
    let typed = ["--context", "new", "--cluster=us", "--config", "it's mine", "--no-check"]
    let config = #"--config 'it'\''s mine'"#
    let expected = [
      "starling install --context new \(config) --no-check --cluster us-3",
      "starling replace us --peer kubernetes:eu \(config)",
      "starling install --context new \(config) --no-check --cluster us",
    ]
    #expect(commands(empty, typed, roster) == expected)
  }

  @Test func aPeerWithTheNameIsUninstalledFirst() {
    let found = commands(twin, ["--context", "new"])
    #expect(found.count == 5)
    #expect(found.first == "starling uninstall --context new" && found[2] == found[0])
  }

  @Test func theOnlyClusterCannotBeReplaced() {
    var roster = Self.roster()
    roster.peers.removeFirst()
    #expect(
      commands(empty, ["--context", "new"], roster) == [
        "starling install --context new --cluster us-2"
      ])
  }
}
