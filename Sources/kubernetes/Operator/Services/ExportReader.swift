internal import Base
public import Kubernetes
public import Slices

/// Reads a ServiceExport of this cluster as a local service, the form that a standalone cluster reads from its file.
public struct ExportReader {
  /// The rule for which namespaces take part on this cluster's side, independent of the manifest.
  public enum Consent: String, CaseIterable, Hashable, Sendable {
    /// A namespace needs the label `starling.dev/slice` with the slice's name. This is the default.
    case labelled
    /// Every namespace may take part, except for the cluster's own (`kube-*`).
    case all
  }

  /// The outcome of one ServiceExport.
  public struct Finding: Hashable, Sendable {
    public var export: ObjectKey
    /// The condition `Valid`.
    public var valid: Condition
    /// The slice of the export; `nil` if the namespace is in no slice.
    public var slice: String?
    /// The reason why the service is not exported although its export is valid.
    public var problem: String?

    /// The reason why the service is not exported.
    var refusal: String? { valid.status ? problem : valid.message }
  }

  /// The size limit, in bytes, of exported labels and annotations together: they travel in one register.
  public static let propagatedLimit = 8192

  /// `nil` if the service has no ServiceExport.
  private(set) var finding: Finding?
  /// `nil` if the service exports nothing.
  private(set) var local: LocalService?
  private let reader: ServiceReader

  init(_ reader: ServiceReader) {
    self.reader = reader
    guard let export = reader[ObjectID(reader.configuration.exports, reader.key)],
      !export.isTerminating
    else { return }
    read(K8s.ServiceExport(export))
  }

  /// Returns the slice of each namespace that the view includes and that has local consent.
  ///
  /// - Parameter home: the peer's own namespace, which "every namespace" never includes.
  public static func slices(
    _ objects: ClusterObjects, _ view: ClustersetView, _ cluster: String, _ consent: Consent,
    home: String = ""
  ) -> [String: String] {
    var out: [String: String] = [:]
    for slice in view.slices(of: cluster) where slice.isActive(cluster) {
      guard let member = slice.member(cluster) else { continue }
      func admit(_ namespace: K8s.Namespace) {
        let name = namespace.name
        guard out[name] == nil, member.includes(namespace: name), !namespace.isTerminating,
          !NameRules.isSystemNamespace(name),
          consent == .all || namespace.consentedSlice == slice.name
        else { return }
        out[name] = slice.name
      }
      if member.namespaces == [SliceMember.everyNamespace] {
        for namespace in objects.list(K8s.Namespace.self) where namespace.name != home {
          admit(namespace)
        }
      } else {
        for name in member.namespaces {
          if let namespace = objects.get(K8s.Namespace.self, ObjectKey(name: name)) {
            admit(namespace)
          }
        }
      }
    }
    return out
  }

  // MARK: One export

  private mutating func read(_ export: K8s.ServiceExport) {
    let key = export.key
    func invalid(_ reason: ExportReason, _ message: String) {
      self.finding = Finding(
        export: key, valid: Condition("Valid", false, reason: reason.rawValue, message: message))
    }
    // A Service that Starling created stands for an import, and cannot be exported again.
    let found = reader.get(K8s.Service.self, key)
    guard reader.isKnown(ObjectID(.services, key)) else {
      return invalid(
        .noService,
        "Service \(key) is unreadable, or its namespace has more objects than the peer can watch")
    }
    guard let service = found, !service.isTerminating, !service.isOurs else {
      let hint =
        found?.isOurs == true ? "; Starling's own Service of that name leads to the import" : ""
      return invalid(.noService, "Service \(key) not found" + hint)
    }
    guard !service.isExternalName else {
      return invalid(.invalidServiceType, "Services of type ExternalName cannot be exported")
    }
    var finding = Finding(
      export: key,
      valid: Condition(
        "Valid", true, reason: ExportReason.valid.rawValue, message: "the Service exists"))
    finding.slice = reader[\.namespaces, key.namespace]
    if let slice = finding.slice {
      finding.problem = add(export, service, to: slice)
    } else {
      finding.problem = refusal(of: key.namespace)
    }
    self.finding = finding
  }

  private func refusal(of namespace: String) -> String {
    let named = "namespace \(namespace) takes part in no slice"
    guard reader.configuration.consent == .labelled else { return named }
    return "\(named): a slice has to name it, and it needs the label "
      + "\(ObjectNames.slice) with that slice's name"
  }

  /// Sets `local`, and returns the reason if the service cannot be exported in full.
  private mutating func add(
    _ export: K8s.ServiceExport, _ service: K8s.Service, to slice: String
  ) -> String? {
    let key = export.key
    guard NameRules.isLabel(key.name) else { return "\(key.name) is not a DNS label" }
    let parts = reader.ownEndpointSlices
    var traits = LocalService.Traits()
    traits.createdMilliseconds = max(1, export.object.createdMilliseconds)
    traits.sessionAffinity =
      service.clientIPAffinitySeconds.map { SessionAffinity.clientIP(timeoutSeconds: $0) }
      ?? SessionAffinity.none
    traits.internalTrafficPolicy = service.internalTrafficPolicy ?? ""
    traits.trafficDistribution = service.trafficDistribution ?? ""
    // In a slice with both families, or without an overlay, a service keeps its own.
    let network = reader.slice(named: slice)?.network
    let isSingle = network?.overlay != SliceOverlay.none && network?.ipv6Cidr == nil
    let family = isSingle ? network?.cidr?.network.family : nil
    traits.ipFamilies = family.map { [$0] } ?? Self.families(service, parts)
    traits.outside = service.outsideReach
    if let view = reader.slice(named: slice), view.dns.ordinaryNames {
      traits.obstacle = Borrower.Platform(view, reader).obstacle(for: service, reader)
    }
    traits.hasVolumes = !service.isHeadless && hasVolumes(parts)
    traits.labels = export.exportedLabels
    traits.annotations = export.exportedAnnotations
    let size = (Array(traits.labels) + Array(traits.annotations))
      .reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count }
    guard size <= Self.propagatedLimit,
      max(traits.labels.count, traits.annotations.count) <= SlicePlacement.entryLimit
    else {
      return "exported labels and annotations are larger than \(Self.propagatedLimit) bytes"
    }
    let aliases = (export.annotations[ObjectNames.aliases] ?? "").split(separator: ",")
      .map { String($0) }.filter { NameRules.isDomain($0) }
    let ports = Self.ports(service, parts)
    let isHeadless = service.isHeadless
    let endpoints = self.endpoints(parts, of: family, ports, isHeadless: isHeadless)
    local = LocalService(
      service: reader.service, ports: ports, endpoints: endpoints.found,
      export: .init(
        slice: slice, headless: isHeadless,
        aliases: Array(aliases.prefix(ServiceExport.aliasLimit)),
        affinity: export.annotations[ObjectNames.affinity].flatMap {
          EndpointAffinity(rawValue: $0)
        }, traits: traits))
    let count = service.ports.count
    if count > ports.count {
      return "the Service has \(count) ports; the limit is \(ServiceExport.portLimit)"
    }
    if !reader.isComplete(.endpointSlices, in: key.namespace) {
      return "namespace \(key.namespace) has more EndpointSlices than the peer can watch"
    }
    if !parts.isEmpty, parts.allSatisfy(\.isFQDN) {
      return "the Service's endpoints are names; an export needs their addresses"
    }
    guard let family, endpoints.hasOtherFamily, endpoints.found.isEmpty else { return nil }
    return "slice \(slice) has addresses of \(family == .v4 ? "IPv4" : "IPv6"), and none of the "
      + "Service's endpoints has one"
  }

  /// The Pods of a Service are mostly alike, and each one that is read causes a plan when it changes. So a few decide.
  /// Without any Pod, as during a restart, the published value stays.
  private func hasVolumes(_ parts: [K8s.EndpointSlice]) -> Bool {
    let keys = parts.flatMap(\.endpoints).compactMap(\.pod).sorted().prefix(3)
    let pods = keys.compactMap { reader.get(K8s.Pod.self, $0) }
    guard pods.isEmpty else { return pods.contains { !$0.claimNames.isEmpty } }
    return reader.imported?.export(of: reader.cluster)?.hasVolumes == true
  }

  // MARK: Services and their endpoints

  /// Returns a Service's families. The API server gives both families to a headless Service without a selector, even in
  /// a single-stack cluster, so the EndpointSlices decide for such a Service.
  private static func families(
    _ service: K8s.Service, _ slices: [K8s.EndpointSlice]
  ) -> [IPAddress.Family] {
    let named = service.isHeadless && !service.hasSelector ? [] : service.ipFamilies
    return named.isEmpty ? Set(slices.compactMap(\.family)).sorted() : named
  }

  /// Returns a Service's ports. The first EndpointSlice that lists a port's name gives the target port; other
  /// EndpointSlices may differ.
  static func ports(
    _ service: K8s.Service, _ slices: [K8s.EndpointSlice]
  ) -> [ServicePort] {
    service.ports.prefix(ServiceExport.portLimit).compactMap { port in
      guard let number = port.number, number > 0 else { return nil }
      var target = port.targetPort
      if let listed = slices.lazy.compactMap({ $0.port(named: port.name)?.number }).first {
        target = UInt16(exactly: listed)
      }
      return ServicePort(
        name: port.name, port: number,
        transport: TransportProtocol(rawValue: port.transport) ?? .tcp,
        appProtocol: port.appProtocol ?? "", targetPort: target == 0 ? nil : target)
    }
  }

  /// Returns the target ports in which one EndpointSlice differs from the Service. All its endpoints share them.
  private static func endpointPorts(
    _ slice: K8s.EndpointSlice, _ ports: [ServicePort]
  ) -> EndpointPorts {
    var out = EndpointPorts()
    for port in ports {
      guard let item = slice.port(named: port.name) else {
        out.numbers[port.key] = 0
        continue
      }
      // A port without a number stands for every port.
      guard let number = item.number.flatMap({ UInt16(exactly: $0) }), number != port.targetPort
      else { continue }
      out.numbers[port.key] = number
    }
    return out
  }

  private struct Endpoints {
    /// The endpoints, ascending by address. EndpointSlices overlap while the controller moves an endpoint; of two
    /// entries with one address, the ready entry wins.
    var found: [LocalService.Endpoint] = []
    /// True if an endpoint is listed with an address of the other family.
    var hasOtherFamily = false
  }

  /// Returns the endpoints of a Service's EndpointSlices.
  ///
  /// - Parameter family: the slice's family; `nil` accepts both.
  private func endpoints(
    _ slices: [K8s.EndpointSlice], of family: IPAddress.Family?, _ ports: [ServicePort],
    isHeadless: Bool
  ) -> Endpoints {
    var out: [IPAddress: LocalService.Endpoint] = [:]
    var serving: Set<IPAddress> = []
    var names: [IPAddress.Family: [String: IPAddress]] = [:]
    var hasOtherFamily = false
    for slice in slices {
      let endpointPorts = Self.endpointPorts(slice, ports)
      for item in slice.endpoints {
        guard var address = item.address else { continue }
        let pod = item.pod
        if let pod, reader[\.optedOut, pod.namespace]?.contains(pod.name) == true { continue }
        if let family, address.family != family {
          hasOtherFamily = true
          guard let own = pod.flatMap({ self.address(of: $0, family) }) else { continue }
          address = own
        }
        let isReady = item.isReady
        var hostname = item.hostname ?? ""
        if !NameRules.isLabel(hostname)
          || names[address.family]?[hostname].map({ $0 != address }) == true
        {
          hostname = ""
        }
        if !hostname.isEmpty { names[address.family, default: [:]][hostname] = address }
        if item.isServing == true { serving.insert(address) }
        var endpoint = LocalService.Endpoint(
          address: address, hostname: hostname, ready: isReady,
          node: item.nodeName ?? "", ports: endpointPorts)
        endpoint.isTerminating = !isReady && item.isTerminating
        endpoint.isStillServing = endpoint.isTerminating && serving.contains(address)
        if let old = out[address], old.ready || !isReady {
          endpoint = old
          if old.ready == isReady { endpoint.ports = old.ports.united(with: endpointPorts) }
        }
        out[address] = endpoint
      }
    }
    // A headless name lists its Pods regardless of ports. Behind an address, an endpoint without any of the ports is
    // useless, and terminating Pods serve while no other Pod is ready, as with kube-proxy.
    if !isHeadless {
      out = out.filter { !$0.value.ports.applied(to: ports).isEmpty }
      if !out.values.contains(where: \.ready) {
        for address in serving {
          out[address]?.ready = true
          out[address]?.isTerminating = true
        }
      }
    }
    let found = out.values.sorted { $0.address < $1.address }.prefix(LocalServices.endpointLimit)
    return Endpoints(found: Array(found), hasOtherFamily: hasOtherFamily)
  }

  /// Returns a Pod's address of a family. A single-stack Service lists only one address of a dual-stack Pod.
  private func address(of pod: ObjectKey, _ family: IPAddress.Family) -> IPAddress? {
    reader.get(K8s.Pod.self, pod)?.addresses.first { $0.family == family }
  }
}
