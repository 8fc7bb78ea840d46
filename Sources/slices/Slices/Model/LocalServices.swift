public import Base

/// The services and workloads of a standalone cluster: the services file.
///
/// ```yaml
/// services:
///   - namespace: shop
///     name: db
///     ports: [{name: sql, port: 5432, protocol: TCP}]
///     endpoints: [{address: 192.168.7.4, hostname: db-0}]
///     export: {slice: blue, headless: true, aliases: [orders-db], affinity: local}
/// workloads:
///   - {namespace: shop, addresses: [192.168.7.9, 172.17.0.0/16]}
/// hostNamespace: shop
/// ```
public struct LocalServices: Hashable, Sendable {
  /// The services, in the order of the file; each service once.
  public var services: [LocalService]
  /// Sources of traffic, by namespace. Endpoints are sources of their namespace as well.
  public var workloads: [LocalWorkload]
  /// The namespace of the programs on the peer's own host.
  public var hostNamespace: String?

  public static let serviceLimit = 10_000
  public static let endpointLimit = 5000
  public static let workloadLimit = 10_000
  /// The limit of the prefixes of all workloads.
  public static let rangeLimit = 256

  public init(services: [LocalService] = [], workloads: [LocalWorkload] = []) {
    self.services = services
    self.workloads = workloads
  }

  /// Reads a document that has no mistake.
  public init(_ document: Value) throws(ManifestError) {
    var problems: [FieldError] = []
    try self.init(
      document == .null ? ["services": []] : document, keeping: LocalServices(), &problems)
    guard problems.isEmpty else { throw ManifestError(problems) }
  }

  /// Reads every entry that is valid. A service with a mistake stays as it was, if it was there.
  ///
  /// A narrow entry takes its addresses out of a wider prefix. So that no mistake puts them back, the workloads stay as they were
  /// while any has a mistake, and the endpoints of former services keep their namespace while a service has no valid name.
  ///
  /// Throws if the document says nothing: an empty file may be one that is being written.
  public init(
    _ document: Value, keeping old: LocalServices, _ problems: inout [FieldError]
  ) throws(ManifestError) {
    let errors = FieldErrors()
    guard document.fields?.isEmpty == false else {
      throw ManifestError([
        FieldError(path: "", reason: "is empty", allowed: "services: [] to export nothing")
      ])
    }
    var reader = FieldReader(document, at: "", errors: errors)
    let hasClients = !reader.isAbsent("workloads") || !reader.isAbsent("hostNamespace")
    if reader.isAbsent("services"), !old.services.isEmpty || !hasClients {
      reader.missing("services", allowed: "services: [] to export nothing")
    }
    let items = reader.list("services", limit: Self.serviceLimit)
    let sources = reader.list("workloads", limit: Self.workloadLimit)
    // A list that cannot be read at all would withdraw everything.
    guard errors.isEmpty else { throw errors.result }
    let known = Dictionary(
      old.services.map { ($0.service, $0) }, uniquingKeysWith: { first, _ in first })
    services = []
    workloads = []
    var (seen, hasUnnamed) = (Set<ServiceName>(), false)
    for (item, path) in items {
      let mistakes = FieldErrors()
      let service = LocalService(item, at: path, errors: mistakes)
      problems += mistakes.errors
      guard let service else {
        hasUnnamed = true
        continue
      }
      guard seen.insert(service.service).inserted else {
        errors.add(path, "the service \(service.service) is listed twice")
        continue
      }
      if let valid = mistakes.isEmpty ? service : known[service.service] { services.append(valid) }
    }
    for var former in old.services where hasUnnamed && !seen.contains(former.service) {
      former.export = nil
      services.append(former)
    }
    let mistakes = FieldErrors()
    for (item, path) in sources {
      if let workload = LocalWorkload(item, at: path, errors: mistakes) {
        workloads.append(workload)
      }
    }
    if !reader.isAbsent("hostNamespace") {
      hostNamespace = reader.label("hostNamespace") ?? old.hostNamespace
    }
    reader.ignore(["hostNamespace"])
    let count = errors.errors.count
    reader.refuseUnknownFields()
    settleRanges(mistakes)
    settleOwners(mistakes)
    // An unknown field may be a misspelt `workloads`.
    if !mistakes.isEmpty || (errors.errors.count > count && sources.isEmpty) {
      let exact = workloads.filter { !$0.addresses.isEmpty }.map {
        LocalWorkload(namespace: $0.namespace, addresses: $0.addresses)
      }
      workloads = old.workloads.isEmpty ? exact : old.workloads
    }
    problems += mistakes.errors + errors.errors
  }

  /// Fields that were left empty where that has an effect which a template's writer may not expect.
  public static func emptyFields(in document: Value) -> [FieldError] {
    var found: [FieldError] = []
    func look(at map: Value, _ path: String, _ effects: KeyValuePairs<String, String>) {
      for (name, effect) in effects where map[name] == Value.null {
        found.append(
          FieldError(
            path: "\(path).\(name)",
            reason: "has no value, so \(effect); give a value or leave the field out"))
      }
    }
    for (index, service) in (document["services"]?.list ?? []).enumerated() {
      let path = "services[\(index)]"
      let export = service["export"] ?? .null
      look(
        at: service, path, ["export": "the service is not exported", "check": "nothing is checked"])
      look(
        at: export, "\(path).export",
        ["headless": "it is false", "affinity": "the slice's policy applies"])
      for (index, port) in (service["ports"]?.list ?? []).enumerated() {
        look(
          at: port, "\(path).ports[\(index)]",
          ["protocol": "it is TCP", "targetPort": "it equals port"])
      }
      for (index, endpoint) in (service["endpoints"]?.list ?? []).enumerated() {
        look(at: endpoint, "\(path).endpoints[\(index)]", ["ready": "it is true"])
      }
      if export["headless"]?.truth == true, service["ports"] == .list([]) {
        found.append(
          FieldError(
            path: "\(path).ports",
            reason: "is empty, so all ports are open; list the ports, or leave the field out"))
      }
    }
    return found
  }

  /// The document of a services file with this content.
  public var document: Value {
    var fields: [String: Value] = [
      "services": .list(services.map(\.entry)), "workloads": .list(workloads.map(\.entry)),
    ]
    fields["hostNamespace"] = hostNamespace.map(Value.string)
    return .map(fields: fields)
  }

  /// Leaves each prefix to the first workload that lists it.
  private mutating func settleRanges(_ errors: FieldErrors) {
    var owners: [IPPrefix: String] = [:]
    for (index, workload) in workloads.enumerated() where !workload.ranges.isEmpty {
      let path = "workloads[\(index)].addresses"
      workloads[index].ranges = workload.ranges.filter { range in
        if let owner = owners[range] {
          if owner != workload.namespace {
            errors.add(path, "\(range) belongs to namespace \(owner) already")
          }
          return false
        }
        guard owners.count < Self.rangeLimit else {
          errors.add(path, "\(range) is left out", allowed: "\(Self.rangeLimit) prefixes in a file")
          return false
        }
        owners[range] = workload.namespace
        return true
      }
    }
  }

  /// One address in two namespaces would let one of them into the other's slice: the first has it.
  private mutating func settleOwners(_ errors: FieldErrors) {
    var owners: [IPAddress: String] = [:]
    for (index, workload) in workloads.enumerated() {
      for address in workload.addresses {
        guard let owner = owners[address], owner != workload.namespace else {
          owners[address] = workload.namespace
          continue
        }
        errors.add(
          "workloads[\(index)].addresses", "\(address) belongs to namespace \(owner) already")
        workloads[index].addresses.removeAll { $0 == address }
      }
    }
  }

  /// Addresses that speak for a namespace: those of its workloads and of its services' endpoints,
  /// unless another namespace lists the address as its workload's. A name server cannot add one.
  public func addressesByNamespace() -> [String: Set<IPAddress>] {
    var owners: [IPAddress: String] = [:]
    for workload in workloads {
      for address in workload.addresses { owners[address] = workload.namespace }
    }
    for service in services {
      for endpoint in service.endpoints
      where !endpoint.isResolved && owners[endpoint.address] == nil {
        owners[endpoint.address] = service.service.namespace
      }
    }
    return owners.reduce(into: [:]) { $0[$1.value, default: []].insert($1.key) }
  }
}
