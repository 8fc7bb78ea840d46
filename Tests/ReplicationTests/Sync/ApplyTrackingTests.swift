import Base
import Testing

@testable import Replication

@Suite("Apply tracking")
struct ApplyTrackingTests {
  let ids = DisseminationTests.ids(4, seed: 101)
  let change = Digest(words: (1, 2, 3, 4))

  var question: [SyncMessage] { [.track([change]), .track([change], to: .inForce)] }
  var onlyStored: [SyncMessage] { [.applied([change]), .applied([], to: .inForce)] }

  func origin(waitingFor members: [NodeID]) -> ApplyTracking {
    var origin = ApplyTracking(local: ids[0], seed: 1)
    origin.take(.track(change, members: members, until: .zero + .seconds(60)))
    return origin
  }

  @Test("one datagram asks a member about both stages")
  func asks() {
    var origin = ApplyTracking(local: ids[0], seed: 1)
    let effects = origin.take(
      .track(change, members: Array(ids.prefix(3)), until: .zero + .seconds(10)),
      reached: [.stored])
    #expect(
      effects == [
        .confirmed(change, .stored, by: ids[0]), .send(to: ids[1], question),
        .send(to: ids[2], question),
      ])
    #expect(
      origin.take(.applied(stored: [], inForce: [change]))
        == [.confirmed(change, .inForce, by: ids[0])])
  }

  @Test("a member answers when it reaches a stage, and not before")
  func answersLater() {
    var member = ApplyTracking(local: ids[1], seed: 2)
    #expect(member.take(.messages(question, from: ids[0])).isEmpty)
    #expect(
      member.take(.applied(stored: [change], inForce: [])) == [.send(to: ids[0], onlyStored)])
    #expect(member.awaited == [change])
    #expect(
      member.take(.applied(stored: [], inForce: [change]))
        == [.send(to: ids[0], [.applied([change], to: .inForce)])])
    #expect(member.nextDeadline == nil)
  }

  @Test("one datagram answers for all stages that were reached before the question")
  func answersAtOnce() {
    var member = ApplyTracking(local: ids[1], seed: 2)
    #expect(
      member.take(.messages(question, from: ids[0]), reached: [.stored, .inForce])
        == [.send(to: ids[0], [.applied([change]), .applied([change], to: .inForce)])])
    #expect(
      member.take(.messages([.track([change])], from: ids[0]), reached: [.stored])
        == [.send(to: ids[0], onlyStored)])
  }

  @Test("an earlier answer is repeated only for a changeset that the state has dropped")
  func answersAgain() {
    var member = ApplyTracking(local: ids[1], seed: 2)
    member.take(.applied(stored: [change], inForce: [change]))
    #expect(
      member.take(.messages(question, from: ids[0]), reached: [.stored])
        == [.send(to: ids[0], onlyStored)])
    #expect(
      member.take(.messages(question, from: ids[0]))
        == [.send(to: ids[0], [.applied([change]), .applied([change], to: .inForce)])])
  }

  @Test("an answer counts once, and open questions are repeated until the deadline")
  func repeats() {
    var origin = origin(waitingFor: [ids[1], ids[2]])
    #expect(
      origin.take(.messages(onlyStored, from: ids[1])) == [.confirmed(change, .stored, by: ids[1])])
    #expect(origin.take(.messages(onlyStored, from: ids[1])).isEmpty)
    #expect(origin.take(.messages(onlyStored, from: ids[3])).isEmpty)
    #expect(
      origin.take(.tick, at: 2) == [
        .send(to: ids[1], [.track([change], to: .inForce)]), .send(to: ids[2], question),
      ])
    #expect(origin.take(.tick, at: 60).isEmpty)
    #expect(origin.nextDeadline == nil)
  }

  @Test("a member that returns shortly before the deadline is asked")
  func lateMember() {
    var origin = origin(waitingFor: [ids[1]])
    for second in stride(from: 2, to: 60, by: 2) {
      #expect(origin.take(.tick, at: second) == [.send(to: ids[1], question)])
    }
  }

  @Test("a second client with an earlier deadline does not end the wait of the first")
  func twoClients() {
    var origin = origin(waitingFor: [ids[1]])
    origin.take(.track(change, members: [ids[1]], until: .zero + .seconds(2)), at: 1)
    origin.take(.tick, at: 5)
    #expect(origin.waiting(change, for: .stored) == [ids[1]])
    origin.take(.forget(change), at: 6)
    #expect(origin.nextDeadline == nil)
  }

  @Test("silence after the answer for `stored` does not mean in force")
  func silence() {
    var origin = origin(waitingFor: [ids[1]])
    origin.take(.messages(onlyStored, from: ids[1]))
    for second in 1..<60 { origin.take(.tick, at: second) }
    #expect(origin.waiting(change, for: .inForce) == [ids[1]])
  }

  @Test("a member of release 0.1.0 confirms both stages with its only answer")
  func earlierRelease() {
    var origin = origin(waitingFor: [ids[1]])
    #expect(
      origin.take(.messages([.applied([change])], from: ids[1]))
        == [.confirmed(change, .stored, by: ids[1]), .confirmed(change, .inForce, by: ids[1])])
    #expect(origin.nextDeadline == nil)
  }

  @Test(
    "each part of a long answer fits a datagram and names the stage `inForce`",
    arguments: [
      [ChangeStage.stored], [.stored, .inForce],
    ])
  func longAnswers(reached: [ChangeStage]) {
    var rng = SeededGenerator(seed: 3)
    var member = ApplyTracking(local: ids[1], seed: 2)
    let many = (0..<100).map { _ in IDTrieTests.id(&rng) }
    let effects = member.take(
      .messages([.track(many), .track(many, to: .inForce)], from: ids[0]), reached: reached)
    var answered: [ChangeStage: [Digest]] = [.stored: [], .inForce: []]
    for case .send(_, let messages) in effects {
      #expect(messages.count == 2)
      #expect(messages.map(\.encodedSize).reduce(0, +) <= SyncLimits.datagramBytes)
      for case .applied(let ids, let stage) in messages { answered[stage]? += ids }
    }
    #expect(answered == [.stored: many, .inForce: reached.contains(.inForce) ? many : []])
  }

  @Test("watchers are bounded, and forgotten after a minute")
  func bounded() {
    var rng = SeededGenerator(seed: 3)
    var member = ApplyTracking(local: ids[1], seed: 2)
    for _ in 0..<20 {
      let unknown = (0..<100).map { _ in IDTrieTests.id(&rng) }
      member.take(.messages([.track(unknown), .track(unknown, to: .inForce)], from: ids[0]))
    }
    #expect(member.watcherCount == 2 * 1_024)
    let long = SyncMessage.track([Digest](repeating: change, count: 257))
    #expect(
      member.take(.messages([long], from: ids[0]), reached: [.stored])
        == [.refused("ids", from: ids[0])])
    member.take(.tick, at: 61)
    #expect(member.watcherCount == 0)
  }
}

extension ApplyTracking {
  /// - Parameter reached: the stages that every changeset has reached at this peer; `nil`: it holds none.
  @discardableResult
  fileprivate mutating func take(
    _ input: Input, reached: [ChangeStage]? = nil, at second: Int = 0
  ) -> [Effect] {
    var effects: [Effect] = []
    handle(
      input, hasReached: { reached?.contains($1) },
      now: Now(instant: .zero + .seconds(second), wallMilliseconds: 0), effects: &effects)
    return effects
  }
}
