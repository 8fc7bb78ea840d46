"""Exported Services beside their twins, which have the same Pods and spec and are not exported.

Both clusters export `web` (TCP) and `echo` (UDP). The twins and the clients are in the first. Each cluster has one
server, so that a session with a Service and one with its twin have the same Pod."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterator, Sequence

from . import installed, shared_install, twin_pod
from .clusters import eventually
from .kube import programs
from .kube.manifests import manifest
from .kube.node import Node
from .kube.traits import JSON
from .request_stream import WAIT_SECONDS
from .twin_calls import IMPORT, SERVICE, TWIN, Call, Calls

PROGRAM = pathlib.Path(twin_pod.__file__).read_text()
GRACE_SECONDS = 8
PROTOCOLS = {"web": "TCP", "echo": "UDP"}
MODES = {"new": "web", "kept": "web", "udp": "echo", "query": "echo"}
# A Pod of the slice, a Pod outside of it, a Pod with hostNetwork, and a client of the load balancer.
PODS = ("member", "outsider", "host")
CLIENTS = (*PODS, "balancer")


def _container(*command: str) -> JSON:
    return {"name": "main", "image": os.environ.get("STARLING_TEST_IMAGE", "python:3-slim"), "command": command,
            "resources": installed.RESOURCES}


def server(place: str, app: str = "server") -> JSON:
    """A Deployment whose Pod answers with `place`."""
    probe = {"tcpSocket": {"port": twin_pod.PORT}, "periodSeconds": 1, "timeoutSeconds": 10}
    return manifest("apps/v1", "Deployment", {"name": app}, spec={
        "replicas": 1, "selector": {"matchLabels": {"app": app}},
        "template": {"metadata": {"labels": {"app": app}}, "spec": {
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "containers": [_container("python3", "-c", PROGRAM, "serve", place) | {"readinessProbe": probe}]}}})


def client(name: str, **spec: object) -> JSON:
    return manifest("v1", "Pod", {"name": name}, spec={
        "terminationGracePeriodSeconds": 0, "containers": [_container("sleep", "infinity")], **spec})


def services(suffixes: Sequence[str] = ("", "-twin"), **spec: object) -> list[JSON]:
    return [manifest("v1", "Service", {"name": name + suffix}, spec={
        "type": "LoadBalancer", "selector": {"app": "server"},
        "ports": [{"port": 80, "targetPort": twin_pod.PORT, "protocol": protocol}], **spec})
        for name, protocol in PROTOCOLS.items() for suffix in suffixes]


def exports() -> list[JSON]:
    return [manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name}) for name in PROTOCOLS]


class Site:
    """A namespace in one cluster."""

    def __init__(self, context: str, namespace: str) -> None:
        self.context, self.namespace = context, namespace

    def kubectl(self, *words: str, objects: Sequence[JSON] = ()) -> str:
        return str(installed.kubectl(self.context, "-n", self.namespace, *words, *(["-f", "-"] if objects else []),
                                     text="\n".join(map(json.dumps, objects))))

    def apply(self, *objects: JSON) -> None:
        self.kubectl("apply", "--server-side", "--force-conflicts", "--validate=false", objects=objects)

    def items(self, *words: str) -> list[JSON]:
        return list(json.loads(self.kubectl("get", *words, "-o", "json"))["items"])

    def scale(self, count: int) -> None:
        self.kubectl("scale", "deployment/server", f"--replicas={count}")

    def settle(self, count: int = 1, app: str = "server") -> None:
        """Waits until a Deployment has rolled out, and its other Pods are gone."""
        self.kubectl("rollout", "status", f"deployment/{app}", f"--timeout={WAIT_SECONDS}s")
        eventually(lambda: len(self.items("pods", "-l", f"app={app}")) == count, WAIT_SECONDS, f"{count} Pods", 1)

    def start_clients(self, *pods: JSON) -> None:
        eventually(lambda: self.items("serviceaccounts"), WAIT_SECONDS, "the ServiceAccount that Pods need", 0.5)
        self.apply(*pods)
        self.kubectl("wait", "--for=condition=Ready", f"--timeout={WAIT_SECONDS}s", objects=pods)

    def python(self, pod: str) -> list[str]:
        return ["kubectl", "--context", self.context, "-n", self.namespace, "exec", "-i", pod, "--", "python3"]


class Twins:
    def __init__(self, contexts: Sequence[str], namespace: str) -> None:
        self.here, self.there = (Site(context, namespace) for context in contexts)
        self.outside = Site(contexts[0], f"{namespace}-outside")
        self.interpreters = {"member": self.here.python("member"), "outsider": self.outside.python("outsider"),
                             "host": self.here.python("host"), "balancer": [sys.executable]}
        """The command that starts Python at each client."""
        self._failures: list[Call] = []

    def bypass_kubectl(self, node: Node) -> None:
        """Starts the clients in the networks of their Pods on `node`. `kubectl exec` ends with the API server."""
        processes = dict(line.split()[:2] for line in node.ctr("tasks", "list").splitlines())
        for pod in self.here.items("pods") + self.outside.items("pods"):
            if (name := pod["metadata"]["name"]) in PODS:
                process = processes[pod["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]]
                self.interpreters[name] = node.command("nsenter", f"--target={process}", "--net", "--mount", "python3")

    def forget_unanswered(self, node: Node) -> None:
        """Makes the clients' node forget the connections that earlier tests sent to Pods that have gone.

        It would send a new connection from the same port there too, for the Service and for its twin alike."""
        command = node.in_network(programs.conntrack(), "--delete", "--proto", "tcp", "--state", "SYN_SENT")
        # Its status is 1 also if nothing matches.
        done = subprocess.run(command, capture_output=True, text=True)
        assert "flow entries have been deleted" in done.stderr, done.stderr

    def apply(self) -> None:
        self.here.apply(server("here"), *services(), *exports())
        self.there.apply(server("there"), *services([""], type="ClusterIP"), *exports())

    def wait_until_joined(self) -> None:
        """Waits until both clusters serve, the first knows of the second, and the load balancers are provisioned."""
        self.here.settle()
        self.there.settle()
        eventually(lambda: [len(one.get("status", {}).get("clusters", [])) for one in self.here.items("serviceimports")]
                   == [2, 2], WAIT_SECONDS, "the imports of both exports", 0.5)
        self.wait_for_borrowed("ready", False)
        eventually(self._is_local, WAIT_SECONDS, "no node diverts the Services", 0.5)
        self.wait_until_served()

    def _is_local(self) -> bool:
        networks = self.here.items("nodenetworks")
        is_applied = all(one["status"].get("observedGeneration") == one["metadata"]["generation"] for one in networks)
        return is_applied and not self.shares_of_diversions()

    def shares_of_diversions(self) -> set[int]:
        """The permille values that nodes divert before kube-proxy."""
        parts = [part for one in self.here.items("nodenetworks") for part in one["spec"].get("slices", [])]
        return {diversion["permille"] for part in parts + [one["spec"] for one in self.here.items("nodetables")]
                for diversion in part.get("diversions", [])
                if diversion["service"].startswith(f"{self.here.namespace}/")}

    def wait_for_borrowed(self, condition: str, exists: bool = True) -> None:
        """Waits until a borrowed endpoint has this condition, or until none has."""
        def is_listed() -> bool:
            found = self.here.items("endpointslices", "-l",
                                    "kubernetes.io/service-name in (web,echo),starling.dev/import")
            endpoints = [endpoint for one in found for endpoint in one.get("endpoints") or []]
            return any(endpoint["conditions"].get(condition) for endpoint in endpoints)
        eventually(lambda: is_listed() == exists, WAIT_SECONDS, f"borrowed endpoints are {condition}: {exists}", 0.5)

    def wait_until_served(self) -> None:
        """A UDP flow that begins before kube-proxy knows a load balancer's address is never translated, with or
        without Starling: only new endpoints make it forget flows (`ConntrackCleanupRequired` in its `pkg/proxy`)."""
        for clients, datagrams in ((PODS, "udp"), (["balancer"], "query")):
            calls = self.calls(clients, ["new", datagrams])
            calls.start()
            try:
                for target in (SERVICE, TWIN):
                    calls.wait_for_answers(target, "here", count=2)
            finally:
                calls.stop()

    def calls(self, clients: Sequence[str] = CLIENTS, modes: Sequence[str] = ("new", "kept", "udp"),
              with_import: bool = False) -> Calls:
        """The clients keep the addresses that the Services have now."""
        def provisioned() -> dict[str, JSON] | None:
            found = {one["metadata"]["name"]: one for one in self.here.items("services")}
            is_pending = any(one["spec"]["type"] == "LoadBalancer" and not one["status"]["loadBalancer"]
                             for one in found.values())
            return None if is_pending else found
        found = eventually(provisioned, WAIT_SECONDS, "the addresses of the load balancers", 0.5)

        def host(caller: str, name: str) -> str:
            if caller != "balancer":
                return str(found[name]["spec"]["clusterIP"])
            ingress = found[name]["status"]["loadBalancer"]["ingress"][0]
            return str(ingress.get("ip") or ingress["hostname"])

        imports = {one["metadata"]["name"]: one for one in (self.here.items("serviceimports") if with_import else [])}
        imported = [f"{mode},{IMPORT},{imports[MODES[mode]]['spec']['ips'][0]},80" for mode in modes if with_import]
        return Calls({caller: [*self.interpreters[caller], "-c", PROGRAM, "call", *imported, *(
            f"{mode},{target},{host(caller, MODES[mode] + suffix)},80"
            for mode in modes for target, suffix in ((SERVICE, ""), (TWIN, "-twin")))]
            for caller in clients}, modes, self._failures)


@contextlib.contextmanager
def deployed(contexts: Sequence[str], **of_clients: object) -> Iterator[Twins]:
    """Starts the servers and the clients in new namespaces. `of_clients` are fields of the clients' Pods."""
    with shared_install.namespace(contexts) as namespace:
        twins = Twins(contexts, namespace)
        twins.outside.kubectl("create", "namespace", twins.outside.namespace)
        try:
            twins.apply()
            twins.here.start_clients(client("member", **of_clients), client("host", hostNetwork=True, **of_clients))
            twins.outside.start_clients(client("outsider", **of_clients))
            yield twins
        finally:
            twins.outside.kubectl("delete", "namespace", twins.outside.namespace, "--wait=false")
