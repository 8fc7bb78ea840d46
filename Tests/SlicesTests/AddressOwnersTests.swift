import Base
import Diagnosis
import Replication
import Slices
import Testing

/// A slice with overlay `none` and the members a, b and c, in this order, as a sees it.
@Suite struct AddressOwnersTests {
  private var world = World()
  private var importer = Importer(cluster: "a")

  init() throws {
    try world.apply(slice(cidr: nil, members: ["a", "b", "c"].map { member($0) }, overlay: .none))
  }

  private mutating func publish(
    _ cluster: String, pods: [String] = [], services: [String] = [], nodes: [String] = [],
    at address: String = "198.51.100.1"
  ) {
    func parse(_ texts: [String]) -> [IPPrefix] { texts.compactMap { IPPrefix($0) } }
    let info = ClusterInfo(
      certificateAuthority: [],
      peers: [.init(key: PublicKey(words: (1, 1, 1, 1)), addresses: ["\(address):7946"])],
      ranges: ClusterRanges(pods: parse(pods), services: parse(services), nodes: parse(nodes)))
    world.set("cluster/\(cluster)/info", info.value)
  }

  private mutating func export(_ addresses: [String], from cluster: String) {
    let export = ServiceExport(
      cluster: cluster, service: ServiceName(namespace: "shop", name: "db"), type: .headless,
      ports: [], createdMilliseconds: 1)
    let shard = ExportShard(
      endpoints: addresses.compactMap { IPAddress($0) }.map { ServiceEndpoint(address: $0) })
    world.set("slice/blue/export/\(cluster)/shop/db", export.value, in: .slice("blue"))
    world.set("slice/blue/export/\(cluster)/shop/db/0", shard.value, in: .slice("blue"))
  }

  private mutating func label(_ cluster: String, network: String) {
    world.set("cluster/\(cluster)", ClusterAdmission(labels: ["network": network]).value)
  }

  private var view: ClustersetView { ClustersetView(world.table, importer: importer) }

  private func used(of cluster: String, in view: ClustersetView? = nil) -> [String] {
    let exports = (view ?? self.view).slices["blue"]?.exports ?? []
    return exports.filter { $0.cluster == cluster }.flatMap(\.endpoints).map { "\($0.address)" }
  }

  @Test(arguments: [
    ("10.96.0.1", "service range 10.96.0.0/12"), ("10.244.1.5", "pod range 10.244.0.0/16"),
    ("10.0.0.7", "node range 10.0.0.0/24"), ("fd00:10:96::1", "service range fd00:10:96::/112"),
  ])
  mutating func theImportersRangesAreItsOwn(address: String, range: String) {
    publish(
      "a", pods: ["10.244.0.0/16"], services: ["10.96.0.0/12", "fd00:10:96::/112"],
      nodes: ["10.0.0.0/24"], at: "10.0.0.1")
    publish("b", pods: ["10.0.0.0/8", "fd00:10::/32"])
    export([address, "10.250.0.1"], from: "b")
    #expect(used(of: "b") == ["10.250.0.1"])
    let findings = SliceDiagnosis.own(view, cluster: "a", refusals: [])
    #expect(findings.map(\.code) == ["EndpointOverlap"])
    #expect(
      findings.first?.message
        == "a does not use 1 of 2 endpoints of b: \(address) is in the \(range) of a")
  }

  @Test mutating func aLaterMemberKeepsItsRangesAndItsExports() {
    importer.cluster = "c"
    publish("a", pods: ["10.3.0.0/16"])
    publish("c", pods: ["10.3.0.0/16"])
    export(["10.3.0.1"], from: "a")
    export(["10.3.0.2"], from: "c")
    #expect(used(of: "a").isEmpty && used(of: "c") == ["10.3.0.2"])
  }

  @Test mutating func whatThePlatformFindsNeedsNoOption() throws {
    publish("b", nodes: ["10.0.0.0/8", "172.16.0.0/12"])
    export(["10.0.0.9", "10.96.0.1", "10.244.0.3", "10.250.0.1", "172.17.0.2"], from: "b")
    var view = self.view
    importer.networks = LocalNetworks(
      addresses: [try #require(IPAddress("10.0.0.9"))],
      attached: [try #require(IPPrefix("172.17.0.0/16"))])
    importer.networks.services = [try #require(IPPrefix("10.96.0.0/12"))]
    importer.networks.pods = [try #require(IPPrefix("10.244.0.0/24"))]
    view.importer = importer
    let change = view.update(paths: [String](), from: world.table)
    #expect(change.slices == ["blue"] && used(of: "b", in: view) == ["10.250.0.1"])
  }

  @Test mutating func anotherSliceOfTheImporterIsNotReached() throws {
    try world.apply(slice("red", cidr: "10.12.0.0/16", members: [member("a", ["bank"])]))
    publish("b", pods: ["10.0.0.0/8"])
    export(["10.12.0.5", "10.250.0.1"], from: "b")
    #expect(used(of: "b") == ["10.250.0.1"])
  }

  @Test(arguments: [
    "0.0.0.0", "127.0.0.1", "169.254.169.254", "224.0.0.1", "255.255.255.255", "::", "::1",
    "fe80::1", "ff02::1", "::ffff:10.96.0.1", "::ffff:0:a60:1", "64:ff9b::a60:1", "fd00:ec2::254",
  ])
  mutating func noClusterOwnsALocalAddress(text: String) throws {
    let address = try #require(IPAddress(text))
    let range = try #require(IPPrefix(address, length: address.family.bits))
    publish("b", pods: ["\(range)", "10.2.0.0/16"])
    export([text, "10.2.0.1"], from: "b")
    #expect(used(of: "b") == ["10.2.0.1"])
  }

  // MARK: Shared networks

  @Test mutating func sitesOnOneLANUseEachOthersAddresses() throws {
    importer.networks = LocalNetworks(attached: [try #require(IPPrefix("192.168.1.0/24"))])
    publish("a", nodes: ["192.168.1.0/24", "10.1.0.0/24"], at: "192.168.1.1")
    publish("b", nodes: ["192.168.1.0/24", "10.1.0.0/24"], at: "192.168.1.2")
    publish("c", nodes: ["192.168.1.0/24"], at: "192.168.1.3")
    export(["10.1.0.5", "192.168.1.1", "192.168.1.2", "192.168.1.20"], from: "b")
    export(["192.168.1.3"], from: "c")
    #expect(used(of: "b") == ["192.168.1.2", "192.168.1.20"])
    #expect(used(of: "c") == ["192.168.1.3"])
  }

  @Test mutating func clustersInOneVPCUseEachOthersPods() {
    let subnets = ["10.0.1.0/24", "10.0.2.0/24"]
    publish("a", pods: subnets + ["10.0.3.0/24"], nodes: subnets, at: "10.0.1.1")
    publish("b", pods: subnets + ["10.0.3.0/24"], nodes: subnets, at: "10.0.2.2")
    export(["10.0.1.7", "10.0.3.7"], from: "b")
    #expect(used(of: "b") == ["10.0.1.7", "10.0.3.7"])
  }

  @Test mutating func aPeerAddressOpensNoRangeOfPodsAndNoBridge() throws {
    importer.networks = LocalNetworks(
      addresses: [try #require(IPAddress("172.17.0.1"))],
      attached: [try #require(IPPrefix("172.17.0.0/16"))])
    publish("a", pods: ["10.244.0.0/16"])
    publish("b", nodes: ["10.244.0.0/16"], at: "10.244.0.9")
    publish("c", nodes: ["172.17.0.0/16"], at: "172.17.0.1")
    export(["10.244.0.5"], from: "b")
    export(["172.17.0.2"], from: "c")
    #expect(used(of: "b").isEmpty && used(of: "c").isEmpty)
  }

  @Test mutating func theAdminsLabelsDecideWhoSharesANetwork() {
    publish("a", nodes: ["10.0.0.0/24"], at: "10.0.0.1")
    publish("b", nodes: ["10.0.0.0/24"], at: "balancer.example")
    publish("c", nodes: ["10.0.0.0/24"], at: "10.0.0.3")
    export(["10.0.0.1", "10.0.0.2"], from: "b")
    export(["10.0.0.3"], from: "c")
    #expect(used(of: "b").isEmpty && used(of: "c") == ["10.0.0.3"])
    label("a", network: "vpc")
    label("b", network: "vpc")
    #expect(used(of: "b") == ["10.0.0.2"] && used(of: "c").isEmpty)
  }

  // MARK: Ranges of third clusters

  private mutating func honest() -> ClustersetView {
    publish("b", pods: ["10.2.0.0/16"], services: ["10.96.0.0/12"])
    publish("c", pods: ["10.3.0.0/16"], services: ["10.96.0.0/12"])
    export(["10.2.0.1", "10.3.0.2"], from: "b")
    export(["10.2.0.2", "10.3.0.1"], from: "c")
    return view
  }

  @Test mutating func anEarlierMembersRangeIsItsOwn() {
    var running = honest()
    #expect(running.claimsWrite(observed: world.table) == nil)
    publish("c", pods: ["10.0.0.0/8"])
    running.update(paths: ["cluster/c/info"], from: world.table)
    for view in [running, self.view] {
      #expect(used(of: "b", in: view) == ["10.2.0.1"] && used(of: "c", in: view) == ["10.3.0.1"])
    }
  }

  @Test(arguments: [false, true])
  mutating func aLateClaimTakesNothingAwayAlsoAfterARestart(deletesItsRecord: Bool) throws {
    var running = honest()
    if deletesItsRecord {
      world.set("cluster/b/info", nil)
      running.update(paths: ["cluster/b/info"], from: world.table)
    }
    publish("b", pods: ["10.2.0.0/16", "10.3.0.0/16"])
    running.update(paths: ["cluster/b/info"], from: world.table)
    let write = try #require(running.claimsWrite(observed: world.table))
    world.apply([write])
    for view in [running, self.view] {
      #expect(used(of: "b", in: view) == ["10.2.0.1"] && used(of: "c", in: view) == ["10.3.0.1"])
      #expect(view.claimsWrite(observed: world.table) == nil)
    }
    publish("b", pods: ["10.2.0.0/16"])
    running.update(paths: ["cluster/b/info"], from: world.table)
    #expect(
      running.claimsWrite(observed: world.table) == RegisterWrite(path: write.path, value: nil))
  }

  @Test mutating func aSharedNetworkDoesNotBecomeOneMembersPods() {
    publish("b", nodes: ["192.168.1.0/24"], at: "192.168.1.2")
    publish("c", nodes: ["192.168.1.0/24"], at: "192.168.1.3")
    export(["192.168.1.3"], from: "c")
    var running = view
    publish("b", pods: ["192.168.1.0/24"], at: "192.168.1.3")
    running.update(paths: ["cluster/b/info"], from: world.table)
    #expect(used(of: "c", in: running) == ["192.168.1.3"])
  }
}
