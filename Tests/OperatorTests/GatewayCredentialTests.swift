import Base
import Controller
import Kubernetes
import Operator
import Planning
import Replication
import Slices
import Synchronization
import Testing
import Tunnel

/// The operator asks for the keys and certificates of gateways, and writes a Secret only when it has them.
@Suite struct GatewayCredentialTests {
  /// Encodes a plan as its place in a list, and a certificate as its times.
  private final class Codec: Sendable {
    private let files = Mutex<[GatewayPlanFile]>([])

    var functions: GatewayCodec {
      GatewayCodec(
        decode: { [self] bytes in files.withLock { $0[Int(bytes[0])] } },
        encode: { [self] file in
          files.withLock { files in
            if !files.contains(file) { files.append(file) }
            return files.firstIndex(of: file).map { [UInt8($0)] }
          }
        }, digest: { "\($0)" }, publicKey: { $0 },
        inspect: { leaf, _, _ in
          let times = [leaf.certificate, leaf.privateKey].compactMap {
            UInt64(String(decoding: $0, as: UTF8.self))
          }
          return GatewayPlanner.Leaf(
            identity: leaf, issuedMilliseconds: times[0], expiresMilliseconds: times[1])
        })
    }
  }

  private let codec = Codec().functions
  private let key = [UInt8](repeating: 7, count: 32)
  private var world: NodeWorld

  init() throws {
    world = try NodeWorld()
    for type in [ResourceType.deployments, .podDisruptionBudgets, .secrets] {
      world.objects[type] = ObjectStore()
    }
    world.peer = OperatorPeer("a", gateways: 1, codec: codec)
  }

  /// The plan in the gateway's Secret.
  private var stored: GatewayPlanFile? {
    let text = world.objects.all(.secrets).first?.json.at("data", GatewayWorkloads.planKey)?.string
    return text.flatMap { Base64.decode($0) }.flatMap(codec.decode)
  }

  private mutating func pass(after duration: Duration = .milliseconds(100)) throws
    -> OperatorPeer.Pass
  {
    try world.settle([.secrets], after: duration)
    return world.last
  }

  private mutating func answer(_ input: Operator.Input) {
    let now = world.now
    world.peer.answer(input, now: now)
  }

  private mutating func issue(_ requests: [CertificateRequest]) {
    let now = world.now.wallMilliseconds
    for request in requests {
      let end = now + UInt64(request.lifetime.nanoseconds / 1_000_000)
      let leaf = TunnelIdentity(certificate: Array("\(now)".utf8), privateKey: Array("\(end)".utf8))
      answer(.certificateIssued(request.place, leaf))
    }
  }

  private mutating func provide() throws {
    issue(try pass().certificates)
    answer(.gatewayKeyCreated(replica: 0, key))
    for _ in 0..<2 { _ = try pass() }
  }

  @Test mutating func aSecretWaitsForItsKeyAndItsCertificate() throws {
    let first = try pass()
    #expect(first.keys == [0] && first.certificates.map(\.place.slice) == ["bench"])
    #expect(first.certificates.map(\.authority) == [[1]])
    // An open request is not repeated.
    let second = try pass(after: .seconds(60))
    #expect(second.keys.isEmpty && second.certificates.isEmpty)
    answer(.gatewayKeyCreated(replica: 0, key))
    _ = try pass()
    #expect(stored == nil)
    issue(first.certificates)
    _ = try pass()
    #expect(stored?.staticKey == key && stored?.plan.slices.map(\.slice) == ["bench"])
  }

  @Test mutating func aNewSliceChangesTheSecretOnlyWithItsCertificate() throws {
    try provide()
    let before = try #require(stored)
    let manifest = SliceManifest(
      name: "amber", network: SliceNetwork(cidr: IPPrefix("10.12.0.0/16")),
      members: ["a", "b"].map { SliceMember(cluster: $0, namespaces: ["other"]) })
    world.apply(try SlicePlan(applying: manifest, to: world.registers).writes)
    let asked = try pass()
    #expect(asked.keys.isEmpty && asked.certificates.map(\.place.slice) == ["amber"])
    #expect(stored == before && asked.notInForce?.contains("amber") != false)
    issue(asked.certificates)
    _ = try pass()
    #expect(stored?.plan.slices.map(\.slice) == ["amber", "bench"])
    #expect(stored?.plan.slices.last == before.plan.slices.last)
  }

  @Test mutating func aFailedRequestIsRepeatedEveryFiveSeconds() throws {
    let place = try #require(try pass().certificates.first).place
    for _ in 0..<2 {
      answer(.gatewayKeyCreated(replica: 0, nil))
      answer(.certificateIssued(place, nil))
      let early = try pass(after: .milliseconds(4_900))
      #expect(early.keys.isEmpty && early.certificates.isEmpty && early.report.recheckAfter != nil)
      #expect(world.peer.core.gatewayHealth.problem?.contains("no key for gateway 0") == true)
      let due = try pass()
      #expect(due.keys == [0] && due.certificates.map(\.place) == [place])
    }
  }

  @Test mutating func theOldCertificateServesUntilTheNewOneIsIssued() throws {
    try provide()
    let before = try #require(stored)
    let due = try #require(world.last.report.nextRenewal)
    let asked = try pass(after: .milliseconds(due.milliseconds - world.now.wallMilliseconds))
    #expect(asked.certificates.count == 1 && stored == before)
    issue(asked.certificates)
    _ = try pass()
    #expect(stored?.staticKey == key && stored != before)
    #expect(world.last.report.nextRenewal.map { $0 > due } == true)
  }

  /// Runs a pass and answers its requests. Returns the days for which the Secret's certificate is then valid.
  private mutating func renew() throws -> ClosedRange<Int64> {
    issue(try pass(after: .seconds(10)).certificates)
    _ = try pass()
    let leaf = try #require(stored?.plan.slices.first).identity
    let days = [leaf.certificate, leaf.privateKey].map {
      ((Int64(String(decoding: $0, as: UTF8.self)) ?? 0) - Int64(world.now.wallMilliseconds)
        + 60_000)
        / 86_400_000
    }
    return days[0]...days[1]
  }

  @Test mutating func aCertificateOfAClockThatWasAheadLeavesTheSecret() throws {
    try provide()
    let (year, first): (UInt64, _) = (365 * 86_400_000, stored)
    world.now.wallMilliseconds += year
    #expect(try renew() == 0...8)
    #expect(stored != first)
    world.now.wallMilliseconds -= year
    #expect(try renew() == 0...8)
  }

  @Test mutating func aChangedGraceReplacesTheCertificate() throws {
    try provide()
    for (grace, days) in [("0s", 1), ("720h", 31), ("48h", 3)] as [(String, Int64)] {
      world.apply([RegisterWrite(path: "slice/bench/rotation", value: ["grace": .string(grace)])])
      #expect(try renew() == 0...days)
    }
  }

  @Test mutating func aFollowerAsksForNothing() throws {
    world.peer.leadership = Operator.Leadership(holder: "other")
    let quiet = try pass()
    #expect(quiet.keys.isEmpty && quiet.certificates.isEmpty && quiet.actions.isEmpty)
    world.peer.leadership = Operator.Leadership(holder: "this", isLeader: true, mayWrite: true)
    #expect(try pass().keys == [0])
  }

  @Test mutating func aNewLeaderUsesTheCredentialsOfTheSecret() throws {
    try provide()
    let before = try #require(stored)
    world.peer = OperatorPeer("a", gateways: 1, codec: codec)
    let first = try pass()
    #expect(first.keys.isEmpty && first.certificates.isEmpty && stored == before)
  }

  @Test(arguments: [true, false])
  mutating func aGatewayThatHasNotReportedReachesNoCluster(hasAgents: Bool) throws {
    world.node("node0", "192.0.2.11")
    try world.settle()
    if hasAgents { world.acknowledge("node0") }
    _ = try pass()
    // Without agents the operator's gateways carry nothing, and the cluster may have others.
    #expect(world.peer.controller.reachability["bench"]?.reachable == (hasAgents ? [] : ["b"]))
    world.gateway(0, "192.0.2.2")
    world.report(0, .established)
    world.peer.heard = ["a"]
    _ = try pass()
    #expect(world.peer.controller.reachability["bench"]?.reachable == ["b"])
  }
}
