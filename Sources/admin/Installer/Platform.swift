internal import Base
public import Kubernetes

/// A distribution of Kubernetes, as far as the installer treats it in its own way.
public enum Platform: String, CaseIterable, Hashable, Sendable, CustomStringConvertible {
  case plain = "Kubernetes"
  case kind
  case k3s
  case rke2 = "RKE2"
  case eks = "EKS"
  case gke = "GKE"
  case aks = "AKS"
  case openShift = "OpenShift"
  case talos = "Talos"
  case minikube
  /// With its provisioner kubeadm, whose node is Docker Desktop's VM. The other provisioner makes a cluster of `kind`.
  case dockerDesktop = "Docker Desktop"

  public var description: String { rawValue }

  /// The reason why node agents cannot start on this platform, although its API server admits them.
  public var obstacleOfNodes: String? {
    // docker/desktop-feedback#629 and istio/istio#54865. The agent mounts /run/netns with propagation.
    self == .dockerDesktop ? "/run is not a shared mount in Docker Desktop's VM" : nil
  }

  /// Whether its load balancers have the address `localhost`, which leads no other cluster to them.
  public var balancesOnLocalhost: Bool {
    // docker/for-win#12296.
    self == .dockerDesktop
  }

  /// Returns the platform that a cluster's version, types and nodes show.
  init(_ facts: ClusterFacts) {
    let types = [OpenShiftDNS.typeName, "securitycontextconstraints.security.openshift.io"]
    if facts.customResources.contains(where: { types.contains($0.name) }) {
      self = .openShift
      return
    }
    let server = facts.version["gitVersion"]?.string ?? ""
    let found = Self.marks.first { mark in
      mark.version.map(server.contains) == true || facts.nodes.contains(where: mark.isOn)
    }
    self = found?.platform ?? .plain
  }

  /// The text that a platform writes into its version and its Nodes.
  private struct Mark: Sendable {
    var platform: Platform
    /// A part of the version of the API server or a kubelet.
    var version: String?
    /// A part of the key of a label or an annotation.
    var key: String?
    /// The start of the provider ID or of the system's name.
    var prefix: String?

    func isOn(_ node: KubernetesObject) -> Bool {
      let kubelet = node.status.at("nodeInfo", "kubeletVersion")?.string ?? ""
      let keys = Array(node.labels.keys) + node.annotations.keys
      let names = [node.spec["providerID"]?.string ?? "", node.systemName]
      return version.map(kubelet.contains) == true
        || key.map { part in keys.contains { $0.contains(part) } } == true
        || prefix.map { start in names.contains { $0.hasPrefix(start) } } == true
    }
  }

  /// Distributions come before clouds, on whose machines they may run.
  private static let marks = [
    Mark(platform: .rke2, version: "+rke2", key: "rke2.io/", prefix: "rke2://"),
    Mark(platform: .k3s, version: "+k3s", key: "k3s.io/", prefix: "k3s://"),
    Mark(platform: .talos, key: "talos.dev/", prefix: "Talos"),
    Mark(platform: .kind, prefix: "kind://"),
    Mark(platform: .minikube, key: "minikube.k8s.io/"),
    Mark(platform: .dockerDesktop, prefix: "Docker Desktop"),
    Mark(platform: .eks, version: "-eks-", key: "eks.amazonaws.com/"),
    Mark(platform: .gke, version: "-gke.", key: "cloud.google.com/gke-"),
    Mark(platform: .aks, key: "kubernetes.azure.com/"),
  ]
}

extension KubernetesObject {
  /// The name of a Node's operating system, such as `Talos (v1.9.0)`.
  var systemName: String { status.at("nodeInfo", "osImage")?.string ?? "" }

  /// Whether a Node is a Linux machine, as the selector and the affinity of `node-agent.yaml` demand.
  public var isLinuxMachine: Bool {
    labels["kubernetes.io/os", default: "linux"] == "linux"
      && labels["eks.amazonaws.com/compute-type"] != "fargate"
      && labels["type"] != "virtual-kubelet"
  }
}
