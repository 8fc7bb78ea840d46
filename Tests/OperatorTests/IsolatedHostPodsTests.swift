import Base
import Kubernetes
import Slices
import Testing

@Suite struct IsolatedHostPodsTests {
  @Test(arguments: [
    ("shop", "10.0.0.0/8", true), ("ingress", "10.0.0.0/8", true),
    ("shop", "192.168.0.0/24", false),
    ("other", "10.0.0.0/8", false), ("kube-system", "10.0.0.0/8", false),
  ])
  func aPodThatNoPolicyAdmitsIsReported(namespace: String, admitted: String, isCut: Bool) throws {
    var world = try NodeWorld()
    for type in [ResourceType.slices, .networkPolicies] { world.objects[type] = ObjectStore() }
    world.put(.slices, "", "bench")
    world.node("node0", "192.168.0.1")
    world.node("node1", "192.168.0.2")
    world.pod("web", "10.244.0.2", on: "node0")
    world.pod("proxy", "192.168.0.2", on: "node1", in: namespace, isHost: true)
    let rule: JSON = ["from": [["ipBlock": ["cidr": .string(admitted)]]]]
    world.put(.networkPolicies, "shop", "own", ["spec": ["ingress": [rule]]])
    try world.settle()
    #expect(world.statements.isEmpty)

    world.apply([
      RegisterWrite(
        path: "slice/bench/isolation",
        value: ["enabled": true, "allowedNamespaces": ["ingress", "kube-system"], "ports": []])
    ])
    try world.settle()
    #expect(
      world.statements.contains { $0.contains("\(namespace)/proxy has hostNetwork") } == isCut)
  }
}
