import Base
import Kubernetes
import Operator
import Testing

@Suite struct ReverseZonesTests {
  private func zones(_ ranges: String...) throws -> [String] {
    ReverseZones.covering(try ranges.map { try #require(IPPrefix($0)) })
  }

  @Test func zonesCoverARangeAndNothingElse() throws {
    #expect(try zones("10.113.0.0/16") == ["113.10.in-addr.arpa"])
    #expect(try zones("172.16.0.0/15") == ["16.172.in-addr.arpa", "17.172.in-addr.arpa"])
    #expect(try zones("10.12.16.0/22") == (16...19).map { "\($0).12.10.in-addr.arpa" })
    #expect(try zones("fd11:a::/31") == ["a", "b"].map { "\($0).0.0.0.1.1.d.f.ip6.arpa" })
  }

  @Test func aRangeBeyondTheLimitIsLeftOutAsAWhole() throws {
    let found = try zones("10.1.0.0/17", "10.2.0.0/18", "10.3.0.0/17", "10.4.0.0/16")
    #expect(found.count == 128 + 64 + 1 && found.last == "4.10.in-addr.arpa")
  }

  @Test func theInstallerReadsThemFromNodeNetworks() throws {
    let slice: JSON = [
      "name": "blue", "overlay": "service", "cidr": "10.11.0.0/16", "ipv6Cidr": "fd11::/64",
      "block": "10.11.0.0/20", "nodeAddress": "10.11.0.40", "network": 7,
    ]
    let networks = ["one", "two"].map {
      KubernetesObject(.nodeNetworks, ObjectKey(name: $0), ["spec": ["slices": [slice]]])
    }
    #expect(try ReverseZones.of(nodeNetworks: networks) == zones("10.11.0.0/16", "fd11::a0b:0/112"))
  }

  @Test(arguments: ["11.10.in-addr.arpa", "10.11.0.0/16", "dns://10.10.0.0/15:53"])
  func aZoneOfAnotherBlockIsLeftToIt(_ head: String) throws {
    let original = Corefile("\(head) {\n    forward . 10.0.0.1\n}\n")
    let wanted = ["slice.local"] + (try zones("10.11.0.0/16", "10.12.0.0/16"))
    let edited = original.serving(wanted, at: ["10.96.0.9"])
    #expect(edited.text.contains("\nslice.local:53 12.10.in-addr.arpa:53 {"))
    #expect(edited.withoutBlock == original)

    var objects = ClusterObjects()
    let key = ObjectKey(namespace: "kube-system", name: "coredns-custom")
    objects.put(
      KubernetesObject(.configMaps, key, ["data": ["corp.server": .string(original.text)]]),
      .configMaps)
    let actions = ClusterDNSPlanner.actions(.custom, zones: wanted, servers: ["10.96.0.9"], objects)
    let body = String(decoding: try #require(actions.first?.request.body), as: UTF8.self)
    #expect(body.contains("slice.local:53 12.10.in-addr.arpa:53 {"))
  }

  @Test func aRollbackTakesThemOutOfKubeDNS() throws {
    let original = StubDomains(#"{"9.10.in-addr.arpa": ["10.0.0.1"]}"#)
    func removal(_ stubs: StubDomains) -> JSON? {
      let data = [StubDomains.key: stubs.text, StubDomains.insertedKey: stubs.inserted]
      return ClusterDNSPlanner.removalOfReverseZones(
        from: KubernetesObject(
          .configMaps, ObjectKey(name: "kube-dns"), ["data": .texts(data.compactMapValues { $0 })]))
    }
    let old = original.serving(["slice.local"], at: "10.96.0.9")
    let new = old.serving(["slice.local", "11.10.in-addr.arpa"], at: "10.96.0.9")
    #expect(removal(new)?.at("data", StubDomains.key)?.string == old.text)
    #expect(removal(old) == nil)
  }
}
