"""Services whose Pods answer with their cluster's name, and a comparison of the answers with `explain`."""

import ast
import collections
import concurrent.futures
import contextlib
import json
import math
import os
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence

from . import installed
from .clusters import binaries, eventually
from .kube.cluster import Cluster
from .kube.components import TRANSLATING_FIRST
from .kube.manifests import manifest
from .kube.traits import JSON
from .ordinary_changes import apply_slice, read_slice
from .request_stream import WAIT_SECONDS
from .twins import Site

MOST_PODS = 3
NO_ANSWER = "none"
SERVER = """import socket, sys
server = socket.create_server(("", 8080), backlog=512)
while True:
    with server.accept()[0] as connection:
        connection.sendall(sys.argv[1].encode())"""
# A name gets up to COUNT connections, and no more after three failures.
CLIENT = f"""import collections, socket, sys, threading
found = {{name: collections.Counter() for name in sys.argv[3:]}}
def ask(name, seen):
    address = socket.getaddrinfo(name.encode(), 80, socket.AF_INET)[0][4][0].encode()
    while seen.total() < int(sys.argv[1]) and seen["{NO_ANSWER}"] < 3:
        try:
            with socket.create_connection((address, 80), float(sys.argv[2])) as connection:
                seen[connection.recv(64).decode()] += 1
        except OSError:
            seen["{NO_ANSWER}"] += 1
threads = [threading.Thread(target=ask, args=item) for item in found.items()]
for step in threading.Thread.start, threading.Thread.join:
    for thread in threads:
        step(thread)
print({{name: dict(seen) for name, seen in found.items()}}, flush=True)"""

# A gratuitous ARP request (RFC 5227 section 2.3), which the lab's bridge plugin does not send. Linux ignores any other
# request within `locktime` of an entry's last change (arp(7)), so a neighbour can keep an old MAC address for 8 s.
ANNOUNCER = """import socket, struct, sys
link, address = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM), socket.inet_aton(sys.argv[1])
link.bind(("eth0", 0))
request = struct.pack("!HHBBH6s4s6s4s", 1, 0x800, 6, 4, 1, link.getsockname()[4], address, b"", address)
link.sendto(request, ("eth0", 0x806, 0, 0, bytes([255] * 6)))"""


def pod(name: str, *command: str, labels: Mapping[str, str] | None = None, **spec: object) -> JSON:
    container = {"name": "main", "image": os.environ.get("STARLING_TEST_IMAGE", "python:3-slim"), "command": command,
                 "resources": installed.RESOURCES}
    return manifest("v1", "Pod", {"name": name, "labels": dict(labels or {})},
                    spec={"terminationGracePeriodSeconds": 0, "containers": [container], **spec})


def start_servers(site: Site) -> None:
    """The label `among-N` selects N of them."""
    site.start_clients(*(
        pod(f"server-{number}", "python3", "-c", SERVER, site.context,
            labels={f"among-{count}": "true" for count in range(number, MOST_PODS + 1)})
        for number in range(1, MOST_PODS + 1)), pod("client", "sleep", "infinity"))


def exported(name: str, pods: int) -> list[JSON]:
    spec = {"selector": {f"among-{pods}": "true"}, "ports": [{"port": 80, "targetPort": 8080}]}
    return [manifest("v1", "Service", {"name": name}, spec=spec),
            manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name})]


def wait_for_endpoints(site: Site, counts: Mapping[str, Mapping[str, int]]) -> None:
    """Waits until the cluster knows these numbers of ready endpoints, keyed by service and then by cluster."""
    def found() -> dict[str, dict[str, int]]:
        services = json.loads(run("get", "services", "-o", "json", "--context", site.context).stdout)
        return {one["name"]: {exporter["cluster"]: sum(endpoint["ready"] for endpoint in exporter["endpoints"])
                              for exporter in one["exporters"]}
                for one in services if one["namespace"] == site.namespace and one["name"] in counts}
    eventually(lambda: found() == counts, WAIT_SECONDS, f"the endpoints {counts}", 0.5)


def run(*words: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run([binaries() / "starling", *words], input=text, capture_output=True, text=True)


@contextlib.contextmanager
def policies(site: Site, by_service: Mapping[str, JSON]) -> Iterator[str]:
    """Gives the text of the plan."""
    before = read_slice()
    traffic = before["spec"].get("traffic", {})
    wanted = traffic | {"policies": [{"services": [f"{site.namespace}/{name}"], **policy}
                                     for name, policy in by_service.items()]}
    plan = run("plan", "-f", "-", text=json.dumps(before | {"spec": before["spec"] | {"traffic": wanted}})).stdout
    apply_slice(before, traffic=wanted)
    try:
        yield plan
    finally:
        apply_slice(read_slice(), traffic=traffic)


@contextlib.contextmanager
def drained(cluster: str) -> Iterator[str]:
    """Gives the command's output."""
    done = run("drain", cluster, "--over=0s", "--wait", "--yes")
    try:
        done.check_returncode()
        yield done.stdout
    finally:
        run("undrain", cluster, "--wait").check_returncode()


@contextlib.contextmanager
def translating_first(cluster: Cluster) -> Iterator[None]:
    """kube-proxy's rules come before the agents', and nothing else shows that."""
    def wait_for(result: str) -> None:
        def reports() -> set[str]:
            return set(cluster.kubectl("get", "nodenetworks", "-o", "jsonpath={..status.translation}").split())
        eventually(lambda: reports() - {"Unknown"} == {result}, WAIT_SECONDS, f"the agents report {result}", 0.5)
    wait_for("AfterAgent")
    for node in cluster.nodes:
        node.load_rules(TRANSLATING_FIRST)
    try:
        wait_for("BeforeAgent")
        yield
    finally:
        for node in cluster.nodes:
            node.load_rules("flush chain ip kube-proxy first; delete chain ip kube-proxy first")
    wait_for("AfterAgent")


def arrivals(python: Sequence[str], names: Sequence[str], count: int,
             timeout: float = 0.7) -> dict[str, dict[str, int]]:
    """The number of answers from each cluster, keyed by name."""
    done = subprocess.run([*python, "-c", CLIENT, str(count), str(timeout), *names],
                          input="", capture_output=True, text=True)
    if done.returncode or done.stderr:
        raise RuntimeError(done.stderr)
    return dict(ast.literal_eval(done.stdout))


def explained(site: Site, names: Sequence[str]) -> dict[str, dict[str, float]]:
    """The shares that `explain` gives, keyed by name and then by cluster."""
    def shares(name: str) -> dict[str, float]:
        text = run("explain", name, "--context", site.context).stdout
        line, = (one for one in text.splitlines() if "the name has endpoints" in one)
        return {cluster: float(percent) / 100 for cluster, percent in re.findall(r"(\w+) ([\d.]+)% \(", line)
                if float(percent)}
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        return dict(zip(names, pool.map(shares, names), strict=True))


def differences(said: Mapping[str, float], seen: Mapping[str, int]) -> list[str]:
    """A share may be off by its rounding and by five standard deviations. A cluster without one gets nothing."""
    said, counts = said or {NO_ANSWER: 1.0}, collections.Counter(seen)
    total = counts.total()
    return [f"{place} got {counts[place]} of {total}, and has a share of {share:.1%}"
            for place in {*said, *counts} for share in [said.get(place, 0)]
            if abs(counts[place] - share * total) > (
                0 if share in (0, 1) else 0.005 * total + 5 * math.sqrt(total * share * (1 - share)) + 2)]
