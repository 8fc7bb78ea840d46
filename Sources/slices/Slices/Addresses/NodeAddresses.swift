public import Base

/// Gives each node of a cluster an address in each of the cluster's blocks.
public enum NodeAddresses {
  /// The addresses that nodes have already, keyed by node, then by slice. Every node has an entry.
  public typealias Present = [String: [String: IPAddress]]

  /// Allots the addresses of these nodes, and releases those of all other nodes.
  ///
  /// - Returns: the number of nodes that found no address, for each slice that has such nodes.
  @discardableResult
  public static func allot(
    _ nodes: Present, _ view: ClustersetView, cluster: String,
    allocators: inout [String: AddressAllocator]
  ) -> [String: Int] {
    let names = nodes.keys.sorted()
    var unplaced: [String: Int] = [:]
    for slice in view.slices(of: cluster) where slice.isActive(cluster) {
      guard let overlay = slice.network?.overlay, overlay != SliceOverlay.none,
        var allocator = AddressAllocator(
          of: cluster, in: slice, keeping: allocators.removeValue(forKey: slice.name))
      else { continue }
      for node in names {
        if let address = nodes[node]?[slice.name] { allocator.adopt(address, for: .node(node)) }
      }
      for case .node(let node) in allocator.allocations.keys where nodes[node] == nil {
        allocator.release(.node(node))
      }
      for node in names where allocator.address(for: .node(node)) == nil {
        unplaced[slice.name, default: 0] += 1
      }
      allocators[slice.name] = allocator
    }
    return unplaced
  }
}
