import Base
import Glibc
import NodeHost
import NodeObjects
import Nodes
internal import POSIX
import Slices

/// The agent of one node: one thread, level-triggered. Every change (the document, Pods, gateways
/// that answer or stop to, another program's change in the kernel) makes one more pass.
struct NodeAgent: ~Copyable {
  private let options: NodeOptions
  private let records: AttachmentFolder
  private var kernel: NodeKernel?
  private var kernelCheck: KernelCheck
  private var plugin: PluginKeeper
  private var gro: GROKeeper
  private var document: NodeDocument?
  private var reader = DocumentReader()
  private var withdrawn = WithdrawnChoices()
  private var documentStamp: FileStamp?
  private var documentDigest = ""
  /// Of the document that is in force.
  private var digestInForce = ""
  /// Of the document's folder.
  private var watch: FolderWatch?
  private var recordStamp: FileStamp?
  private var senses: NodeSenses
  private var connections: NodeConnections
  /// The last plan without an obstacle, and what it follows from.
  private var planned: (inputs: Inputs, plan: NodePlan)?
  private var mtu: [String: Int] = [:]
  /// Slices that cannot be served here, and why.
  private var unserved: [String: String] = [:]
  private var isDirty = true
  private var ticks = 0
  /// The reason why the document is not in force.
  private var refusal = ""
  private var lastProblem = ""
  private var firewallProblem = ""
  private var hasProxyRules = KubeProxy.isPresent ?? false
  private var mayBeBypassed = KubeProxy.mayBeBypassed
  private let prober = TranslationProber()
  private let pods: PodWatch
  /// The last failures of the steps without which slices still work, keyed by their consequence.
  private var shortcomings: [String: String] = [:]
  private var conflict = ""
  private var accessCounts: JSON?
  /// What the file beside the document says.
  private var reported: NodeStatus?

  private struct Inputs: Equatable {
    var digest: String
    var withdrawn: WithdrawnChoices
    var surroundings: NodeKernel.Surroundings
    var missingIPv6: String?
    var ways: NodeSenses.Ways
    var attachments: [Attachment]
    var ended: Set<IPAddress>
  }

  /// Passes come at least this often: what others changed is put back.
  static let ticksPerCheck = 16
  /// Every ten minutes a check lists everything, for changes that the kernel does not announce.
  static let ticksPerListing = 125 * ticksPerCheck
  /// A record whose link does not exist belongs to a Pod that is gone, unless it is just being made.
  static let graceSeconds = 120

  init(_ options: NodeOptions) {
    self.options = options
    records = AttachmentFolder(options.stateFolder)
    kernelCheck = KernelCheck(options)
    plugin = PluginKeeper(options)
    gro = GROKeeper(options)
    pods = PodWatch(stateFolder: options.stateFolder)
    senses = NodeSenses(document: options.document)
    connections = NodeConnections(document: options.document)
  }

  mutating func run() throws {
    let listener = try AgentListener.listening(on: options.socket)
    let folder = options.document.split(separator: "/").dropLast().reduce("") { "\($0)/\($1)" }
    watch = try? FolderWatch(folder)
    while true {
      readDocument()
      lookAtRecords()
      try tick(listener)
      followPods()
      if let target = options.probedAddress, document?.role == .node, lastProblem.isEmpty {
        prober.run(to: target, from: pods.namespaces)
      }
      ticks += 1
      if ticks % Self.ticksPerListing == 0 { kernel?.distrust() }
      let isCheck = ticks % Self.ticksPerCheck == 0
      if isCheck {
        countAccess()
        if document?.role == .node {
          firewallProblem = (try? kernel?.firewallProblem()) ?? ""
          (hasProxyRules, mayBeBypassed) = (
            KubeProxy.isPresent ?? hasProxyRules, KubeProxy.mayBeBypassed
          )
        }
      }
      if withdrawn.expire(now: SystemClock.instant) { isDirty = true }
      if isDirty || isCheck { pass(isCheck: isCheck) }
      // After the pass, which has seen the clusters that answer again.
      if let kernel { connections.list(in: kernel) }
      connections.report()
      report()
    }
  }

  /// Says in the file beside the document how the agent fares, when that changes, and that it is there.
  private mutating func report(onlyNews: Bool = false) {
    let path = NodeStatus.path(forDocument: options.document)
    let problems = [refusal, lastProblem, plugin.problem, conflict, firewallProblem]
    var status = NodeStatus(
      problem: problems.first { !$0.isEmpty } ?? "",
      unserved: unserved, document: digestInForce, access: accessCounts)
    senses.describe(in: &status)
    status.groDevices = gro.wasted
    status.countingProblem = connections.problem
    let sees = prober.probe.seesClusterIPs
    status.hasKubeProxy = hasProxyRules && sees ?? !mayBeBypassed
    status.translation =
      sees.map { $0 ? .afterAgent : hasProxyRules ? .beforeAgent : .withoutKubeProxy } ?? .unknown
    status.reusedAddresses = pods.addresses.reused
    let isNew = status != reported
    guard isNew || (!onlyNews && ticks % Self.ticksPerCheck == 0) else { return }
    do {
      if isNew {
        try replace(path, with: status.json.bytes)
      } else {
        try Files.touch(path)
      }
      reported = status
    } catch {
      if reported != nil { say("\(error)") }
      reported = nil
    }
  }

  private mutating func countAccess() {
    guard var counts = try? kernel?.accessCounts() else { return }
    var names: [IPAddress: IPAddress] = [:]
    for link in (try? records.all()) ?? [] {
      names[link.address] =
        document?.slices.first { $0.name == link.slice }?.access?.pods[
          "\(link.namespace)/\(link.pod)"]
    }
    counts.renameSources(names)
    accessCounts = counts.json
  }

  private func say(_ text: String) {
    Files.complain(text, as: "starling-node")
  }

  private mutating func readDocument() {
    let stamp = FileStamp(options.document)
    guard stamp != documentStamp else { return }
    documentStamp = stamp
    do {
      let bytes = try Files.read(options.document).bytes
      let next = try reader.read(bytes)
      if let old = document?.slices, let failover = planned?.plan.failover {
        withdrawn.record(from: old, to: next.slices, under: failover, now: SystemClock.instant)
      }
      let hasNewPods = document.map(next.hasOtherPods(than:)) ?? true
      document = next
      followPods(hasNewPods: hasNewPods)
      documentDigest = NodeStatus.digest(ofDocument: bytes)
      refusal = ""
      if kernel?.role != next.role { kernel = NodeKernel(role: next.role, options: options) }
      isDirty = true
    } catch {
      refusal = "\(options.document): \(error); keeping the current network"
      say(refusal)
    }
  }

  private mutating func followPods(hasNewPods: Bool = false) {
    guard let document, document.role == .node else { return }
    let before = pods.addresses.ended
    let result = Result { [pods] in try pods.update(document, hasNewPods: hasNewPods) }
    note("a Pod may get the rights of its address's last owner while no peer runs", result)
    if pods.addresses.ended != before { isDirty = true }
  }

  private mutating func lookAtRecords() {
    let stamp = FileStamp(records.path)
    if stamp != recordStamp { isDirty = true }
    recordStamp = stamp
  }

  // MARK: Probes and callers

  /// Sends a round of probes, then answers callers until it is time for the next.
  private mutating func tick(_ listener: borrowing AgentListener) throws {
    if let kernel {
      senses.beginRound(in: kernel)
      note("only the peers can avoid a dead endpoint", Result { try senses.watchCalls(in: kernel) })
      if reported != nil { report(onlyNews: true) }
    }
    let end = Self.milliseconds + GatewayProbes.intervalMilliseconds
    while true {
      let left = end - Self.milliseconds
      guard left > 0 else { break }
      var files = [listener.number, watch?.number ?? -1].map {
        pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
      }
      guard poll(&files, nfds_t(files.count), Int32(left)) > 0 else { continue }
      if files[0].revents != 0 { listener.serve { answer($0) } }
      if files[1].revents != 0 {
        watch?.drain()
        readDocument()
        if isDirty {
          pass()
          report()
        }
      }
    }
    let before = senses.ways
    senses.endRound()
    let now = senses.ways
    if now != before { isDirty = true }
    if now.dead != before.dead {
      say("gateways that do not answer: \(now.dead.values.flatMap { $0 }.sorted())")
    }
    if now.failing != before.failing {
      let some = Array(now.failing.sorted().prefix(16))
      say("avoiding \(now.failing.count) remote endpoints that do not answer: \(some)")
    }
    if now.stranded != before.stranded {
      say("slices that divert nothing, because no gateway answers: \(now.stranded.sorted())")
    }
  }

  private func replace(_ path: String, with bytes: [UInt8]) throws(SystemError) {
    try Files.replace(path, with: bytes, isOnlyWriter: true)
  }

  private static var milliseconds: Int { Int(SystemClock.instant.nanoseconds / 1_000_000) }

  /// Decides, writes the decision down, and lets the Pod's packets pass, in that order.
  private mutating func answer(_ request: AgentRequest) -> AgentAnswer {
    readDocument()
    guard let document else { return .later("the agent has no document yet") }
    guard
      let slice = document.slices.first(where: {
        $0.overlay == .pod && $0.namespaces.contains(request.namespace)
      })
    else { return .pass("the namespace is not in a slice with overlay pod") }
    let pod = "\(request.namespace)/\(request.pod)"
    if slice.optedOut.contains(pod) { return .pass("the Pod opted out") }
    if let why = unserved[slice.name] { return .later("\(slice.name) is not served here: \(why)") }
    do {
      let known = try records.all()
      if let old = known.first(where: { $0.id == request.id }), old.slice == slice.name,
        old.cidr == slice.cidr
      {
        return .attach(old)
      }
      guard !known.contains(where: { $0.id.device == request.id.device && $0.id != request.id })
      else { return .later("another link has the name \(request.id.device)") }
      guard let chunk = slice.chunk,
        let address = AddressChunk.address(
          in: chunk, for: pod, used: Set(known.map(\.address)).union([slice.nodeAddress]))
      else { return .later("this node has no free address in \(slice.name)") }
      let attachment = Attachment(
        id: request.id, network: request.network, namespace: request.namespace, pod: request.pod,
        slice: slice.name, address: address, cidr: slice.cidr,
        mtu: mtu[slice.name] ?? slice.tunnelMTU)
      try records.write(attachment)
      pass()
      return .attach(attachment)
    } catch {
      return .later("\(error)")
    }
  }

  // MARK: A pass

  private mutating func pass(isCheck: Bool = false) {
    guard var document, var kernel = kernel.take() else { return }
    document.slices = document.slices.map(withdrawn.added)
    isDirty = false
    do {
      try apply(document, &kernel, isCheck: isCheck)
      lastProblem = ""
      digestInForce = documentDigest
    } catch {
      let problem = document.role == .node ? kernelCheck.explain("\(error)") : "\(error)"
      if problem != lastProblem { say(problem) }
      // The kernel may differ from what is known of it. After a second failure, the next check tries again.
      kernel.distrust()
      isDirty = lastProblem.isEmpty
      lastProblem = problem
    }
    self.kernel = kernel
  }

  /// The guards begin first and go last, so whatever fails in between, no packet for a slice leaves the node.
  private mutating func apply(_ document: NodeDocument, _ kernel: inout NodeKernel, isCheck: Bool)
    throws
  {
    let attachments = try records.all()
    let found = try kernel.look()
    let inputs = Inputs(
      digest: documentDigest, withdrawn: withdrawn, surroundings: found,
      missingIPv6: kernel.missingIPv6,
      ways: senses.ways, attachments: attachments, ended: pods.addresses.ended)
    let probed = document.role == .node ? options.probedAddress : nil
    func makePlan(_ obstacle: PluginObstacle?) -> NodePlan {
      NodePlan(
        document, nodeMTU: KernelReader.mtu(of: document.underlay, found.addresses) ?? 1500,
        routeMTUs: found.routeMTUs, tunnels: found.tunnels, shortcuts: inputs.ways.shortcuts,
        own: KernelReader.ownAddresses(found.addresses),
        networks: KernelReader.networks(found.addresses, routes: []), routes: found.routes,
        alreadyGuarded: found.guarded, withoutIPv6: inputs.missingIPv6, withoutPlugin: obstacle,
        dead: inputs.ways.dead, stranded: inputs.ways.stranded, answering: inputs.ways.answering,
        failing: inputs.ways.failing, attachments: attachments, ended: inputs.ended,
        uplinks: KernelReader.uplinks(with: document.underlay, found.addresses), probed: probed)
    }
    var plan = planned.flatMap { $0.inputs == inputs ? $0.plan : nil } ?? makePlan(nil)
    planned = (inputs, plan)
    let holding = Result { [plan, kernel] in try kernel.holdGuards(plan, found) }
    // Even without the guards: a plugin that must not be in the list stops every new Pod.
    let obstacle = plugin.keep(isNeeded: plan.needsPlugin, now: Self.milliseconds / 1000)
    if obstacle != nil { plan = makePlan(obstacle) }
    (mtu, conflict) = (plan.mtu, plan.conflict ?? "")
    note(plan.unserved)
    senses.expect(
      document.slices.filter { plan.mtu[$0.name] != nil }, of: document, tunnels: found.tunnels)
    let loading = Result {
      if document.role == .node { try tell(plan.needsPlugin ? document.slices : []) }
      try holding.get()
      try load(plan, of: document, attachments, found, &kernel, isCheck: isCheck)
    }
    let completion = Result { [plan, kernel] in try kernel.completeGuards(plan, found) }
    try loading.get()
    try completion.get()
    try kernel.releaseGuards(plan, found)
    guard document.role == .node else { return }
    let devices = GRODevices.of(
      document, addresses: found.addresses, defaults: found.defaultDevices)
    note("streams may be slower", Result { try gro.keep(devices, verifies: isCheck) })
  }

  private mutating func load(
    _ plan: NodePlan, of document: NodeDocument, _ attachments: [Attachment],
    _ found: NodeKernel.Surroundings, _ kernel: inout NodeKernel, isCheck: Bool
  ) throws {
    try kernel.loadHostRules(plan, found)
    note(
      "calls that began before the agent may get no answer",
      Result { try kernel.forgetEarlyFlows() })
    if let problem = kernel.loadDiversions(plan, verifies: isCheck), conflict.isEmpty {
      conflict = problem
    }
    note("connections may keep an endpoint that has gone", Result { try kernel.loadRetries(plan) })
    if plan.isIdle || (document.role == .node && !kernel.isLinked) {
      senses.close()
      connections.close()
    }
    if plan.isIdle {
      connections.follow(plan, in: &kernel)
      try connections.reset(by: plan, in: kernel)
      try kernel.disconnect()
      for attachment in attachments { try records.remove(attachment.id) }
    } else if document.role == .gateway, !document.translates, kernel.hasLoadedRules {
      // An endpoint is published when its node serves it, so its route here must not wait for nft.
      try kernel.prepare(plan)
      let routing = Result { try kernel.apply(plan) }
      try kernel.loadRules(plan)
      try routing.get()
    } else {
      try kernel.prepare(plan)
      try kernel.loadRules(plan)
      connections.follow(plan, in: &kernel)
      note("only the peers can fail over", Result { try kernel.loadFailover(plan) })
      note(
        "UDP flows may keep an old source address or endpoint",
        Result { try kernel.forgetOutdatedFlows(plan) })
      try kernel.apply(plan)
      let probing = Result { try senses.probe(plan.probes, in: kernel) }
      note("exported ports are not probed", probing)
      if document.role == .node { try reap(attachments, &kernel) }
      // A failure keeps the change from counting as in force.
      try kernel.endForbiddenConnections(plan)
      try connections.reset(by: plan, in: kernel)
    }
  }

  /// Says once that a step has failed, and what follows from that.
  private mutating func note(_ consequence: String, _ result: Result<Void, any Error>) {
    guard case .failure(let error) = result else { return shortcomings[consequence] = nil }
    if shortcomings.updateValue("\(error)", forKey: consequence) != "\(error)" {
      say("\(error); \(consequence)")
    }
  }

  /// Says once of each slice why it is not served, and that it is again.
  private mutating func note(_ now: [String: String]) {
    for (slice, why) in now.sorted(by: { $0.key < $1.key }) where unserved[slice] != why {
      say("slice \(slice) is not served: \(why)")
    }
    for slice in unserved.keys.sorted() where now[slice] == nil {
      say("slice \(slice) is served again")
    }
    unserved = now
  }

  /// For the plugin, while the agent is away.
  private func tell(_ slices: [SlicePart]) throws {
    var namespaces = PodNamespaces()
    for slice in slices where slice.overlay == .pod {
      for namespace in slice.namespaces { namespaces.slices[namespace] = slice.name }
    }
    let path = "\(options.stateFolder)/\(PodNamespaces.fileName)"
    guard !slices.isEmpty else { return try Files.remove(path) }
    let bytes = namespaces.json.bytes
    if (try? Files.read(path).bytes) == bytes { return }
    try Files.makeDirectory(options.stateFolder)
    try replace(path, with: bytes)
  }

  /// Runtimes before 1.1 call no GC. A record is there before its link, so a link without a record
  /// is always a leak.
  private func reap(_ attachments: [Attachment], _ kernel: inout NodeKernel) throws {
    let devices = Set(try kernel.podDevices())
    for device in devices.subtracting(try records.all().map(\.id.device)).sorted() {
      try kernel.drop(device)
    }
    for attachment in attachments where !devices.contains(attachment.id.device) {
      if (records.age(attachment.id) ?? 0) > Self.graceSeconds {
        try records.remove(attachment.id)
      }
    }
  }
}
