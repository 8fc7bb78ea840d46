"""A cluster of any size on one real API server. Its Nodes and Pods are only objects."""

import base64
import contextlib
import http.client
import json
import socket
import threading
import time
import uuid
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from .kube import components, shell, world
from .kube.cluster import Cluster
from .kube.traits import Traits
from .kubernetes_api import API, Kubeconfig
from .kubernetes_lab import Proxy

JSON = dict[str, Any]
NETWORKS = "apis/starling.dev/v1alpha1/nodenetworks"
TABLES = "apis/starling.dev/v1alpha1/nodetables"
MERGE_PATCH = "application/merge-patch+json"
REPLICAS = 5
GATEWAY_ADDRESS = "192.168.255.1"
# etcd takes 128 operations in a transaction (`--max-txn-ops`).
BATCH = 100
LOADER = """import urllib.request
for body in open("/var/log/batches", "rb"):
    urllib.request.urlopen("http://127.0.0.1:2379/v3/kv/txn", body).read()
"""


class Size(NamedTuple):
    nodes: int
    pods: int
    exports: int


class Pod(NamedTuple):
    name: str
    node: int
    address: str


@contextlib.contextmanager
def control_plane() -> Iterator[Cluster]:
    """Its controllers are stopped, because they would evict the Pods of Nodes without a kubelet."""
    world.end_on_signals()
    with world.started([Traits("eu", nodes=0)]) as lab:
        for name in components.CONTROLLERS:
            lab.clusters["eu"].control_plane.stop(name)
        yield lab.clusters["eu"]


def node_name(number: int) -> str:
    return f"node-{number}"


def node_address(number: int) -> str:
    return f"192.168.{number // 200}.{number % 200 + 1}"


def pod_network(node: int) -> str:
    return f"10.{200 + node // 256}.{node % 256}"


class Objects:
    """The namespaces `shop` and `other` have half of the Pods each, and equally many Services. `shop` exports its."""

    def __init__(self, cluster: Cluster, api: API, size: Size) -> None:
        self._cluster, self._api, self._size = cluster, api, size
        self._count = 0
        self._members: dict[tuple[str, int], list[Pod]] = {}

    def call(self, method: str, path: str, body: JSON | None = None) -> JSON:
        status, answer = self._api.call(method, path, body, MERGE_PATCH if method == "PATCH" else "application/json")
        if status >= 300:
            raise RuntimeError(f"{method} {path}: {status} {answer.get('message')}")
        return dict(answer)

    def create(self) -> None:
        self._api.apply("Namespace", "", "other")
        for namespace in ("shop", "other", "starling-system"):
            self._api.call("POST", f"api/v1/namespaces/{namespace}/serviceaccounts", {"metadata": {"name": "default"}})
        self._start("starling-system", Pod("gateway", 0, GATEWAY_ADDRESS), {"app.kubernetes.io/component": "gateway"})
        model = json.dumps(self._start("other", self._next_pod()))
        stored = [(f"minions/{node_name(number)}", self._node(number)) for number in range(self._size.nodes)]
        for namespace in ("shop", "other"):
            pods = [self._next_pod() for _ in range(self._size.pods // 2)]
            stored += [(f"pods/{namespace}/{pod.name}", self._like(model, namespace, pod)) for pod in pods]
            for number in range(self._size.exports):
                name = f"service-{number}"
                self._members[namespace, number] = pods[REPLICAS * number:REPLICAS * (number + 1)]
                stored.append((f"endpointslices/{namespace}/{name}", self._endpoints(namespace, number)))
                ports = [{"name": "http", "port": 80, "targetPort": 8080}]
                self._api.apply("Service", namespace, name, spec={"selector": {"app": name}, "ports": ports})
                if namespace == "shop":
                    self._api.apply("ServiceExport", namespace, name)
        self._load(stored)

    def replace_pod(self, service: int) -> Pod:
        """One step of a rollout in `shop`. Returns the new Pod."""
        members, new = self._members["shop", service], self._next_pod()
        self._start("shop", new)
        old, members[0] = members[0], new
        path = self._api.path("EndpointSlice", "shop", f"service-{service}")
        self.call("PUT", path, self._endpoints("shop", service))
        self.call("DELETE", f"api/v1/namespaces/shop/pods/{old.name}?gracePeriodSeconds=0")
        return new

    def _next_pod(self) -> Pod:
        self._count += 1
        turn, node = divmod(self._count, self._size.nodes)
        return Pod(f"app-5c8d7f9b64-{self._count}", node, f"{pod_network(node)}.{turn + 2}")

    def _start(self, namespace: str, pod: Pod, labels: JSON | None = None) -> JSON:
        """The Pod has the 5 to 6 kB of a usual one."""
        container = {
            "name": "app", "image": "app:1", "ports": [{"name": "http", "containerPort": 8080}],
            "env": [{"name": f"APP_OPTION_{number}", "value": "x" * 24} for number in range(16)],
            "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}},
            "readinessProbe": {"httpGet": {"path": "/", "port": "http"}}}
        path = f"api/v1/namespaces/{namespace}/pods"
        self.call("POST", path, {
            "metadata": {"name": pod.name, "labels": labels or {"app.kubernetes.io/name": "app"}},
            "spec": {"nodeName": node_name(pod.node), "containers": [container]}})
        conditions = [{"type": kind, "status": "True"} for kind in ("Initialized", "ContainersReady", "Ready")]
        return self.call("PATCH", f"{path}/{pod.name}/status", {"status": {
            "phase": "Running", "conditions": conditions, "podIP": pod.address, "podIPs": [{"ip": pod.address}]}})

    @staticmethod
    def _like(model: str, namespace: str, pod: Pod) -> JSON:
        made: JSON = json.loads(model)
        made["metadata"].update(name=pod.name, namespace=namespace)
        made["spec"].update(nodeName=node_name(pod.node))
        made["status"].update(podIP=pod.address, podIPs=[{"ip": pod.address}])
        return made

    @staticmethod
    def _node(number: int) -> JSON:
        labels = {"kubernetes.io/os": "linux", "kubernetes.io/hostname": node_name(number)}
        images = [{"names": [f"image-{each}@sha256:{'0' * 64}"]} for each in range(30)]
        return {
            "apiVersion": "v1", "kind": "Node", "metadata": {"name": node_name(number), "labels": labels},
            "spec": {"podCIDR": f"{pod_network(number)}.0/24", "podCIDRs": [f"{pod_network(number)}.0/24"]},
            "status": {"addresses": [{"type": "InternalIP", "address": node_address(number)}], "images": images}}

    def _endpoints(self, namespace: str, service: int) -> JSON:
        name = f"service-{service}"
        endpoints = [
            {"addresses": [pod.address], "nodeName": node_name(pod.node), "conditions": {"ready": True},
             "targetRef": {"kind": "Pod", "namespace": namespace, "name": pod.name}}
            for pod in self._members[namespace, service]]
        return {
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"namespace": namespace, "name": name, "labels": {"kubernetes.io/service-name": name}},
            "ports": [{"name": "http", "protocol": "TCP", "port": 8080}], "endpoints": endpoints}

    def _load(self, objects: Iterable[tuple[str, JSON]]) -> None:
        """Writes to etcd, where the API server reads JSON too. Creating 25,000 Pods through it takes many minutes."""
        puts = []
        for key, item in objects:
            item["metadata"].update(uid=str(uuid.uuid4()), creationTimestamp="2026-01-01T00:00:00Z")
            item["metadata"].pop("resourceVersion", None)
            parts = {"key": f"/registry/{key}", "value": json.dumps(item)}
            encoded = {name: base64.b64encode(text.encode()).decode() for name, text in parts.items()}
            puts.append({"requestPut": encoded})
        batches = (json.dumps({"success": puts[start:start + BATCH]}) for start in range(0, len(puts), BATCH))
        machine = self._cluster.control_plane
        machine.file("/var/log/batches").write_text("\n".join(batches))
        shell.run(*machine.command("/usr/bin/python3", "-c", LOADER), timeout=900)


class Confirmations:
    """Confirms each generation of the NodeNetworks, as the feeds of all but some nodes would."""

    def __init__(self, config: Kubeconfig, real: set[str]) -> None:
        self._config, self._real = config, real
        self._is_running = True
        self.generations: dict[str, int] = {}
        self.count = 0
        threading.Thread(target=self._run, daemon=True).start()

    def stop(self) -> None:
        self._is_running = False

    def _run(self) -> None:
        writer = API(self._config)
        headers = self._config.headers | {"Accept": "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"}
        while self._is_running:
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError, KeyError):
                watch = http.client.HTTPSConnection(self._config.host, self._config.port, context=self._config.context)
                watch.request("GET", f"/{NETWORKS}?watch=true", headers=headers)
                for line in watch.getresponse():
                    self._confirm(writer, json.loads(line)["object"]["metadata"])
            time.sleep(0.5)

    def _confirm(self, writer: API, metadata: JSON) -> None:
        name, generation = metadata["name"], metadata["generation"]
        if name not in self._real and self.generations.get(name) != generation:
            status = {"observedGeneration": generation, "tableGeneration": generation}
            writer.call("PATCH", f"{NETWORKS}/{name}/status", {"status": status}, MERGE_PATCH)
            self.count += 1
        self.generations[name] = generation


class CountingProxy(Proxy):
    """Counts the bytes that the API server sends to its clients, with TLS."""

    downloaded = 0

    def _carry(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            is_from_server = source.getpeername() == self.target
            while data := source.recv(1 << 16):
                self.downloaded += len(data) if is_from_server else 0
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class WriteLog:
    """Counts the peer's writes in the audit log, but those of its Lease and ClusterPeers, which follow the clock."""

    def __init__(self, cluster: Cluster) -> None:
        self._path = cluster.control_plane.file(components.AUDIT_LOG)
        self._offset = 0
        self._count = 0

    def count(self) -> int:
        with self._path.open("rb") as log:
            log.seek(self._offset)
            lines = [line for line in log if line.endswith(b"\n")]
        self._offset += sum(map(len, lines))
        for event in map(json.loads, lines):
            is_timed = event.get("objectRef", {}).get("resource") in ("leases", "clusterpeers")
            self._count += event["verb"] in ("create", "update", "patch", "delete") and not is_timed
        return self._count
