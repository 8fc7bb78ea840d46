import Base
import Kubernetes
import Testing

@testable import Operator

@Suite struct WarningTests {
  private func time(minutes: Int) -> Now {
    Now(
      instant: .zero + .seconds(60 * minutes),
      wallMilliseconds: 1_790_000_000_000 + 60_000 * UInt64(minutes))
  }

  @Test(arguments: [true, false])
  func aWarningLastsAsLongAsItsCause(isLeader: Bool) throws {
    var world = try MCSWorld.withOrdinaryNames()
    var peer = OperatorPeer("a")
    peer.leadership = .init(holder: "one", isLeader: isLeader, mayWrite: isLeader)
    var minutes = 0
    func reasons(span: String?) throws -> [String] {
      if let span {
        world.put(.services, "shop", "web", annotations: [ObjectNames.span: span], in: "a")
        peer.changedObjects = .only([ObjectID(.services, ObjectKey(namespace: "shop", name: "web"))]
        )
      }
      minutes += 1
      _ = peer.pass(try #require(world.objects["a"]), world.registers, now: time(minutes: minutes))
      return peer.core.warnings.map(\.reason)
    }
    #expect(try reasons(span: "yes") == ["NotSpanning"])
    #expect(try reasons(span: nil) == ["NotSpanning"])
    #expect(try reasons(span: "false") == [])
  }

  @Test func whatAFloodHeldBackIsRecordedIfItStillHolds() {
    var events = PendingEvents(instance: "this")
    let object = KubernetesObject(.services, ObjectKey(namespace: "shop", name: "web"))
    events.update(
      "flood", Set((0..<500).map { .init(object, .services, reason: "R\($0)", note: "") }))
    events.update("last", [.init(object, .services, reason: "Late", note: "")])
    #expect(events.requests(now: time(minutes: 0)).count == 2 * EventRecorder.budget.burst)
    #expect(events.lasting.delay(now: .zero) != nil)
    events.update("flood", [])
    let late = events.requests(now: time(minutes: 1)).map {
      try? JSON(parsing: $0.body ?? [])["reason"]
    }
    #expect(late == ["Late"] && events.lasting.delay(now: .zero) == nil)
  }

  @Test func theEventOfAStandInReturnsBeforeItExpires() {
    var events = PendingEvents(instance: "this")
    for number in 0..<70 {
      let object = KubernetesObject(.services, ObjectKey(namespace: "shop", name: "s\(number)"))
      events.update(object.name, [.init(object, .services, reason: "StandIn", note: "")])
    }
    #expect(events.requests(now: time(minutes: 0)).count == 70)
    #expect(events.lasting.delay(now: .zero) == .seconds(45 * 60))
    events.update("s0", [])
    let counts = [44, 45, 46, 47, 90].map { events.requests(now: time(minutes: $0)).count }
    #expect(counts == [0, 60, 9, 0, 60])
  }
}
