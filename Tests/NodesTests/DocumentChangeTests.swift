import Base
import Netlink
import NodeObjects
import Rulesets
import Slices
import Testing

@testable import Nodes

/// The agent's work for the next document follows from what differs.
@Suite struct DocumentChangeTests {
  private let lease = DiversionLease(now: Now(instant: .zero, wallMilliseconds: 1_000_000))

  /// - Parameter moved: the last byte of an address that is behind the second node, permitted, and diverted to.
  private func json(moved: Int = 7, sources: JSON = ["10.100.0.2"], claimed: JSON = []) -> JSON {
    let nodes = (1...3).map { number -> JSON in
      let own: JSON = [.string("10.11.17.\(number == 2 ? moved : number)/32")]
      return [
        "address": .string("10.11.16.\(40 + number)"),
        "underlay": .string("192.0.2.\(20 + number)"),
        "behind": number == 3 ? claimed : own,
      ]
    }
    let diversions = [moved, 100].enumerated().map { index, last -> JSON in
      [
        "clusterIP": .string("10.96.0.\(index):80"), "transport": "TCP", "permille": 1_000,
        "targets": [.string("10.11.32.\(last):80")],
      ]
    }
    let outbound = [moved, 100].map { last -> JSON in
      ["addresses": [.string("10.11.32.\(last)")], "permits": [["rule": "web"]]]
    }
    let slice: JSON = [
      "name": "blue", "overlay": "service", "cidr": "10.11.0.0/16", "block": "10.11.16.0/20",
      "nodeAddress": "10.11.16.40", "network": 5, "sources": sources, "nodes": .array(nodes),
      "diversions": .array(diversions), "namespaces": ["nodes", "a\"]["],
      "access": [
        "groups": ["_all": sources, "outbound": ["10.100.0.9"]], "outbound": .array(outbound),
      ],
    ]
    return ["underlay": "192.0.2.11", "slices": [slice]]
  }

  private func plan(_ json: JSON, stranded: Set<String> = []) throws -> NodePlan {
    NodePlan(try NodeDocument(json), nodeMTU: 1_500, dead: [:], stranded: stranded, attachments: [])
  }

  /// Returns the chains that an edit refills; `nil` if the table is replaced or stays.
  private func refilled(_ new: DiversionRules, after old: DiversionRules) -> [String]? {
    guard case .edit(let edit)? = new.table(lease).changes(from: old.table(lease)) else {
      return nil
    }
    return edit.chains.map(\.new.name)
  }

  @Test func aMovedAddressChangesOnlyItsOwnEntries() throws {
    let (old, new) = (try plan(json()), try plan(json(moved: 8)))
    #expect(
      new.routing.commands(after: old.routing, namespace: nil).map(\.arguments) == [
        "route replace 10.11.17.8/32 proto 83 via 10.11.16.42 dev sx-blue onlink",
        "route del 10.11.17.7/32 proto 83",
      ])
    #expect(
      new.accessRules.changes(from: old.accessRules)?.script == """
        delete element inet starling-access outbound/blue/ip/to { 10.11.32.7 }
        add element inet starling-access outbound/blue/ip/to { 10.11.32.8 : jump outbound/blue/ip/0 }

        """)
    #expect(refilled(new.diversionRules, after: old.diversionRules) == ["borrowed-0-blue"])
    #expect(new.rules == old.rules && new.accessRules.changes(from: new.accessRules) == nil)
  }

  @Test func aRouteThatAnotherNodeStillClaimsStays() throws {
    let claimed: JSON = ["10.11.17.7/32"]
    let (old, new) = (try plan(json(claimed: claimed)), try plan(json(moved: 8, claimed: claimed)))
    let commands = new.routing.commands(after: old.routing, namespace: nil).map(\.arguments)
    #expect(
      commands.contains("route replace 10.11.17.7/32 proto 83 via 10.11.16.43 dev sx-blue onlink"))
    #expect(!commands.contains { $0.hasPrefix("route del") })
  }

  @Test func changedCallersRefillTheirChain() throws {
    let old = try plan(json()).diversionRules
    let moved = try plan(json(moved: 8, sources: ["10.100.0.3"])).diversionRules
    #expect(refilled(moved, after: old) == ["borrowed-0-blue", "from-pods"])
    #expect(
      refilled(try plan(json(), stranded: ["blue"]).diversionRules, after: old) == ["from-pods"])
    #expect(refilled(DiversionRules(), after: old) == nil)
  }

  @Test func theReaderAgreesWithTheParserOnEveryText() throws {
    var reader = DocumentReader()
    func check(_ bytes: [UInt8]) {
      let parsed = (try? JSON(parsing: bytes)).flatMap { try? NodeDocument($0) }
      #expect((try? reader.read(bytes)) == parsed, "\(String(decoding: bytes, as: UTF8.self))")
    }
    let whole = json().bytes
    #expect(try reader.read(whole) == NodeDocument(json()))
    check(json(moved: 8).bytes)
    check(Array(String(decoding: whole, as: UTF8.self).replacing(",", with: " ,\n\t").utf8))
    for index in whole.indices where Array("[]{},\":".utf8).contains(whole[index]) {
      check(Array(whole[..<index]))
      check(Array(whole[..<index] + whole[(index + 1)...]))
      check(Array(whole[...index] + whole[index...]))
    }
  }

  @Test func aLeaseEndsAfterThirtySecondsWhicheverWayTheClockGoes() {
    func at(_ seconds: UInt64) -> Now { Now(instant: .zero, wallMilliseconds: seconds * 1_000) }
    #expect(
      [990, 1_000, 1_029, 1_030].map { lease.holds(at: at($0)) } == [false, true, true, false])
    #expect([990, 1_001, 1_004].map { lease.isDue(at: at($0)) } == [true, false, true])
  }

  @Test func aSliceIsStrandedWhenNoGatewayHasAnsweredForFiveSeconds() {
    var probes = GatewayProbes()
    let key = GatewayProbes.Key(slice: "blue", gateway: IPAddress(v4: 1))
    probes.expect([key], in: ["blue", "bare"])
    for _ in 0..<16 { _ = probes.ask() }
    #expect(probes.stranded.isEmpty)
    _ = probes.ask()
    #expect(probes.stranded == ["blue", "bare"])
    probes.answered(key)
    #expect(probes.stranded == ["bare"])
  }
}
