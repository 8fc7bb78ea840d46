"""An API server without nodes, with peers beside it that keep their Secrets there."""

import base64
import contextlib
import pathlib
from collections.abc import Iterator
from typing import Any

from . import clusters, stored
from .kube.client import Client
from .kubernetes_api import API, Kubeconfig
from .stored_relay import Relay

CLUSTER, HOME = "eu", "starling-stored"
SECRETS = ("starling-identity", "starling-state", "starling-signer")
OURS = "apis/starling.dev/v1alpha1"
# Stores name these, so they are the same in each run.
ADDRESSES = {"starling-0": "127.21.0.1", "starling-1": "127.21.0.2", "edge": "127.21.0.3"}

JSON = dict[str, Any]


def portable(secrets: list[JSON]) -> dict[str, JSON]:
    """Secrets by name, without the fields that belong to their API server."""
    return {
        secret["metadata"]["name"]: {
            "apiVersion": "v1", "kind": "Secret", "type": secret["type"], "data": secret.get("data", {}),
            "metadata": {
                name: value for name, value in secret["metadata"].items() if name in ("name", "labels", "annotations")}}
        for secret in secrets}


class Peer(clusters.Cluster):
    """A host without a platform or, with a kubeconfig, a Pod of CLUSTER."""

    def __init__(self, lab: clusters.Lab, host: str, kubeconfig: pathlib.Path | None = None) -> None:
        super().__init__(lab, host, 0)
        self.name = CLUSTER if kubeconfig else host
        self.host, self.kubeconfig = host, kubeconfig
        self.address, self.gossip_port = ADDRESSES[host], 7946

    def configuration(self) -> JSON:
        options: JSON = super().configuration()
        if self.kubeconfig:
            options["platform"] = "kubernetes"
            options["kubernetes"] = {"kubeconfig": str(self.kubeconfig), "namespace": HOME, "gateway": {"replicas": 0}}
        return options

    def start(self, token: str | None = None) -> None:
        self.lab.wrapper = ["env", f"HOSTNAME={self.host}"]
        super().start(token)


class Site:
    def __init__(self, lab: clusters.Lab, server: Kubeconfig) -> None:
        self.lab, self.server = lab, server
        self.kube = Client(server)
        self.relay = Relay(lab, server)

    def peer(self, pod: str = "starling-0") -> Peer:
        return Peer(self.lab, pod, self.relay.kubeconfig)

    def create_secrets(self, recorded: dict[str, JSON]) -> None:
        """Those that are not recorded are empty, as after an install."""
        for name in SECRETS:
            empty = {"metadata": {"name": name}}
            self.kube.call("POST", f"api/v1/namespaces/{HOME}/secrets", recorded.get(name, empty))

    def secrets(self) -> dict[str, JSON]:
        return portable(self.kube.items(f"api/v1/namespaces/{HOME}/secrets"))

    def entry(self, secret: str, name: str) -> bytes:
        """Empty if the Secret has no such entry."""
        return base64.b64decode(self.secrets()[secret]["data"].get(name, ""))

    def sign(self, peer: Peer, name: str, cidr: str) -> None:
        """Creates a Slice object, and waits until the cluster has signed it."""
        self.kube.call("POST", f"{OURS}/slices", {
            "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": name},
            "spec": {"cidr": cidr, "members": [{"cluster": CLUSTER, "namespaces": [name]}]}})
        stored.wait_for(peer, f"slice/{name}")

    def clear(self) -> None:
        for collection in (
                f"api/v1/namespaces/{HOME}/secrets", f"apis/coordination.k8s.io/v1/namespaces/{HOME}/leases",
                *(f"{OURS}/{plural}" for plural in (
                    "slices", "clusterpeers", "slicegateways", "nodenetworks", "nodetables"))):
            self.kube.call("DELETE", collection)


@contextlib.contextmanager
def opened(server: Kubeconfig) -> Iterator[Site]:
    """Ends the peers afterwards, and deletes what they wrote. The namespace HOME stays."""
    API(server).apply("Namespace", "", HOME)
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(contextlib.closing(clusters.Lab(isolated=False)))
        site = Site(lab, server)
        try:
            site.clear()
            yield site
        finally:
            stack.close()
            site.relay.close()
            site.clear()
