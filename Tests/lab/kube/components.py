"""Puts the components of Kubernetes on a node's disk, with their configuration.

The options are those of kubernetes.io/docs/reference (command-line-tools-reference, config-api) and of containerd's
docs/cri/config.md and docs/hosts.md."""

import shutil

from . import images, programs, registry
from .credentials import Credentials
from .node import Node
from .traits import Traits

SERVICE_RANGE, API_SERVICE, DNS_SERVICE = "10.96.0.0/16", "10.96.0.1", "10.96.0.10"
PKI = "/etc/kubernetes/pki"
AUDIT_LOG = "/var/log/audit.json"
RUNTIME = "/run/containerd/containerd.sock"
# They start once the API server answers, which saves their growing pauses between attempts.
CONTROLLERS = ["kube-controller-manager", "kube-scheduler"]
AGENTS = ["kubelet", "kube-proxy"]


def pod_range(traits: Traits, node: Node) -> str:
    return f"{traits.pod_prefix}.{node.number}.0/24"


def add_common(node: Node, credentials: Credentials) -> None:
    node.mount(programs.servers(), "/opt/lab/kubernetes")
    node.mount(programs.debian() / "bin", "/usr/local/bin")
    node.mount(credentials.folder, PKI)


def add_control_plane(node: Node, traits: Traits, credentials: Credentials) -> None:
    node.add_component(["etcd", "--data-dir=/var/lib/etcd", "--unsafe-no-fsync", "--logger=zap", "--log-level=warn",
                        "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379",
                        "--listen-peer-urls=http://127.0.0.1:2380"])
    node.write("/etc/kubernetes/audit.json", {
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
        "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts:starling-system"]}]})
    node.add_component([
        "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={node.address}",
        f"--tls-cert-file={PKI}/server.crt", f"--tls-private-key-file={PKI}/server.key",
        f"--client-ca-file={PKI}/ca.crt", f"--token-auth-file={PKI}/tokens.csv",
        f"--kubelet-client-certificate={PKI}/admin.crt", f"--kubelet-client-key={PKI}/admin.key",
        "--kubelet-preferred-address-types=InternalIP", f"--service-cluster-ip-range={SERVICE_RANGE}",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        f"--service-account-key-file={PKI}/accounts.pub", f"--service-account-signing-key-file={PKI}/accounts.key",
        "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--allow-privileged",
        "--audit-policy-file=/etc/kubernetes/audit.json", f"--audit-log-path={AUDIT_LOG}", *traits.api_server_flags])
    flags = {
        "kube-controller-manager": [
            f"--service-account-private-key-file={PKI}/accounts.key", f"--root-ca-file={PKI}/ca.crt",
            "--use-service-account-credentials", "--flex-volume-plugin-dir=/var/lib/flexvolume",
            # It creates an account for each of its 40 controllers, by default with 20 requests a second.
            "--kube-api-qps=200", "--kube-api-burst=200"],
        "kube-scheduler": []}
    for name in CONTROLLERS:
        kubeconfig = f"/etc/kubernetes/{name}.conf"
        node.write(kubeconfig, credentials.of_component(f"system:{name}"))
        node.add_component(
            [name, f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0", *flags[name]], stopped=True)


def add_pod_network(node: Node, traits: Traits, others: list[Node]) -> None:
    """Nodes route each other's Pods. What leaves the Pod network gets the node's address."""
    shutil.copytree(programs.debian() / "cni", node.file(traits.cni.plugins), ignore=shutil.ignore_patterns("dhcp"))
    if traits.cni.is_read_only:
        node.mount(node.file(traits.cni.plugins), traits.cni.plugins)
    for name, content in traits.cni.files(pod_range(traits, node)).items():
        node.write(f"{traits.cni.configuration}/{name}", content)
    node.set_routes([f"{pod_range(traits, other)} via {other.address}" for other in others])
    node.write("/etc/lab/nftables", f"""table ip pods {{
        chain out {{
            type nat hook postrouting priority srcnat + 5;
            oifname eth0 ip saddr {pod_range(traits, node)} ip daddr != {traits.pod_prefix}.0.0/16 masquerade
        }}
    }}\n""")


def add_runtime(node: Node, traits: Traits) -> None:
    node.mount(images.archives(), "/opt/lab/images")
    node.write(f"/etc/containerd/certs.d/{registry.ADDRESS}/hosts.toml", f'[host."http://{registry.ADDRESS}"]\n')
    node.write("/etc/containerd/config.toml", f"""version = 2
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{images.PAUSE}"
        disable_apparmor = true
        restrict_oom_score_adj = true
        cni = {{ bin_dir = "{traits.cni.plugins}", conf_dir = "{traits.cni.configuration}" }}
        registry = {{ config_path = "/etc/containerd/certs.d" }}
    """)
    node.add_component(["containerd"])


def add_agents(node: Node, traits: Traits, credentials: Credentials) -> None:
    node.write("/etc/kubernetes/kubelet.conf", credentials.of_component(f"system:node:{node.name}", "system:nodes"))
    node.write("/etc/kubernetes/kubelet.json", {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": f"{PKI}/ca.crt"}}, "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [DNS_SERVICE], "clusterDomain": "cluster.local", "volumePluginDir": "/var/lib/flexvolume",
        "makeIPTablesUtilChains": False, "oomScoreAdj": 0,
        # The node shares swap, cgroups and a disk with the machine, whatever they are.
        "failSwapOn": False, "failCgroupV1": False, "imageGCHighThresholdPercent": 100,
        "evictionHard": {"memory.available": "50Mi"}})
    node.add_component([
        "kubelet", "--config=/etc/kubernetes/kubelet.json", "--kubeconfig=/etc/kubernetes/kubelet.conf",
        f"--node-ip={node.address}"], stopped=True)
    node.write("/etc/kubernetes/kube-proxy.conf", credentials.of_component("system:kube-proxy"))
    node.write("/etc/kubernetes/kube-proxy.json", {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration", "mode": "nftables",
        "clientConnection": {"kubeconfig": "/etc/kubernetes/kube-proxy.conf"}, "oomScoreAdj": 0,
        "clusterCIDR": f"{traits.pod_prefix}.0.0/16",
        # Zero leaves the size of the machine's table as it is.
        "conntrack": {"maxPerCore": 0}})
    node.add_component(["kube-proxy", "--config=/etc/kubernetes/kube-proxy.json"], stopped=True)
