import Base
import Naming
import Slices
import Testing

/// What resolvers rely on beside the addresses of services.
@Suite struct ConformanceTests {
  private func query(_ name: String, _ type: UInt16 = RecordType.a) throws -> DNSMessage {
    DNSMessage(id: 9, questions: [.init(name: try #require(DomainName(name)), type: type)])
  }

  /// RFC 3225 section 3.
  @Test(arguments: [false, true]) func theDOBitIsCopied(isSet: Bool) throws {
    for name in ["web.shop.svc.slice.local", "nothing.slice.local", "example.com"] {
      #expect(try Fixture().ask(name, edns: .init(dnssecOK: isSet)).edns?.dnssecOK == isSet)
    }
  }

  /// RFC 6891 sections 6.1.1 and 7.
  @Test(arguments: [false, true]) func errorsKeepOPT(hasOPT: Bool) throws {
    var good = try query("web.shop.svc.slice.local")
    good.edns = hasOPT ? .init(dnssecOK: true, options: [.init(code: 10, data: [1, 2])]) : nil
    var (notify, none, two) = (good, good, good)
    notify.opcode = 4
    none.questions = []
    two.questions += good.questions
    let cut = Array(good.encoded().dropLast())
    let cases: [([UInt8], UInt16)] = [
      (notify.encoded(), 4), (none.encoded(), 1), (two.encoded(), 1), (cut, 1),
    ]
    for (bytes, code) in cases {
      let reply = try DNSMessage(Fixture().resolver.answer(bytes, from: Fixture.client))
      #expect(reply.extendedCode == code)
      #expect(reply.edns?.dnssecOK == (hasOPT ? true : nil))
    }
  }

  /// RFC 2308 section 3, RFC 1034 section 4.2.1.
  @Test(arguments: ["www.corp.test", "99.16.11.10.in-addr.arpa", "nothing.slice.local"])
  func theZoneOfADenialHasSOAAndNS(name: String) throws {
    var fixture = try Fixture()
    fixture.blue.aliases = [
      ServiceAlias(name: "www.corp.test", service: ServiceName(namespace: "shop", name: "web"))
    ]
    let denial = try #require(try fixture.ask(name, RecordType.txt).authority.first)
    let zone = denial.name.description
    #expect(try fixture.texts(zone, RecordType.soa) == [denial.data.text])
    #expect(try fixture.texts(zone, RecordType.ns) == ["ns.dns.slice.local."])
  }

  @Test func anIncompleteTableDeniesNoAddress() throws {
    let fixture = try Fixture()
    let names = SliceNames(fixture.blue, NameSources(reachability: fixture.reachability))
    let resolver = Resolver(
      NamingTable(slices: [names], clients: fixture.clients, isComplete: false))
    func code(_ name: String) throws -> UInt16 {
      let bytes = try query(name, RecordType.ptr).encoded()
      return try DNSMessage(resolver.answer(bytes, from: Fixture.client)).extendedCode
    }
    #expect(try code("99.16.11.10.in-addr.arpa") == ResponseCode.serverFailure.rawValue)
    #expect(try code("7.16.11.10.in-addr.arpa") == 0)
  }

  @Test func aWildcardServerHasTheAddressThatWasAsked() throws {
    let resolver = Resolver(NamingTable(servers: ["0.0.0.0", "::"].compactMap { IPAddress($0) }))
    func texts(_ name: String, _ type: UInt16, at local: String) throws -> [String] {
      let bytes = try query(name, type).encoded()
      let reply = resolver.answer(bytes, from: Fixture.client, at: IPAddress(local))
      return try DNSMessage(reply).answers.map(\.data.text)
    }
    #expect(try texts("NS.dns.slice.local", RecordType.a, at: "192.0.2.1") == ["192.0.2.1"])
    #expect(try texts("ns.dns.clusterset.local", RecordType.aaaa, at: "fd00::1") == ["fd00::1"])
    #expect(try texts("ns.dns.slice.local", RecordType.aaaa, at: "192.0.2.1") == [])
    #expect(try texts("dns.slice.local", RecordType.a, at: "192.0.2.1") == [])
  }
}
