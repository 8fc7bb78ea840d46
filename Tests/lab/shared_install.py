"""The two clusters that most tests share, and what those tests ask of them.

They differ in all that the installer detects: CNI, DNS layout, storage and load balancer.
One has a CNI list of version 0.3.0, as on AKS, and the other a read-only /opt/cni/bin.
The first has two nodes with local volumes, and so two peers. The second has one node and one peer.
The first denies all traffic in Starling's namespaces by default."""

import contextlib
import functools
import json
import os
import subprocess
from collections.abc import Iterator, Sequence

from . import installed
from .clusters import binaries, eventually
from .installed import HOME, NAMESPACE, kubectl
from .isolation import deny_by_default
from .kube.manifests import manifest
from .kube.traits import IMPORTING_DNS, JSON, Cni, Storage, Traits, bridge, ptp

GET = """import socket, sys
for _ in range(int(sys.argv[2])):
    with socket.create_connection((sys.argv[1].encode(), 80), 2) as connection:
        connection.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
        print(connection.makefile().read())"""


def _optional_type(group: str, kind: str, plural: str, scope: str, name: str = "v1alpha1") -> JSON:
    """A type of another project that a peer fills if a cluster has it."""
    version = {"name": name, "served": True, "storage": True, "subresources": {"status": {}},
               "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}
    return manifest(
        "apiextensions.k8s.io/v1", "CustomResourceDefinition",
        {"name": f"{plural}.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        spec={"group": group, "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": [version]})


CLUSTERS = [
    Traits("eu", nodes=2, marks_nodes_early=True, cni=Cni(functools.partial(bridge, version="0.3.0")), objects=[
        _optional_type("about.k8s.io", "ClusterProperty", "clusterproperties", "Cluster", "v1beta1"),
        _optional_type("multicluster.x-k8s.io", "ClusterProfile", "clusterprofiles", "Namespaced")],
        controllers=[deny_by_default]),
    Traits("us", cni=Cni(ptp, is_read_only=True), dns=IMPORTING_DNS,
           storage=Storage(is_shared=True, reclaim="Retain"), balancer=None)]


@contextlib.contextmanager
def namespace(contexts: Sequence[str]) -> Iterator[str]:
    """A new namespace of the slice `default` in each cluster."""
    name = f"test-{os.urandom(3).hex()}"
    for context in contexts:
        installed.apply(context, [("v1", "Namespace", {"name": name, "labels": {"starling.dev/slice": "default"}}, {})])
    try:
        yield name
    finally:
        for context in contexts:
            kubectl(context, "delete", "namespace", name, "--wait=false")


def output(*words: str, text: str = "") -> str:
    """The standard output of `starling`, which has to succeed."""
    done = subprocess.run([binaries() / "starling", *words], input=text, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"starling {' '.join(words)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def members() -> set[str]:
    return {member["node"] for member in json.loads(output("get", "members", "-o", "json"))}


def pods(context: str, namespace: str, selector: str) -> list[JSON]:
    return list(json.loads(kubectl(context, "-n", namespace, "get", "pods", "-l", selector, "-o", "json"))["items"])


def tags(context: str) -> set[str]:
    """The tags of Starling's images in a cluster."""
    images = kubectl(context, "-n", HOME, "get", "statefulsets,daemonsets,deployments", "-o", "jsonpath={..image}")
    return {image.rpartition(":")[2] for image in images.split()}


def other_tag(context: str) -> str:
    """A tag to upgrade to, also after an earlier test's upgrade."""
    tag = os.environ["STARLING_TEST_TAG"]
    return output("--version").strip() if tag in tags(context) else tag


def upgrade(contexts: Sequence[str], tag: str) -> int:
    """Returns the exit status. An install from a folder knows no registry, so the command names it."""
    registry = os.environ.get("STARLING_TEST_REGISTRY")
    return int(installed.starling("upgrade", *(f"--context={context}" for context in contexts), f"--tag={tag}",
                                  *([f"--registry={registry}"] if registry else [])))


def fetch(context: str, name: str, node: str = "", count: int = 1) -> str:
    """Sends requests from a client's Pod, and returns the name of the Pod that answers the last one."""
    clients = ["ds/client"] if not node else [
        pod["metadata"]["name"] for pod in pods(context, NAMESPACE, "app=client")
        if pod["spec"].get("nodeName") == node]
    if not clients:
        raise ConnectionError(f"{node} has no client")
    command = installed.client(context, GET, name, str(count), pod=clients[0])
    done = subprocess.run(command, input="", capture_output=True, text=True)
    if done.returncode or done.stdout.count(" 200 ") != count:
        raise ConnectionError(done.stderr.strip().splitlines()[-2:])
    return done.stdout.split()[-1]


def answer(context: str, name: str, node: str = "", count: int = 1, timeout: float = 90) -> str:
    """Waits until `fetch` succeeds."""
    what = f"an answer of {name} in {node or context}"
    return str(eventually(lambda: fetch(context, name, node, count), timeout, what, 0.5))
