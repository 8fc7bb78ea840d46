internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// Plans what `dns.ordinaryNames` adds to an import: a stand-in where the cluster has no Service of the import's name, and
/// borrowed endpoints for the stand-in or the user's Service. An alias of `dns.clusterLocal` gives way as a stand-in does.
struct OrdinaryNames: Sendable {
  /// How long a Service that replaced a stand-in borrows without an export. Its ServiceExport is often the next request.
  static let graceMilliseconds: UInt64 = 10_000
  /// How long a stand-in asks for the addresses of a deleted Service, which another Service may have taken.
  static let reclaimMilliseconds: UInt64 = 5_000
  private static let attemptMilliseconds: UInt64 = 250

  /// How long a failover waits for a Service's first EndpointSlice, in case their controller is down.
  private static let listingMilliseconds: UInt64 = 2_000

  /// What a pass knows about one service.
  struct Input {
    var parts: EndpointParts
    /// The slice of the service's namespace; `nil` if the namespace takes no part.
    var slice: SliceView?
    var planning: ImportPlanner.Input
    var gatewayImports: [GatewayImport]
    var usesKubeDNS: Bool
    /// True in the first plan of this process.
    var isFirst: Bool
    /// See `ServicePlanner.hasCurrentNodes`.
    var hasCurrentNodes = true
    var hasKubeProxy = false
    /// See `Departures`.
    var isDeparting = false

    var name: ServiceName { parts.service }
    var now: UInt64 { planning.now.milliseconds }
    var key: ObjectKey { ObjectKey(namespace: name.namespace, name: name.name) }
    var have: K8s.Service? { parts.objects.get(K8s.Service.self, key) }
    var imported: ServiceImport? { slice?.service(name) }
    var importObject: KubernetesObject? { parts.objects[ObjectID(planning.imports, key)] }
    var shadows: Shadows { Shadows(service: name, objects: parts.objects) }
    var namespace: K8s.Namespace? {
      parts.objects.get(K8s.Namespace.self, ObjectKey(name: name.namespace))
    }
    /// Whether the namespace's label asks for the stand-in or forbids it.
    var wish: Bool? { namespace?.standInWish(for: name.name).flatMap { Bool($0) } }
  }

  struct Plan {
    /// The request for the stand-in.
    var action: ObjectDiffer.Action?
    /// True if the Service of the import's name is a matter of `action`, so that no other plan may delete it.
    var keepsService = false
    /// True if the import may have no alias now.
    var dropsAlias = false
    var desired: [DesiredObject] = []
    var diversions: [Diversion] = []
    var standbys: [Diversion] = []
    var door: NodeDoor?
    var decision: NameDecision?
    var statements: Set<EventRecorder.Statement> = []
  }

  private struct Memory: Sendable {
    /// The ClusterIPs that the Service had last.
    var addresses: [IPAddress] = []
    /// The time of the first request for a stand-in with these addresses.
    var askedAt: UInt64?
    var takenAt: UInt64?
  }

  /// The addresses of stand-ins. They have a budget of their own, so that they take none from imports.
  private var shares = AddressShares()
  private var memories: [ServiceName: Memory] = [:]
  /// The time since which each Service with a selector has had no EndpointSlice of its own.
  private var unlistedSince: [ServiceName: UInt64] = [:]
  /// The times at which plans change by themselves.
  private var deadlines: [ServiceName: UInt64] = [:]
  /// The hostnames that other clusters have in each spanning headless Service.
  private var hostnames: [ServiceName: Set<String>] = [:]
  /// The labels of each namespace.
  private var namespaces: [String: [String: String]] = [:]
  /// The imports whose names depend on `Shadows`.
  private var shadowing: Set<ServiceName> = []
  private var claims = NameClaims()

  // MARK: Changes

  /// Lets stand-ins use half as many addresses as imports may.
  mutating func limitAddresses(by imports: AddressShares) { shares.limit = imports.limit / 2 }

  /// Returns the services whose plans depend on other objects that changed, and the namespaces in which all plans do.
  mutating func observe(_ changed: Changes<ObjectID>, in objects: ClusterObjects) -> (
    services: Set<ServiceName>, namespaces: Set<String>
  ) {
    var services = Set(shares.retry())
    if case .only(let ids) = changed, !hostnames.isEmpty {
      let pods = Dictionary(grouping: ids.filter { $0.type == .pods }, by: \.key.namespace)
      for (service, names) in hostnames
      where pods[service.namespace]?.contains(where: { names.contains($0.key.name) }) == true {
        services.insert(service)
      }
    }
    var affected = claims.restores.observe(changed, in: objects)
    if changed.contains(where: { $0.type == .namespaces }) {
      let current = Dictionary(objects.all(.namespaces).map { ($0.name, $0.labels) }) { $1 }
      let old = exchange(&namespaces, with: current)
      affected.formUnion(Set(old.keys).union(current.keys).filter { old[$0] != current[$0] })
    }
    var hidden = affected
    for key in changed.keys(of: .services, or: []) {
      hidden.formUnion([key.namespace, key.name + Shadows.variableSuffix])
    }
    if !hidden.isEmpty { services.formUnion(shadowing.filter { hidden.contains($0.name) }) }
    return (services, affected)
  }

  /// Returns the services whose deadline has passed.
  func due(at now: WallTime) -> [ServiceName] {
    deadlines.filter { $0.value <= now.milliseconds }.map(\.key)
  }

  /// Returns the time until the next deadline.
  func delay(from now: WallTime) -> Duration? {
    deadlines.values.min().map { .milliseconds($0 - min($0, now.milliseconds)) }
  }

  // MARK: One service

  mutating func plan(_ input: Input, quotas: inout ServiceQuotas) -> Plan {
    let (name, have) = (input.name, input.have)
    var plan = Plan()
    (deadlines[name], hostnames[name]) = (nil, nil)
    shadowing.remove(name)
    let imported = obstacle(input) == nil ? input.imported : nil
    remember(have, isImported: imported != nil, input)
    deadlines[name] = claims.record(input)

    let isFree = have?.isPlaceholder ?? true
    let wantsAlias =
      isFree && input.imported != nil && input.slice?.dns.clusterLocal == true
      && input.slice?.dns.ordinaryNames == false
    var standIn = imported.flatMap { isFree ? self.standIn(for: $0, input) : nil }
    var notes = NameNotes(input)
    let use = ServiceQuotas.Use(kind: .name, service: name)
    var isAllowed =
      (standIn != nil || wantsAlias) && mayHoldName(input, isAlias: wantsAlias, &notes)
    if !isAllowed {
      quotas.release(use)
    } else if !quotas.admit(use, in: input.parts.objects) {
      notes.lacksQuota()
      isAllowed = false
    }
    if !isAllowed { (standIn, plan.dropsAlias) = (nil, wantsAlias) }
    if standIn?.service.type == .clusterSetIP {
      standIn = standIn.flatMap { addressed($0, input, &notes) }
    } else {
      shares.release(name)
    }

    plan.keepsService = standIn != nil || have?.isStandIn == true || plan.dropsAlias
    if let standIn {
      plan.action = standIn.action(over: have)
    } else if let have, plan.keepsService {
      plan.action = StandIn.removal(of: have)
    }
    if plan.action?.kind == .delete || isFree && !isAllowed { claims.expectDeletion(of: name) }
    // A Service that a truncated store lacks may exist.
    if have?.isTerminating ?? !input.parts.objects.isComplete(.services) { plan.action = nil }

    if let imported, let own = standIn.map({ K8s.Service($0.object) }) ?? borrower(have, input) {
      borrow(for: own, imported, input, into: &plan, &notes)
    } else {
      unlistedSince[name] = nil
    }
    if isAllowed { notes.holdsName() }
    notes.checkSettings(obstacle: obstacle(input))
    plan.statements.formUnion(notes.statements)
    return plan
  }

  /// Returns false if the name has to stay free for an owner, or has another meaning in this cluster.
  private mutating func mayHoldName(_ input: Input, isAlias: Bool, _ notes: inout NameNotes) -> Bool
  {
    guard input.wish != false else { return false }
    guard StandIn.isPossible(input.name.name), !input.shadows.isReserved else {
      notes.isImpossible()
      return false
    }
    if let claim = claims.claim(input) {
      let hasBegun = claim.time.contains(input.now)
      let change = hasBegun ? claim.time.upperBound : claim.time.lowerBound
      deadlines[input.name] = change == .max ? nil : change
      if hasBegun {
        notes.isClaimed(claim)
        return false
      }
    }
    guard input.wish == nil, isAlias || input.imported?.type == .clusterSetIP else { return true }
    if isAlias || input.name.name.hasSuffix(Shadows.variableSuffix) { shadowing.insert(input.name) }
    guard let hidden = isAlias ? input.shadows.ofAlias : input.shadows.ofAddress else {
      return true
    }
    notes.hides(hidden)
    // Clients may depend on a name that was there first.
    return input.have != nil
  }

  /// Returns the reason why no Service of this namespace spans the slice.
  private func obstacle(_ input: Input) -> String? {
    let namespace = input.parts.service.namespace
    guard let slice = input.slice, slice.isActive(input.planning.cluster),
      namespace != input.planning.home
    else { return "namespace \(namespace) takes part in no slice" }
    guard slice.dns.ordinaryNames else { return "slice \(slice.name) lacks dns.ordinaryNames" }
    return namespaces[namespace]?[ObjectNames.span] == "false"
      ? "namespace \(namespace) has the label \(ObjectNames.span)=false" : nil
  }

  private mutating func remember(_ have: K8s.Service?, isImported: Bool, _ input: Input) {
    let (name, now) = (input.parts.service, input.planning.now.milliseconds)
    guard isImported else { return memories[name] = nil }
    var memory = memories[name] ?? Memory()
    if let have {
      (memory.addresses, memory.askedAt) = (have.clusterIPs, nil)
      if have.isTakenStandIn, memory.takenAt == nil { memory.takenAt = now }
    } else {
      memory.takenAt = nil
    }
    memories[name] = memory
  }

  /// Returns the user's Service if it borrows endpoints.
  private mutating func borrower(_ have: K8s.Service?, _ input: Input) -> K8s.Service? {
    let (name, now) = (input.parts.service, input.planning.now.milliseconds)
    guard let have, !have.isExternalName, !have.isOurs || have.isTakenStandIn else { return nil }
    if let wish = have.annotations[ObjectNames.span] { return wish == "true" ? have : nil }
    if input.parts.index.isExported(name) || have.wantsFrontDoor { return have }
    guard let start = memories[name]?.takenAt,
      (start..<start + Self.graceMilliseconds).contains(now)
    else { return nil }
    deadlines[name] = start + Self.graceMilliseconds
    return have
  }

  /// Returns the stand-in for an import; `nil` if the import gets none.
  private func standIn(for imported: ServiceImport, _ input: Input) -> StandIn? {
    let families = ImportPlanner.families(of: imported, among: input.planning.families)
    guard let slice = input.slice, !families.isEmpty, imported.clusters != [input.planning.cluster],
      imported.type == .headless ? gateways(input) == nil : !imported.ports.isEmpty
    else { return nil }
    return StandIn(service: imported, slice: slice.name, families: families)
  }

  /// Returns the stand-in if it may have a ClusterIP, preferably the one that the name had before.
  private mutating func addressed(_ standIn: StandIn, _ input: Input, _ notes: inout NameNotes)
    -> StandIn?
  {
    let (name, now, planning) = (input.name, input.now, input.planning)
    let former = memories[name]?.addresses ?? []
    let derived = ImportPlanner.addresses(
      of: standIn.service, in: input.parts.objects, home: planning.home)
    guard !former.isEmpty || !derived.isEmpty,
      let source = standIn.service.exports.first(where: { $0.cluster != planning.cluster })?.cluster
    else {
      shares.release(name)
      return nil
    }
    guard shares.reserve(name, for: source, isExempt: !former.isEmpty) else {
      notes.lacksAddress(source: source)
      return nil
    }
    guard !former.isEmpty, input.have == nil else { return standIn }
    // The wall clock may have been set back.
    let start = min(memories[name]?.askedAt ?? now, now)
    memories[name]?.askedAt = start
    guard now < start + Self.reclaimMilliseconds else { return standIn }
    var out = standIn
    out.formerAddresses = former
    out.attempt = Int((now - start) / Self.attemptMilliseconds)
    deadlines[name] = now + Self.attemptMilliseconds
    return out
  }

  private func gateways(_ input: Input) -> GatewayEndpoints? {
    input.slice?.network?.overlay == SliceOverlay.none ? nil : input.planning.gateways
  }

  /// Returns true if the Service may have Pods that Kubernetes has not listed yet. One without Pods gets an empty
  /// EndpointSlice (`reconcileByAddressType` in k8s.io/endpointslice).
  private mutating func awaitsPods(_ input: Input) -> Bool {
    let (name, parts) = (input.name, input.parts)
    let since = min(unlistedSince.removeValue(forKey: name) ?? input.now, input.now)
    guard input.have?.hasSelector == true,
      parts.index.endpointSlices(of: name, in: parts.objects).isEmpty, !parts.hasFailedOver
    else { return false }
    unlistedSince[name] = since
    let end = since + Self.listingMilliseconds
    if input.now < end { deadlines[name] = min(deadlines[name] ?? end, end) }
    return input.now < end
  }

  /// Plans the borrowed endpoints.
  private mutating func borrow(
    for own: K8s.Service, _ imported: ServiceImport, _ input: Input, into plan: inout Plan,
    _ notes: inout NameNotes
  ) {
    let planning = input.planning
    guard let slice = input.slice else { return }
    let isShared = imported.clusters != [planning.cluster]
    let gateways = gateways(input)
    if gateways != nil, own.isHeadless || imported.type == .headless {
      if isShared {
        notes.doesNotSpan("without node agents, Pods reach other clusters only at a ClusterIP")
      }
      return
    }
    let reachability = planning.reachability[slice.name] ?? Reachability(local: planning.cluster)
    var imported = imported
    if own.isHeadless, isShared {
      hostnames[input.name] = Set(imported.exports.flatMap(\.endpoints).map(\.hostname))
      notes.checkMembers(of: imported, reachability)
      if input.wish != true { removeShadows(from: &imported, input, &notes) }
    }
    let borrowed = BorrowedEndpoints(
      BorrowedEndpoints.Input(
        own: own, imported: imported, slice: slice, reachability: reachability,
        owner: ObjectID(planning.imports, own.key), parts: input.parts,
        gateways: gateways?.targets(of: input.gatewayImports),
        hasCurrentNodes: input.hasCurrentNodes, hasKubeProxy: input.hasKubeProxy,
        isDeparting: input.isDeparting, awaitsPods: awaitsPods(input)))
    (plan.desired, plan.diversions, plan.door) = (
      borrowed.desired, borrowed.diversions, borrowed.door
    )
    (plan.standbys, plan.decision) = (borrowed.standbys, borrowed.decision)
    plan.statements.formUnion(borrowed.statements)
    guard isShared, !borrowed.unmatched.isEmpty else { return }
    notes.doesNotSpan(
      "no other cluster exports a port with the number or the name of "
        + borrowed.unmatched.joined(separator: ", "))
  }

  /// Takes the hostname from each member of another cluster whose name would hide another one.
  private mutating func removeShadows(
    from imported: inout ServiceImport, _ input: Input, _ notes: inout NameNotes
  ) {
    shadowing.insert(input.name)
    let (shadows, isOwn) = (input.shadows, input.have?.isPlaceholder == false)
    var hidden: [String: String] = [:]
    for export in imported.exports where export.cluster != input.planning.cluster {
      var endpoints = export.endpoints
      for (index, endpoint) in export.endpoints.enumerated() where !endpoint.hostname.isEmpty {
        guard let other = shadows.ofMember(endpoint.hostname, ofOwnService: isOwn) else { continue }
        (hidden[endpoint.hostname], endpoints[index].hostname) = (other, "")
      }
      imported = imported.replacingEndpoints(of: export.cluster, with: endpoints)
    }
    if let first = hidden.min(by: { $0.key < $1.key }) {
      notes.member(first.key, hides: first.value)
    }
  }
}

extension K8s.Namespace {
  /// Returns the value of the label that asks for the stand-in of a name, or forbids it.
  func standInWish(for name: String) -> String? {
    object.metadata.at("labels", ObjectNames.standInWish + name)?.string
  }

  /// Returns the wall-clock milliseconds of its creation; `nil` if no export of the service is older.
  func creation(after imported: ServiceImport) -> UInt64? {
    let start = object.createdMilliseconds
    return imported.exports.contains { $0.createdMilliseconds < start } ? start : nil
  }
}

extension K8s.Service {
  /// True for a stand-in or an alias that no user has taken over.
  var isPlaceholder: Bool { isStandIn ? !isTakenStandIn : isUntakenAlias }

  /// True for an alias of `dns.clusterLocal` over which no user has applied a Service.
  var isUntakenAlias: Bool { isOurs && isExternalName && ports.isEmpty && !hasSelector }
}
