import Base
import Kubernetes
import Testing

@Suite struct NodeRolloutTests {
  private var objects = ClusterObjects()
  private var rollout = NodeRollout()

  private mutating func put(_ name: String, _ generation: Int64, applied: JSON, taint: JSON = "") {
    let key = ObjectKey(name: name)
    objects.put(KubernetesObject(.nodes, key, ["spec": ["taints": [["key": taint]]]]), .nodes)
    var network = KubernetesObject(.nodeNetworks, key, ["status": ["observedGeneration": applied]])
    network.json["metadata"]?["generation"] = .integer(generation)
    objects.put(network, .nodeNetworks)
  }

  @Test mutating func aChangeWaitsForAgentsButNotForLaterPods() {
    put("a", 1, applied: 1)
    rollout.update(objects, isViewChanged: true, isWritten: false)
    put("a", 2, applied: 1)
    rollout.update(objects, isViewChanged: false, isWritten: true)
    #expect(rollout.lagging == ["a"])
    put("a", 5, applied: 2)
    rollout.update(objects, isViewChanged: false, isWritten: true)
    #expect(rollout.lagging.isEmpty)
  }

  @Test mutating func nodesThatAreDownOrHaveNoAgentDoNotCount() {
    put("down", 2, applied: 1, taint: "node.kubernetes.io/unreachable")
    put("bare", 2, applied: .null)
    put("slow", 2, applied: 1)
    rollout.update(objects, isViewChanged: true, isWritten: true)
    #expect(rollout.lagging == ["slow"])
  }
}
