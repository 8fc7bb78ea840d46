"""The objects that a new cluster starts with: its Nodes, its DNS and its storage class."""

from . import components, dual_stack, images, kube_dns
from .manifests import cluster_binding, cluster_role, manifest
from .node import Node
from .traits import JSON, Dns, Storage, Traits

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
HOSTNAME = "kubernetes.io/hostname"
PROVISIONER = "lab.starling.dev/folders"


def node(traits: Traits, machine: Node) -> JSON:
    """It exists before its kubelet starts, so that its Pod range is the one that the other nodes route."""
    pods, identity = components.pod_range(traits, machine), traits.identity
    labels, spec = dict(identity.labels), dict[str, object]()
    if traits.cni.has_node_ranges:
        spec |= {"podCIDR": pods, "podCIDRs": [pods, *[dual_stack.pod_range(machine)] * traits.is_dual_stack]}
    if identity.provider:
        spec["providerID"] = identity.provider.format(node=machine.name)
    if machine.number == 1 and identity.shows_control_plane:
        labels[CONTROL_PLANE] = ""
    if machine.number == 1 and traits.is_control_plane_tainted:
        spec["taints"] = [{"key": CONTROL_PLANE, "effect": "NoSchedule"}]
    return manifest("v1", "Node", {"name": machine.name, "labels": labels}, spec=spec)


def _coredns(name: str, readiness: JSON) -> JSON:
    return {
        "containers": [{
            "name": "coredns", "image": images.COREDNS, "command": ["coredns", "-conf", "/etc/coredns/Corefile"],
            "resources": {"requests": {"cpu": "100m"}}, "readinessProbe": readiness,
            "volumeMounts": [{"name": "config", "mountPath": "/etc/coredns"},
                             {"name": "custom", "mountPath": "/etc/coredns/custom"}]}],
        "volumes": [{"name": "config", "configMap": {"name": name}},
                    {"name": "custom", "configMap": {"name": f"{name}-custom", "optional": True}}]}


def dns(layout: Dns, first: Node) -> list[JSON]:
    """One Pod, on the first node: the loss of another node then shows only what Starling does."""
    labels = dict(layout.labels)
    named = {"name": layout.name, "namespace": layout.namespace}
    readiness = {"httpGet": {"path": "/ready", "port": 8181}, "periodSeconds": 1, "failureThreshold": 30}
    pod = {
        "serviceAccountName": layout.name, "dnsPolicy": "Default", "priorityClassName": "system-cluster-critical",
        "nodeSelector": {HOSTNAME: first.name}, "tolerations": [{"key": CONTROL_PLANE, "operator": "Exists"}],
        **(_coredns if layout.corefile else kube_dns.pod)(layout.name, readiness)}
    return [
        manifest("v1", "ServiceAccount", named),
        cluster_role("system:coredns", {
            "apiGroups": ["", "discovery.k8s.io"], "verbs": ["list", "watch"],
            "resources": ["endpoints", "endpointslices", "namespaces", "pods", "services"]}),
        cluster_binding("system:coredns", {"kind": "ServiceAccount", **named}),
        manifest("v1", "ConfigMap", named, **({"data": {"Corefile": layout.corefile}} if layout.corefile else {})),
        manifest("apps/v1", layout.workload, {**named, "labels": labels}, spec={
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}),
        manifest("v1", "Service", {**named, "name": layout.service, "labels": labels}, spec={
            "clusterIP": components.DNS_SERVICE, "selector": labels,
            "ports": [{"name": kind.lower(), "port": 53, "targetPort": layout.port, "protocol": kind}
                      for kind in ("UDP", "TCP")]})]


def storage_class(storage: Storage, nodes: list[Node]) -> JSON:
    default = {"storageclass.kubernetes.io/is-default-class": str(storage.is_default).lower()}
    names = [machine.name for machine in nodes if machine.number in storage.nodes]
    return manifest(
        "storage.k8s.io/v1", "StorageClass", {"name": storage.name, "annotations": default}, provisioner=PROVISIONER,
        reclaimPolicy=storage.reclaim, volumeBindingMode="WaitForFirstConsumer",
        allowedTopologies=[{"matchLabelExpressions": [{"key": HOSTNAME, "values": names}]}] if names else [])
