internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// The plan of one service: its export, its routes, and the requests that are outstanding for its objects.
struct ServicePlan: Equatable, Sendable {
  /// The state that the plans of all services share.
  struct Budgets: Sendable {
    var shares = AddressShares()
    var quotas = ServiceQuotas()
    var names = OrdinaryNames()
  }

  /// The slice of the service's import, or of its `NameCopy`.
  private(set) var slice: String?
  /// The addresses of the derived Service. Names resolve to them in this cluster.
  private(set) var addresses: [IPAddress] = []
  private(set) var finding: ExportReader.Finding?
  private(set) var local: LocalService?
  /// The real addresses of the export's endpoints; `nil` if the cluster does not export the service.
  private(set) var localEndpoints: [ServiceEndpoint]?
  /// The reason why the service is not exported although it asks for it.
  private(set) var refusal: String?
  /// The cluster with the oldest export, as last seen; `nil` if the service was never imported.
  private(set) var source: String?
  /// Whether more than one cluster exports the service.
  private(set) var isShared = false
  private(set) var routes: ServiceRoutes?
  var actions: [ObjectDiffer.Action] = []
  /// Whether `actions` take an endpoint from clients.
  private(set) var isRemoval = false
  /// The reason why the service gets no address in this cluster.
  private var addressRefusal: String?
  /// True if the derived Service is in the peers' namespace, because its own namespace's quota has no room for it.
  private var isDisplaced = false

  /// True if nothing has to be remembered of the service.
  var isEmpty: Bool { actions.isEmpty && finding == nil && routes == nil && localEndpoints == nil }

  mutating func readExport(_ reader: ServiceReader) {
    let export = ExportReader(reader)
    (finding, local) = (export.finding, export.local)
    // A deleted export is still signed for a moment. Names must not fall back to its slice addresses.
    let isSigned = reader.imported?.export(of: reader.cluster) != nil
    localEndpoints = local?.reached ?? (isSigned ? [] : nil)
    let copy = NameCopy(reader)
    slice = reader[\.importing, reader.service.namespace] ?? copy?.slice.name
    addresses =
      reader.imported.map { ImportPlanner.addresses(of: $0, reader) }
      ?? copy.flatMap(HomeImport.init)?.addresses ?? []
  }

  /// Decides whether the service may have an address in this cluster, and in which namespace.
  mutating func reserveAddress(_ reader: ServiceReader, _ budgets: inout Budgets) {
    let (service, copy) = (reader.service, NameCopy(reader))
    let use = ServiceQuotas.Use(kind: .address, service: service)
    (addressRefusal, isDisplaced) = (nil, false)
    if reader.imported?.type == .clusterSetIP {
      isDisplaced = !budgets.quotas.admit(use, in: reader, isElsewhere: Self.hasMoved(reader))
    } else {
      budgets.quotas.release(use)
    }
    let found = reader.imported ?? copy.flatMap(HomeImport.init)?.service
    if let known = found ?? copy?.service {
      (source, isShared) = (known.exports.first?.cluster, known.exports.count > 1)
    }
    guard let found, let source, found.type == .clusterSetIP else {
      return budgets.shares.release(service)
    }
    guard !addresses.isEmpty || found.hasReadyEndpoint else { return }
    let isExempt = !addresses.isEmpty || source == reader.cluster
    if !budgets.shares.reserve(service, for: source, isExempt: isExempt) {
      addressRefusal = "services of \(source) use up its share of this cluster's addresses"
    }
  }

  /// A `HomeImport` has a Service in the peers' namespace too, but no ServiceImport in its own.
  private static func hasMoved(_ reader: ServiceReader) -> Bool {
    let (made, namespace) = (reader.made, reader.service.namespace)
    return made.contains {
      $0.type == reader.configuration.imports && $0.key.namespace == namespace
    }
      && made.contains { $0.type == .services && $0.key.namespace != namespace }
  }

  /// Plans the routes and the objects, and returns the statements for people.
  ///
  /// - Parameter isFirst: true in the first plan of this process.
  mutating func planObjects(_ reader: ServiceReader, _ budgets: inout Budgets, isFirst: Bool)
    -> Set<EventRecorder.Statement>
  {
    let input = OrdinaryNames.Input(reader: reader, isFirst: isFirst, isDisplaced: isDisplaced)
    let name = budgets.names.plan(input, quotas: &budgets.quotas)
    var (desired, statements) = ([DesiredObject](), name.statements)
    routes = nil
    if let signed = reader.imported, let slice = reader.slice {
      let planner = RoutePlanner(signed, in: slice, reader, own: local?.reached ?? [])
      let objects = ImportPlanner(
        planner, planner.routes(borrower: name.borrower), addressRefusal: addressRefusal,
        isDisplaced: isDisplaced)
      (routes, desired) = (objects.routes, objects.desired)
    } else if let copy = NameCopy(reader) {
      (routes, desired) = copy.plan(addressRefusal: addressRefusal)
    }
    routes?.deliver(name.borrower, reader)
    refusal = finding?.refusal ?? reader[\.refusals, reader.service]
    if let finding, let status = ExportStatus(finding, reader) {
      desired.append(status.desired)
      statements.formUnion(status.statements)
    }
    let own = ObjectID(.services, reader.key)
    if name.dropsAlias { desired.removeAll { $0.id == own } }
    if let borrower = name.borrower, let ordinary = routes?.ordinary {
      let borrowed = BorrowedEndpoints(
        borrower, ordinary, gatewayImports: routes?.gatewayImports ?? [])
      let (door, isFull) = FrontDoor.rule(for: borrower, ordinary, listed: borrowed.addresses)
      desired += borrowed.desired
      routes?.door = door
      statements.formUnion(
        OutsideClients.statements(about: borrower, borrowed, isDoorFull: isFull)
          + NameNotes.unmatchedPorts(of: borrower, ordinary, input)
          + (routes?.policyWarnings(borrower) ?? []))
    }
    compare(desired, name, reader)
    return statements
  }

  private mutating func compare(
    _ desired: [DesiredObject], _ name: OrdinaryNames.Plan, _ reader: ServiceReader
  ) {
    let own = ObjectID(.services, reader.key)
    let isComplete = reader.configuration.sources.allSatisfy {
      reader.isComplete($0, in: reader.service.namespace)
    }
    actions = ObjectDiffer.actions(
      desired.filter { reader.isServed($0.id.type) }, observed: reader,
      made: reader.made.filter { $0 != own || !name.keepsService }, mayDelete: isComplete)
    if let action = name.action, isComplete || action.kind != .delete { actions.append(action) }
    // EndpointSlices in the peers' namespace have no owner, and their deletions have to wait for replacements too.
    for index in actions.indices
    where actions[index].id.type == .endpointSlices && actions[index].owner.isEmpty {
      actions[index].owner = "\(reader.service)"
    }
    isRemoval = EndpointRemoval.isAmong(actions, for: desired, reader)
  }
}

extension ServiceImport {
  var hasReadyEndpoint: Bool { exports.contains { $0.endpoints.contains(where: \.ready) } }
}
