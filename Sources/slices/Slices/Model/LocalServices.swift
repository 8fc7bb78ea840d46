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
///   - {namespace: shop, addresses: [192.168.7.9]}
/// ```
public struct LocalServices: Hashable, Sendable {
  /// The services, in the order of the file; each service once.
  public var services: [LocalService]
  /// Sources of traffic, by namespace. Endpoints are sources of their namespace as well.
  public var workloads: [LocalWorkload]

  public static let serviceLimit = 10_000
  public static let endpointLimit = 5000
  public static let workloadLimit = 10_000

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
    if reader.isAbsent("services"), !old.services.isEmpty || reader.isAbsent("workloads") {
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
    var seen: Set<ServiceName> = []
    for (item, path) in items {
      let mistakes = FieldErrors()
      let service = LocalService(item, at: path, errors: mistakes)
      problems += mistakes.errors
      guard let service else { continue }
      guard seen.insert(service.service).inserted else {
        errors.add(path, "the service \(service.service) is listed twice")
        continue
      }
      if let valid = mistakes.isEmpty ? service : known[service.service] { services.append(valid) }
    }
    for (item, path) in sources {
      if let workload = LocalWorkload(item, at: path, errors: errors) { workloads.append(workload) }
    }
    reader.refuseUnknownFields()
    settleOwners(errors)
    problems += errors.errors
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
    let workloads: [Value] = workloads.map {
      [
        "namespace": .string($0.namespace),
        "addresses": .list($0.addresses.map { .string("\($0)") }),
      ]
    }
    return ["services": .list(services.map(\.entry)), "workloads": .list(workloads)]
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
  /// unless another namespace lists the address as its workload's.
  public func addressesByNamespace() -> [String: Set<IPAddress>] {
    var owners: [IPAddress: String] = [:]
    for workload in workloads {
      for address in workload.addresses { owners[address] = workload.namespace }
    }
    for service in services {
      for endpoint in service.endpoints where owners[endpoint.address] == nil {
        owners[endpoint.address] = service.service.namespace
      }
    }
    return owners.reduce(into: [:]) { $0[$1.value, default: []].insert($1.key) }
  }
}

public struct LocalWorkload: Hashable, Sendable {
  public var namespace: String
  public var addresses: [IPAddress]

  public init(namespace: String, addresses: [IPAddress]) {
    self.namespace = namespace
    self.addresses = addresses
  }
}

public struct LocalService: Hashable, Sendable {
  public var service: ServiceName
  public var ports: [ServicePort]
  public var endpoints: [Endpoint]
  /// The export settings; `nil` if the service is not exported.
  public var export: Export?
  public var check: HTTPCheck?

  public struct Endpoint: Hashable, Sendable {
    /// The real address in this cluster.
    public var address: IPAddress
    /// The endpoint's hostname; empty if it has none.
    public var hostname: String
    /// Whether the endpoint is ready. Default `true`.
    public var ready: Bool
    /// Whether the endpoint is shutting down; see `ServiceEndpoint.isTerminating`.
    public var isTerminating = false
    /// Whether the endpoint is shutting down and still passes its readiness probe.
    public var isStillServing = false
    /// The node on which the endpoint runs; empty if that is not known.
    public var node: String
    public var ports: EndpointPorts

    public init(
      address: IPAddress, hostname: String = "", ready: Bool = true, node: String = "",
      ports: EndpointPorts = EndpointPorts()
    ) {
      self.ports = ports
      self.address = address
      self.hostname = hostname
      self.ready = ready
      self.node = node
    }
  }

  public struct Export: Hashable, Sendable {
    public var slice: String
    /// Whether the service is exported as headless. Default `false`.
    public var headless: Bool
    public var aliases: [String]
    /// The endpoint affinity of the export; `nil`: the slice's DNS policy decides.
    public var affinity: EndpointAffinity?
    /// The properties of a Service that only Kubernetes provides.
    public var traits = Traits()

    public init(
      slice: String, headless: Bool = false, aliases: [String] = [],
      affinity: EndpointAffinity? = nil, traits: Traits = Traits()
    ) {
      self.slice = slice
      self.headless = headless
      self.aliases = aliases
      self.affinity = affinity
      self.traits = traits
    }
  }

  /// Properties of an export that a services file does not have.
  public struct Traits: Hashable, Sendable {
    /// The time when the export was made, in milliseconds since 1970; `nil`: when it is first seen.
    public var createdMilliseconds: UInt64?
    public var sessionAffinity = SessionAffinity.none
    public var internalTrafficPolicy = ""
    public var trafficDistribution = ""
    public var ipFamilies: [IPAddress.Family] = []
    public var labels: [String: String] = [:]
    public var annotations: [String: String] = [:]
    /// See `ServiceExport.replicas`.
    public var replicas: Int?
    public var outside: OutsideReach?

    public init() {}
  }

  public init(
    service: ServiceName, ports: [ServicePort], endpoints: [Endpoint], export: Export? = nil
  ) {
    self.service = service
    self.ports = ports
    self.endpoints = endpoints
    self.export = export
  }
}

extension LocalWorkload {
  static let addressLimit = 4096

  init?(_ value: Value, at path: String, errors: FieldErrors) {
    var reader = FieldReader(value, at: path, errors: errors)
    let namespace = reader.requiredLabel("namespace")
    addresses = reader.texts("addresses", limit: Self.addressLimit, allowed: "an IP address") {
      IPAddress($0)
    }
    reader.refuseUnknownFields()
    guard let namespace else { return nil }
    self.namespace = namespace
  }
}

extension LocalService {
  init?(_ value: Value, at path: String, errors: FieldErrors) {
    var reader = FieldReader(value, at: path, errors: errors)
    let namespace = reader.requiredLabel("namespace")
    let name = reader.requiredLabel("name")
    ports = ServicePort.readList(&reader, strict: true)
    endpoints = []
    var names: Set<String> = []
    for (item, path) in reader.list("endpoints", limit: LocalServices.endpointLimit) {
      var endpoint = FieldReader(item, at: path, errors: errors)
      let address = endpoint.parsed("address", allowed: "an IP address") { IPAddress($0) }
      if endpoint.isAbsent("address") { endpoint.missing("address", allowed: "an IP address") }
      let hostname = endpoint.label("hostname") ?? ""
      let ready = endpoint.bool("ready") ?? true
      endpoint.refuseUnknownFields()
      guard let address else { continue }
      let parsed = Endpoint(address: address, hostname: hostname, ready: ready)
      if names.insert("\(address.family.bits) \(parsed.name)").inserted {
        endpoints.append(parsed)
      } else {
        errors.add(path, "the endpoint \(parsed.name) is listed twice")
      }
    }
    if let export = reader.map("export") { self.export = Export(export) }
    if let check = reader.map("check") { self.check = HTTPCheck(check, ports: ports) }
    if export?.headless == true, reader.isNull("ports") {
      reader.report("ports", "is empty; list the ports, or leave the field out to open all")
    }
    reader.refuseUnknownFields()
    guard let namespace, let name else { return nil }
    service = ServiceName(namespace: namespace, name: name)
  }

  fileprivate var entry: Value {
    let endpoints: [Value] = endpoints.map {
      [
        "address": .string("\($0.address)"), "ready": .bool($0.ready),
        "hostname": $0.hostname.isEmpty ? .null : .string($0.hostname),
      ]
    }
    var fields: [String: Value] = [
      "namespace": .string(service.namespace), "name": .string(service.name),
      "ports": .list(ports.map(\.value)), "endpoints": .list(endpoints),
      "export": export?.entry ?? .null,
    ]
    fields["check"] = check?.entry
    return .map(fields: fields)
  }
}

extension LocalService {
  /// The service's endpoints as they are reached in this cluster.
  public var reached: [ServiceEndpoint] {
    endpoints.map {
      ServiceEndpoint(
        address: $0.address, hostname: $0.hostname, node: $0.node, ready: $0.ready,
        isTerminating: $0.isTerminating,
        ports: $0.ports)
    }
  }
}

extension LocalService.Endpoint {
  /// The name that identifies the endpoint within its service: its hostname, or else its address.
  public var name: String { hostname.isEmpty ? "\(address)" : hostname }
}

extension LocalService.Export {
  init?(_ parent: FieldReader) {
    var reader = parent
    let slice = reader.requiredLabel("slice")
    headless = reader.bool("headless") ?? false
    aliases = reader.texts(
      "aliases", limit: ServiceExport.aliasLimit, allowed: "labels joined by dots"
    ) { NameRules.isDomain($0) ? $0 : nil }
    affinity = reader.choice("affinity", of: EndpointAffinity.self)
    reader.refuseUnknownFields()
    guard let slice else { return nil }
    self.slice = slice
  }

  fileprivate var entry: Value {
    [
      "slice": .string(slice), "headless": .bool(headless),
      "aliases": .list(aliases.map { .string($0) }),
      "affinity": affinity.map { .string($0.rawValue) } ?? .null,
    ]
  }
}

extension FieldReader {
  mutating func requiredLabel(_ name: String) -> String? {
    if isAbsent(name) { missing(name, allowed: NameRules.labelRule) }
    return label(name)
  }
}
