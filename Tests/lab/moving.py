"""Runs docs/examples/move-a-service.md while a client in each cluster calls `web`. For the tests and the demo."""

import contextlib
import os
import subprocess
from collections.abc import Iterator, Sequence

from . import guides, installed
from .clusters import eventually
from .request_stream import WAIT_SECONDS, RequestStream, Streams

PAGE = "docs/examples/move-a-service.md"
NAMESPACE = "moving"


def _run(section: str, contexts: Sequence[str]) -> None:
    environment = dict(os.environ, EU=contexts[0], US=contexts[1], NAMESPACE=NAMESPACE,
                       REGISTRY=os.environ["STARLING_TEST_REGISTRY"])
    guides.run(guides.script(PAGE, "The application") + guides.script(PAGE, section), environment, timeout=600)


def _client(context: str, namespace: str, *program: str) -> list[str]:
    return ["kubectl", "--context", context, "-n", namespace, "exec", "-i", "client", "--", "python3", "-c", *program]


def _start_client(context: str, namespace: str) -> None:
    image = os.environ.get("STARLING_TEST_IMAGE", "python:3-slim")
    labels = {"app": "client"}
    container = {"name": "client", "image": image, "command": ["python3", "-c", installed.PROGRAM, "serve"],
                 "resources": installed.RESOURCES}
    installed.apply(context, [
        ("v1", "Pod", {"name": "client", "labels": labels},
         {"terminationGracePeriodSeconds": 0, "containers": [container]}),
        ("v1", "Service", {"name": "plain"}, {"selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}),
    ], namespace)


def wait_for_ten_answers(context: str, namespace: str) -> None:
    """Each connection takes its own gateway."""
    connect = "import socket\nfor _ in range(10): socket.create_connection((b'web', 80), 2).close()"
    command = _client(context, namespace, connect)
    eventually(lambda: not subprocess.run(command, input=b"", capture_output=True).returncode,
               WAIT_SECONDS, f"{context} reaches web", 0.5)


def _wait_for_cluster(stream: RequestStream, name: str) -> None:
    """The last word of an answer is the server's cluster."""
    stream.wait_for_answers(f"answers from {name}", lambda latest: all(one.pod == name for one in latest))


def stream(context: str, namespace: str, control: str = "plain") -> RequestStream:
    command = _client(context, namespace, installed.PROGRAM, "ask", "web", "80", "10", control)
    return RequestStream(f"{context} to web", command)


@contextlib.contextmanager
def clients(contexts: Sequence[str], namespace: str) -> Iterator[None]:
    """A namespace of the slice in each cluster, with the Pod `client`, which also serves the Service `plain`."""
    for context in contexts:
        # That of an earlier test can still be ending.
        installed.kubectl(context, "wait", f"namespace/{namespace}", "--for=delete", f"--timeout={WAIT_SECONDS}s")
        metadata = {"name": namespace, "labels": {"starling.dev/slice": "default"}}
        installed.apply(context, [("v1", "Namespace", metadata, {})])
    try:
        for context in contexts:
            account = ["-n", namespace, "wait", "serviceaccount/default", "--for=create", f"--timeout={WAIT_SECONDS}s"]
            installed.kubectl(context, *account)
            _start_client(context, namespace)
        yield
    finally:
        for context in contexts:
            installed.kubectl(context, "delete", "namespace", namespace, "--wait=false")


def replace_clients(contexts: Sequence[str], namespace: str) -> None:
    """New Pods have new addresses, so that the stale conntrack entries of one test fail no request of the next."""
    for context in contexts:
        installed.kubectl(context, "-n", namespace, "delete", "pod/client")
        _start_client(context, namespace)
    for context in contexts:
        wait_for_ten_answers(context, namespace)


def there_and_back(contexts: Sequence[str]) -> Streams:
    """Returns the streams, whose `failures` describe the lost requests."""
    with clients(contexts, NAMESPACE):
        _run("1. Start in one cluster", contexts)
        for context in contexts:
            wait_for_ten_answers(context, NAMESPACE)
        streams = [stream(context, NAMESPACE) for context in contexts]
        with Streams("a move and back", streams) as running:
            for section, home in (("2. Move", "us"), ("3. Move back", "eu")):
                running.begin(section)
                _run(section, contexts)
                for one in streams:
                    _wait_for_cluster(one, home)
        _run("Remove the example", contexts)
        return running
