import Base
import Slices
import Testing

@Suite struct MemberRulesTests {
  private func ip(_ text: String) throws -> IPAddress { try #require(IPAddress(text)) }

  private func rules(_ sources: MemberSource...) throws -> MemberRules {
    MemberRules(
      slice: "blue", cidr: try #require(IPPrefix("10.11.0.0/16")),
      nodeAddress: try ip("10.11.16.40"), sources)
  }

  @Test(arguments: [
    // A member, before and after its address was known.
    ("10.100.0.2", "10.11.32.7", "10.11.16.40", true),
    ("10.100.0.2", "10.11.32.7", "10.11.16.77", false),
    ("10.100.0.2", "10.11.32.8", "10.11.16.77", true),
    ("10.100.0.2", "10.11.32.8", "10.11.16.78", false),
    // The Pod that had the address before, and another client.
    ("10.100.0.3", "10.11.32.7", "10.11.16.77", true),
    ("10.100.0.3", "10.11.32.7", "10.11.16.40", false),
    // A call from another cluster, and one that has nothing to do with the slice.
    ("10.11.32.7", "10.11.16.77", "10.11.32.7", false),
    ("10.100.0.2", "192.0.2.9", "192.0.2.1", false),
  ])
  func onlyFlowsWithAWrongSourceAreOutdated(
    source: String, destination: String, translated: String, isOutdated: Bool
  ) throws {
    let target = try ip("10.100.0.2")
    let rules = try rules(
      MemberSource(target: target, address: ip("10.11.16.77")),
      MemberSource(target: target, address: ip("10.11.16.78"), peers: [ip("10.11.32.8")]))
    let change = try #require(MemberRules.changes(from: [], to: [rules]).first)
    #expect(
      try change.outdates(
        source: ip(source), destination: ip(destination), translated: ip(translated),
        target: ip(destination)) == isOutdated)
  }

  @Test(arguments: [("10.100.0.2", true), ("10.100.0.3", false), ("10.100.0.4", false)])
  func callsToAnAddressThatLeftItsPodAreOutdated(target: String, isOutdated: Bool) throws {
    let (address, caller) = try (ip("10.11.16.77"), ip("10.11.32.7"))
    let before = try rules(MemberSource(target: ip("10.100.0.2"), address: address))
    let after = try rules(MemberSource(target: ip("10.100.0.3"), address: address))
    let change = try #require(MemberRules.changes(from: [before], to: [after]).first)
    #expect(
      try change.outdates(
        source: caller, destination: address, translated: caller, target: ip(target)) == isOutdated)
  }

  @Test func flowsAreListedOnlyWhenMembersChange() throws {
    let none = try rules()
    let one = try rules(MemberSource(target: ip("10.100.0.2"), address: ip("10.11.16.77")))
    #expect(MemberRules.changes(from: [], to: [none]).isEmpty)
    #expect(MemberRules.changes(from: [one], to: [one]).isEmpty)
    #expect(MemberRules.changes(from: [none], to: [one]).map(\.rules) == [one])
    #expect(MemberRules.changes(from: [one], to: [none]).map(\.rules) == [none])
  }

  @Test func addressesOutsideOfTheSliceReachNoRule() throws {
    let rules = try rules(
      MemberSource(target: ip("10.100.0.2"), address: ip("192.0.2.1")),
      MemberSource(target: ip("fd64::2"), address: ip("10.11.16.77")),
      MemberSource(target: ip("10.100.0.3"), address: ip("10.11.16.78"), peers: [ip("fd11::1")]))
    #expect(rules.sets.isEmpty && rules.translation("").isEmpty)
  }

  @Test func membersOfOneServiceAtOneAddressSendFromTheFirst() throws {
    let endpoints = try [("db-1", "10.11.16.7"), ("db-0", "10.11.16.8"), ("", "10.11.16.6")].map {
      try ExportedEndpoint(
        slice: "blue", service: ServiceName(namespace: "shop", name: "db"), address: ip($1),
        target: ip("10.100.0.2"), ports: [], hostname: $0)
    }
    #expect(MemberSource.all(of: endpoints, in: nil).map { "\($0.address)" } == ["10.11.16.8"])
  }

  @Test func absentMembersKeepAQuarterOfTheBlockAtMost() throws {
    var allocator = AddressAllocator(block: try #require(IPPrefix("10.11.16.0/26")))
    let service = ServiceName(namespace: "shop", name: "job")
    var addresses: [IPAddress?] = []
    for number in 0..<200 {
      addresses.append(allocator.address(for: .endpoint(service, "job-\(number)")))
      allocator.releaseEndpoints(except: [])
      allocator.forgetReleased { _ in false }
    }
    #expect(!addresses.contains(nil))
    for number in 189..<200 {
      #expect(allocator.address(for: .endpoint(service, "job-\(number)")) == addresses[number])
    }
  }
}
