internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Nodes
internal import Operator
internal import Slices
internal import Tunnel

/// A node of a Kubernetes cluster: Starling's agent with its feed, and kube-proxy.
///
/// The feed runs the `NodeComposer`, and the agent the `DocumentReader`.
final class SimulatedNode {
  /// The slice's packet rules in the kernel; `nil` if the node does not have the slice.
  private(set) var rules: LoadedRules?
  /// kube-proxy's rules.
  private(set) var services: [ProxiedService] = []
  /// The times in which the agent does nothing.
  private var stall = Instant.zero..<Instant.zero
  /// The time until which the feed's watch of NodeTables delivers nothing.
  private var tablesHeldUntil = Instant.zero
  /// The time since which no gateway has answered.
  var gatewayLoss: Instant?
  var findsKubeProxy = true
  /// True if exclusive diversions have no effect: a bug for the invariants to find.
  var ignoresExclusions = false

  private let network: ObjectID
  private let server: SimulatedAPIServer
  private let site: Site
  /// The longest time that the agent takes to apply a NodeNetwork.
  private let agentDelay: Duration
  private var objects = ClusterObjects()
  private var changed = Changes<ObjectID>.all
  private var composer: NodeComposer
  private var reader = DocumentReader()
  private let prober: SimulatedProber
  private var calls = SimulatedCallWatch()
  /// The slice in the document in force.
  private var part: SlicePart?
  private var withdrawn = WithdrawnChoices()
  private var answering: AnsweringBlocks?
  /// The agent's answer to the tunnels, and what it follows from.
  private var failover:
    (
      answering: AnsweringBlocks?, failing: Set<IPEndpoint>, plan: NodeFailover, rules: LoadedRules?
    )?
  /// Its plan, which outlasts a new document.
  private var lastFailover = NodeFailover()
  /// The feed's last document, and the one in force.
  private var written: NodeComposer.Composition?
  private var applied: NodeComposer.Composition?
  private lazy var agent = Worker(site) { [unowned self] in applyNetwork(then: $0) }
  private lazy var feed = Worker(site) { [unowned self] in acknowledge(then: $0) }
  private lazy var proxy = Worker(site) { [unowned self] in syncProxy(then: $0) }

  init(
    name: String, agentDelay: Duration, server: SimulatedAPIServer, site: Site,
    _ workloads: Workloads
  ) {
    prober = SimulatedProber(site, workloads)
    network = ObjectID(.nodeNetworks, ObjectKey(name: name))
    self.agentDelay = agentDelay
    self.server = server
    self.site = site
    composer = NodeComposer(.node(name))
    for type in Self.watched { objects[type] = ObjectStore() }
    prober.isPaused = { [unowned self] in stall.contains(self.site.now) }
    prober.onChange = { [unowned self] in feed.request() }
  }

  private static let watched: Set<ResourceType> = [
    .nodeNetworks, .nodeTables, .services, .namespaces,
  ]

  /// True while the agent has not applied the feed's last document.
  var isLagging: Bool { written?.bytes != applied?.bytes || !composer.awaited.isEmpty }

  /// The diversion of a ClusterIP. When its lease has run out, only the part after kube-proxy remains.
  func diversion(of address: IPAddress) -> LoadedRules.Diversion? {
    let isOrphaned =
      stall.contains(site.now) && site.now >= stall.lowerBound + DiversionLease.length
    var out = (failover?.rules ?? rules)?.diversions[address]
    if isOrphaned {
      out?.targets = []
      out?.local = []
    }
    return out
  }

  /// Returns true if a ClusterIP has an exclusive diversion.
  func excludes(_ address: IPAddress) -> Bool { rules?.diversions[address]?.isExclusive == true }

  /// Returns the addresses at which a new TCP connection of a Pod of the slice to a Service can arrive.
  func destinations(of service: ProxiedService) -> [IPAddress] {
    guard let address = service.clusterIP else { return service.backends }
    var chosen = service.backends
    if excludes(address) {
      if !ignoresExclusions {
        chosen = (failover?.rules ?? rules)?.diversions[address]?.targets ?? []
      }
    } else if let diversion = diversion(of: address) {
      let diverted = isStranded ? diversion.local : diversion.targets
      if !diverted.isEmpty, isStranded || diversion.permille == 1_000 { chosen = [] }
      chosen += diverted + (service.backends.isEmpty && !isStranded ? diversion.afterProxy : [])
    }
    return chosen.flatMap { fallback(for: $0, .tcp) ?? [$0] }
  }

  /// Lets the agent hear from the gateways which clusters answer.
  func hearGateways() {
    guard let part, !stall.contains(site.now) else { return }
    if withdrawn.expire(now: site.now) {
      calls.suspects.expect([withdrawn.added(to: part)])
      failover = nil
    }
    let ranges = site.tunnels.answering(from: site.name).flatMap(\.remoteBlocks)
    // Until the agent is stranded, it keeps what the gateways told it last (`GatewayProbes.answering`).
    if gatewayLoss == nil || isStranded { answering = AnsweringBlocks(ranges, in: part) }
    guard failover == nil || failover?.answering != answering || failover?.failing != calls.failing
    else { return }
    var slices = [withdrawn.added(to: part)]
    let plan = NodeFailover(
      &slices, answering: answering.map { [part.name: $0] } ?? [:], failing: calls.failing,
      attachments: [])
    failover = (answering, calls.failing, plan, LoadedRules(slices[0]))
    lastFailover = plan
  }

  /// Lets the agent see the TCP calls that have left the node, and probe.
  func watchCalls(to addresses: [IPAddress], answers: (IPAddress) -> Bool) {
    for address in addresses { calls.note(address, isAnswered: answers(address), now: site.now) }
    guard let part, !stall.contains(site.now) else { return }
    let (before, answering) = (calls.failing, failover?.answering.map { [part.name: $0] })
    calls.runRound(answering: answering ?? [:], now: site.now, answers: answers)
    if calls.failing != before { site.log("\(network.key) avoids \(calls.failing.sorted())") }
  }

  /// Returns the addresses that get a Service's connections in place of one that does not answer.
  func fallback(for address: IPAddress, _ transport: TransportProtocol) -> [IPAddress]? {
    failover?.plan.targets(for: .init(IPEndpoint(address, port: 80), transport))?.map(\.address)
  }

  /// True if the agent has noticed that no gateway answers.
  var isStranded: Bool {
    guard let gatewayLoss else { return false }
    let time = gatewayLoss + Self.strandingTime
    return site.now >= (stall.contains(time) ? stall.upperBound : time)
  }

  static let strandingTime: Duration = .milliseconds(
    (GatewayProbes.strandingLimit + 1) * GatewayProbes.intervalMilliseconds)

  func stallAgent(for length: Duration) {
    stall = (stall.contains(site.now) ? stall.lowerBound : site.now)..<site.now + length
  }

  func delayTables(for length: Duration) {
    tablesHeldUntil = max(tablesHeldUntil, site.now + length)
  }

  func service(_ name: String) -> ProxiedService? { services.first { $0.name == name } }

  func objectChanged(_ id: ObjectID) {
    if id.type == .nodeTables, site.now < tablesHeldUntil {
      return site.after(tablesHeldUntil - site.now) { [self] in objectChanged(id) }
    }
    if Self.watched.contains(id.type), id.type != .nodeNetworks || id == network {
      if let object = server[id] { objects.put(object, id.type) } else { objects.remove(id) }
      changed.formUnion(.only([id]))
      compose()
    }
    if id.type == .endpointSlices || id.type == .services { proxy.request() }
  }

  private func compose() {
    do {
      written = try composer.compose(objects, changed: changed.drain()) ?? written
    } catch {
      preconditionFailure("the feed of \(network.key) refuses what the peer wrote: \(error)")
    }
    if !isCurrent { agent.request() }
  }

  private var isCurrent: Bool {
    written?.bytes == applied?.bytes && written?.generation == applied?.generation
  }

  private func applyNetwork(then done: @escaping () -> Void) {
    guard let document = written, !isCurrent else { return done() }
    site.after(max(.zero, stall.upperBound - site.now) + site.delay(upTo: agentDelay)) { [self] in
      do {
        let slices = try reader.read(document.bytes).slices
        if let part {
          withdrawn.record(from: [part], to: slices, under: lastFailover, now: site.now)
        }
        part = slices.first
      } catch {
        preconditionFailure("the agent of \(network.key) refuses its document: \(error)")
      }
      (applied, rules, failover) = (document, part.map(LoadedRules.init), nil)
      prober.follow(rules)
      calls.suspects.expect(part.map { [withdrawn.added(to: $0)] } ?? [])
      site.log(
        "\(network.key) applies generation \(document.generation ?? 0): \(rules?.description ?? "no slice")"
      )
      site.onRulesChange()
      feed.request()
      // Meanwhile the feed may have gone back to the document before.
      if !isCurrent { agent.request() }
      done()
    }
  }

  /// Like `NodeAcknowledger`: it polls the agent every 100 ms, and pauses for 400 ms after a write.
  private func acknowledge(then done: @escaping () -> Void) {
    site.after(site.delay(upTo: .milliseconds(100))) { [self] in
      var acknowledgement = NodeAcknowledgement(generation: applied?.generation)
      acknowledgement.hasKubeProxy = findsKubeProxy
      acknowledgement.translation = findsKubeProxy ? .afterAgent : .unknown
      if !prober.results.outcomes.isEmpty { acknowledgement.probes = prober.results.json }
      server.patch(network, ["status": acknowledgement.patch])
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
      site.onRulesChange()
    }
    site.after(.seconds(1), done)
  }
}
