import Base
import Connections
import Slices
import Testing

@Suite struct ConnectionTrackerTests {
  private static let access: JSON = [
    "groups": ["_all": ["10.100.0.2"], "shop/serviceaccount:web": ["10.100.0.2"]], "ending": "1",
    "outbound": [
      [
        "addresses": ["10.11.32.9"],
        "permits": [
          ["rule": "web", "group": "shop/serviceaccount:web", "port": 80, "protocol": "TCP"]
        ],
      ]
    ],
    "inbound": [
      ["addresses": ["10.11.16.5"], "permits": [["rule": "in", "blocks": ["10.11.32.0/20"]]]]
    ],
  ]

  @Test func repeatedPacketsCountOnce() {
    var copies = Copies()
    for flags in [Copies.syn, Copies.syn, Copies.answer, Copies.answer, Copies.reset] {
      copies.send(Copies.packet(flags))
    }
    for flags in [Copies.syn, Copies.reset] { copies.send(Copies.packet(flags, port: 2)) }
    for _ in 0..<3 { copies.send(Copies.packet(Copies.syn, port: 3)) }
    copies.send(Copies.packet(Copies.syn, to: "10.11.16.5"))
    #expect(copies.outcomes(after: 4) == ["answered": 1, "refused": 1])
    #expect(copies.outcomes(after: 1) == ["unanswered": 1])
    #expect(copies.outcomes(after: 60) == [:])
  }

  @Test func datagramsFailOnlyByAnError() {
    var copies = Copies()
    let error: [UInt8] = [0x45, 0, 0, 0, 0, 0, 0, 0, 64, 1] + [UInt8](repeating: 0, count: 10)
    for (port, code): (UInt16, UInt8) in [(1, 3), (2, 4)] {
      let datagram = Copies.packet(Copies.syn, port: port, transport: 17)
      copies.send(datagram)
      copies.send(error + [3, code, 0, 0, 0, 0, 0, 0] + datagram)
    }
    #expect(copies.outcomes(after: 5) == ["refused": 1, "sent": 1])
  }

  @Test(arguments: [false, true]) func callsWithoutAnEndpointCountOnce(isDropped: Bool) throws {
    var (copies, borders) = (Copies(.filters), border())
    let web = ServiceName(namespace: "shop", name: "web")
    borders[0].emptyPorts = [
      .init(service: web, IPEndpoint(address("10.96.0.9"), port: 80), .tcp, isDropped: isDropped)
    ]
    copies.tracker.follow(borders)
    for caller in ["10.100.0.2", "10.100.0.2", "10.100.0.3"] {
      copies.send(Copies.packet(Copies.syn, from: caller, to: "10.96.0.9"), hook: 0)
    }
    copies.send(Copies.packet(Copies.syn, to: "10.96.0.9", transport: 17), hook: 0)
    var tracker = copies.tracker
    #expect(copies.outcomes(after: 5) == [isDropped ? "unanswered" : "refused": 1])
    tracker.settle(now: Now(instant: .zero + .seconds(5), wallMilliseconds: 5_000))
    #expect(Set(ConnectionCounts(tracker.take().json).rows.keys.map(\.emptyService)) == [web])
  }

  @Test func lostCopiesBlameNoServer() {
    var copies = Copies()
    copies.send(Copies.packet(Copies.syn))
    copies.number += 4
    copies.send(Copies.packet(Copies.syn, port: 2))
    copies.send(Copies.packet(Copies.answer, port: 2))
    #expect(copies.outcomes(after: 9) == ["answered": 1, "dropped": 3])

    // The kernel reports an overflow before the copies that precede it.
    copies.tracker.noteOverflow()
    copies.send(Copies.packet(Copies.syn, port: 3))
    #expect(copies.outcomes(after: 9) == ["dropped": 1])
  }

  @Test func aFloodIsBoundedAndCounted() {
    var copies = Copies()
    for port in 1...UInt16(40_000) { copies.send(Copies.packet(Copies.syn, port: port)) }
    #expect(copies.outcomes(after: 5) == ["unanswered": 32_768, "dropped": 7_232])
  }

  @Test func theRuleOrTheObstacleIsNamed() {
    var copies = Copies(access: Self.access)
    for server in ["10.11.32.9", "10.11.32.10"] {
      copies.send(Copies.packet(Copies.syn, to: server))
    }
    copies.send(Copies.packet(Copies.answer))
    copies.send(Copies.packet(Copies.reset, to: "10.11.32.10"))
    copies.send(Copies.packet(Copies.syn, from: "10.100.0.3"))
    #expect(
      copies.outcomes(after: 5) == [
        "answered web": 1, "refused accessRules": 1, "unanswered membership": 1,
      ])
  }

  @Test func atTheFiltersOnlyVanishedCallsCount() {
    var copies = Copies(.filters)
    for port: UInt16 in [1, 2] { copies.send(Copies.packet(Copies.syn, port: port)) }
    copies.send(Copies.packet(Copies.syn), hook: 4)
    #expect(copies.outcomes(after: 5) == ["unanswered nodeFilter": 1])
  }

  @Test func damagedDatagramsAreIgnored() {
    var (copies, random) = (Copies(), SeededGenerator(seed: 1))
    let whole = copies.datagram(Copies.packet(Copies.syn))
    let now = Now(instant: .zero, wallMilliseconds: 0)
    for count in 0..<whole.count { copies.tracker.read(whole, count: count, now: now) }
    #expect(copies.outcomes(after: 5) == [:])
    for _ in 0..<5_000 {
      var bytes = whole
      for _ in 0..<3 {
        bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
      }
      copies.tracker.read(bytes, count: bytes.count, now: now)
    }
    #expect(copies.outcomes(after: 5)["answered"] == nil)
  }

  @Test func manyCallersLoseTheirNamesAndKeepTheirCount() {
    var counts = ConnectionCounts()
    let server = IPEndpoint(address("10.11.32.9"), port: 80)
    for number in 0..<UInt32(3_000) {
      var kind = ConnectionCounts.Kind(from: IPAddress(v4: number), to: server, .tcp, .answered)
      (kind.rule, kind.caller) = (
        String(repeating: "r", count: 63), String(repeating: "c", count: 317)
      )
      counts.add(kind, .init(first: 1, last: 2))
    }
    var (rest, copy) = (counts, ConnectionCounts())
    while !rest.isEmpty {
      let json = rest.takePart().json
      #expect(json.bytes.count <= ConnectionCounts.partBytes)
      copy.add(ConnectionCounts(json))
    }
    #expect(counts.rows.count == 1_025)
    #expect(copy.rows.values.map(\.count).reduce(0, +) == 3_000)
  }

  @Test func aSweepEndsWhatANewConnectionCouldNotDo() {
    let sweep = ConnectionSweep(border(Self.access), after: [:])
    func ends(_ source: String, _ dialled: String, _ target: String? = nil, port: UInt16 = 80)
      -> Bool
    {
      sweep.ends(
        from: address(source), dialled: IPEndpoint(address(dialled), port: port),
        target: IPEndpoint(address(target ?? dialled), port: port), .tcp)
    }
    #expect(!ends("10.100.0.2", "10.11.32.9") && ends("10.100.0.2", "10.11.32.9", port: 81))
    #expect(ends("10.100.0.3", "10.11.32.9"))
    #expect(!ends("10.100.0.2", "10.100.9.9", "10.11.32.9"))
    #expect(ends("10.100.0.2", "10.100.9.9", "10.11.32.10"))
    #expect(
      !ends("10.11.32.1", "10.11.16.5", "10.100.0.5")
        && ends("10.11.48.1", "10.11.16.5", "10.100.0.5"))
    // Connections within the cluster, and those that have nothing to do with the slice.
    #expect(!ends("10.100.0.3", "10.11.16.6", "10.100.0.6") && !ends("192.0.2.1", "192.0.2.2"))
    #expect(ConnectionSweep(border(Self.access), after: sweep.digests).families.isEmpty)
    #expect(ConnectionSweep(border(["enforced": true]), after: [:]).families.isEmpty)
  }

  @Test func onlyALostRuleStartsASweep() {
    var last = ConnectionSweep.Digests()
    let sweeps = ["a", "a b", nil, "b a", "a", "c", ""].map { (rules: String?) in
      let sweep = ConnectionSweep(rules.map { border(["ending": .string($0)]) } ?? [], after: last)
      last = sweep.digests
      return !sweep.families.isEmpty
    }
    #expect(sweeps == [true, false, false, false, true, true, true])
  }
}
