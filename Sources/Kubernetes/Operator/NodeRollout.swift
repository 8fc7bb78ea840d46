internal import Base

/// Tracks which node agents have not applied the last change of a slice.
///
/// Pods change NodeNetworks all the time. So it waits for the generations that followed the change, not for the latest.
public struct NodeRollout: Sendable {
  private var awaited: [ObjectKey: Int64] = [:]
  private var isChanging = true

  public init() {}

  /// The names of the nodes, ascending. Nodes that are down, and nodes without an agent, do not count.
  public var lagging: [String] { awaited.keys.map(\.name).sorted() }

  /// Reads the agents' acknowledgements.
  ///
  /// - Parameters:
  ///   - isViewChanged: in more than services.
  ///   - isWritten: all NodeNetworks follow the view.
  public mutating func update(_ objects: ClusterObjects, isViewChanged: Bool, isWritten: Bool) {
    if isViewChanged { isChanging = true }
    if isChanging, isWritten {
      isChanging = false
      for network in objects.all(.nodeNetworks) { awaited[network.key] = network.generation }
    }
    awaited = awaited.filter { key, generation in
      guard let node = objects[ObjectID(.nodes, key)], !NodeNetworkPlanner.isAway(node),
        let network = objects[ObjectID(.nodeNetworks, key)],
        let applied = NodeAcknowledgement(network).generation
      else { return false }
      // An object that was made again counts from 1.
      return applied < min(generation, network.generation)
    }
  }
}
