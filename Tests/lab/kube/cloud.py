"""What a cloud does for a cluster: load balancers and volumes."""

import http.client
import os
import shutil
import threading
from typing import Any

from ..kubernetes_api import API
from . import addons, network
from .node import Node
from .shell import LabError
from .traits import JSON, Balancer, Storage, Traits

MERGE = "application/merge-patch+json"
LOCAL_VOLUMES, SHARED_VOLUMES = "/var/lib/volumes", "/var/lib/shared-volumes"


class Cloud:
    """Compares the cluster with what it has made, a few times a second."""

    def __init__(self, traits: Traits, nodes: list[Node], api: API, shared: str) -> None:
        """`shared` is the folder of this machine that all nodes have at SHARED_VOLUMES."""
        self._traits, self._api, self._shared = traits, api, shared
        self._nodes = {node.name: node for node in nodes}
        self._wires, self._cluster = nodes[0].wires, nodes[0].place[0]
        self._routes: dict[str, str] = {}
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
                if self._traits.balancer:
                    self._balance(self._traits.balancer)
                if self._traits.storage:
                    self._provision(self._traits.storage)
                self.problem = ""
            except (OSError, LabError, http.client.HTTPException) as error:
                self.problem = str(error)

    def _call(self, method: str, path: str, body: JSON | None = None, kind: str = "application/json") -> Any:
        status, answer = self._api.call(method, path, body, kind)
        if status >= 300:
            raise LabError(f"{method} {path}: {status} {answer.get('message')}")
        return answer

    def _list(self, path: str) -> list[JSON]:
        return list(self._call("GET", path)["items"])

    def _balance(self, balancer: Balancer) -> None:
        services = [one for one in self._list("api/v1/services?fieldSelector=spec.type%3DLoadBalancer")
                    if balancer.accepts(one)]
        used = {address for service in services if (address := _address(service))}
        free = (address for address in network.balancer_addresses(self._cluster) if address not in used)
        routes = {}
        for service in services:
            namespace, name = service["metadata"]["namespace"], service["metadata"]["name"]
            address = _address(service)
            if not address:
                address = next(free, "")
                self._call("PATCH", f"api/v1/namespaces/{namespace}/services/{name}/status",
                           {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}, MERGE)
            targets = self._targets(namespace, name)
            if targets:
                routes[address] = self._routes[address] if self._routes.get(address) in targets else targets[0]
        changes = [f"route del {address}" for address in self._routes.keys() - routes.keys()]
        changes += [f"route replace {address} via {node}" for address, node in routes.items() - self._routes.items()]
        if changes:
            self._wires.ip(*changes)
        self._routes = routes

    def _targets(self, namespace: str, service: str) -> list[str]:
        """The addresses of the running nodes with a ready endpoint, else of those with one that still serves."""
        slices = self._list(f"apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
                            f"?labelSelector=kubernetes.io/service-name%3D{service}")
        endpoints = [(endpoint["conditions"], node) for one in slices for endpoint in one.get("endpoints") or []
                     if (node := self._nodes.get(endpoint.get("nodeName"))) and node.is_on]
        return ([node.address for conditions, node in endpoints if conditions.get("ready")]
                or [node.address for conditions, node in endpoints if conditions.get("serving")])

    def _provision(self, storage: Storage) -> None:
        """Follows the protocol of kubernetes-sigs/sig-storage-lib-external-provisioner."""
        volumes = {volume["metadata"]["name"]: volume for volume in self._list("api/v1/persistentvolumes")}
        for claim in self._list("api/v1/persistentvolumeclaims"):
            annotations = claim["metadata"].get("annotations", {})
            node = self._nodes.get(annotations.get("volume.kubernetes.io/selected-node"))
            is_ours = annotations.get("volume.kubernetes.io/storage-provisioner") == addons.PROVISIONER
            if node and is_ours and f"pvc-{claim['metadata']['uid']}" not in volumes:
                self._call("POST", "api/v1/persistentvolumes", self._volume(storage, claim, node))
        for name, volume in volumes.items():
            is_unwanted = volume["status"].get("phase") == "Released" and storage.reclaim == "Delete"
            if is_unwanted and volume["spec"].get("storageClassName") == storage.name:
                for folder in [self._shared, *(node.file(LOCAL_VOLUMES) for node in self._nodes.values())]:
                    shutil.rmtree(f"{folder}/{name}", ignore_errors=True)
                self._call("DELETE", f"api/v1/persistentvolumes/{name}")

    def _volume(self, storage: Storage, claim: JSON, node: Node) -> JSON:
        """A volume of type `local`: unlike a hostPath, and like a cloud's disk, it gets the Pod's fsGroup."""
        name = f"pvc-{claim['metadata']['uid']}"
        path = f"{SHARED_VOLUMES if storage.is_shared else LOCAL_VOLUMES}/{name}"
        os.makedirs(f"{self._shared}/{name}" if storage.is_shared else node.file(path), exist_ok=True)
        hosts = list(self._nodes) if storage.is_shared else [node.name]
        return {
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": addons.PROVISIONER}},
            "spec": {
                "capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"],
                "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
                "storageClassName": storage.name, "persistentVolumeReclaimPolicy": storage.reclaim,
                "local": {"path": path}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
                    {"matchExpressions": [{"key": addons.HOSTNAME, "operator": "In", "values": hosts}]}]}}}}


def _address(service: JSON) -> str:
    return next((entry["ip"] for entry in service["status"].get("loadBalancer", {}).get("ingress", [])), "")
