internal import Base
internal import Kubernetes
internal import Operator

/// A node of a Kubernetes cluster: Starling's agent with its feed, and kube-proxy.
final class SimulatedNode {
  /// The slice's packet rules in the kernel; `nil` if the node does not have the slice.
  private(set) var rules: LoadedRules?
  /// kube-proxy's rules.
  private(set) var services: [ProxiedService] = []
  /// The agent applies nothing before this time.
  var stalledUntil = Instant.zero
  /// True while the agent has not acknowledged the generation of its NodeNetwork.
  private(set) var isLagging = false

  private let network: ObjectID
  private let server: SimulatedAPIServer
  private let site: Site
  /// The longest time that the agent takes to apply a NodeNetwork.
  private let agentDelay: Duration
  private var applied: Int64 = 0
  private lazy var agent = Worker(site) { [unowned self] in applyNetwork(then: $0) }
  private lazy var feed = Worker(site) { [unowned self] in acknowledge(then: $0) }
  private lazy var proxy = Worker(site) { [unowned self] in syncProxy(then: $0) }

  init(name: String, agentDelay: Duration, server: SimulatedAPIServer, site: Site) {
    network = ObjectID(.nodeNetworks, ObjectKey(name: name))
    self.agentDelay = agentDelay
    self.server = server
    self.site = site
  }

  func service(_ name: String) -> ProxiedService? { services.first { $0.name == name } }

  func objectChanged(_ id: ObjectID) {
    if id == network, let object = server[id] {
      isLagging = NodeAcknowledgement(object).generation != object.generation
      if object.generation != applied { agent.request() }
    }
    if id.type == .endpointSlices || id.type == .services { proxy.request() }
  }

  private func applyNetwork(then done: @escaping () -> Void) {
    guard let object = server[network], object.generation != applied else { return done() }
    let stall = max(.zero, stalledUntil - site.now)
    site.after(stall + site.delay(upTo: agentDelay)) { [self] in
      rules = object.spec["slices"]?.array?.first.map(LoadedRules.init)
      applied = object.generation
      site.log("\(network.key) applies generation \(applied): \(rules?.description ?? "no slice")")
      feed.request()
      done()
    }
  }

  /// Like `NodeAcknowledger`: it polls the agent every 100 ms, and pauses for 400 ms after a write.
  private func acknowledge(then done: @escaping () -> Void) {
    site.after(site.delay(upTo: .milliseconds(100))) { [self] in
      server.patch(network, ["status": NodeAcknowledgement(generation: applied).patch])
      site.after(.milliseconds(400), done)
    }
  }

  /// kube-proxy syncs at the first change, and then waits for `minSyncPeriod`, 1 s.
  /// Source: "Virtual IPs and Service Proxies" in the Kubernetes documentation.
  private func syncProxy(then done: @escaping () -> Void) {
    let next = [TrafficPlan.namespace, OperatorProcess.namespace].flatMap {
      ProxiedService.all(in: $0, of: server)
    }
    site.after(site.delay(upTo: .milliseconds(300))) { [self] in
      guard exchange(&services, with: next) != next else { return }
      site.log("kube-proxy of \(network.key): \(next)")
    }
    site.after(.seconds(1), done)
  }
}
