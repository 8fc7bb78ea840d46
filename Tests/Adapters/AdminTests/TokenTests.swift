import Base
import Foundation
import Replication
import Slices
import Testing
import Wire

@testable import API
@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Identity
@testable import PeerIO

@Suite(.adapter) struct TokenTests {
  private let sponsor = SigningKey()

  private func token(
    _ request: TokenRequest, in world: AdminWorld
  ) throws -> MadeToken {
    try MadeToken(
      request, genesis: world.genesis,
      choice: try GrantChoice(genesis: world.genesis, key: world.key.publicKey), chain: [],
      sponsor: request.hasSecret ? sponsor.publicKey : nil, signer: world.key.signer,
      snapshot: world.snapshot, nowMilliseconds: AdminWorld.start)
  }

  @Test func roundTrip() throws {
    let world = try AdminWorld()
    var request = TokenRequest(
      cluster: "eu-1", labels: ["tier": "edge"], seeds: ["a.example.com:7946"])
    request.location = ("50.11", "8.68")
    let made = try token(request, in: world)
    let read = try JoinToken(try JoinWork.token(made.token.text), crypto: .sodium)
    #expect(read.genesis == world.genesis)
    #expect(read.cluster == "eu-1")
    #expect(read.seeds == ["a.example.com:7946"])
    let changeset = try #require(made.changeset)
    #expect(read.chain.map(\.id) == [changeset.id])
    #expect(read.grant == changeset.id)
    #expect(read.kind == .sponsored)
  }

  /// The sponsor admits, under the token's grant; the token's own key signs nothing but the request.
  @Test func onlyTheSponsorEnrols() throws {
    var world = try AdminWorld()
    let made = try token(TokenRequest(cluster: "eu-1"), in: world)
    #expect(world.ingest(try #require(made.changeset)) == .accepted)
    #expect(world.state.isAdmitted("eu-1"))
    let tokenKey = try #require(SigningKey(seed: made.token.privateKey))
    func enrolment(_ peer: SigningKey, by key: SigningKey, at time: UInt64) throws -> Changeset {
      var builder = try ChangesetBuilder(
        clusterSet: world.genesis.id, under: made.token.grant, signer: key.signer,
        snapshot: RegisterSnapshot(), nowMilliseconds: time)
      return try builder.changeset(
        grant: Grant(subject: peer.publicKey, capabilities: [.own("eu-1")]),
        after: RegisterSnapshot())
    }
    let (thief, own) = (SigningKey(), SigningKey())
    let start = AdminWorld.start
    #expect(world.ingest(try enrolment(thief, by: tokenKey, at: start + 1)) != .accepted)
    #expect(world.ingest(try enrolment(own, by: sponsor, at: start + 1)) == .accepted)
    #expect(world.state.admittedPeers == [own.publicKey: "eu-1"])
    let late = start + 3_700_000
    #expect(world.ingest(try enrolment(thief, by: sponsor, at: late), at: late) != .accepted)
  }

  /// Its key is the subject of its grant, and it has no sponsor.
  @Test func aTokenOfRelease010StillAdmits() async throws {
    let world = try AdminWorld()
    let key = SigningKey()
    var builder = try world.builder()
    let grant = try builder.changeset(
      writes: [RegisterWrite(path: "cluster/eu-1", value: [:])],
      grant: Grant(
        subject: key.publicKey, capabilities: [.enrol("eu-1")],
        notAfterMilliseconds: AdminWorld.start + 3_600_000), after: RegisterSnapshot())
    let token = JoinToken(
      genesis: world.genesis, cluster: "eu-1", seeds: [], privateKey: key.seed, grant: grant.id,
      chain: [grant])
    #expect(token.kind == .bearer)
    let directory = TemporaryDirectory()
    let store = try ChangesetStore(directory: directory.path, maximumBytes: 1 << 26)
    defer { store.close() }
    let now = Now(instant: .zero, wallMilliseconds: AdminWorld.start + 1)
    let identity = try await PeerIdentity.accept(token, in: store, now: now)
    let loaded = try StateLoading.load(
      from: store, genesis: identity.genesis, cluster: identity.cluster, now: now)
    #expect(loaded.state.admittedPeers == [identity.key.publicKey: "eu-1"])
    #expect(try store.value(StoreMeta.joinToken) == nil)
  }

  /// It is kept until the peer is admitted, so that a restart asks again.
  @Test func aPendingTokenIsInNoBackup() async throws {
    let world = try AdminWorld()
    let made = try token(TokenRequest(cluster: "eu-1"), in: world)
    let directory = TemporaryDirectory()
    let store = try ChangesetStore(directory: directory.path, maximumBytes: 1 << 26)
    defer { store.close() }
    let now = Now(instant: .zero, wallMilliseconds: AdminWorld.start + 1)
    _ = try await PeerIdentity.accept(made.token, in: store, now: now)
    #expect(try store.value(StoreMeta.joinToken) == Array(made.token.text.utf8))
    try store.backup(to: directory.file("copy"))
    let copy = try Data(contentsOf: URL(filePath: directory.file("copy")))
    #expect(!copy.isEmpty && copy.range(of: Data(JoinToken.prefix.utf8)) == nil)
  }

  @Test func anInvitationHoldsNoSecret() throws {
    let world = try AdminWorld()
    var request = TokenRequest(cluster: "eu-1", labels: ["tier": "edge"])
    request.hasSecret = false
    let made = try token(request, in: world)
    let read = try JoinToken(try JoinWork.token(made.token.text), crypto: .sodium)
    #expect(read.kind == .invitation)
    #expect(read.privateKey.isEmpty && read.chain.isEmpty && made.notAfter == nil)
    #expect(made.changeset?.grant == nil)
    #expect(made.changeset?.writes.map(\.path) == ["cluster/eu-1"])
  }

  @Test func asksAgainWithoutWritingAgain() throws {
    var world = try AdminWorld()
    let first = try token(TokenRequest(cluster: "eu-1", labels: ["a": "b"]), in: world)
    #expect(world.ingest(try #require(first.changeset)) == .accepted)
    #expect(first.changeset?.writes.map(\.path) == ["cluster/eu-1"])
    // Another peer of the same cluster: its labels stay, the register is not written to.
    let second = try token(TokenRequest(cluster: "eu-1"), in: world)
    #expect(second.changeset?.writes.isEmpty == true)
    #expect(second.changeset?.grant?.capabilities == [.enrol("eu-1")])
  }

  @Test func refusesWhatCannotBe() throws {
    let world = try AdminWorld()
    #expect(throws: AdminError.self) { try token(TokenRequest(cluster: "EU 1"), in: world) }
    #expect(throws: AdminError.self) {
      try token(TokenRequest(cluster: "eu-1", seeds: ["nowhere"]), in: world)
    }
    #expect(throws: AdminError.self) {
      try token(TokenRequest(cluster: "eu-1", location: ("1213", "0")), in: world)
    }
    #expect(throws: AdminError.self) { try JoinWork.token("starling-token-v1:AAAA") }
    #expect(throws: AdminError.self) {
      try GrantChoice(genesis: world.genesis, key: SigningKey().publicKey)
    }
  }

  @Test func sealsByOneEnrolment() throws {
    let token = APIGrant.of(.enrol("eu-1"), id: 1, under: 9)
    let (a, b) = (
      APIGrant.of(.own("eu-1"), id: 2, under: 1), APIGrant.of(.own("eu-1"), id: 3, under: 1)
    )
    let enrolments = try #require(
      Enrolments(under: token.id, in: [token, a, b, .of(.own("us-1"), id: 4, under: 5)]))
    #expect(enrolments.enrolled.map(\.id) == [a.id, b.id])
    let floor = enrolments.seal(keeping: a.id)
    #expect(floor == Floor(grant: token.id, time: .max, keep: [a.id]))
    #expect(Enrolments(under: b.id, in: [token]) == nil)
  }

  /// Both enrolments of a copied token of release 0.1.0 are void until one is kept.
  @Test func rivalsCanBeChosenFrom() throws {
    let token = APIGrant.of(.enrol("eu-1"), id: 1, under: 9, state: .expired)
    var rival = APIGrant.of(.own("eu-1"), id: 2, under: 1, state: .void)
    #expect(Enrolments.open(in: [token, rival]).map(\.enrolled) == [[]])
    rival.isRival = true
    #expect(Enrolments.open(in: [token, rival]).map(\.enrolled) == [[rival]])
    #expect(Enrolments.open(in: [.of(.enrol("eu-1"), id: 1, under: 9, state: .void)]).isEmpty)
  }

  /// Who sponsors tokens could admit others after its removal.
  @Test func removingAClusterEndsTheTokensThatItSponsors() throws {
    var world = try AdminWorld()
    _ = try world.write("cluster/evil", [:])
    let peer = APIGrant.of(.own("evil"), id: 1, under: 9)
    let token = APIGrant.of(.enrol("eu-1"), id: 2, under: 9, subject: peer.subject)
    let enrolled = APIGrant.of(.own("eu-1"), id: 3, under: 2)
    let other = APIGrant.of(.enrol("us-1"), id: 4, under: 9)
    let removal = try ClusterRemoval(
      "evil", from: world.snapshot, grants: [peer, token, enrolled, other], force: false)
    #expect(
      removal.floors == [
        Floor(grant: peer.id, time: .max, keep: []),
        Floor(grant: token.id, time: .max, keep: [enrolled.id]),
      ])
  }

  @Test func peersAreRememberedForTokensMadeWithoutOne() throws {
    let directory = TemporaryDirectory()
    let context = AdminContext(path: directory.file("admin/config.yaml"))
    let set = Digest(words: (1 << 60, 2, 3, 4))
    let known = KnownPeers(context, of: set)
    #expect(known.entries.isEmpty)
    let peer = APIGrant.of(.own("eu-1"), id: 1, under: 9)
    let gone = APIGrant.of(.own("us-1"), id: 2, under: 9, state: .void)
    known.save(KnownPeers.entries(in: [peer, gone, .of(.admit, id: 3, under: 9)]))
    let subject = try #require(peer.subject)
    #expect(known.entries == [KnownPeers.Entry(cluster: "eu-1", key: subject)])
    #expect(KnownPeers(context, of: .zero).entries.isEmpty)
  }
}

extension APIGrant {
  /// A grant with an ID made of one number.
  static func of(
    _ capabilities: Capability..., id: UInt64, under: UInt64?, subject: PublicKey? = nil,
    state: State = .valid, notAfter: APITime? = nil, depth: Int = 0
  ) -> APIGrant {
    APIGrant(
      id: Digest(words: (id, 0, 0, 0)), under: under.map { Digest(words: ($0, 0, 0, 0)) },
      subject: subject ?? PublicKey(words: (id, 1, 1, 1)), capabilities: capabilities.sorted(),
      notAfter: notAfter, delegationDepth: depth, author: nil, hlc: HybridTime(rawValue: id),
      state: state)
  }
}
