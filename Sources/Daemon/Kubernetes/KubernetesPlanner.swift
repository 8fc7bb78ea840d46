internal import Base
internal import Controller
internal import Identity
internal import Kubernetes
internal import Naming
internal import POSIX
internal import Peer
internal import Replication
internal import Slices

/// Plans a cluster's objects, names and publications beside the peer's loop, from what changed since
/// the pass before: a pass costs what the change touches.
actor KubernetesPlanner {
  /// What one pass goes by.
  struct Input: Sendable {
    var registers: RegisterMirror.Changes
    /// Paths that changed; `nil`: everything is new.
    var paths: [String]?
    var picture: PeerPicture
    /// `nil` before everything was listed once.
    var objects: ClusterObjects?
    /// Objects that changed; `nil`: all may have.
    var changed: Set<ObjectID>?
    /// The leader of this cluster.
    var holder: String
    var role: Role
    /// Addresses of load balancers' host names.
    var resolved: [String: [IPAddress]] = [:]
    var now: Now
  }

  /// Whose Events these are: of several peers one tells them.
  enum Role: Hashable, Sendable {
    /// The current statements are written.
    case acts
    /// The cluster has no leader yet, or this peer may not write now: statements wait.
    case waits
    case follows
  }

  /// What follows from the registers alone, as soon as it is known: names wait for no object.
  struct Publication: Sendable {
    var decision: Controller.Decision
    var view: ClustersetView
    var reachability: [String: Reachability]
    /// To be persisted before anything is published; `nil`: as they were.
    var allocators: [String: AddressAllocator]?
    var tunnels = GatewayOperator.Report()
    /// Slices that the gateways or a node cannot serve, with the reason.
    var failures: [String: String]
    /// To be looked up for the next pass.
    var hostNames: Set<String> = []
    /// Of the register that says which namespaces are labelled; `nil`: it is as it should be.
    var labelWrite: RegisterWrite?
    /// See `Controller.nextMilliseconds`.
    var nextSelection: UInt64?
  }

  private let consent: ExportReader.Consent
  /// Who reports, for Events.
  private let instance: String

  private var registers = RegisterMirror()
  private var controller: Controller
  private var services: ServicePlanner
  private var persisted: [String: AddressAllocator]
  /// Why services are not exported.
  private var refusals: [ServiceName: String] = [:]
  /// The slice that each namespace names in its label.
  private var labels: [String: String] = [:]
  private var mirrors: MirrorPlan
  private var operations: OperatorPlanner
  private var nodes: NodeNetworkPlanner
  private var gateways: GatewayOperator
  private var start = StartGuard()
  private var rollout = NodeRollout()
  /// Slices that a node does not serve, with the reason.
  private var unserved: [String: String] = [:]
  private var events = EventRecorder()
  /// Of gateways, the last time.
  private var told: Set<EventRecorder.Statement> = []
  /// By what they are of: to be recorded once this peer acts.
  private var untold: [String: Set<EventRecorder.Statement>] = [:]
  /// More of the view changed in the last first half than services.
  private var isViewChanged = true
  /// Changes went by while the objects were not known: before this pass, or before the next.
  private var hadMissed = true
  private var hasMissed = true

  init(
    _ configuration: OperatorPlanner.Configuration, gateways: GatewayOperator,
    consent: ExportReader.Consent, instance: String, controller: Controller
  ) {
    self.gateways = gateways
    self.controller = controller
    operations = OperatorPlanner(configuration)
    nodes = NodeNetworkPlanner(
      cluster: configuration.cluster, namespace: configuration.namespace)
    mirrors = MirrorPlan(configuration)
    self.instance = instance
    self.consent = consent
    persisted = controller.allocators
    services = ServicePlanner(
      .init(cluster: configuration.cluster, consent: consent, home: configuration.namespace))
  }

  /// First half of a pass: the view, what others should know, and names.
  func publish(_ input: Input) -> Publication {
    registers.apply(input.registers)
    if let objects = input.objects,
      hasMissed || input.changed?.contains(where: ClusterNetworks.depend) ?? true
    {
      controller.networks = ClusterNetworks.local(objects)
    }
    let change = controller.follow(input.paths, from: registers)
    if let objects = input.objects {
      let isWhole = input.changed == nil || hasMissed
      gateways.observe(
        objects, view, changed: isWhole ? nil : input.changed,
        isViewChanged: change?.slices.isEmpty != true, now: input.now)
      if isWhole
        || input.changed?.contains(where: { [.nodes, .nodeNetworks].contains($0.type) }) == true
      {
        unserved = NodeAcknowledgement.unserved(in: objects)
      }
    }
    let tunnels = gateways.report(view, now: input.now)
    controller.isConfirmed = input.picture.isConfirmed
    controller.reach(
      heard: input.picture.heard, tunnels: tunnels.reachable, roundTrips: input.picture.roundTrips,
      now: input.now.wallMilliseconds)
    let decision = controller.reconcile(
      local(input, change), from: registers, now: input.now.wallMilliseconds)
    hadMissed = hasMissed
    hasMissed = input.objects == nil
    refusals = Dictionary(
      decision.refusals.map { ($0.service, $0.reason) }, uniquingKeysWith: { a, _ in a })
    mirrors.isStale = mirrors.isStale || change != ViewChange()
    isViewChanged = change?.slices.isEmpty != true
    defer { persisted = controller.allocators }
    return Publication(
      decision: decision, view: view, reachability: controller.reachability,
      allocators: controller.allocators == persisted ? nil : controller.allocators,
      tunnels: tunnels, failures: tunnels.failures.merging(unserved) { first, _ in first },
      hostNames: gateways.hostNames,
      labelWrite: input.objects.flatMap { labelWrite($0, input.changed) },
      nextSelection: controller.nextMilliseconds)
  }

  /// Lets the other clusters know which namespaces take part here.
  private func labelWrite(
    _ objects: ClusterObjects, _ changed: Set<ObjectID>?
  ) -> RegisterWrite? {
    guard objects.isComplete(.namespaces) else { return nil }
    if hadMissed || changed?.contains(where: { $0.type == .namespaces }) ?? true {
      labels = objects.all(.namespaces).reduce(into: [:]) { labels, namespace in
        if !namespace.isTerminating { labels[namespace.name] = namespace.labels[ObjectNames.slice] }
      }
    }
    let path = SlicePath.clusterNamespaces(cluster).text
    let value = consent == .all ? nil : NamespaceLabels(labels)?.value
    return registers.value(path) == value ? nil : RegisterWrite(path: path, value: value)
  }

  /// What the cluster's objects say.
  private func local(_ input: Input, _ change: ViewChange?) -> LocalCluster {
    var local = LocalCluster()
    local.clients = .all
    if let objects = input.objects {
      adopt(served: objects)
      let isWhole = input.paths == nil || hasMissed
      services.observe(
        isWhole ? nil : input.changed, in: objects, view, isWhole ? nil : change,
        reachability: controller.reachability)
      let exports = services.readExports(objects, view)
      local.services = exports.services
      local.compared = exports.only
      local.isComplete = exports.mayWithdraw
      local.readdressed = services.relocated.union(services.readdressed)
      if let known = gateways.known(objects, resolved: input.resolved) {
        (local.gateways, local.replicas) = (known.gateways, known.replicas)
      }
    }
    local.serviceAddresses = services.addresses
    local.reached = services.localEndpoints
    return local
  }

  /// The second half: requests that make the cluster's objects what they should be.
  ///
  /// What the second half comes to.
  struct Work: Sendable {
    var actions: [ObjectDiffer.Action] = []
    /// Requests to be sent once, without a retry.
    var events: [APIRequest] = []
    /// When there is something to do without any change, milliseconds since 1970.
    var nextMilliseconds: UInt64?
    /// Gateways need the CA of another peer of this cluster.
    var lacksAuthority = false
    /// Slices some of whose objects are not what they should be.
    var unsettled: Set<String> = []
    /// Nodes or gateways go by an earlier state, perhaps for a slice or a cluster that is gone.
    var isDataPathLagging = false
    /// The state may lack what these objects show.
    var isHeldBack = false
  }

  func objects(_ input: Input, intake: [DesiredObject]) -> Work {
    guard let objects = input.objects else { return Work() }
    let imports = services.plan(
      objects, view, refusals: refusals, now: input.now.wallMilliseconds)
    // Few, and other clusters cannot make more of them: they come first.
    var actions: [ObjectDiffer.Action] = []
    let facts = MirrorPlanner.PeerFacts.all(
      input.picture, view: view, cluster: cluster, holder: input.holder)
    actions += mirrors.actions(
      facts, view, cluster: cluster, objects, input.changed, now: input.now.wallMilliseconds)
    actions += ObjectDiffer.actions(
      intake.filter { objects.isServed($0.id.type) }, observed: objects, managed: [])
    actions += operations.plan(
      view, objects, changed: input.changed, isViewChanged: isViewChanged, services: services)
    var dataPath = nodes.plan(
      view, objects, changed: hadMissed ? nil : input.changed, isViewChanged: isViewChanged,
      services: services, allocators: &controller.allocators)
    rollout.update(objects, isViewChanged: isViewChanged, isWritten: dataPath.isEmpty)
    // Only the leader makes keys and certificates.
    if input.role == .acts { dataPath += gateways.actions(view, objects, now: input.now) }
    actions += dataPath + imports
    // No change waits for the imports of a flood.
    let unsettled = actions.compactMap {
      $0.isThrottled ? nil : services.namespaces[$0.id.key.namespace]
    }
    let isLagging = !dataPath.isEmpty || !rollout.lagging.isEmpty || gateways.isLagging(objects)
    let allowed = start.allowed(actions, isConfirmed: input.picture.isConfirmed)
    return Work(
      actions: allowed, events: tell(input),
      nextMilliseconds: gateways.nextMilliseconds, lacksAuthority: gateways.lacksAuthority,
      unsettled: Set(unsettled), isDataPathLagging: isLagging,
      isHeldBack: allowed.count < actions.count)
  }

  /// Names by what was imported before the state was lost.
  func remembered(_ objects: ClusterObjects) -> NamingTable {
    adopt(served: objects)
    let remembered = RememberedServices(objects, imports: services.configuration.imports)
    return NamingTable(remembered, controller.configuration)
  }

  /// Services of this cluster that ask for an export and do not get it, ascending.
  var exportRefusals: [ServiceExportReconciler.Refusal] { services.refusals }

  var callers: Callers { nodes.callers }

  /// CAs of the cluster's other peers.
  func learn(_ authorities: [ClusterCA]) { gateways.learn(authorities) }

  /// That something was put back as it should be.
  func reverted(_ id: ObjectID) -> APIRequest? {
    let object = KubernetesObject(id.type, id.key)
    return events.record(
      once: EventRecorder.Statement(
        object, id.type, isWarning: true, reason: "DriftReverted",
        note: "another client changed it; restored to the state that the slice defines"),
      instance: instance, now: SystemClock.now)
  }

  private func tell(_ input: Input) -> [APIRequest] {
    for (service, statements) in services.statements { untold["\(service)"] = statements }
    if let statements = operations.statements { untold["operator"] = statements }
    if let objects = input.objects {
      let statements = gateways.statements(objects)
      if statements != told { untold["gateways"] = statements }
      told = statements
    }
    untold["nodes"] = nodes.statements
    guard input.role != .waits else { return [] }
    defer { untold = [:] }
    let requests = untold.sorted { $0.key < $1.key }.flatMap { subject, statements in
      events.record(statements, of: subject, instance: instance, now: input.now)
    }
    // Followers know them from reports.
    return input.role == .acts ? requests : []
  }

  // MARK: Parts of a pass

  private var view: ClustersetView { controller.view }
  private var cluster: String { controller.configuration.cluster }

  /// The MCS types in the version that is served, the newer one first.
  private func adopt(served objects: ClusterObjects) {
    let old = MCS.versions[1]
    let isOld =
      !objects.isServed(.serviceExports)
      && objects[ResourceType.serviceExports.version(old)] != nil
      && objects.isServed(ResourceType.serviceExports.version(old))
    let exports = isOld ? ResourceType.serviceExports.version(old) : .serviceExports
    guard exports != services.configuration.exports else { return }
    var configuration = services.configuration
    configuration.exports = exports
    configuration.imports =
      isOld ? ResourceType.serviceImports.version(old) : .serviceImports
    services = ServicePlanner(configuration)
  }
}

/// The mirrors, planned again when what they show has changed, or they themselves.
private struct MirrorPlan {
  var isStale = true
  private var facts: [MirrorPlanner.PeerFacts] = []
  private var kept: [ObjectDiffer.Action] = []
  private let configuration: OperatorPlanner.Configuration

  init(_ configuration: OperatorPlanner.Configuration) { self.configuration = configuration }

  mutating func actions(
    _ facts: [MirrorPlanner.PeerFacts], _ view: ClustersetView, cluster: String,
    _ objects: ClusterObjects, _ changed: Set<ObjectID>?, now milliseconds: UInt64
  ) -> [ObjectDiffer.Action] {
    let isTouched =
      changed.map { $0.contains { MirrorPlanner.managed.contains($0.type) } } ?? true
    guard isStale || isTouched || facts != self.facts else { return kept }
    isStale = false
    self.facts = facts
    let desired =
      MirrorPlanner.desired(
        view, peers: facts, cluster: cluster, objects, now: milliseconds)
      + ClusterProfiles.desired(view, peers: facts, configuration, objects, now: milliseconds)
    kept = ObjectDiffer.actions(
      desired.filter { objects.isServed($0.id.type) }, observed: objects,
      managed: MirrorPlanner.managed)
    return kept
  }
}
