internal import Base
public import Kubernetes

/// A Pod that imports image archives into the container runtime of its node, for sites without a registry.
///
/// The node cannot pull anything. So the Pod takes an image that the node has, and mounts the node's programs over it.
public enum ImageLoaderPod {
  public static let container = "load"

  /// The starts of the names of operating systems on which `command` cannot run.
  static let systemsWithoutShell = ["Talos", "Bottlerocket"]

  /// RKE2's paths are from the page "CLI Tools" of rancher/rke2-docs. `k3s ctr` fails in the image of k3s, which k3d runs:
  /// there ctr also gets the word `ctr` as an argument (cmd/server/main.go and pkg/ctr/main.go in k3s-io/k3s).
  private static let importWithoutDocker = """
    k3s=/run/k3s/containerd/containerd.sock
    if [ -S $k3s ] && [ -x /var/lib/rancher/rke2/bin/ctr ]; then
      exec /var/lib/rancher/rke2/bin/ctr --address $k3s -n k8s.io images import -
    elif [ -S $k3s ] && command -v ctr >/dev/null; then exec ctr --address $k3s -n k8s.io images import -
    elif command -v k3s >/dev/null; then exec k3s ctr -n k8s.io images import -
    elif [ -S /run/crio/crio.sock ]; then exec podman load
    else exec ctr -n k8s.io images import -; fi
    """

  /// Returns the command that reads one archive from standard input, in the Pod of a Node. It calls the node's own `ctr`,
  /// `k3s ctr`, `docker` or `podman`. Only `ctr` is tested.
  public static func command(on node: KubernetesObject) -> [String] {
    // Docker keeps its own images, so minikube also loads them this way (pkg/minikube/cruntime/docker.go).
    let runtime = node.status.at("nodeInfo", "containerRuntimeVersion")?.string ?? ""
    let script = runtime.hasPrefix("docker://") ? "exec docker load" : importWithoutDocker
    // The sender learns of a failure only when all of its input was read.
    let whole = "(\(script)) || { status=$?; cat >/dev/null; exit $status; }"
    return ["chroot", "/host", "sh", "-c", whole]
  }

  /// Returns the Pod for a Node; `nil` if the node lists no image.
  public static func pod(on node: KubernetesObject) -> InstallObject? {
    // The kubelet lists the smallest image last, and a name with a tag after one with a digest.
    guard let image = node.status["images"]?.array?.last?["names"]?.array?.last else { return nil }
    let isAMD64 = node.status.at("nodeInfo", "architecture") == "amd64"
    let folders = ["host", "usr", "bin", "lib"] + (isAMD64 ? ["lib64"] : [])
    let mounts = folders.map { name -> JSON in
      ["name": .string(name), "mountPath": .string("/\(name)"), "readOnly": .bool(name != "host")]
    }
    let volumes = folders.map { name -> JSON in
      ["name": .string(name), "hostPath": ["path": .string(name == "host" ? "/" : "/\(name)")]]
    }
    let loader: JSON = [
      "name": .string(container), "image": image, "imagePullPolicy": "Never",
      "command": ["sleep", "1800"], "volumeMounts": .array(mounts),
      "env": [["name": "PATH", "value": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]],
      "securityContext": ["privileged": true, "runAsUser": 0],
    ]
    let spec: JSON = [
      "nodeName": .string(node.name), "hostNetwork": true, "restartPolicy": "Never",
      "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0,
      "tolerations": [["operator": "Exists"]], "containers": [loader], "volumes": .array(volumes),
    ]
    let key = ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-load-\(node.uid)")
    return InstallObject(.pods, KubernetesObject(.pods, key, ["spec": spec]))
  }
}
