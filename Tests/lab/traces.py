"""What an installation adds to clusters and their nodes, compared with a record from before it."""

import json
import re
from collections.abc import Sequence

from . import footprint
from .installed import NAMESPACE, kubectl
from .kube.node import Node

KINDS = ("namespaces,crds,clusterroles,clusterrolebindings,roles,rolebindings,configmaps,services,resourcequotas,"
         "networkpolicies,validatingadmissionpolicies,validatingadmissionpolicybindings")
CNI_FOLDERS = ("/etc/cni/net.d", "/opt/cni/bin")
AGENT_FOLDERS = ("/var/lib/starling", "/run/starling")
# What Kubernetes itself changes on a node, and the addresses that change when it boots.
OF_KUBERNETES = re.compile(r"\bveth|\bcni0\b|^table ip6? (kube-proxy|network-policies)$|fe80::.* dev eth0")


def in_cluster(context: str) -> dict[tuple[str, str, str], object]:
    """All that an installation could leave in a cluster."""
    objects = json.loads(kubectl(context, "get", KINDS, "-A", "-o", "json"))["items"]
    return {(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]): one.get("data")
            for one in objects
            if "starling" in json.dumps(one).replace(NAMESPACE, "") or one["metadata"].get("name") == "coredns"}


def on_node(node: Node) -> footprint.Footprint:
    found = footprint.take(lambda command: node.run("sh", "-c", command), CNI_FOLDERS + AGENT_FOLDERS)
    found |= {f"/run/netns/{name}": "" for name in node.run("ip", "netns").split() if name.startswith("starling")}
    return {name: content for name, content in found.items() if not OF_KUBERNETES.search(name)}


class Record:
    def __init__(self, contexts: Sequence[str], nodes: Sequence[Node]) -> None:
        self.clusters = {context: in_cluster(context) for context in contexts}
        self.nodes = {node: on_node(node) for node in nodes}

    def changes(self, node: Node) -> set[str]:
        """What differs on the node now. All of it has to be in docs/reference/footprint.md."""
        now = on_node(node)
        unlisted = footprint.unlisted(self.nodes[node], now, "On a node")
        assert not unlisted, f"docs/reference/footprint.md does not list {unlisted}"
        return footprint.changed(self.nodes[node], now)

    def cni_changes(self, node: Node) -> set[str]:
        return {name for name in self.changes(node) if name.startswith(CNI_FOLDERS)}
