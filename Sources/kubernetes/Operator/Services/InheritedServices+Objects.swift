internal import Base
public import Controller
public import Kubernetes
internal import Slices

extension InheritedServices {
  private typealias Endpoints = [ServiceName: [String: Set<ServiceEndpoint>]]

  /// Reads the imported services back from the cluster's objects.
  ///
  /// - Parameter imports: the type of ServiceImports, in the version that is served.
  public init(_ objects: ClusterObjects, imports: ResourceType) {
    let endpoints = Self.endpoints(in: objects)
    var services: [String: [ServiceImport]] = [:]
    var addresses: [String: [ServiceName: [IPAddress]]] = [:]
    var aliases: [String: [ServiceAlias]] = [:]
    var ttls: [String: TimeSpan] = [:]
    var hidden: [String: Set<String>] = [:]
    var cluster = ""
    var local: [ServiceName: [ServiceEndpoint]] = [:]
    let all = objects.all(imports).map(K8s.ServiceImport.init).filter(\.isOurs)
    let namespaces = Set(all.filter { $0.service.namespace == $0.namespace }.map(\.namespace))
    for object in all {
      let name = object.service
      // A copy can outlive the arrival of its namespace for a moment.
      guard name.namespace == object.namespace || !namespaces.contains(name.namespace) else {
        continue
      }
      guard let slice = object.labels[ObjectNames.slice],
        var service = Self.service(object, endpoints[name] ?? [:])
      else { continue }
      if name.namespace != object.namespace, object.annotations[NameCopy.hiddenKey] != nil {
        hidden[slice, default: []].insert(name.namespace)
      }
      let hints = NameHints(object.annotations)
      local[name] = hints.apply(to: &service)
      if local[name] != nil { cluster = hints.cluster }
      services[slice, default: []].append(service)
      let annotations = ImportAnnotations(object.annotations)
      aliases[slice, default: []] += annotations.aliases.map {
        ServiceAlias(name: $0, service: name)
      }
      // Imports differ while a change of the TTL is being written.
      ttls[slice] = min(annotations.ttl, ttls[slice] ?? annotations.ttl)
      let ips = object.ips
      if !ips.isEmpty { addresses[slice, default: [:]][name] = ips }
    }
    let slices = services.sorted { $0.key < $1.key }.map { name, services in
      var view = SliceView(name: name)
      view.services = services.sorted { $0.service < $1.service }
      view.aliases = (aliases[name] ?? []).sorted { ($0.name, $0.service) < ($1.name, $1.service) }
      view.dns.ttl = ttls[name] ?? SliceDNS.defaultTTL
      view.dns.ordinaryNames = services.contains { local[$0.service] != nil }
      return view
    }
    self.init(
      slices: slices, addresses: addresses,
      demoted: ImportAnnotations.demoted(in: objects, imports))
    (self.cluster, localEndpoints, importedNamespaces) = (cluster, local, namespaces)
    hiddenNamespaces = hidden
  }

  private static func service(
    _ object: K8s.ServiceImport, _ endpoints: [String: Set<ServiceEndpoint>]
  ) -> ServiceImport? {
    let exports = Set(object.clusters).union(endpoints.keys).sorted().map { cluster in
      var export = object.export(of: cluster)
      export.endpoints = (endpoints[cluster] ?? []).sorted { $0.address < $1.address }
      return export
    }
    return ServiceImport(merging: exports)
  }

  /// Returns the endpoints, keyed by service and source cluster. An endpoint may be in several objects.
  private static func endpoints(in objects: ClusterObjects) -> Endpoints {
    var out: Endpoints = [:]
    for object in objects.list(K8s.EndpointSlice.self) where object.isOurs {
      guard let cluster = object.labels[MCS.sourceClusterLabel] else { continue }
      let service = ServiceIndex.service(of: object.object)
      for item in object.endpoints {
        guard let address = item.address else { continue }
        out[service, default: [:]][cluster, default: []].insert(
          ServiceEndpoint(address: address, hostname: item.hostname ?? "", ready: item.isReady))
      }
    }
    return out
  }
}
