import Base
import Controller
import Naming
import Replication
import Slices
import Testing

/// Clusters whose tunnels answer, and whose peers are not heard.
@Suite struct SilenceTests {
  private var world: World

  init() throws {
    world = try World()
    world.local.tunnels = TunnelStates(answering: ["blue": ["b", "c"]])
  }

  private var demoted: Set<String>? { world.controller.reachability["blue"]?.demoted }

  private mutating func hear(_ clusters: String..., for duration: Duration) {
    world.heard = Set(clusters + ["a"])
    world.pass()
    world.pass(after: duration)
  }

  @Test mutating func aClusterLeavesTheAnswersAfterFifteenSecondsAndReturnsAfterFive() throws {
    world.heard = ["a", "c"]
    #expect(try world.answers() == ["b", "c"])
    let start = world.now.instant
    let names = world.nextPass()?.names
    #expect(world.now.instant - start == .seconds(15))
    #expect(try names?.addresses() == Set(world.published(by: "c").map(\.address)))
    world.heard = ["a", "b", "c"]
    #expect(try world.answers() == ["c"])
    let heard = world.now.instant
    _ = world.nextPass()
    #expect(world.now.instant - heard == .seconds(5) && demoted == [])
    #expect(try world.answers() == ["b", "c"])
  }

  @Test mutating func gatewaysAskASuspectClusterAndItStaysInTheAnswers() throws {
    let record = GatewayRecord(
      endpoints: [], key: Array(repeating: 7, count: 32), block: 1, sinceMilliseconds: 1)
    world.set("slice/blue/gateway/b", record.value, in: .slice("blue"))
    for suspects in [["b"], []] as [Set<String>] {
      world.suspects = suspects
      #expect(world.pass().plan?.observation.gateway.doubted == suspects)
      #expect(try world.answers() == ["b", "c"])
    }
  }

  @Test mutating func theNamesOfItsPodsStay() throws {
    hear("c", for: .seconds(15))
    let address = try #require(world.published(by: "b").first?.address)
    let label = String(address.description.map { $0 == "." ? "-" : $0 })
    let reply = try world.pass().names?.reply(to: "\(label).b.db.shop.svc.slice.local")
    #expect(demoted == ["b"] && reply?.answers.count == 1)
  }

  @Test mutating func itServesWhileNoOtherClusterCan() throws {
    hear("c", for: .seconds(15))
    world.export([], from: "c")
    #expect(try world.answers() == ["b"])
  }

  @Test mutating func restartsOfItsPeerDoNotAddUp() {
    for _ in 0..<3 {
      hear("c", for: .seconds(10))
      #expect(demoted == [])
      hear("b", "c", for: .seconds(1))
    }
  }

  @Test mutating func anInheritedDemotionEndsWithAnAnswerToAProbe() {
    world.local.demoted = ["b"]
    world.pass()
    world.local.demoted = []
    hear("b", "c", for: .seconds(6))
    #expect(demoted == ["b"])
    world.roundTrips["b"] = .milliseconds(5)
    hear("b", "c", for: .seconds(5))
    #expect(demoted == [])
  }

  @Test mutating func aPeerThatIsCutOffDemotesAllClustersAndTakesThemBackTogether() throws {
    hear(for: .seconds(14))
    #expect(demoted == [])
    hear(for: .seconds(1))
    #expect(demoted == ["b", "c"])
    #expect(try world.answers() == ["b", "c"])
    // It finds the others again one by one.
    hear("b", for: .seconds(4))
    #expect(demoted == ["b", "c"])
    hear("b", "c", for: .seconds(1))
    #expect(demoted == [])
  }

  @Test(arguments: [14, 20]) mutating func theEndOfACutBringsNoSilentClusterBack(seconds: Int) {
    hear(for: .seconds(seconds))
    for _ in 0..<15 {
      hear("b", for: .seconds(1))
      #expect(demoted?.contains("c") == true)
    }
    #expect(demoted == ["c"])
  }

  @Test mutating func theLastOtherClusterIsDemotedToo() {
    hear("c", for: .seconds(15))
    hear(for: .seconds(15))
    #expect(demoted == ["b", "c"])
  }
}
