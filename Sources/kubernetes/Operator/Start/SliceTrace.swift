internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// A part of a slice's definition that the cluster's objects show. A state that lacks it is older than the objects, or else
/// the slice changed while no peer could write.
struct SliceTrace: Hashable, Sendable {
  enum Part: Hashable, Sendable {
    /// This cluster takes part.
    case membership
    case member(String)
    case namespace(String)
    case furtherBlock(IPPrefix)
    case ordinaryNames, aliases, enforcement
  }

  var slice: String
  var part: Part

  func isIn(_ view: ClustersetView, cluster: String) -> Bool {
    guard let found = view.slices[slice], let own = found.member(cluster) else { return false }
    return switch part {
    case .membership: true
    case .member(let other): found.member(other) != nil
    case .namespace(let name): own.includes(namespace: name)
    case .furtherBlock(let block): own.blocks.contains(block)
    case .ordinaryNames: found.dns.ordinaryNames
    case .aliases: found.dns.clusterLocal
    case .enforcement: found.access.mode == .enforce
    }
  }

  /// Returns the traces in the imports, the Services and the NodeNetworks, and those of these tunnels.
  static func all(
    in objects: ClusterObjects, imports: ResourceType, exports: [WrittenExport],
    tunnels: Set<Link>
  ) -> Set<SliceTrace> {
    var out: Set<SliceTrace> = []
    func add(_ part: Part, to slice: String?) {
      guard let slice else { return }
      out.formUnion([part, .membership].map { SliceTrace(slice: slice, part: $0) })
    }
    for export in exports { add(.member(export.cluster), to: export.slice) }
    for link in tunnels { add(.member(link.cluster), to: link.slice) }
    for object in objects.all(imports).map(K8s.ServiceImport.init)
    where object.isOurs && object.service.namespace == object.namespace {
      add(.namespace(object.namespace), to: object.labels[ObjectNames.slice])
    }
    for service in objects.list(K8s.Service.self) where service.isPlaceholder {
      add(service.isStandIn ? .ordinaryNames : .aliases, to: service.labels[ObjectNames.slice])
    }
    for part in objects.list(K8s.EndpointSlice.self) where part.isOurs {
      guard let name = part.labels[ObjectNames.serviceName],
        name == part.labels[DerivedEndpoints.importLabel]
      else { continue }
      add(.ordinaryNames, to: part.labels[ObjectNames.slice])
    }
    var callers: [IPAddress: String] = [:]
    for part in objects.list(K8s.NodeNetwork.self).flatMap(\.slices) {
      add(part.access?.isEnforced == true ? .enforcement : .membership, to: part.name)
      for block in part.furtherBlocks { add(.furtherBlock(block), to: part.name) }
      for address in part.sources { callers[address] = part.name }
    }
    // A namespace may have only clients. An address may have gone to a Pod of another namespace, so the label has to agree.
    for pod in objects.list(K8s.Pod.self) where !pod.usesHostNetwork && !pod.isFinished {
      guard let slice = pod.addresses.compactMap({ callers[$0] }).first,
        objects.get(K8s.Namespace.self, ObjectKey(name: pod.namespace))?.consentedSlice == slice
      else { continue }
      add(.namespace(pod.namespace), to: slice)
    }
    return out
  }

  /// The tunnels of a slice to one cluster.
  struct Link: Hashable, Sendable {
    var slice: String
    var cluster: String
  }
}
