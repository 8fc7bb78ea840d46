/// What the steps of a `LastingRehearsal` have broken. Clusters are called by their index.
struct LastingFaults {
  var withoutGossip: Set<Int> = []
  var withoutTunnels: Set<Int> = []
  var withoutPeers: Set<Int> = []
  var withoutAPIServer: Set<Int> = []
  /// The machines whose Pod has no network.
  var cutMachines: Set<Int> = []
  /// The volumes with which the peers of clusters have restarted.
  var restarts: [Int: LastingPlan.Volume] = [:]

  /// Whether a peer of the cluster learns of its Pods, and can change its data path.
  func canAct(_ cluster: Int) -> Bool {
    !withoutPeers.contains(cluster) && !withoutAPIServer.contains(cluster)
  }

  /// Whether gossip passes between the peers of two different clusters.
  func areLinked(_ a: Int, _ b: Int) -> Bool {
    withoutGossip.isDisjoint(with: [a, b]) && withoutPeers.isDisjoint(with: [a, b])
  }
}
