import Base
import Replication
import Slices
import Testing
import Tunnel

@testable import Planning

@Suite struct GatewayLoadTests {
  private let names = (0..<250).map { "c\($0)" }

  private func manifest(_ number: Int, clusters: Int = 250, topology: Topology = .fullMesh)
    -> SliceManifest
  {
    slice(
      "s\(number)", cidr: "10.\(number).0.0/16",
      members: names.prefix(clusters).map { member($0, ["n\(number)"]) }, topology: topology,
      maxClusters: 256)
  }

  private func refusal(_ planner: inout SlicePlanner, _ manifest: SliceManifest) -> String? {
    do {
      _ = try planner.plan(applying: manifest)
      return nil
    } catch {
      return "\(error)"
    }
  }

  @Test func theLimitsAreThoseOfTheGateway() {
    #expect(GatewayLoad.tunnelLimit == TunnelLimits.links)
    #expect(GatewayLoad.sliceLimit == TunnelLimits.devices)
  }

  /// Each slice gives a gateway 249 times two tunnels.
  @Test func aPlanPastTheLimitOfTunnelsIsRefused() {
    var planner = SlicePlanner(admitting: Set(names))
    for number in 0..<12 { #expect(refusal(&planner, manifest(number)) == nil) }
    #expect(refusal(&planner, manifest(12))?.contains("would have 6474 tunnels") == true)
    let link = ClusterPair("c0", "c1")
    #expect(refusal(&planner, manifest(12, topology: .custom(links: [link]))) == nil)
    #expect(refusal(&planner, manifest(0, clusters: 2)) == nil)
    #expect(refusal(&planner, manifest(13)) == nil)
  }

  @Test func publishedGatewaysCountAndAFleetPastTheLimitCanStillChange() throws {
    var world = World(clusters: names)
    for number in 0..<13 {
      world.apply(
        try SlicePlan(applying: manifest(number), to: World(clusters: names).table).writes)
    }
    var changed = manifest(0)
    changed.dns.keepLast = true
    try world.apply(changed)
    #expect(throws: ManifestError.self) { try world.apply(manifest(13, clusters: 2)) }
    for number in 0..<2 { for name in names { world.publishGateway("s\(number)", name) } }
    try world.apply(manifest(13, clusters: 2))
  }

  @Test func aClusterPastTheLimitOfSlicesIsRefused() {
    var planner = SlicePlanner(admitting: ["c0"])
    let refusals = (0...GatewayLoad.sliceLimit).compactMap { number in
      let cidr = "10.\(number / 32).\(number % 32 * 8).0/21"
      return refusal(&planner, slice("s\(number)", cidr: cidr, members: [member("c0", [])]))
    }
    #expect(refusals.count == 1 && refusals.first?.contains("1024 slices") == true)
  }

  @Test(arguments: [
    Topology.fullMesh, .hubAndSpoke(hubs: ["a", "b"]), .hubAndSpoke(hubs: ["x"]),
    .custom(links: [ClusterPair("a", "c"), ClusterPair("c", "x")]),
  ])
  func theNeighboursOfAMemberAreThoseOfTheLinks(topology: Topology) {
    var view = SliceView(name: "blue", network: slice(topology: topology).network)
    view.members = ["a", "b", "c", "d", "x"].map { MemberView(cluster: $0) }
    view.linked = ["a", "b", "c", "d"]
    for own in view.members.map(\.cluster) {
      #expect(
        view.neighbours(of: own).map(\.cluster) == view.links.compactMap { $0.other(than: own) })
      #expect(
        view.relayedNeighbours(of: own).map(\.cluster)
          == view.relayed.compactMap { $0.other(than: own) })
    }
  }
}
