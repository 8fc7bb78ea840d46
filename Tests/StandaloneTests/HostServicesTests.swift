import Base
import Slices
import Standalone
import Testing

@Suite struct HostServicesTests {
  private let name = "db.example.org"

  private func addresses(_ texts: String...) -> [IPAddress] { texts.compactMap { IPAddress($0) } }

  private func database(_ endpoint: Value) -> Value {
    [
      "namespace": "shop", "name": "db", "ports": [["port": 5432]], "endpoints": [endpoint],
      "export": ["slice": "blue"],
    ]
  }

  @Test func aNameGivesOnlyAddressesWithinItsPrefixesAndNoClient() throws {
    var host = HostServices()
    host.file = try LocalServices([
      "services": [database(["address": "DB.example.org", "within": ["10.20.0.0/16"]])]
    ])
    #expect(host.names == [name])
    #expect(try LocalServices(host.file.document) == host.file)
    host.answers[name] = addresses("10.20.0.5", "10.21.0.5")
    #expect(host.inEffect.services[0].endpoints.map(\.address) == addresses("10.20.0.5"))
    #expect(host.inEffect.addressesByNamespace().isEmpty)
    #expect(host.emptyNames(errors: [:]).isEmpty)
    host.answers[name] = addresses("10.21.0.5")
    #expect(host.inEffect.services[0].endpoints.isEmpty)
    #expect(host.emptyNames(errors: [:]).first?.detail.contains("10.21.0.5") == true)
  }

  @Test(
    arguments: [
      ["address": "db.example.org"], ["address": "10.20.0", "within": ["10.20.0.0/16"]],
      ["address": "10.20.0.5", "within": ["10.20.0.0/16"]],
      ["address": "db", "within": ["10.20.0.5/16"]],
    ] as [Value])
  func mistakesInEndpointsAreRefused(_ endpoint: Value) {
    #expect(throws: ManifestError.self) { try LocalServices(["services": [database(endpoint)]]) }
  }

  @Test func anAnswerOutlivesFailuresButNotALongDenial() {
    var lookups = EndpointLookups()
    var now = Instant.zero
    func round(_ outcome: EndpointLookups.Outcome, times: Int = 1) {
      for _ in 0..<times {
        #expect(lookups.begin(now: now) == [name] && lookups.begin(now: now).isEmpty)
        lookups.finish(name, outcome, now: now)
        #expect(lookups.begin(now: now + .seconds(1)).isEmpty)
        now = now + EndpointLookups.interval
      }
    }
    lookups.want([name])
    round(.found(addresses("10.20.0.5")))
    round(.failed("timed out"), times: 100)
    lookups = EndpointLookups(saved: lookups.saved)
    lookups.want([name])
    round(.denied("not known"), times: 12)
    #expect(lookups.answers[name] == addresses("10.20.0.5"))
    round(.denied("not known"))
    #expect(lookups.answers.isEmpty && lookups.errors[name] == "not known")
  }

  @Test func theNarrowestEntryOwnsAnAddress() throws {
    let services = try LocalServices([
      "services": [database(["address": "172.17.0.9"])],
      "workloads": [
        ["namespace": "pay", "addresses": ["172.17.0.0/22"]],
        ["namespace": "shop", "addresses": ["172.17.1.0/24", "172.17.3.255"]],
        ["namespace": "other", "addresses": ["172.17.1.7/32"]],
      ],
    ])
    #expect(try LocalServices(services.document) == services)
    let (callers, ranges) = (HostCallers(services, slices: []), services.rangesByNamespace())
    for offset: UInt32 in 0...1024 {
      let address = IPAddress(v4: 0xac11_0000 + offset)
      let owner: String? =
        switch offset {
        case 263: "other"
        case 9, 256..<512, 1023: "shop"
        case 1024: nil
        default: "pay"
        }
      #expect(callers.namespace(of: address) == owner, "\(address)")
      #expect(ranges.allSatisfy { $0.key == owner || !$0.value.hold(address) }, "\(address)")
      #expect(ranges.values.joined().count { $0.contains(address) } < 2, "\(address)")
    }
  }

  @Test func theFileComesBeforeCommands() throws {
    let entry = database(["address": "127.0.0.1"])
    var host = HostServices()
    host.commanded = try HostEdit.export(entry).applied(to: host.commanded, file: host.file)
    host.commanded = try HostEdit.namespace("pay").applied(to: host.commanded, file: host.file)
    host.own = Set(addresses("127.0.0.1", "192.0.2.1"))
    #expect(host.inEffect.addressesByNamespace() == ["pay": host.own])

    host.file = try LocalServices([
      "services": [database(["address": "10.0.0.1"])], "hostNamespace": "shop",
    ])
    #expect(host.inEffect.services == host.file.services && host.inEffect.hostNamespace == "shop")
    for edit in [HostEdit.export(entry), .unexport(host.file.services[0].service), .namespace(nil)]
    {
      #expect(throws: HostEdit.Refusal.self) {
        try edit.applied(to: host.commanded, file: host.file)
      }
    }
  }
}
