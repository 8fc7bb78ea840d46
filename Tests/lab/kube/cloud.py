"""What a cloud does for a cluster: load balancers, volumes, and the upkeep of its own configuration."""

import http.client
import os
import shutil
import threading

from . import addons, balancers, components
from .client import Client
from .node import Node
from .shell import LabError
from .traits import JSON, Storage, Traits

LOCAL_VOLUMES, SHARED_VOLUMES = "/var/lib/volumes", "/var/lib/shared-volumes"


class Cloud:
    """Compares the cluster with what it has made, a few times a second."""

    def __init__(self, traits: Traits, nodes: list[Node], client: Client, shared: str) -> None:
        """`shared` is the folder of this machine that all nodes have at SHARED_VOLUMES."""
        self._traits, self._client, self._shared = traits, client, shared
        self._nodes = {node.name: node for node in nodes}
        self._balancers: balancers.ServiceLB | balancers.Addresses | None = None
        if traits.balancer:
            self._balancers = (balancers.ServiceLB(nodes, client) if traits.balancer.uses_nodes
                               else balancers.Addresses(traits.balancer, nodes, client))
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._work, daemon=True)
        self.problem = ""
        """Why its last round failed."""
        self._thread.start()

    def close(self) -> None:
        self._ended.set()

    def _work(self) -> None:
        while not self._ended.wait(0.4):
            try:
                if self._balancers:
                    self._balancers.reconcile()
                if self._traits.storage:
                    self._provision(self._traits.storage)
                self._restore()
                for controller in self._traits.controllers:
                    controller(self._client)
                self.problem = ""
            except (OSError, LabError, http.client.HTTPException) as error:
                self.problem = str(error)

    def _restore(self) -> None:
        dns = self._traits.dns
        if dns.is_restored and dns.corefile:
            self._client.restore(dns.namespace, dns.name, "Corefile", dns.corefile)
        if self._traits.cni.is_restored:
            for node in self._nodes.values():
                components.write_cni_files(node, self._traits)

    def _provision(self, storage: Storage) -> None:
        """Follows the protocol of kubernetes-sigs/sig-storage-lib-external-provisioner."""
        volumes = {volume["metadata"]["name"]: volume for volume in self._client.items("api/v1/persistentvolumes")}
        for claim in self._client.items("api/v1/persistentvolumeclaims"):
            annotations = claim["metadata"].get("annotations", {})
            node = self._nodes.get(annotations.get("volume.kubernetes.io/selected-node"))
            is_ours = annotations.get("volume.kubernetes.io/storage-provisioner") == addons.PROVISIONER
            if node and is_ours and f"pvc-{claim['metadata']['uid']}" not in volumes:
                self._client.call("POST", "api/v1/persistentvolumes", self._volume(storage, claim, node))
        for name, volume in volumes.items():
            is_unwanted = volume["status"].get("phase") == "Released" and storage.reclaim == "Delete"
            if is_unwanted and volume["spec"].get("storageClassName") == storage.name:
                for folder in [self._shared, *(node.file(LOCAL_VOLUMES) for node in self._nodes.values())]:
                    shutil.rmtree(f"{folder}/{name}", ignore_errors=True)
                self._client.call("DELETE", f"api/v1/persistentvolumes/{name}")

    def _volume(self, storage: Storage, claim: JSON, node: Node) -> JSON:
        """By default of type `local`: unlike a hostPath, and like a cloud's disk, it gets the Pod's fsGroup."""
        name = f"pvc-{claim['metadata']['uid']}"
        path = f"{SHARED_VOLUMES if storage.is_shared else LOCAL_VOLUMES}/{name}"
        folder = f"{self._shared}/{name}" if storage.is_shared else node.file(path)
        os.makedirs(folder, exist_ok=True)
        if storage.is_host_path:
            os.chmod(folder, 0o777)
        hosts = list(self._nodes) if storage.is_shared else [node.name]
        return {
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": addons.PROVISIONER}},
            "spec": {
                "capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"],
                "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
                "storageClassName": storage.name, "persistentVolumeReclaimPolicy": storage.reclaim,
                "hostPath" if storage.is_host_path else "local": {"path": path},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [
                    {"matchExpressions": [{"key": addons.HOSTNAME, "operator": "In", "values": hosts}]}]}}}}
