import Base
import Kubernetes
import Slices
import Testing

@Suite struct IsolatedHostPodsTests {
  @Test(arguments: [
    ("shop", "{}", true), ("ingress", "{}", true), ("other", "{}", false),
    ("kube-system", "{}", false),
    ("shop", #"{"ingress": [{"from": [{"ipBlock": {"cidr": "192.168.0.0/24"}}]}]}"#, false),
    ("shop", #"{"ingress": [{"ports": [{"port": 80}]}]}"#, false),
    ("shop", #"{"egress": [{"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}]}"#, true),
    (
      "shop",
      #"{"ingress": [{"from": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["192.0.0.0/8"]}}]}]}"#,
      true
    ),
  ])
  func aPodThatNoPolicyAdmitsIsReported(namespace: String, policy: String, isCut: Bool) throws {
    var world = try NodeWorld()
    for type in [ResourceType.slices, .networkPolicies] { world.objects[type] = ObjectStore() }
    world.put(.slices, "", "bench")
    world.node("node0", "192.168.0.1")
    world.node("node1", "192.168.0.2")
    world.pod("web", "10.244.0.2", on: "node0")
    world.pod("proxy", "192.168.0.2", on: "node1", in: namespace, isHost: true)
    world.put(.networkPolicies, "shop", "own", ["spec": try JSON(parsing: Array(policy.utf8))])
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
