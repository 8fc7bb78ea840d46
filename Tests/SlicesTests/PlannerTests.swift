import Base
import Replication
import Slices
import Testing

@testable import Planning

@Suite struct PlannerTests {
  /// The expected conflicts come from a comparison of all pairs. Slices move, so that claims are also given up.
  @Test func findsEveryConflictAndNoOther() throws {
    var rng = SeededGenerator(seed: 11)
    var world = World()
    var planner = SlicePlanner(world.table)
    var present: [String: SliceManifest] = [:]
    var outcomes: Set<Bool> = []
    for _ in 0..<300 {
      let name = "s\(Int.random(in: 0..<12, using: &rng))"
      let address = IPAddress(v4: 0x0a00_0000 + UInt32.random(in: 0..<0x20_0000, using: &rng))
      var wanted = slice(name)
      wanted.network.cidr = IPPrefix(address, length: Int.random(in: 13...18, using: &rng))
      if let old = present[name], !old.members.isEmpty { wanted.network = old.network }
      wanted.members = ["a", "b"].filter { _ in Bool.random(using: &rng) }.map {
        member($0, ["n\(Int.random(in: 0..<12, using: &rng))"])
      }
      let cidr = try #require(wanted.network.cidr)
      var collides = false
      for other in present.values where other.name != name {
        for mine in wanted.members {
          for theirs in other.members where theirs.cluster == mine.cluster {
            if mine.namespaces == theirs.namespaces { collides = true }
            if other.network.cidr?.overlaps(cidr) == true { collides = true }
          }
        }
      }
      let plan = try? planner.plan(applying: wanted)
      #expect((plan == nil) == collides)
      let alone = try? world.apply(wanted)
      #expect(plan == alone)
      if plan != nil { present[name] = wanted }
      outcomes.insert(collides)
    }
    #expect(outcomes == [true, false])
  }

  private func warnings(
    _ sections: [String: Value], namespaces: Value = ["shop"], exported: [String] = ["shop/web"]
  ) throws -> [String] {
    var world = World()
    for service in exported { world.set("slice/blue/export/a/\(service)", [:], in: .slice("blue")) }
    var spec = sections
    spec["cidr"] = "10.11.0.0/16"
    spec["members"] = [["cluster": "a", "namespaces": namespaces]]
    return try world.apply(SliceManifest(document(.map(fields: spec)))).notes
  }

  private func access(to service: Value, from: Value = ["cluster": "*"]) -> [String: Value] {
    let rule: Value = ["name": "r", "from": from, "to": ["service": service]]
    return ["access": ["rules": [rule]]]
  }

  @Test func misspeltNamesInRulesGetAWarning() throws {
    #expect(
      try warnings(access(to: "shop/wbe")) == [
        "access rule r names shop/wbe, which no cluster exports; did you mean shop/web?"
      ])
    #expect(
      try warnings(access(to: "*", from: ["cluster": "*", "namespace": "shpo"])) == [
        "access rule r names namespace shpo, which no member lists; did you mean shop?"
      ])
    let policy: Value = ["services": ["shops/*"], "order": ["local"]]
    #expect(
      try warnings(["traffic": ["policies": [policy]]]) == [
        "traffic.policies[0] names namespace shops, which no member lists; did you mean shop?"
      ])
    let rule: Value = ["services": ["shop/ledger"], "clusters": ["z"]]
    #expect(
      try warnings(["exports": ["rules": [rule]]]) == [
        "exports.rules[0] names shop/ledger, which no cluster exports",
        "exports names z, which is not a member",
      ])
    #expect(
      try warnings(access(to: "shpo/web"), namespaces: ["*"]) == [
        "access rule r names shpo/web, which no cluster exports; did you mean shop/web?"
      ])
  }

  @Test func namesThatCanBeRightGetNone() throws {
    #expect(try warnings(access(to: "shop/web")) == [])
    #expect(
      try warnings(access(to: "shop/*", from: ["cluster": "a", "service": "shop/till"])) == [])
    #expect(try warnings(access(to: "shop/ledger"), exported: []) == [])
    #expect(try warnings(access(to: "billing/*"), namespaces: ["*"]) == [])
    let ban: Value = ["services": ["shop/ledger"], "clusters": []]
    #expect(try warnings(["exports": ["rules": [ban]]]) == [])
  }

  @Test func warningsAreBounded() throws {
    let services: Value = .list((0..<30).map { .string("gone\($0)/*") })
    let rule: Value = ["services": services, "clusters": ["a"]]
    let notes = try warnings(["exports": ["rules": [rule]]])
    #expect(notes.count == 21)
    #expect(notes.last == "rules have 10 more names that the slice does not have")
  }
}
