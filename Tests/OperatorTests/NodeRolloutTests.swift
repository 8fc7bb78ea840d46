import Base
import Kubernetes
import Testing

@testable import Operator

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

  @Test mutating func anAcknowledgementOfAnEarlierObjectConfirmsNothing() {
    put("recreated", 2, applied: 8)
    put("current", 8, applied: 8)
    rollout.update(objects, isViewChanged: true, isWritten: true)
    #expect(rollout.lagging == ["recreated"])
    put("recreated", 2, applied: 2)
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

  @Test mutating func theFirstLivingNodeThatLeavesASliceOutIsNamed() {
    let failure = NodeAcknowledgement(generation: 1, unserved: ["blue": "no IPv6"])
    for (name, taint) in [("a", "node.kubernetes.io/unreachable"), ("b", ""), ("c", "")] {
      put(name, 1, applied: 1, taint: .string(taint))
      var network = KubernetesObject(
        .nodeNetworks, ObjectKey(name: name), ["status": failure.patch])
      network.json["metadata"]?["generation"] = 1
      #expect(NodeAcknowledgement(network) == failure)
      objects.put(network, .nodeNetworks)
    }
    #expect(
      NodeAcknowledgement.unserved(among: ["a", "b", "c"], in: objects) == [
        "blue": "node b: no IPv6"
      ])
  }
}
