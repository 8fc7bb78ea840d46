import Base
import Controller
import Naming
import Slices
import Testing

/// Clusters whose tunnels have just stopped answering.
@Suite struct FalteringTests {
  private var world: World

  init() throws {
    world = try World()
    world.local.tunnels = TunnelStates(answering: ["blue": ["b", "c"]])
    world.pass()
  }

  @Test mutating func anotherClusterTakesOverAtOnce() throws {
    world.local.tunnels = TunnelStates(answering: ["blue": ["c"]])
    #expect(try world.answers() == ["c"])
  }

  @Test mutating func theLastClustersAreGivenUpAfterFiveSeconds() throws {
    world.local.tunnels = TunnelStates(answering: ["blue": []])
    #expect(try world.answers() == ["b", "c"])
    let start = world.now.instant
    let names = try #require(world.nextPass()?.names)
    #expect((.seconds(5)...(.seconds(6))).contains(world.now.instant - start))
    #expect(try names.addresses().isEmpty)
  }

  @Test func aRestartWithdrawsNothingBeforeGossipHasFoundTheOthers() throws {
    var world = try World()
    world.pass()
    world.restart()
    world.unknown = ["b", "c"]
    #expect(try world.answers() == ["b", "c"])
    var found = world
    found.unknown = ["b"]
    #expect(try found.answers() == ["c"])
    world.advance(.seconds(6))
    #expect(try world.answers() == [])
  }

  @Test mutating func aRestartKeepsNoClusterThatTheTunnelsHaveLost() throws {
    world.restart()
    world.unknown = ["b", "c"]
    world.local.tunnels = TunnelStates(answering: ["blue": []])
    #expect(try world.answers() == [])
  }

  @Test mutating func aDrainedClusterIsNoOtherWay() throws {
    var admission = ClusterAdmission()
    admission.isDrained = true
    world.set("cluster/c", admission.value)
    world.local.tunnels = TunnelStates(answering: ["blue": ["c"]])
    #expect(try world.answers() == ["b"])
  }

  @Test mutating func theNamesOfItsPodsStayThatLong() throws {
    let address = try #require(world.published(by: "b").first?.address)
    let name =
      String(address.description.map { $0 == "." ? "-" : $0 }) + ".b.db.shop.svc.slice.local"
    world.local.tunnels = TunnelStates(answering: ["blue": ["c"]])
    #expect(try world.pass().names?.reply(to: name).answers.count == 1)
    #expect(try world.pass(after: .seconds(6)).names?.reply(to: name).answers.count == 0)
  }
}
