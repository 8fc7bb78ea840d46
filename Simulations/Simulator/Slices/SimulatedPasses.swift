internal import Base
internal import Controller
internal import Membership
internal import Naming
internal import Peer
internal import Replication
internal import Slices

/// Carries out the controller's effects that differ between platforms, like the daemon's `PassExecutor`. Each method
/// returns inputs for the controller. A platform that takes time passes its answer to `SimulatedPasses.handle` later.
protocol SimulatedPlatform: AnyObject {
  func prepare() -> [Controller.Input]
  func observe(_ observation: Observation) -> [Controller.Input]
  func configure(_ plan: ClusterPlan) -> [Controller.Input]
  func recall() -> [Controller.Input]
  func setLeaderCandidate(_ isCandidate: Bool)
}

extension SimulatedPlatform {
  func prepare() -> [Controller.Input] { [] }
  func recall() -> [Controller.Input] { [.recalled(nil)] }
  func setLeaderCandidate(_ isCandidate: Bool) {}
}

/// Runs the `Controller` of one peer process, like the daemon's `PassRunner`. A restart makes a new instance.
final class SimulatedPasses {
  let process: SimulatedProcess
  private(set) var controller: Controller
  /// The name server's table.
  private(set) var names: NamingTable?
  /// Called for each effect before it is carried out, so that invariants can examine it.
  var inspect: (Controller.Effect) -> Void = { _ in }
  /// Replaces registers before they are published, for a member that lies.
  var forge: (LocalRegister) -> LocalRegister = { $0 }
  /// Clusters that the controller takes for unheard whatever they send: a bug for the invariants to find.
  var ignored: Set<String> = []
  private unowned let platform: any SimulatedPlatform
  /// The registers that changed since the last snapshot.
  private var registers = Changes<RegisterName>.nothing
  private var news = PendingNews()
  private let timer: SimulatedTimer

  init(_ process: SimulatedProcess, platform: any SimulatedPlatform) {
    self.process = process
    self.platform = platform
    timer = SimulatedTimer(process)
    let machine = process.machine
    controller = Controller(
      .init(cluster: machine.configuration.cluster, zones: machine.configuration.genesis.zones),
      allocators: machine.disk.allocators)
  }

  /// Starts a pass if the peer's effects are of a kind that wakes the daemon's runner.
  func peerHandled(_ effects: [Peer.Effect]) {
    for effect in effects {
      switch effect {
      case .registersChanged(let names):
        registers.formUnion(.only(Set(names)))
        wake()
      case .peersChanged, .event(.caughtUp), .event(.doubtChanged): wake()
      case .event(.membership(.state)): wake(for: .liveness)
      default: break
      }
    }
  }

  /// Informs the controller that something changed.
  func wake(for kind: PendingNews.Kind = .change) {
    news.add(kind)
    schedule(at: process.now.instant)
  }

  /// Passes an input to the controller, and then the answers to its effects.
  func handle(_ input: Controller.Input) {
    var inputs = [input]
    while !inputs.isEmpty {
      var effects: [Controller.Effect] = []
      controller.handle(inputs.removeFirst(), now: process.now, effects: &effects)
      for effect in effects { inputs += perform(effect) }
    }
    schedule(at: controller.nextDeadline)
  }

  private func schedule(at deadline: Instant) {
    timer.fire(by: deadline) { [weak self] in
      guard let self else { return }
      handle(news.takeInput())
    }
  }

  private func perform(_ effect: Controller.Effect) -> [Controller.Input] {
    inspect(effect)
    switch effect {
    case .read(let everything): return platform.prepare() + snapshot(everything: everything)
    case .observe(let observation): return platform.observe(observation)
    case .configure(let plan): return platform.configure(plan)
    case .recall: return platform.recall()
    case .setLeaderCandidate(let isCandidate): platform.setLeaderCandidate(isCandidate)
    case .persist(let allocators):
      if !process.machine.disk.isFull { process.machine.disk.allocators = allocators }
    case .serveNames(let table): names = table
    case .publish(let registers): process.informPeer(.publish(registers.map(forge)))
    case .reportFailure(let slice, let reason):
      process.informPeer(.reconciled(slice: slice, complaint: reason))
    case .reportInForce(let version, let slices):
      process.informPeer(.enforced(version, except: slices))
    }
    return []
  }

  private func snapshot(everything: Bool) -> [Controller.Input] {
    let (changed, now) = (registers.drain(), process.now.instant)
    let snapshot = process.machine.process?.look {
      PeerSnapshot($0, changed: everything ? .all : changed, now: now)
    }
    guard var snapshot else { return [] }
    for index in snapshot.members.indices where ignored.contains(snapshot.members[index].cluster) {
      snapshot.members[index].isHeard = false
    }
    return [.snapshot(snapshot)]
  }
}

extension NamingTable {
  /// Returns the name server's reply to a query for the IPv4 addresses of a service.
  func reply(for service: ServiceName, client: IPAddress = IPAddress(v4: 0x7f00_0001))
    -> DNSMessage?
  {
    guard let name = DomainName("\(service.name).\(service.namespace).svc.slice.local") else {
      return nil
    }
    let query = DNSMessage(id: 1, questions: [.init(name: name, type: RecordType.a)], edns: nil)
    return try? DNSMessage(Resolver(self).answer(query.encoded(), from: client, over: .tcp))
  }
}

extension DNSMessage {
  var addresses: [IPAddress] {
    answers.compactMap { if case .address(let address) = $0.data { address } else { nil } }
  }
}
