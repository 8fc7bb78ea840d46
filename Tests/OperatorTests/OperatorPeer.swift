import Base
import Controller
import Kubernetes
import Naming
import Operator
import Peer
import Replication
import Slices
import Testing
import Tunnel

/// The `Controller` and the `Operator` of one peer, connected as the daemon connects them.
struct OperatorPeer {
  /// The effects of one pass.
  struct Pass {
    var local = LocalCluster()
    var report = DataPathReport()
    var actions: [ObjectDiffer.Action] = []
    var writes: [RegisterWrite] = []
    var names: NamingTable?
    var events: [JSON] = []
    var watched: Set<ResourceType> = []
    var unwatched: Set<ResourceType> = []
    /// The replicas for which a key is requested.
    var keys: [Int] = []
    var certificates: [CertificateRequest] = []
    /// The exceptions of the report of changes in force; `nil` if nothing was reported.
    var notInForce: Set<String>?
  }

  static let namespace = "sys"

  private(set) var core: Operator
  private(set) var controller: Controller
  /// The value of the last `.persist` effect.
  private(set) var allocators: [String: AddressAllocator]
  var leadership = Operator.Leadership(holder: "this", isLeader: true, mayWrite: true)
  var standing = PeerSnapshot.Standing.confirmed
  var doubt: Doubt?
  var heard = ["a", "b"]
  var changedObjects = Changes<ObjectID>.all
  var changedRegisters = Changes<RegisterName>.all

  init(
    _ cluster: String, gateways: Int = 0, codec: GatewayCodec = .none,
    allocators: [String: AddressAllocator] = [:], usesGatewayPath: Bool = false,
    fillsNodeCopies: Bool = false, checksPlans: Bool = true
  ) {
    self.allocators = allocators
    controller = Controller(.init(cluster: cluster, zones: ["slice.local"]), allocators: allocators)
    var configuration = Operator.Configuration(
      cluster: .init(cluster: cluster, clusterSet: "set", namespace: Self.namespace),
      gateways: .init(
        replicas: gateways, workloads: .init(namespace: Self.namespace),
        tunnels: .init(cluster: cluster, clusterSet: Digest(words: (1, 2, 3, 4))),
        listen: IPEndpoint(IPAddress(v4: 0), port: 7900)), consent: .all, node: Self.node(0))
    configuration.dataPath = usesGatewayPath ? .gateways : .nodes
    configuration.fillsNodeCopies = fillsNodeCopies
    configuration.checksPlans = checksPlans
    core = Operator(configuration, codec: codec)
  }

  private static func node(_ number: Int) -> NodeID {
    NodeID(words: (UInt64(number), 0, 0, 0))
  }

  /// Passes the result of an effect to the operator.
  mutating func answer(_ input: Operator.Input, now: Now) {
    var effects: [Operator.Effect] = []
    core.handle(input, now: now, effects: &effects)
  }

  /// Reports a change and runs one pass. The rest after the previous pass has to be over.
  mutating func pass(_ objects: ClusterObjects, _ registers: RegisterTable, now: Now) -> Pass {
    var pass = Pass()
    var inputs: [Controller.Input] = [.changed]
    while !inputs.isEmpty {
      var effects: [Controller.Effect] = []
      controller.handle(inputs.removeFirst(), now: now, effects: &effects)
      for effect in effects {
        switch effect {
        case .read(let everything):
          inputs += handle(.objects(objects, changed: changedObjects.drain()), now, &pass)
          inputs += handle(.leadership(leadership), now, &pass)
          inputs.append(.snapshot(snapshot(registers, everything: everything)))
        case .observe(let observation): inputs += handle(.observe(observation), now, &pass)
        case .configure(let plan): inputs += handle(.configure(plan), now, &pass)
        case .recall: inputs += handle(.recall, now, &pass)
        case .persist(let current): allocators = current
        case .serveNames(let table): pass.names = table
        case .publish(let registers):
          pass.writes += registers.map { .init(scope: $0.scope, path: $0.path, value: $0.value) }
        case .reportInForce(_, let slices): pass.notInForce = slices
        case .setLeaderCandidate, .reportFailure: break
        }
      }
    }
    return pass
  }

  private mutating func snapshot(_ registers: RegisterTable, everything: Bool) -> PeerSnapshot {
    let changed = changedRegisters.drain()
    return PeerSnapshot(
      registers: RegisterUpdate(everything ? .all : changed, from: registers), standing: standing,
      doubt: doubt, members: heard.enumerated().map { .init(id: Self.node($0), cluster: $1) })
  }

  private mutating func handle(_ input: Operator.Input, _ now: Now, _ pass: inout Pass)
    -> [Controller.Input]
  {
    var effects: [Operator.Effect] = []
    core.handle(input, now: now, effects: &effects)
    #expect(core.outdatedPlans == [])
    var answers: [Controller.Input] = []
    for effect in effects {
      switch effect {
      case .inform(let answer):
        if case .observed(let local) = answer { pass.local = local }
        if case .configured(let report) = answer { pass.report = report }
        answers.append(answer)
      case .write(let actions): pass.actions = actions
      case .watch(let configurations): pass.watched.formUnion(configurations.map(\.type))
      case .unwatch(let types): pass.unwatched.formUnion(types)
      case .recordEvents(let requests):
        pass.events += requests.compactMap { $0.body.flatMap { try? JSON(parsing: $0) } }
      case .createGatewayKey(let replica): pass.keys.append(replica)
      case .issueCertificate(let request): pass.certificates.append(request)
      default: break
      }
    }
    return answers
  }
}

extension GatewayCodec {
  /// The codec of an operator that runs no gateways.
  static let none = GatewayCodec(
    decode: { _ in nil }, encode: { _ in nil }, digest: { _ in "" }, publicKey: { _ in nil },
    inspect: { _, _, _ in nil })
}
