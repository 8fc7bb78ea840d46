import Base
import Kubernetes
import Slices
import Testing

@testable import Operator

/// Only `b` has a Pod of `web`. The peer of `a` stops after the set-up.
@Suite struct StaleEndpointsTests {
  private var world: MCSWorld
  private let web = ServiceName(namespace: "shop", name: "web")
  private let remote: Set<IPAddress>

  init() throws {
    world = try MCSWorld.withOrdinaryNames()
    for cluster in ["b", "a"] { world.export("web", in: cluster) }
    world.endpoints("web", in: "a", [])
    world.settle()
    remote = Set(world.borrowedSlices("web").flatMap(\.endpoints).compactMap(\.address))
  }

  private func examine(offered: Set<IPAddress>, knowing cluster: String = "b") throws
    -> StaleEndpoints
  {
    let blocks = try #require(world.view.slices["blue"]?.member(cluster)?.blocks)
    return StaleEndpoints(try #require(world.objects["a"]), blocks: blocks, offered: offered)
  }

  @Test func anAddressIsStaleOnlyIfItsExporterIsKnownAndHasWithdrawnIt() throws {
    #expect(try examine(offered: remote).withdrawn.isEmpty)
    #expect(try examine(offered: [], knowing: "c").withdrawn.isEmpty)
    #expect(try examine(offered: []).withdrawn == [web: remote])
  }

  @Test mutating func anOwnPodThatOnlyTheNodesStillListIsStale() throws {
    let diversion: JSON = [
      "service": "shop/web", "clusterIP": "10.96.0.9:80", "transport": "TCP", "permille": 0,
      "local": ["192.168.0.3:80"],
    ]
    world.put(.nodeTables, "", "blue", ["spec": ["diversions": [diversion]]], in: "a")
    #expect(try examine(offered: remote).withdrawn[web]?.map(\.description) == ["192.168.0.3"])
    world.endpoints("web", in: "a", [("192.168.0.3", "", true)])
    #expect(try examine(offered: remote).withdrawn.isEmpty)
  }

  @Test mutating func aFirstPodIsReportedUntilAPeerHasFollowedIt() throws {
    #expect(try examine(offered: remote).unyielding.isEmpty)
    world.endpoints("web", in: "a", [("192.168.0.3", "", true)])
    #expect(try examine(offered: remote).unyielding == [web])
    world.settle()
    let calm = try examine(offered: [])
    #expect(calm.unyielding.isEmpty && calm.withdrawn.isEmpty, "no client gets a reserve")
  }
}
