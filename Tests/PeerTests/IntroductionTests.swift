import Base
import Peer
import Replication
import Simulator
import Testing

/// What a far side gets for an introduction, while TLS has not proved who it is.
@Suite struct IntroductionTests {
  private var bare = BarePeer()

  private mutating func answer(to changesets: [Changeset], isAnswer: Bool = false) -> [Changeset] {
    bare.handle(.introduced(1, changesets, isAnswer: isAnswer))
    return bare.effects.flatMap { effect -> [Changeset] in
      if case .answer(_, .introduce(let answer)) = effect { answer } else { [] }
    }
  }

  @Test(arguments: [false, true]) mutating func anEmptyOneGetsNothing(isAnswer: Bool) {
    bare.handle(.introduced(1, [], isAnswer: isAnswer))
    #expect(!bare.effects.contains { if case .answer = $0 { true } else { false } })
  }

  /// The token's grant names an admitted peer, its sponsor.
  @Test mutating func aTokenWithoutItsSecretGetsNothing() {
    let grant = Grant(
      subject: bare.others[0].signer.publicKey, capabilities: [.enrol("new")],
      notAfterMilliseconds: Simulation.epochMilliseconds + 60_000,
      joinKey: SimulatedCrypto.signer(500).publicKey)
    let token = bare.set.byRoot(grant: grant)
    let told = answer(to: [token])
    #expect(told.isEmpty && bare.peer.state.grant(token.id)?.isLive == true)
  }

  @Test mutating func thePeersOwnIntroductionGetsNothing() {
    let told = answer(to: bare.peer.introduction())
    #expect(told.isEmpty)
  }

  @Test mutating func aPeerIsAnsweredUntilItIsRevoked() {
    let grant = bare.set.history[2]
    let before = answer(to: [grant])
    #expect(before.contains { $0.writes.contains { $0.path == "cluster/c1/info" } })
    let revocation = bare.set.byRoot(floors: [Floor(grant: grant.id, time: .max, keep: [])])
    bare.handle(.submitted([revocation], ticket: 1))
    let after = answer(to: [grant])
    #expect(after.isEmpty)
  }
}
