public import Base
internal import NodeObjects

/// The kernel items of a plan. Those of other nodes grow with the cluster, so they are made only where they are needed.
public struct NodeRouting: Hashable, Sendable {
  private struct Part: Hashable, Sendable {
    var device: String
    var nodes: [Neighbour]
  }

  private var own: Set<KernelItem> = []
  private var parts: [Part] = []

  mutating func add(
    _ slice: SlicePart, of document: NodeDocument, mtu: Int, dead: Set<IPAddress>,
    shortcuts: Set<GatewayShortcuts.Place>
  ) {
    let device = slice.device
    own.insert(.device(device, network: slice.network, local: document.underlay, mtu: mtu))
    parts.append(Part(device: device, nodes: slice.nodes.withSingleClaims()))
    guard document.role == .node else { return }
    own.insert(.address(slice.nodeAddress, device: device))
    if let route = Self.gateways(slice, dead) { own.insert(route) }
    for gateway in slice.gateways {
      let isShort = GatewayShortcuts.Place(gateway).map(shortcuts.contains) == true
      own.formUnion(Self.links(to: gateway, device, through: isShort ? gateway.node : nil))
    }
  }

  public var items: Set<KernelItem> { items(of: parts) }

  /// Returns the names of the VXLAN devices whose outer packets have a family.
  public func devices(over family: IPAddress.Family) -> [String] {
    own.compactMap {
      guard case .device(let name, _, let local, _) = $0, local.family == family else { return nil }
      return name
    }
  }

  /// Returns the commands for a kernel that has the items of `old`.
  ///
  /// - Parameter namespace: see `KernelPlan.commands`.
  public func commands(after old: NodeRouting, namespace: String?) -> [KernelPlan.Command] {
    guard let (now, before) = differingParts(from: old) else {
      return KernelPlan.commands(desired: items, observed: old.items, namespace: namespace)
    }
    return KernelPlan.commands(
      desired: items(of: now), observed: old.items(of: before), namespace: namespace)
  }

  /// Returns both sides without the nodes that are the same; `nil` unless only the routes behind nodes differ.
  private func differingParts(from old: NodeRouting) -> (now: [Part], before: [Part])? {
    guard own.symmetricDifference(old.own).allSatisfy({ $0.order > 0 }),
      parts.map(\.device) == old.parts.map(\.device)
    else { return nil }
    var (now, before) = ([Part](), [Part]())
    for (part, last) in zip(parts, old.parts) {
      guard part.nodes.count == last.nodes.count else { return nil }
      let pairs = zip(part.nodes, last.nodes).filter { $0 != $1 }
      guard pairs.allSatisfy({ $0.address == $1.address && $0.underlay == $1.underlay }) else {
        return nil
      }
      now.append(Part(device: part.device, nodes: pairs.map(\.0)))
      before.append(Part(device: part.device, nodes: pairs.map(\.1)))
    }
    return (now, before)
  }

  private func items(of parts: [Part]) -> Set<KernelItem> {
    var out = own
    for part in parts {
      for node in part.nodes {
        out.formUnion(Self.links(to: node, part.device))
        out.formUnion(node.behind.map { .route($0, hops: [node.address], device: part.device) })
      }
    }
    return out
  }

  private static func links(
    to neighbour: Neighbour, _ device: String, through node: IPAddress? = nil
  )
    -> [KernelItem]
  {
    let hardware = KernelPlan.hardware(of: neighbour.underlay)
    // Straight there: a gateway that is asked over another one would seem dead.
    let host = IPPrefix(neighbour.address, length: neighbour.address.family.bits)
    return [
      .neighbour(neighbour.address, hardware: hardware, device: device),
      .forwarding(hardware: hardware, to: node ?? neighbour.underlay, device: device),
    ] + (host.map { [.route($0, hops: [], device: device)] } ?? [])
  }

  /// The way to the other clusters: over all gateways that answer and have had a tunnel; over all of them while
  /// there is none, since a probe may be wrong and an absent route surely is.
  private static func gateways(
    _ slice: SlicePart, _ dead: Set<IPAddress>
  ) -> KernelItem? {
    let live = slice.gateways.filter { !$0.isNew && !dead.contains($0.address) }
    let hops = (live.isEmpty ? slice.gateways : live).map(\.address).sorted()
    return hops.isEmpty ? nil : .route(slice.cidr, hops: hops, device: slice.device)
  }
}
