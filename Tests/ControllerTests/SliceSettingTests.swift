import Base
import Controller
import Naming
import Planning
import Slices
import Testing

/// Settings whose change builds only some names again.
@Suite struct SliceSettingTests {
  private func change(_ world: inout World, _ edit: (inout SliceManifest) -> Void) throws {
    var manifest = SliceManifest(
      name: "blue",
      network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16"), maxClusters: 16, overlay: .service),
      members: ["a", "b", "c"].map { SliceMember(cluster: $0, namespaces: ["shop"]) })
    edit(&manifest)
    world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
  }

  @Test func answersHaveANewTTLAtOnce() throws {
    var world = try World()
    world.pass()
    try change(&world) { $0.dns.ttl = .seconds(4) }
    let answers = try #require(world.pass().names).reply(to: "db.shop.svc.slice.local").answers
    #expect(answers.map(\.ttl) == [4, 4])
  }

  @Test func answersFollowAccessRules() throws {
    var world = try World()
    world.local = LocalCluster(services: World.services(["192.168.9.1"]))
    world.local.clients = .all
    world.local.tunnels = TunnelStates(unknown: ["blue"])
    world.publish()
    #expect(try world.answers() == ["a", "b", "c"])
    try change(&world) { $0.access = SliceAccess(mode: .enforce) }
    #expect(try world.answers() == ["a"])
    try change(&world) { _ in }
    #expect(try world.answers() == ["a", "b", "c"])
  }
}
