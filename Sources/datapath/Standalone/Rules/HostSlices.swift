internal import Base
public import Slices

/// Interfaces, routes and rules of a standalone node. Gateways make the devices themselves.
public enum HostSlices {
  public static let nodeName = "node"

  /// Returns the node's desired forwarding state for each slice that has a gateway device.
  ///
  /// - Parameters:
  ///   - endpoints: as `ServiceExportReconciler` placed them.
  ///   - allocators: have the node's address in each block, from `NodeAddresses`.
  ///   - withdrawn: keyed by slice; see `AccessCompiler`.
  public static func desired(
    _ view: ClustersetView, cluster: String, local: LocalServices, endpoints: [ExportedEndpoint],
    allocators: [String: AddressAllocator], withdrawn: [String: [ServiceExport]] = [:]
  ) -> [HostSlice] {
    let owners = local.addressesByNamespace()
    let allRanges = local.rangesByNamespace()
    let endpoints = Dictionary(grouping: endpoints, by: \.slice)
    return GatewayReconciler.desired(view, cluster: cluster).state.devices.compactMap { device in
      guard let slice = view.slices[device.slice], let member = slice.member(cluster) else {
        return nil
      }
      let node = allocators[device.slice]?.allocations[.node(nodeName)] ?? device.address
      let sources = owners.reduce(into: Set<IPAddress>()) { sources, owner in
        if member.includes(namespace: owner.key) { sources.formUnion(owner.value) }
      }
      var out = HostSlice(
        slice: device.slice, device: device.device, gatewayAddress: device.address,
        cidr: device.cidr, block: device.block, nodeAddress: node,
        sources: sources.filter {
          device.ipv6Cidr != nil || $0.family == device.cidr.network.family
        }.sorted(),
        endpoints: (endpoints[device.slice] ?? []).sorted { $0.address < $1.address })
      (out.ipv6Cidr, out.furtherBlocks) = (device.ipv6Cidr, device.furtherBlocks)
      // A wide prefix can contain the slice's own range.
      let inner = [device.cidr, device.ipv6Cidr?.embedding(device.cidr)].compactMap { $0 }
      let ranges = allRanges.filter { member.includes(namespace: $0.key) }.mapValues { all in
        all.filter { device.ipv6Cidr != nil || $0.network.family == device.cidr.network.family }
          .flatMap { $0.subtracting(inner) }
      }
      out.sourceRanges = ranges.values.joined().sorted()
      out.hostNamespace = local.hostNamespace.flatMap { member.includes(namespace: $0) ? $0 : nil }
      guard slice.access.mode != .off else { return out }
      // The host's own programs send from the address of the device.
      var callers = local.callers(among: owners.filter { member.includes(namespace: $0.key) })
      for address in [device.address, device.ipv6Cidr?.embedding(device.address)].compactMap({ $0 })
      {
        callers[address] = out.hostNamespace.map { [$0] } ?? []
      }
      let compiler = AccessCompiler(
        slice, cluster: cluster, view, withdrawn: withdrawn[slice.name] ?? [])
      out.access = compiler.filter(callers: callers, ranges: ranges, endpoints: out.endpoints)
      return out
    }
  }
}
