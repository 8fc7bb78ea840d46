"""Finds and moves the Pods of Starling and of the test application in one cluster of the lab."""

import collections
import contextlib
import dataclasses
import json
import urllib.parse
from collections.abc import Iterator
from typing import Any

from .clusters import eventually
from .installed import HOME, NAMESPACE
from .kube.cluster import Cluster
from .kube.node import Node
from .kube.shell import LabError
from .kubernetes_api import API

WAIT_SECONDS = 240


@dataclasses.dataclass(frozen=True)
class Selector:
    namespace: str
    labels: str


PEERS = Selector(HOME, "app.kubernetes.io/component=peer")
STANDBY_NAME_SERVER = Selector(HOME, "app.kubernetes.io/component=names")
GATEWAYS = Selector(HOME, "starling.dev/gateway-replica")
SERVERS = Selector(NAMESPACE, "app=web")
CLIENTS = Selector(NAMESPACE, "app=client")


@dataclasses.dataclass(frozen=True)
class Pod:
    name: str
    uid: str
    node: str
    """Empty until the Pod is scheduled."""
    is_ready: bool
    """False once its deletion has begun."""

    @classmethod
    def parse(cls, pod: dict[str, Any]) -> "Pod":
        metadata, conditions = pod["metadata"], pod["status"].get("conditions", [])
        is_ready = any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)
        return cls(metadata["name"], metadata["uid"], pod["spec"].get("nodeName", ""),
                   is_ready and "deletionTimestamp" not in metadata)


class Workloads:
    """Holds one connection to the API server, so each thread needs its own instance."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._api = API(cluster.access)

    def _get(self, path: str) -> Any:
        status, answer = self._api.call("GET", path)
        if status != 200:
            raise LabError(f"GET {path}: {status} {answer.get('message')}")
        return answer

    def pods(self, selector: Selector) -> list[Pod]:
        path = f"api/v1/namespaces/{selector.namespace}/pods?labelSelector={urllib.parse.quote(selector.labels)}"
        return [Pod.parse(pod) for pod in self._get(path)["items"]]

    def ready(self, selector: Selector) -> list[Pod]:
        return [pod for pod in self.pods(selector) if pod.is_ready]

    def wait_until_ready(self, selector: Selector, count: int) -> list[Pod]:
        found: list[Pod] = eventually(
            lambda: len(pods := self.ready(selector)) >= count and pods, WAIT_SECONDS,
            f"{self.cluster.name}: {count} ready Pods with {selector.labels}", 0.3)
        return found

    def wait_until_spread(self, selector: Selector) -> None:
        eventually(lambda: len({pod.node for pod in self.ready(selector)}) == 2, WAIT_SECONDS,
                   f"{self.cluster.name}: ready Pods with {selector.labels} on two nodes", 0.3)

    def identities(self) -> dict[str, str]:
        """Returns the node IDs of the ready peers, keyed by the names of their Pods."""
        return {pod.name: json.loads(
            self.cluster.kubectl("-n", HOME, "exec", pod.name, "--", "starling", "status", "-o", "json"))["node"]
            for pod in self.ready(PEERS)}

    def leader(self) -> Pod:
        """Waits until a ready peer holds the Lease, and returns its Pod."""
        def find() -> Pod | None:
            identities = self.identities()
            lease = self._get(f"apis/coordination.k8s.io/v1/namespaces/{HOME}/leases/starling")
            holder = lease["spec"].get("holderIdentity")
            return next((pod for pod in self.ready(PEERS) if holder and identities.get(pod.name) == holder), None)
        found: Pod = eventually(find, WAIT_SECONDS, f"{self.cluster.name} has a leader", 0.5)
        return found

    def delete(self, selector: Selector, *pods: Pod) -> None:
        """Deletes the Pods at once, and waits until as many Pods are ready as before."""
        count = len(self.ready(selector))
        self.cluster.kubectl("-n", selector.namespace, "delete", "pod", *(pod.name for pod in pods),
                             f"--timeout={WAIT_SECONDS}s")
        self.wait_until_ready(selector, count)

    @contextlib.contextmanager
    def cordoned(self, *nodes: Node) -> Iterator[None]:
        self.cluster.kubectl("cordon", *(node.name for node in nodes))
        try:
            yield
        finally:
            self.cluster.kubectl("uncordon", *(node.name for node in nodes))

    def place(self, selector: Selector, node: Node) -> None:
        """Moves a Pod of a Deployment from the most crowded node to `node`, unless one runs there."""
        pods = self.ready(selector)
        crowd = collections.Counter(pod.node for pod in pods)
        if node.name not in crowd:
            with self.cordoned(*(other for other in self.cluster.nodes if other is not node)):
                self.delete(selector, min(pods, key=lambda pod: (-crowd[pod.node], pod.node)))

    def lead_from(self, node: Node) -> None:
        """Makes the peer on `node` the leader."""
        self.wait_until_spread(PEERS)
        if (leader := self.leader()).node != node.name:
            self.delete(PEERS, leader)
            self.wait_until_spread(PEERS)
        if self.leader().node != node.name:
            raise LabError(f"the leader does not run on {node.name}: {self.pods(PEERS)}")

    def concentrate_on(self, node: Node) -> None:
        """Prepares the worst case: `node` runs the leader, the standby name server, a gateway and a server.

        The first node cannot be lost, because it has the control plane. It gets a server too."""
        self.place(SERVERS, self.cluster.control_plane)
        for selector in (SERVERS, GATEWAYS, STANDBY_NAME_SERVER):
            self.place(selector, node)
        self.wait_until_spread(GATEWAYS)
        self.lead_from(node)
