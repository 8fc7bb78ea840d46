internal import Base
internal import Replication
public import Slices

extension SliceManifest {
  /// Returns a warning for each member whose blocks are small for its nodes and its exported endpoints. Members without a
  /// `block` are left out.
  ///
  /// - Parameter nodes: the numbers of nodes that are known better than from the state, keyed by cluster.
  public func roomWarnings(in source: some RegisterSource, nodes: [String: Int] = [:]) -> [String] {
    guard network.overlay != .none, let layout = network.layout else { return [] }
    let isNew = source.value(SlicePath.slice(name).text) == nil
    return members.flatMap { member -> [String] in
      let indices = member.block.map { [$0] + (member.furtherBlocks ?? []) } ?? []
      let blocks = indices.compactMap(layout.block)
      let singles = blocks.map { PodChunks.allotted(of: $0, overlay: network.overlay) }
      guard let first = singles.first else { return [] }
      let count = nodes[member.cluster] ?? ClusterNodes(of: member.cluster, in: source).count
      // A host publishes no count, and is one node.
      let addresses = AddressUse(
        .addresses, of: name, needed: max(count, 1) + endpointCount(of: member.cluster, in: source),
        limit: AddressAllocator(block: first, furtherBlocks: Array(singles.dropFirst())).capacity)
      let ranges =
        network.overlay == .pod ? [AddressUse(podRangesOf: name, nodes: count, blocks: blocks)] : []
      return ([addresses] + ranges).filter(\.isLow).map {
        "\(member.cluster) needs about \($0.needed) of its \($0.limit) \($0.unit); "
          + (isNew ? "choose a larger cidr, or a lower maxClusters" : $0.cure(in: member.cluster))
      }
    }
  }

  private func endpointCount(of cluster: String, in source: some RegisterSource) -> Int {
    source.paths(withPrefix: "slice/\(name)/export/\(cluster)/", in: .slice(name)).reduce(0) {
      guard case .exportShard = SlicePath($1), let value = source.value($1, in: .slice(name))
      else { return $0 }
      return $0 + ((try? ExportShard(value))?.endpoints.count ?? 0)
    }
  }
}
