import Base
import Controller
import Membership
import Naming
import Peer
import Planning
import Replication
import Slices
import Testing

/// The registers of slice `blue` with the clusters a, b and c, and the controller of a. The others export `shop/db`.
///
/// It answers the controller's questions from its properties, as a peer and a platform do.
struct World {
  /// The effects of one pass.
  struct Pass {
    var effects: [Controller.Effect] = []
    var plan: ClusterPlan?
    /// The last table that was served.
    var names: NamingTable?
    var writes: [RegisterWrite] = []
    /// The exceptions of the report of changes in force; `nil` if nothing was reported.
    var notInForce: Set<String>?

    var kinds: [String] { effects.map { Mirror(reflecting: $0).children.first?.label ?? "\($0)" } }
    var gatewayWrites: [RegisterWrite] { writes.filter { $0.path.contains("/gateway/") } }
    var exportWrites: [RegisterWrite] { writes.filter { $0.path.contains("/export/") } }
  }

  static let db = ServiceName(namespace: "shop", name: "db")

  private(set) var registers = RegisterTable()
  private(set) var controller = Controller(.init(cluster: "a", zones: ["slice.local"]))
  /// The value of the last `.persist` effect.
  private(set) var persisted: [String: AddressAllocator] = [:]
  var now = Now(instant: .zero + .seconds(1), wallMilliseconds: 1000)
  var standing = PeerSnapshot.Standing.confirmed
  var doubt: Doubt?
  var heard: Set<String> = ["a", "b", "c"]
  /// Those of `heard` that a new process has not found yet.
  var unknown: Set<String> = []
  /// The heard clusters whose peer is accused.
  var suspects: Set<String> = []
  /// The heard clusters that have reported the loss of their API server.
  var withoutAPIServer: Set<String> = []
  var hasSibling = false
  var hearsSibling = true
  var roundTrips: [String: Duration] = [:]
  var local = LocalCluster(services: LocalServices())
  var report = DataPathReport()
  var inherited: InheritedServices?
  /// The time that the platform needs for `.configure`.
  var configuringTime = Duration.zero
  /// The registers that the next snapshot carries.
  var changed = Changes<RegisterName>.all
  /// The number of writes so far.
  private(set) var version: UInt64 = 1

  init(overlay: SliceOverlay = .service, gateway: MemberGateway = MemberGateway()) throws {
    for cluster in ["a", "b", "c"] {
      set("cluster/\(cluster)", ClusterAdmission().value)
      let info = ClusterInfo(certificateAuthority: Array(cluster.utf8), peers: [])
      set("cluster/\(cluster)/info", info.value)
    }
    var members = ["a", "b", "c"].map { SliceMember(cluster: $0, namespaces: ["shop"]) }
    members[0].gateway = gateway
    let manifest = SliceManifest(
      name: "blue",
      network: SliceNetwork(cidr: IPPrefix("10.11.0.0/16"), maxClusters: 16, overlay: overlay),
      members: members)
    apply(try SlicePlan(applying: manifest, to: registers).writes)
    local.clients = .all
    local.tunnels = TunnelStates(unknown: ["blue", "amber"])
    for (number, cluster) in ["b", "c"].enumerated() {
      export(["192.168.\(number).1"], from: cluster)
    }
    advance(.seconds(1))
  }

  static func services(_ addresses: [String]) -> LocalServices {
    LocalServices(services: [
      LocalService(
        service: db, ports: [],
        endpoints: addresses.compactMap { IPAddress($0) }.map { .init(address: $0) },
        export: .init(slice: "blue", headless: true))
    ])
  }

  // MARK: Registers

  mutating func set(_ path: String, _ value: Value?, in scope: Scope = .clusterset) {
    version += 1
    registers[path, scope] = value.map {
      Register(value: $0, time: HybridTime(milliseconds: version))
    }
    changed.formUnion(.only([RegisterName(scope: scope, path: path)]))
  }

  mutating func apply(_ writes: [RegisterWrite]) {
    for write in writes { set(write.path, write.value, in: write.scope) }
  }

  /// Returns the first pass of another cluster's controller.
  func pass(of cluster: String, _ local: LocalCluster) -> Pass {
    var other = self
    other.controller = Controller(.init(cluster: cluster, zones: []))
    (other.local, other.report, other.standing) = (local, DataPathReport(), .confirmed)
    return other.pass()
  }

  /// Makes another cluster export `shop/db` with these real addresses.
  mutating func export(_ addresses: [String], from cluster: String) {
    apply(pass(of: cluster, LocalCluster(services: Self.services(addresses))).exportWrites)
  }

  /// Returns the endpoints of `shop/db` that the registers have for a cluster.
  func published(by cluster: String = "a") -> [ServiceEndpoint] {
    ClustersetView(registers).slices["blue"]?.service(Self.db)?.export(of: cluster)?.endpoints ?? []
  }

  // MARK: Passes

  /// Replaces the controller by that of a new process, which has the persisted addresses.
  mutating func restart() {
    controller = Controller(controller.configuration, allocators: persisted)
  }

  /// Makes the slice read-only, as it is for a restarted peer that has heard no other member.
  mutating func forbidSigning() {
    var waiting = Doubt()
    waiting.slices["blue"] = .init(awaited: ["b", "c"], isReadOnly: true)
    (standing, doubt) = (.unconfirmed, waiting)
  }

  mutating func advance(_ duration: Duration) {
    now.instant = now.instant + duration
    now.wallMilliseconds += UInt64(duration.nanoseconds / 1_000_000)
  }

  /// Passes one input, and answers no question.
  mutating func send(_ input: Controller.Input) -> [Controller.Effect] {
    var effects: [Controller.Effect] = []
    controller.handle(input, now: now, effects: &effects)
    return effects
  }

  /// Passes one input, and answers the questions that follow.
  @discardableResult
  mutating func run(_ input: Controller.Input) -> Pass {
    var pass = Pass()
    var inputs = [input]
    while let input = inputs.popLast() {
      for effect in send(input) {
        pass.effects.append(effect)
        if let answer = perform(effect, &pass) { inputs.append(answer) }
      }
    }
    return pass
  }

  /// Reports a change, and runs the pass that follows. Its writes are not applied.
  @discardableResult
  mutating func pass(after duration: Duration = .zero) -> Pass {
    advance(duration)
    let pass = run(.changed)
    return pass.effects.isEmpty ? nextPass() ?? pass : pass
  }

  /// Waits for the pass that the controller begins by itself; `nil` if it begins none within an hour.
  mutating func nextPass() -> Pass? {
    let end = now.instant + .seconds(3600)
    while controller.nextDeadline <= end {
      advance(max(.zero, controller.nextDeadline - now.instant))
      let pass = run(.tick)
      if !pass.effects.isEmpty { return pass }
    }
    return nil
  }

  /// Runs a pass, applies its writes, and returns the pass that reads them.
  @discardableResult
  mutating func publish() -> Pass {
    apply(pass().writes)
    return pass()
  }

  private mutating func perform(_ effect: Controller.Effect, _ pass: inout Pass)
    -> Controller.Input?
  {
    switch effect {
    case .read(let everything): return .snapshot(snapshot(everything: everything))
    case .observe: return .observed(local)
    case .configure(let plan):
      pass.plan = plan
      advance(configuringTime)
      return .configured(report)
    case .recall: return .recalled(inherited)
    case .persist(let allocators): persisted = allocators
    case .serveNames(let table): pass.names = table
    case .publish(let registers):
      pass.writes += registers.map {
        RegisterWrite(scope: $0.scope, path: $0.path, value: $0.value)
      }
    case .reportInForce(_, let slices): pass.notInForce = slices
    case .setLeaderCandidate, .reportFailure: break
    }
    return nil
  }

  mutating func snapshot(everything: Bool) -> PeerSnapshot {
    let names = changed.drain()
    let members = (heard.sorted() + (hasSibling ? ["a"] : [])).enumerated().map { number, cluster in
      PeerSnapshot.Member(
        id: NodeID(words: (UInt64(number), 0, 0, 0)), cluster: cluster,
        state: unknown.contains(cluster)
          ? .unknown : suspects.contains(cluster) ? .suspect : .alive,
        isHeard: !unknown.contains(cluster) && (hearsSibling || number < heard.count),
        roundTrip: roundTrips[cluster],
        hasAPIServer: !withoutAPIServer.contains(cluster))
    }
    return PeerSnapshot(
      registers: RegisterUpdate(everything ? .all : names, from: registers), version: version,
      standing: standing, doubt: doubt, members: members)
  }

  // MARK: Names

  /// Runs a pass, and returns the clusters whose endpoints the name of `shop/db` leads to.
  mutating func answers(to client: String = "127.0.0.1") throws -> [String] {
    let names = pass().names
    let found = try #require(names).addresses(client: client)
    let exports = controller.view.slices["blue"]?.exports ?? []
    return exports.filter { export in
      export.endpoints.contains { found.contains($0.address) }
    }.map(\.cluster).sorted()
  }
}

extension NamingTable {
  func reply(
    to name: String, type: UInt16 = RecordType.a, client: String = "127.0.0.1"
  ) throws -> DNSMessage {
    let name = try #require(DomainName(name))
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: type)], edns: nil)
    let address = try #require(IPAddress(client))
    return try DNSMessage(Resolver(self).answer(query.encoded(), from: address, over: .tcp))
  }

  /// Returns the addresses of `shop/db`.
  func addresses(client: String = "127.0.0.1") throws -> Set<IPAddress> {
    let records = try reply(to: "db.shop.svc.slice.local", client: client).answers
    return Set(
      records.compactMap { if case .address(let address) = $0.data { address } else { nil } })
  }
}
