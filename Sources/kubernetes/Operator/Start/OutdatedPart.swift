internal import Base
internal import Kubernetes
internal import NodeObjects
internal import Slices

/// A node's part of a slice whose definition in the state is an old one. What the state lacks stays as it is written, for the
/// Pods that still exist.
struct OutdatedPart {
  var written: SlicePart
  /// The namespaces that only the objects show, and that still consent.
  var namespaces: Set<String>
  /// The Pods whose packets pass this node.
  var pods: [NodePods.Entry]
  /// The Pods of the cluster.
  var all: NodePods

  /// Returns the part to write.
  ///
  /// - Parameter planned: the part that follows from the state; `nil` if the state lacks the slice.
  func part(beside planned: SlicePart?) -> SlicePart {
    var out = planned ?? written
    var sources = Set(planned?.sources ?? [])
    var owners: [IPAddress: String] = [:]
    for (key, pod) in pods where !pod.isOptedOut && namespaces.contains(key.namespace) {
      for address in pod.addresses {
        owners[address] = key.namespace
        if address.family == written.family || written.ipv6Cidr != nil { sources.insert(address) }
      }
    }
    out.sources = sources.sorted()
    if !written.outsiders.isEmpty || !out.outsiders.isEmpty {
      // A Pod with a hostname may be a member that waits for its address.
      let known = Set(written.outsiders)
      let others = pods.filter {
        !$0.pod.usesHostNetwork
          && ($0.pod.namingService == nil || !known.isDisjoint(with: $0.pod.addresses))
      }
      out.outsiders = Set((planned?.outsiders ?? []) + others.flatMap(\.pod.addresses))
        .subtracting(sources).sorted()
    }
    let served = Set(planned?.endpoints.map(\.address) ?? [])
    let kept = written.endpoints.filter { endpoint in
      guard !served.contains(endpoint.address), let namespace = endpoint.service?.namespace else {
        return false
      }
      return namespaces.contains(namespace)
        && (owners[endpoint.target] == namespace || endpoint.isOutside)
    }
    out.endpoints = (planned?.endpoints ?? []) + kept
    keepFurtherBlocks(in: &out)
    if written.access?.isEnforced == true, planned?.access?.isEnforced != true {
      (out.access, out.rules) = (written.access, written.rules)
    }
    let (diversions, imports) = (planned?.diversions ?? [], planned?.imports ?? [])
    func stays(_ service: ServiceName?, beside own: [ServiceName?]) -> Bool {
      (planned == nil || service.map { namespaces.contains($0.namespace) } == true)
        && !own.contains(service)
    }
    let (diverted, imported) = (diversions.map(\.service), imports.map(\.service))
    out.diversions =
      diversions
      + written.diversions.filter { stays($0.service, beside: diverted) }
      .map { $0.withPresentPods(among: all) }
    if let old = written.imports, out.imports != nil {
      out.imports = imports + old.filter { stays($0.service, beside: imported) }
    }
    return out
  }

  /// Keeps the blocks that the state lacks, and the addresses that the node and its Pods have in them.
  private func keepFurtherBlocks(in part: inout SlicePart) {
    let lacking = written.furtherBlocks.filter { !part.blocks.contains($0) }
    guard !lacking.isEmpty, part.block == written.block else { return }
    part.furtherBlocks = Array((part.furtherBlocks + lacking).prefix(SliceMember.furtherBlockLimit))
    if lacking.hold(written.nodeAddress) { part.nodeAddress = written.nodeAddress }
    if let chunk = written.chunk, lacking.hold(chunk) { part.chunk = chunk }
    let (ranges, served) = (
      lacking.withTwins(in: part.ipv6Cidr), Set(part.endpoints.map(\.address))
    )
    part.endpoints += written.endpoints.filter { endpoint in
      ranges.hold(endpoint.address) && !served.contains(endpoint.address)
        && (endpoint.isOutside
          || all.place(of: endpoint.target)?.pod.namespace == endpoint.service?.namespace)
    }
  }
}

extension NodeDiversion {
  /// Returns it without the local Pods that are gone.
  func withPresentPods(among pods: NodePods) -> NodeDiversion {
    var out = self
    out.local.removeAll { pods.place(of: $0.address) == nil }
    return out
  }
}
