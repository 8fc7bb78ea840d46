import Base
import NodeObjects
import Slices
import Testing

@testable import Operator

extension NodeDiversions {
  fileprivate mutating func set(
    _ all: [ServiceName: [Diversion]], remoteOnly: [Diversion] = [], now: Instant
  ) {
    let routes = all.mapValues {
      ServiceRoutes(slice: "blue", diversions: $0, remoteOnlyDiversions: remoteOnly)
    }
    _ = update(.all, routes, now: now)
  }

  fileprivate func json(of slice: String, on node: String) -> JSON? {
    let all = copies(of: slice, for: node)
    return all.isEmpty ? nil : .array(all.map(\.json))
  }
}

extension Diversion {
  fileprivate init(
    of service: String = "web", address: IPAddress, permille: Int, targets: [IPEndpoint],
    local: [IPEndpoint] = [], isHandover: Bool = false
  ) {
    let rule = NodeDiversion(
      service: ServiceName(namespace: "shop", name: service),
      clusterIP: IPEndpoint(address, port: 80),
      transport: .tcp, permille: permille, sessions: Sessions(), targets: targets, local: local)
    self.init(slice: "blue", rule: rule, isHandover: isHandover)
  }
}

struct NodeDiversionsTests {
  private func diversions(services: Int, endpoints: Int) -> NodeDiversions {
    func list(_ first: UInt32) -> [IPEndpoint] {
      (0..<UInt32(endpoints)).map { IPEndpoint(IPAddress(v4: first + $0), port: 8_080) }
    }
    let (targets, local) = (list(0x0a0b_1000), list(0x0a64_0000))
    let pairs = (0..<services).map { number in
      let diversion = Diversion(
        of: "web\(number)", address: IPAddress(v4: 0x0a60_0001 + UInt32(number)), permille: 500,
        targets: targets, local: local)
      return (ServiceName(namespace: "shop", name: "web\(number)"), [diversion])
    }
    var out = NodeDiversions()
    out.set(Dictionary(uniqueKeysWithValues: pairs), now: .zero)
    return out
  }

  @Test func aNodeNetworkHasTheDiversionsOfItsSlice() {
    let all = diversions(services: 1, endpoints: 1)
    let entry: JSON = [
      "service": "shop/web0", "clusterIP": "10.96.0.1:80", "transport": "TCP", "permille": 500,
      "targets": ["10.11.16.0:8080"], "local": ["10.100.0.0:8080"],
    ]
    #expect(all.json(of: "blue", on: "node0") == .array([entry]))
    #expect(all.json(of: "green", on: "node0") == nil)
  }

  @Test func aHandoverOnlyProlongsADiversion() {
    var all = NodeDiversions()
    func isDiverted(at seconds: Int, isHandover: Bool = true) -> Bool {
      let diversion = Diversion(
        address: IPAddress(v4: 1), permille: 1000,
        targets: [IPEndpoint(IPAddress(v4: 2), port: 80)], isHandover: isHandover)
      all.set(
        [ServiceName(namespace: "shop", name: "web"): [diversion]],
        now: .zero + .seconds(seconds))
      return all.json(of: "blue", on: "node0") != nil
    }
    #expect(!isDiverted(at: 0))
    #expect(isDiverted(at: 1, isHandover: false))
    #expect(isDiverted(at: 30) && isDiverted(at: 39))
    #expect(all.deadline == Instant.zero + .seconds(40))
    #expect(!isDiverted(at: 40) && !isDiverted(at: 41))
    #expect(all.deadline == nil)
  }

  @Test func allConnectionsStayDivertedUntilKubeProxyHasTheFirstPod() {
    let web = ServiceName(namespace: "shop", name: "web")
    var all = NodeDiversions()
    func diversion(to target: UInt32, permille: Int = 1000) -> Diversion {
      Diversion(
        address: IPAddress(v4: 1), permille: permille,
        targets: [IPEndpoint(IPAddress(v4: target), port: 80)])
    }
    func targets(at seconds: Int, _ wanted: [Diversion], remoteOnly: [Diversion]) -> [UInt32] {
      all.set(
        [web: wanted], remoteOnly: remoteOnly, now: .zero + .seconds(seconds))
      return all.all(of: web, in: "blue").flatMap(\.targets).map { UInt32($0.address.bytes[3]) }
    }
    // The last Pod terminates, and a new one gets ready. The other cluster replaces its Pod meanwhile.
    #expect(targets(at: 0, [diversion(to: 2)], remoteOnly: []) == [2])
    #expect(targets(at: 10, [], remoteOnly: [diversion(to: 2)]) == [2])
    #expect(targets(at: 11, [], remoteOnly: [diversion(to: 3)]) == [3])
    #expect(all.deadline == Instant.zero + .seconds(12))
    #expect(targets(at: 12, [], remoteOnly: [diversion(to: 3)]) == [])
    // The end of a drain needs no time, because kube-proxy has had the Pods all along.
    #expect(targets(at: 20, [diversion(to: 3)], remoteOnly: [diversion(to: 3)]) == [3])
    #expect(targets(at: 21, [], remoteOnly: [diversion(to: 3)]) == [])
  }

  @Test func nodesTogetherUseAllEndpointsOfALongList() {
    let all = diversions(services: 1, endpoints: 200)
    let lists = (0..<40).map {
      all.json(of: "blue", on: "node\($0)")?.array?.first?["targets"]?.array ?? []
    }
    #expect(lists.allSatisfy { $0.count == NodeDiversion.endpointLimit })
    #expect(Set(lists.joined()).count == 200)
  }

  @Test func aNodeNetworkStaysSmall() throws {
    let json = try #require(diversions(services: 1_100, endpoints: 20).json(of: "blue", on: "n"))
    #expect(json.array?.count == NodeDiversion.limit)
    #expect(json.bytes.count < 400_000)
  }
}
