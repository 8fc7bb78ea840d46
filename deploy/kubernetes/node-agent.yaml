# The node agent on every node, and the CNI plugin. The agent has no rights at the API server: the
# process that has NET_ADMIN listens to no network and holds no credentials. It reads one file,
# /var/lib/starling/node.json on the node; the container beside it keeps that file by the node's
# NodeNetwork and the NodeTables, and reports how the agent fares: its token is good for that and nothing else.
# deploy/images makes the images: starling-node has starling-node and starling-cni in /usr/bin, a shell,
# iproute2 and nftables; starling has starling-node-feed.
apiVersion: v1
kind: ServiceAccount
metadata: {name: starling-node, namespace: starling-system}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: starling-node
  namespace: starling-system
  labels: {app.kubernetes.io/name: starling-node, app.kubernetes.io/part-of: starling}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: starling-node}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  template:
    metadata:
      # The peer copies the NodeTables into the NodeNetwork of a node whose agent lacks the last label.
      labels: {app.kubernetes.io/name: starling-node, app.kubernetes.io/part-of: starling, starling.dev/reads-tables: "true"}
    spec:
      serviceAccountName: starling-node
      automountServiceAccountToken: false
      enableServiceLinks: false
      hostNetwork: true
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 5
      tolerations: [{operator: Exists}]
      nodeSelector: {kubernetes.io/os: linux}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              # Virtual nodes run no DaemonSets.
              - matchExpressions:
                  - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
                  - {key: type, operator: NotIn, values: [virtual-kubelet]}
      containers:
        - name: agent
          image: starling-node
          command: [starling-node, --cni-conf, /etc/cni/net.d, --cni-bin, /opt/cni/bin]
          securityContext:
            # Mounts its network namespace where the plugin finds it, which only privileged containers may.
            privileged: true
          resources:
            # On a busy node the Pod can count only on the CPU it requests. That has to cover a remote Pod's change, up to
            # 130 ms with the feed (docs/reference/performance.md), in the 3 s that an import waits for access filters.
            requests: {cpu: 40m, memory: 32Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: state, mountPath: /var/lib/starling}
            - {name: run, mountPath: /run/starling}
            - {name: netns, mountPath: /run/netns, mountPropagation: Bidirectional}
            - {name: conf, mountPath: /etc/cni/net.d}
            - {name: bin, mountPath: /opt}
        - name: feed
          image: starling
          command: [starling-node-feed, --node, $(NODE)]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
            # With SELinux, other types may not write to a folder of the node.
            seLinuxOptions: {type: spc_t}
          resources:
            requests: {cpu: 20m, memory: 32Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: state, mountPath: /var/lib/starling}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        # For the container that feeds alone.
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        - {name: state, hostPath: {path: /var/lib/starling, type: DirectoryOrCreate}}
        - {name: run, hostPath: {path: /run/starling, type: DirectoryOrCreate}}
        - {name: netns, hostPath: {path: /run/netns, type: DirectoryOrCreate}}
        # Not /opt/cni/bin: if that is missing in a read-only parent, the Pod would not start.
        - {name: bin, hostPath: {path: /opt, type: DirectoryOrCreate}}
        - {name: conf, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
