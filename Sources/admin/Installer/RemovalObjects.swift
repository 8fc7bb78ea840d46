internal import Base
public import Kubernetes
internal import Operator

/// The objects that `starling uninstall` takes out of a cluster, and how it cleans the nodes.
public enum RemovalObjects {
  /// Everything that a peer makes carries its label.
  public static let made: [ResourceType] =
    [.services, .endpointSlices, .networkPolicies, .resourceQuotas, .limitRanges]
    + ClusterProperties.types

  public static let label = "\(ObjectNames.managedBy)=\(ObjectNames.manager)"

  /// Returns the objects of a manifest that are not deleted with the peers' namespace. Rights go last, the types before
  /// them.
  public static func left(of release: Release) -> [InstallObject] {
    release.objects.filter { object in
      object.type != .namespaces && object.object.namespace != ClusterSurvey.namespace
    }
  }

  /// Returns a Pod that deletes the peer's own files, with its keys, from the volume of a claim.
  ///
  /// - Parameter account: as for `nodeCleaner`.
  public static func volumeCleaner(claim: String, image: String, account: String? = nil)
    -> InstallObject
  {
    let files =
      "state.db* store.key peer.key ca.pem identity.json gateway-key* commanded-services.json* lock api.sock"
    let container: JSON = [
      "name": "remove", "image": .string(image),
      "command": ["sh", "-ec", .string("cd /data; rm -f \(files)")],
      "volumeMounts": [["name": "data", "mountPath": "/data"]],
    ]
    let spec: JSON = [
      "restartPolicy": "Never", "automountServiceAccountToken": false,
      "serviceAccountName": .string(account ?? "default"),
      "tolerations": [["operator": "Exists"]], "containers": [container],
      "volumes": [["name": "data", "persistentVolumeClaim": ["claimName": .string(claim)]]],
    ]
    let key = ObjectKey(namespace: ClusterSurvey.namespace, name: "remove-\(claim)")
    return InstallObject(.pods, KubernetesObject(.pods, key, ["spec": spec]))
  }

  public static let cleaner = ObjectKey(namespace: ClusterSurvey.namespace, name: "starling-remove")

  /// As in `node-agent.yaml`.
  private static var withoutVirtualNodes: JSON {
    let terms: JSON = [
      ["key": "eks.amazonaws.com/compute-type", "operator": "NotIn", "values": ["fargate"]],
      ["key": "type", "operator": "NotIn", "values": ["virtual-kubelet"]],
    ]
    return [
      "requiredDuringSchedulingIgnoredDuringExecution": [
        "nodeSelectorTerms": [["matchExpressions": terms]]
      ]
    ]
  }

  /// Runs once on every node: takes back what the agent made of the node's network, then its files. A Pod that is ready
  /// is done.
  ///
  /// - Parameter account: a ServiceAccount that may run privileged Pods; `nil` takes the default one.
  public static func nodeCleaner(
    image: String, cni: CNIFolders = .standard, account: String? = nil
  ) -> InstallObject {
    let labels: JSON = .texts(["app.kubernetes.io/name": cleaner.name])
    // The parents, and each once: a file that is a mount point anywhere in the Pod cannot be deleted.
    let folders = [
      ("lib", "/var/lib"), ("run", "/run"), ("conf", cni.conf), ("bin", cni.binMount),
    ]
    // The image is the installed one, and agents of earlier releases leave the plugin's program alone. A folder that is
    // a mount point stays, empty.
    let script = """
      mkdir -p /var/lib/starling
      if starling-node --help | grep -q -e --cni-bin; then
        starling-node --remove --cni-conf "$1" --cni-bin "$2"
      else
        starling-node --remove --cni-conf "$1"
        test ! -w "$2" || rm -f "$2/starling-cni" "$2/.starling-cni"
      fi
      for directory in /var/lib/starling /run/starling; do
        rm -rf $directory || busybox grep -q " $directory " /proc/mounts
      done
      """
    let mounts = folders.map { name, path in
      JSON.object([
        "name": .string(name), "mountPath": .string(path),
        "mountPropagation": name == "run" ? "Bidirectional" : nil,
      ])
    }
    let volumes = folders.map { name, path -> JSON in
      ["name": .string(name), "hostPath": ["path": .string(path), "type": "DirectoryOrCreate"]]
    }
    let object = KubernetesObject(
      .daemonSets, cleaner,
      [
        "spec": [
          "selector": ["matchLabels": labels],
          "template": [
            "metadata": ["labels": labels],
            "spec": [
              "hostNetwork": true, "automountServiceAccountToken": false,
              "enableServiceLinks": false, "serviceAccountName": .string(account ?? "default"),
              "terminationGracePeriodSeconds": 0, "tolerations": [["operator": "Exists"]],
              "nodeSelector": .texts([NodeNetworkPlanner.systemLabel: "linux"]),
              "affinity": ["nodeAffinity": withoutVirtualNodes],
              "initContainers": [
                [
                  "name": "remove", "image": .string(image),
                  "command": .array(
                    ["sh", "-ec", script, "sh", cni.conf, cni.bin].map(JSON.string)),
                  "securityContext": ["privileged": true], "volumeMounts": .array(mounts),
                ]
              ],
              "containers": [
                ["name": "done", "image": .string(image), "command": ["sleep", "infinity"]]
              ],
              "volumes": .array(volumes),
            ],
          ],
        ]
      ])
    return InstallObject(.daemonSets, object)
  }
}
