"""Applications in real clusters, and the routine changes that must not cost their clients a request.

The servers behave as Kubernetes requires for a rollout without loss inside one cluster: a Pod is not ready before it
listens, and it goes on serving for some seconds after its deletion, while proxies learn of that
(kubernetes.io/docs/tutorials/services/pods-and-endpoint-termination-flow). `installed.deploy` provides the clients."""

import contextlib
import dataclasses
import json
import os
import subprocess
from collections.abc import Iterator
from typing import Any

from . import installed, pod_traffic
from .clusters import eventually
from .installed import NAMESPACE
from .request_stream import WAIT_SECONDS, RequestStream, Streams
from .shared_install import output

PRE_STOP_SECONDS = 10


@dataclasses.dataclass
class Application:
    """A Deployment and its exported Service in one cluster. Clusters that use the same name export one service."""

    context: str
    name: str
    replicas: int = 1
    has_probe: bool = True
    """Without a readiness probe, a Pod gets its address and its readiness in one update."""
    is_headless: bool = False
    affinity: str = ""
    revision: int = 0
    namespace: str = NAMESPACE

    @property
    def version(self) -> str:
        """The text by which a client recognizes the current Pods."""
        return f"{self.context}/{self.revision}"

    @property
    def host(self) -> str:
        """The final dot saves the lookups in a Pod's search domains, which do not reach Starling."""
        return f"{self.name}.{self.namespace}.svc.clusterset.local."

    @property
    def port(self) -> int:
        return 8080 if self.is_headless else 80

    def kubectl(self, *words: str) -> str:
        return str(installed.kubectl(self.context, "-n", self.namespace, *words))

    def stream_from(self, context: str) -> RequestStream:
        stream: RequestStream = installed.stream(context, self.host, self.port)
        return stream

    def apply(self) -> None:
        labels = {"app": self.name}
        server: dict[str, Any] = {
            "name": "server", "image": os.environ.get("STARLING_TEST_IMAGE", "python:3-slim"),
            "command": ["python3", "-c", installed.PROGRAM, "serve", self.version], "resources": installed.RESOURCES,
            "lifecycle": {"preStop": {"sleep": {"seconds": PRE_STOP_SECONDS}}}}
        if self.has_probe:
            server["readinessProbe"] = {"tcpSocket": {"port": 8080}, "periodSeconds": 1, "timeoutSeconds": 10}
        else:
            # A container does not count as running before this hook has ended.
            wait = f"until [ -e {pod_traffic.LISTENING} ]; do sleep 0.1; done"
            server["lifecycle"]["postStart"] = {"exec": {"command": ["sh", "-c", wait]}}
        installed.apply(self.context, [
            ("apps/v1", "Deployment", {"name": self.name}, {
                "replicas": self.replicas, "selector": {"matchLabels": labels}, "revisionHistoryLimit": 1,
                "template": {"metadata": {"labels": labels}, "spec": {
                    "terminationGracePeriodSeconds": PRE_STOP_SECONDS, "containers": [server]}}}),
            ("v1", "Service", {"name": self.name}, {
                "selector": labels, "ports": [{"port": self.port, "targetPort": 8080}],
                **({"clusterIP": "None"} if self.is_headless else {})})], self.namespace)

    def export(self) -> None:
        metadata = {"name": self.name, "annotations": {"starling.dev/affinity": self.affinity} if self.affinity else {}}
        installed.apply(self.context, [("multicluster.x-k8s.io/v1beta1", "ServiceExport", metadata, {})],
                        self.namespace)

    def unexport(self) -> None:
        self.kubectl("delete", "serviceexport", self.name)

    def wait_until_rolled_out(self) -> None:
        self.kubectl("rollout", "status", f"deployment/{self.name}", f"--timeout={WAIT_SECONDS}s")

    def wait_until_old_pods_are_gone(self) -> None:
        eventually(lambda: len(self.kubectl("get", "pods", "-l", f"app={self.name}", "-o", "name").split())
                   == self.replicas, WAIT_SECONDS, f"the old Pods of {self.name} are gone", 1)

    def wait_until_nodes_drop_it(self) -> None:
        services = ["get", "nodenetworks", "-o", "jsonpath={.items[*].spec.slices[*].endpoints[*].service}"]
        eventually(lambda: f"{self.namespace}/{self.name}" not in self.kubectl(*services).split(),
                   WAIT_SECONDS, f"no node of {self.context} serves {self.name}", 1)

    def wait_until_reachable_from(self, context: str, pod: str = "ds/client") -> None:
        """Asks ten times, because each connection takes its own gateway and endpoint."""
        connect = (f"import socket\nfor _ in range(10): "
                   f"socket.create_connection((b'{self.host}', {self.port}), 2).close()")
        eventually(lambda: not subprocess.run(installed.client(context, connect, pod=pod), input=b"",
                                              capture_output=True).returncode,
                   WAIT_SECONDS, f"{context} reaches {self.name}", 0.5)


@contextlib.contextmanager
def deployed(*applications: Application) -> Iterator[None]:
    """Runs and exports the applications for the time of the block, which begins when both clusters reach them."""
    try:
        for one in applications:
            one.apply()
        for one in applications:
            one.wait_until_rolled_out()
            one.export()
        for one in {one.name: one for one in applications}.values():
            for context in installed.contexts()[:2]:
                one.wait_until_reachable_from(context)
        yield
    finally:
        for one in applications:
            one.kubectl("delete", "serviceexport,service,deployment", one.name, "--ignore-not-found", "--wait=false")


@contextlib.contextmanager
def without_loss(title: str, *streams: RequestStream) -> Iterator[Streams]:
    with Streams(title, streams) as running:
        yield running
    running.assert_no_loss()


def roll_out(count: int, *remote: tuple[Application, str]) -> None:
    """Replaces the Pods of applications `count` times. Each comes with the context of its client."""
    applications = [one for one, _ in remote]
    streams = [one.stream_from(context) for one, context in remote]
    with deployed(*applications), without_loss(f"{count} rollouts", *streams) as running:
        for number in range(1, count + 1):
            running.begin(f"rollout {number}")
            for one in applications:
                one.revision += 1
                one.apply()
            for one, stream in zip(applications, streams, strict=True):
                one.wait_until_rolled_out()
                stream.wait_for_versions(one.version)
        running.begin("the last rollout's end")
        for one in applications:
            one.wait_until_old_pods_are_gone()


def remove_export(count: int, leaving: Application, staying: Application) -> None:
    """Deletes an export `count` times and adds it again, while another cluster exports the service.

    The clients of both clusters prefer the Pods of the export that leaves, so each change moves both streams."""
    leaving.affinity, staying.affinity = "local", "remote"
    streams = [leaving.stream_from(one.context) for one in (leaving, staying)]

    def wait_for_answers_of(application: Application) -> None:
        for stream in streams:
            stream.wait_for_versions(application.version)

    with deployed(leaving, staying), without_loss(f"{count} removals", *streams) as running:
        wait_for_answers_of(leaving)
        for number in range(1, count + 1):
            running.begin(f"removal {number}")
            leaving.unexport()
            wait_for_answers_of(staying)
            # Nodes serve a withdrawn endpoint for a while. Most rounds add the export within that time.
            if number % 5 == 1:
                leaving.wait_until_nodes_drop_it()
            running.begin(f"addition {number}")
            leaving.export()
            wait_for_answers_of(leaving)


def read_slice() -> dict[str, Any]:
    manifest: dict[str, Any] = json.loads(output("get", "slice", "default", "-o", "json"))
    return manifest


def apply_slice(manifest: dict[str, Any], **sections: object) -> None:
    """Applies the manifest with these sections of its `spec` replaced, and waits until the change is in force."""
    changed = manifest | {"spec": manifest["spec"] | sections}
    output("apply", "-f", "-", "--yes", "--wait", text=json.dumps(changed))
