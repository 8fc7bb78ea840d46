import Base
import Diagnosis
import Replication
import Slices
import Testing

@testable import Planning

/// Clusters a and b have the blocks 0 and 1 of the slice blue.
@Suite struct FurtherBlockTests {
  private var world = World()
  private var manifest = slice(members: [member("a", block: 0), member("b", block: 1)])

  init() throws { try world.apply(manifest) }

  private func blocks(of cluster: String) -> [String] {
    world.view.slices["blue"]?.member(cluster)?.blocks.map(\.description) ?? []
  }

  private func refusal(of manifest: SliceManifest) -> String {
    do throws(ManifestError) {
      _ = try SlicePlan(applying: try SliceManifest(manifest.document()), to: world.table)
      return ""
    } catch {
      return error.description
    }
  }

  private mutating func makeEarlier(_ cluster: String) {
    let info = ClusterInfo(certificateAuthority: [1], peers: [], version: "0.2.0")
    world.set("cluster/\(cluster)/info", info.value)
  }

  @Test mutating func aManifestWithoutTheFieldKeepsTheBlocksAndAnEmptyListEndsThem() throws {
    let plain = manifest
    manifest.members[0].furtherBlocks = [5]
    #expect(try world.apply(manifest).writes.map(\.path) == ["slice/blue/member/a"])
    #expect(blocks(of: "a") == ["10.11.0.0/20", "10.11.80.0/20"])
    #expect(try world.apply(plain).isEmpty)

    manifest.members[0].furtherBlocks = []
    let plan = try world.apply(try SliceManifest(manifest.document()))
    #expect(plan.notes.contains { $0.hasPrefix("a gives up block 5") })
    #expect(blocks(of: "a") == ["10.11.0.0/20"])
    #expect(world.table["slice/blue/member/a"]?.value["furtherBlocks"] == nil)
  }

  @Test mutating func noBlockGoesToTwoMembers() throws {
    manifest.members[0].furtherBlocks = [1]
    #expect(refusal(of: manifest).contains("block 1 already belongs to \"b\""))
    manifest.members[1].block = nil
    #expect(refusal(of: manifest).contains("block 1 already belongs to \"b\""))
    manifest.members[0].furtherBlocks = [16]
    #expect(refusal(of: manifest).contains("block 16 does not exist"))

    manifest.members[0].furtherBlocks = Array(2...8)
    manifest.members[1].furtherBlocks = Array(9...14)
    try world.apply(manifest)
    var next = slice(members: [member("a"), member("b"), member("c", block: 2)])
    #expect(refusal(of: next).contains("block 2 already belongs to \"a\""))
    next.members[2].block = nil
    #expect(next.freeBlock(for: "a", in: world.table) == 15)
    try world.apply(next)
    #expect(blocks(of: "c") == ["10.11.240.0/20"])
    #expect(next.freeBlock(for: "a", in: world.table) == nil)
  }

  @Test func wrongListsAreRefused() {
    func found(_ list: Value) -> String {
      errors(["cidr": "10.11.0.0/16", "members": [["cluster": "a", "furtherBlocks": list]]])
        .joined()
    }
    #expect(found([3, 3]).contains("furtherBlocks[1]: 3 is listed twice"))
    #expect(found(2).contains("expected a list"))
    #expect(found(["x"]).contains("expected a whole number"))
    #expect(found([1, 2, 3, 4, 5, 6, 7, 8]).contains("at most 7"))
  }

  @Test mutating func everyMemberHasToKnowThem() throws {
    makeEarlier("b")
    manifest.members[0].furtherBlocks = [5]
    #expect(
      refusal(of: manifest).contains("b runs release 0.2.0, which cannot reach further blocks"))
    world.set("cluster/b/info", nil)
    #expect(refusal(of: manifest).contains("b has not joined"))
    world.join("b")
    for isOutdated in [true, false] {
      let write = ClusterNodes(count: 2, isOutdated: isOutdated).write(for: "b", in: world.table)
      world.apply([try #require(write)])
      #expect(refusal(of: manifest).contains("b has node agents or CRDs") == isOutdated)
    }
    try world.apply(manifest)

    makeEarlier("c")
    var larger = manifest
    larger.members.append(member("c"))
    #expect(refusal(of: larger).contains("spec.members[2]: c runs release 0.2.0"))

    // A member that has gone back holds up no other change, and the doctor names it.
    #expect(!SliceDiagnosis.common(world.view).contains { $0.code == "BlockUnsupported" })
    makeEarlier("b")
    manifest.members[1].namespaces = ["pay"]
    #expect(refusal(of: manifest) == "")
    let found = SliceDiagnosis.common(world.view).filter { $0.code == "BlockUnsupported" }
    #expect(found.map(\.cluster) == ["b"])
  }

  /// The admin of an earlier release, or one across a partition, gives the block to a new member.
  @Test mutating func aFurtherBlockYieldsOnlyToAGatewayThatUsesIt() throws {
    manifest.members[0].furtherBlocks = [5]
    try world.apply(manifest)
    world.set("slice/blue/member/c", ["namespaces": ["shop"], "block": 5])
    #expect(blocks(of: "a").count == 2 && world.view.slices["blue"]?.isActive("c") == false)

    world.publishGateway("blue", "c")
    let slice = try #require(world.view.slices["blue"])
    #expect(blocks(of: "a").count == 1 && slice.isActive("a") && slice.isActive("c"))
    #expect(slice.problems.map(\.message) == ["the further block 5 belongs to c, and is not used"])
  }

  @Test mutating func ofTwoConcurrentClaimsTheEarlierMemberWins() throws {
    for (cluster, block) in [("b", 1), ("a", 0)] {
      let number = Value.integer(Int64(block))
      world.set(
        "slice/blue/member/\(cluster)",
        ["block": number, "rank": .integer(Int64(block + 1)), "furtherBlocks": [5]])
    }
    #expect(blocks(of: "a").count == 2 && blocks(of: "b").count == 1)
  }

  @Test mutating func aPlanComparesTheBlocksWithTheCluster() throws {
    #expect(ClusterNodes(count: 4).write(for: "a", in: world.table) == nil)
    world.apply([try #require(ClusterNodes(count: 60).write(for: "a", in: world.table))])
    #expect(ClusterNodes(count: 65).write(for: "a", in: world.table) == nil)
    var linked = slice(
      "linked", cidr: "10.12.0.0/16", members: [member("a", ["pay"])], overlay: .pod)
    let warning = "a needs about 60 of its 48 Pod ranges, one for each node; "
    #expect(
      try world.apply(linked).notes == [warning + "choose a larger cidr, or a lower maxClusters"])
    #expect(
      try world.apply(linked).notes == [warning + "add a block: starling slice grow linked a"])
    linked.members[0].furtherBlocks = [try #require(linked.freeBlock(for: "a", in: world.table))]
    #expect(try world.apply(linked).notes == [])
    #expect(try world.apply(manifest).notes == [])
  }
}
