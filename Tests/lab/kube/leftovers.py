"""All that an installation could leave in a cluster of the lab, whatever its platform."""

import functools
import json
import re
from collections.abc import Iterator

from .. import footprint
from ..clusters import eventually
from ..installed import NAMESPACE
from ..traces import AGENT_FOLDERS, OF_KUBERNETES
from .client import Client
from .cluster import Cluster
from .node import Node
from .traits import JSON

# Events stay for an hour, and the last two only repeat what other objects say.
IGNORED_KINDS = {"Event", "ComponentStatus", "IPAddress"}
# kube-proxy and CNI plugins share these with all other programs.
IPTABLES = re.compile(r"table ip6? (filter|mangle|nat|raw)")

Traces = dict[tuple[str | None, ...], object]


def _everything(cluster: Cluster) -> Iterator[tuple[str, JSON]]:
    """Yields each object with its kind. kubectl would throttle that many requests."""
    client = Client(cluster.access)
    groups = [f"apis/{group['preferredVersion']['groupVersion']}" for group in client.call("GET", "apis")["groups"]]
    for group in ["api/v1", *groups]:
        for resource in client.call("GET", group)["resources"]:
            if "list" in resource["verbs"] and resource["kind"] not in IGNORED_KINDS:
                yield from ((resource["kind"], one) for one in client.items(f"{group}/{resource['name']}"))


def _on_node(node: Node, folders: tuple[str, ...]) -> footprint.Footprint:
    """In place of the tables of iptables it has each of their rules that is not kube-proxy's or a CNI plugin's."""
    taken = footprint.take(functools.partial(node.run, "sh", "-c"), folders)
    found = {name: content for name, content in taken.items()
             if not OF_KUBERNETES.search(name) and not IPTABLES.fullmatch(name)}
    if any(map(IPTABLES.fullmatch, taken)):
        found |= {f"{program} {rule}": "" for program in ("iptables", "ip6tables")
                  for rule in node.run(f"{program}-save").splitlines()
                  if rule.startswith("-A ") and not re.search(r"\b(KUBE|CNI)-", rule)}
    return found


def traces(cluster: Cluster) -> Traces:
    """The objects that mention Starling, the configuration of the cluster's DNS, and the nodes' files and networks."""
    found: Traces = {}
    for kind, one in _everything(cluster):
        metadata = one["metadata"]
        metadata.pop("managedFields", None)
        key = (kind, metadata.get("namespace"), metadata["name"])
        if kind == "ConfigMap" and "dns" in metadata["name"]:
            found[key] = one.get("data") or {}
        # A Node lists its images, and the lab's own names contain Starling's.
        elif NAMESPACE not in key and "starling" in json.dumps(one | {"status": None}).replace("lab.starling.dev", ""):
            found[key] = None
    folders = (cluster.traits.cni.configuration, cluster.traits.cni.plugins, *AGENT_FOLDERS)
    for node in cluster.nodes:
        found |= {(node.name, name): content for name, content in _on_node(node, folders).items()}
    return found


def wait_until_as_before(cluster: Cluster, before: Traces) -> None:
    """Controllers need a moment for what they derived from Starling's objects, such as volumes and a Corefile."""
    def is_as_before() -> bool:
        now = traces(cluster)
        if changed := {key: now.get(key) for key in now.keys() | before.keys()
                       if now.get(key, "absent") != before.get(key, "absent")}:
            raise ValueError(changed)
        return True
    eventually(is_as_before, 120, f"{cluster.name} is as before", 2)
