internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// An export as the cluster's objects show it.
struct WrittenExport: Sendable {
  var slice: String
  /// The export with the import's settings. Each endpoint has the numbers of all its ports.
  private var export: ServiceExport
  /// False if the objects list only the endpoints in use, or none: an unreachable exporter has no EndpointSlice.
  private var listsAll: Bool

  var cluster: String { export.cluster }
  var service: ServiceName { export.service }

  /// Returns the export to use in place of the state's; `nil` if the state has the same endpoints.
  func replacing(_ signed: ServiceExport?) -> ServiceExport? {
    var out = signed ?? export
    if let signed {
      let (known, written) = (Self.listed(signed), Self.listed(export))
      guard listsAll ? known != written : !written.isSubset(of: known) else { return nil }
    } else {
      for (index, port) in out.ports.enumerated() {
        out.ports[index].targetPort =
          export.endpoints.lazy.compactMap { $0.ports.numbers[port.key] }.first ?? port.port
      }
    }
    let ports = out.ports
    out.endpoints = export.endpoints.sorted { $0.address < $1.address }.map { endpoint in
      var copy = endpoint
      copy.ports = EndpointPorts()
      for port in ports where endpoint.ports.numbers[port.key] != port.targetPort {
        copy.ports.numbers[port.key] = endpoint.ports.numbers[port.key] ?? 0
      }
      return copy
    }
    return out
  }

  private static func listed(_ export: ServiceExport) -> Set<IPAddress> {
    Set(export.endpoints.filter(\.ready).map(\.address))
  }

  /// Reads the exports of all imports, in no order.
  ///
  /// - Parameter view: its blocks show which cluster has each target of the gateways.
  static func all(in objects: ClusterObjects, imports: ResourceType, _ view: ClustersetView)
    -> [WrittenExport]
  {
    var parts: [ServiceName: [String: [K8s.EndpointSlice]]] = [:]
    for part in objects.list(K8s.EndpointSlice.self) where part.isOurs {
      guard let source = part.labels[MCS.sourceClusterLabel] else { continue }
      parts[ServiceIndex.service(of: part.object), default: [:]][source, default: []].append(part)
    }
    let gateways = objects.list(K8s.NodeNetwork.self).filter { $0.gateway != nil }
    let ports = GatewayImport.written(in: gateways.reduce(into: [:]) { $0[$1.name] = $1.slices })
    let relayed = Dictionary(grouping: ports.values, by: \.key.service)
    return objects.all(imports).map(K8s.ServiceImport.init).flatMap { object -> [WrittenExport] in
      guard object.isOurs, let slice = object.labels[ObjectNames.slice] else { return [] }
      let name = object.service
      return Set(object.clusters).union(parts[name]?.keys.map { $0 } ?? []).map { cluster in
        var export = object.export(of: cluster)
        if let own = parts[name]?[cluster] {
          export.endpoints = endpoints(own, export.ports)
        } else if let member = view.slices[slice]?.member(cluster) {
          let ranges = view.slices[slice]?.network?.ranges(of: member.blocks) ?? []
          export.endpoints = endpoints(relayed[name] ?? [], within: ranges)
        }
        return WrittenExport(slice: slice, export: export, listsAll: parts[name]?[cluster] != nil)
      }
    }
  }

  private static func endpoints(_ parts: [K8s.EndpointSlice], _ ports: [ServicePort])
    -> [ServiceEndpoint]
  {
    var out: [IPAddress: ServiceEndpoint] = [:]
    for part in parts {
      var numbers: [String: UInt16] = [:]
      for port in ports {
        let entry = part.port(named: port.name) ?? part.port(named: port.label)
        numbers[port.key] = entry?.number.flatMap { UInt16(exactly: $0) }
      }
      for item in part.endpoints {
        guard let address = item.address else { continue }
        let new = ServiceEndpoint(
          address: address, hostname: item.hostname ?? "", ready: item.isReady)
        out[address, default: new].ports.numbers.merge(numbers) { old, _ in old }
      }
    }
    return Array(out.values)
  }

  private static func endpoints(_ imports: [GatewayImport], within ranges: [IPPrefix])
    -> [ServiceEndpoint]
  {
    var out: [IPAddress: ServiceEndpoint] = [:]
    for item in imports {
      let key = ServicePort(port: item.key.port, transport: item.key.transport).key
      for target in item.targets + item.sessions.spares
      where ranges.contains(where: { $0.contains(target.address) }) {
        out[target.address, default: ServiceEndpoint(address: target.address)].ports.numbers[key] =
          target.port
      }
    }
    return Array(out.values)
  }
}

extension K8s.ServiceImport {
  /// The imported service, also of a `NameCopy`.
  var service: ServiceName {
    labels[ObjectNames.importNamespace] != nil && name.hasPrefix("starling-")
      ? ServiceIndex.service(of: object) : ServiceName(namespace: namespace, name: name)
  }

  /// Returns an export without endpoints from which `ImportPlanner` would make this object.
  func export(of cluster: String) -> Slices.ServiceExport {
    func isExported(_ key: String) -> Bool {
      !key.hasPrefix("starling.dev/") && key != ObjectNames.managedBy
        && key != MCS.derivedServiceAnnotation
    }
    let spec = object.spec
    let known = ports.compactMap { port -> ServicePort? in
      guard let number = port.number else { return nil }
      return ServicePort(
        name: port.name, port: number,
        transport: TransportProtocol(rawValue: port.transport) ?? .tcp,
        appProtocol: port.appProtocol ?? "")
    }
    let timeout = K8s.Service(object).clientIPAffinitySeconds
    return Slices.ServiceExport(
      cluster: cluster, service: service, type: isHeadless ? .headless : .clusterSetIP,
      ports: known, aliases: ImportAnnotations(annotations).aliases,
      sessionAffinity: timeout.map { .clientIP(timeoutSeconds: $0) } ?? .none,
      internalTrafficPolicy: spec["internalTrafficPolicy"]?.string ?? "",
      trafficDistribution: spec["trafficDistribution"]?.string ?? "",
      ipFamilies: K8s.Service(object).ipFamilies, labels: labels.filter { isExported($0.key) },
      annotations: annotations.filter { isExported($0.key) })
  }
}
