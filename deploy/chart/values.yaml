# Images of the peer and of the node agent. An empty field has the value of manifests/kustomization.yaml.
# Gateways run the same images.
image: {repository: "", tag: ""}
nodeImage: {repository: "", tag: ""}
# For example [{name: registry-login}]; for gateways too.
imagePullSecrets: []

# The CRDs of the MCS API. Null creates those that the cluster lacks, and leaves those of other programs alone; `helm template`
# sees no cluster, and prints them unless this is false. They stay after an uninstall.
mcsTypes: null
# How Pods reach the gateways: "nodes", or "gateways" for clusters such as OpenShift, without node agents. Empty: nodes.
dataPath: ""
# The ResourceQuota without which GKE admits no Pod of a system priority class.
priorityQuota: true
# The NetworkPolicy that exempts Starling's Pods from the other policies of their namespace.
networkPolicy: true
# Keys of annotations that the cluster's webhooks add to the peer's Services, EndpointSlices and gateways.
allowedAnnotations: []

# How the cluster's DNS forwards slice names; see docs/reference/kubernetes.md#the-clusters-dns.
dns:
  # none, coredns, coredns-custom or kube-dns. Empty: none.
  adapter: ""
  # More ConfigMaps in kube-system with a Corefile, such as rke2-coredns-rke2-coredns or nodelocaldns.
  configMaps: []

peer:
  # Options by their names in the environment, see docs/reference/configuration.md. For example:
  # {STARLING_ADVERTISE: "203.0.113.10:7946", STARLING_LOG_LEVEL: debug}
  options: {}
  # A new peer restarts until the Secret starling-join exists. Otherwise it reads that Secret only once, at its start.
  waitForToken: false
  # How the peers of other clusters reach this cluster's.
  service:
    type: LoadBalancer
    annotations: {}
    loadBalancerClass: ""
    # both, or tcp for load balancers that refuse UDP and TCP in one Service, as those of EKS and GKE do.
    protocols: both
    # The peers advertise the Service's addresses, or else its node ports, and follow changes. STARLING_ADVERTISE is then optional.
    followAddress: false
  # An empty class is the cluster's default. With `enabled: false` the peers get an emptyDir; that cannot change later.
  # Null keeps what is installed, and gives a new install volumes unless Helm sees that the cluster has no default class.
  storage: {enabled: null, size: 1Gi, className: ""}
  resources: {}
  podAnnotations: {}
  # These add to the rules that spread the peers. The standby DNS server takes the selector, the node affinity and the tolerations.
  nodeSelector: {}
  affinity: {}
  tolerations: []

gateways:
  # With the type LoadBalancer all gateways share one load balancer for UDP, which clusters with private nodes need.
  service: {type: NodePort, annotations: {}, loadBalancerClass: ""}

# On every node that the selector and the tolerations allow; by default on all with Linux.
nodeAgent:
  # The runtime's CNI folders, for overlay pod; empty: /etc/cni/net.d and /opt/cni/bin. GKE has /home/kubernetes/bin.
  # If `enabled` is false, agents mount neither folder, and slices cannot have overlay pod.
  cni: {enabled: true, confFolder: "", binFolder: ""}
  # Turn on rx-udp-gro-forwarding on the nodes that run a gateway. See docs/reference/platforms.md#faster-bulk-transfers.
  udpGROForwarding: false
  resources: {}
  # Of the container beside the agent that follows the API server.
  feedResources: {}
  podAnnotations: {}
  nodeSelector: {}
  affinity: {}
  # Replaces the default, which tolerates every taint.
  tolerations: []

monitoring:
  # Objects of the Prometheus Operator: scraping of peers and gateways, and the rules of deploy/observability.
  podMonitor: false
  prometheusRule: false
  # A ConfigMap that Grafana's sidecar loads.
  dashboards: false
  # For all three, for example {release: kube-prometheus-stack}.
  labels: {}
