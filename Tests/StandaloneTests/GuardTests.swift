import Base
import Netlink
import Slices
import Standalone
import Testing

private func range(_ text: String) throws -> IPPrefix { try #require(IPPrefix(text)) }
private func address(_ text: String) throws -> IPAddress { try #require(IPAddress(text)) }

struct GuardTests {
  let blue: HostSlice

  init() throws {
    blue = HostSlice(
      slice: "blue", device: "sl-blue", gatewayAddress: try address("10.11.0.1"),
      cidr: try range("10.11.0.0/16"), block: try range("10.11.0.0/20"),
      nodeAddress: try address("10.11.0.9"),
      sources: try ["127.0.0.2", "192.0.2.1", "172.17.0.2"].map(address), endpoints: [])
  }

  @Test func theHostItselfIsNoGuest() throws {
    let needs = HostNeeds([blue], own: [try address("192.0.2.1")])
    #expect(needs.guests == [try address("172.17.0.2")] && needs.forwarded == ["blue": [.v4]])
    #expect(HostNeeds([blue], own: Set(blue.sources)).forwarded == ["blue": []])
  }

  @Test func aRangeIsGuardedForAsLongAsItsSliceMayExist() throws {
    let before = [blue.cidr: "sl-blue"]
    #expect(HostNeeds([blue]).guarded(before: [:], attached: []) == before)
    #expect(HostNeeds().guarded(before: before, attached: []).isEmpty)
    #expect(HostNeeds(isConfirmed: false).guarded(before: before, attached: []) == before)
    let unserved = HostNeeds([blue], unserved: ["blue"])
    #expect(unserved.guarded(before: before, attached: [try range("10.11.5.0/24")]) == before)
    #expect(unserved.guarded(before: before, attached: [try range("10.0.0.0/8")]).isEmpty)
    #expect(unserved.guarded(before: [:], attached: []).isEmpty)
  }

  @Test func switchesEndWithTheKernelAndRangesDoNot() {
    var record = HostRecord()
    record.ranges = [blue.cidr: "sl-blue"]
    record.switches = [.init(.v4, link: 3), .init(.v6, link: nil)]
    #expect(HostRecord(record.json(boot: "a"), boot: "a") == record)
    let later = HostRecord(record.json(boot: "a"), boot: "b")
    #expect(later.ranges == record.ranges && later.switches.isEmpty)
    let damaged: JSON = [
      "boot": "a", "ranges": ["10.11.0.0/16": "\" drop", "none": "sl-blue"],
      "forwarding": [["family": "ipv4"], 7],
    ]
    #expect(HostRecord(damaged, boot: "a").isEmpty)
  }

  @Test(arguments: [(32_766, 83), (10, 9), (82, 81), (1, 0)] as [(UInt32, UInt32)])
  func theRoutingRuleComesBeforeThoseOfOthers(other: UInt32, expected: UInt32) throws {
    let (all, owner) = (try range("0.0.0.0/0"), GuardRules.hostOwner)
    let old = RoutingRule(to: blue.cidr, priority: 50, table: 254, owner: owner)
    let others = [
      RoutingRule(to: all, priority: 0, table: 255, owner: 2),
      RoutingRule(to: all, priority: other, table: 7, owner: 0),
      RoutingRule(to: try range("::/0"), priority: 2, table: 7, owner: 0),
    ]
    let changes = GuardRules.changes(for: [blue.cidr], observed: others + [old], owner: owner)
    #expect(changes.add.map(\.priority) == [expected] && changes.delete == [old])
    let again = GuardRules.changes(for: [blue.cidr], observed: others + changes.add, owner: owner)
    #expect(again.add.isEmpty && again.delete.isEmpty)
  }

  @Test func ownAddressesStayLocalWhereTheKernelsRuleWasMoved() throws {
    let moved = RoutingRule(to: try range("0.0.0.0/0"), priority: 100, table: 255, owner: 0)
    let changes = GuardRules.changes(for: [blue.cidr], observed: [moved], owner: 84)
    #expect(changes.add.map(\.table) == [255, 254])
  }
}
