import Base
import Kubernetes
import Testing

@testable import Installer

/// The facts by which the installer knows a platform. `Tests/lab/kube/platforms.py` has their sources.
struct Profile: Sendable, CustomTestStringConvertible {
  var testDescription: String
  var platform = Platform.plain
  var version = ""
  var provider = ""
  var labels: [String: String] = [:]
  var system = "Debian"
  /// The address that a Service of the type LoadBalancer gets.
  var balancer: String?
  var hasStorage = true
  var hasNodeRanges = true
  /// The ConfigMaps that the cluster's DNS mounts; the first has the Corefile.
  var dns = ["coredns"]
  var types: [String] = []

  private static let custom = ["coredns", "coredns-custom"]

  static let all = [
    Profile(testDescription: "kubeadm", balancer: "203.0.113.1"),
    Profile(testDescription: "kind", platform: .kind, provider: "kind://docker/kind/n"),
    Profile(
      testDescription: "k3s and k3d", platform: .k3s, version: "+k3s1", balancer: "172.30.0.1",
      dns: custom),
    Profile(
      testDescription: "rke2", platform: .rke2, version: "+rke2r1", hasStorage: false,
      dns: ["rke2-coredns-rke2-coredns"]),
    Profile(
      testDescription: "eks", platform: .eks, version: "-eks-1", provider: "aws:///z/i",
      balancer: "lb.example.org", hasStorage: false, hasNodeRanges: false),
    Profile(
      testDescription: "gke", platform: .gke, version: "-gke.1", provider: "gce://p/z/n",
      balancer: "203.0.113.1", dns: ["kube-dns"]),
    Profile(
      testDescription: "aks", platform: .aks, provider: "azure:///s",
      labels: ["kubernetes.azure.com/cluster": "a"], balancer: "203.0.113.1", hasNodeRanges: false,
      dns: custom),
    Profile(
      testDescription: "openshift", platform: .openShift, hasStorage: false, hasNodeRanges: false,
      dns: [], types: ["dnses.operator.openshift.io"]),
    Profile(testDescription: "talos", platform: .talos, system: "Talos (v1)", hasStorage: false),
    Profile(
      testDescription: "cilium", hasStorage: false, hasNodeRanges: false,
      types: ["ciliumloadbalancerippools.cilium.io"]),
    Profile(
      testDescription: "minikube", platform: .minikube, labels: ["minikube.k8s.io/name": "m"]),
    Profile(testDescription: "docker-desktop", platform: .dockerDesktop, system: "Docker Desktop"),
  ]

  static func object(_ name: String, _ members: [String: JSON?] = [:], in space: String = "")
    -> KubernetesObject
  {
    KubernetesObject(.configMaps, ObjectKey(namespace: space, name: name), members)
  }

  func node(_ number: Int, in network: String = "172.30.0", isReady: Bool = true)
    -> KubernetesObject
  {
    let ready: JSON = ["type": "Ready", "status": isReady ? "True" : "Unknown"]
    let address: JSON = ["type": "InternalIP", "address": .string("\(network).\(number)")]
    var spec: JSON = ["providerID": .string(provider)]
    if hasNodeRanges { spec["podCIDRs"] = [.string("10.244.\(number).0/24")] }
    let status: JSON = [
      "addresses": [address], "conditions": [ready], "nodeInfo": ["osImage": .string(system)],
    ]
    var node = Self.object("n\(number)", ["spec": spec, "status": status])
    node.json["metadata"]?["labels"] = .texts(labels.merging(["host": "n\(number)"]) { $1 })
    return node
  }

  var facts: ClusterFacts {
    var facts = ClusterFacts()
    facts.version = ["major": "1", "minor": "34", "gitVersion": .string("v1.34.3\(version)")]
    facts.nodes = [node(1), node(2)]
    facts.pods = [Self.object("dns", ["status": ["podIPs": [["ip": "10.244.1.2"]]]])]
    facts.serviceRanges = ["10.96.0.0/16"]
    facts.customResources = types.map { Self.object($0) }
    var local = Self.object("local")
    local.json["metadata"]?["annotations"] = ["storageclass.kubernetes.io/is-default-class": "true"]
    facts.storageClasses = hasStorage ? [local] : []
    facts.configMaps = dns.prefix(1).map {
      Self.object($0, $0 == "kube-dns" ? [:] : ["data": ["Corefile": "import custom/*.server"]])
    }
    let volumes = dns.map { name -> JSON in ["configMap": ["name": .string(name)]] }
    let template: JSON = [
      "metadata": ["labels": ["k8s-app": "kube-dns"]], "spec": ["volumes": .array(volumes)],
    ]
    facts.systemWorkloads = [Self.object("dns", ["spec": ["template": template]])]
    if platform == .openShift {
      facts.networkOperator = Self.object(
        "cluster", ["spec": ["defaultNetwork": ["type": "OVNKubernetes"]]])
    }
    return facts
  }
}
