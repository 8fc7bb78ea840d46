"""Takes Pods and nodes from a cluster with two peers, while requests go out of that cluster and into it.

`installed.deploy` provides the servers and the clients."""

import concurrent.futures
import contextlib
import dataclasses
import os
import subprocess
import time
from collections.abc import Callable, Iterator

from . import installed
from .clusters import eventually
from .installed import NAMESPACE
from .kube.cluster import Cluster
from .kube.node import Node
from .kube.world import World
from .request_stream import Request, RequestStream, Streams
from .shared_install import answer
from .workloads import CLIENTS, GATEWAYS, PEERS, SERVERS, WAIT_SECONDS, Selector, Workloads

# A stream ends with this many answers in a row, so that it covers the late effects of an event.
FINAL_ANSWERS = 30


def install_beside_the_control_plane(lab: World) -> None:
    """Installs Starling and the application. The first cluster has three nodes, and can lose the two with its peers.

    Its first node runs only a server and a client, and is free for the Pods that Starling moves."""
    workloads = Workloads(next(iter(lab.clusters.values())))
    cluster = workloads.cluster
    with workloads.cordoned(cluster.control_plane):
        contexts = [f"--context={name}" for name in lab.clusters]
        if installed.starling("install", *contexts, "--registry", os.environ["STARLING_TEST_REGISTRY"]):
            raise RuntimeError("starling install failed")
    installed.deploy(list(lab.clusters))
    cluster.kubectl("-n", NAMESPACE, "scale", "deployment/web", f"--replicas={len(cluster.nodes)}")
    workloads.wait_until_ready(SERVERS, len(cluster.nodes))
    for node in cluster.nodes:
        workloads.place(SERVERS, node)


def _client(cluster: Cluster) -> str:
    clients = Workloads(cluster).wait_until_ready(CLIENTS, sum(node.is_on for node in cluster.nodes))
    return next(pod.name for pod in clients if pod.node == cluster.control_plane.name)


@contextlib.contextmanager
def both_directions(title: str, lab: World) -> Iterator[Streams]:
    """Runs a stream out of the first cluster and a stream into it. Their clients are on nodes that stay."""
    streams = []
    for index, cluster in enumerate(lab.clusters.values()):
        streams.append(installed.stream(cluster.name, installed.name(1 - index), pod=_client(cluster)))
    with Streams(title, streams) as running:
        yield running
        for stream in streams:
            stream.wait_for_answers("answers after the event", bool, FINAL_ANSWERS)


@contextlib.contextmanager
def without_loss(title: str, lab: World) -> Iterator[Streams]:
    with both_directions(title, lab) as running:
        yield running
    running.assert_no_loss()


def delete_each_peer(cluster: Cluster, running: Streams) -> None:
    """Deletes the follower and then the leader."""
    workloads = Workloads(cluster)
    leader = workloads.leader()
    for pod in sorted(workloads.ready(PEERS), key=lambda pod: pod == leader):
        running.begin(f"the deletion of the {'leader' if pod == leader else 'follower'} {pod.name}")
        workloads.delete(PEERS, pod)


def delete_all_peers(cluster: Cluster, running: Streams) -> None:
    workloads = Workloads(cluster)
    running.begin(f"the deletion of all peers of {cluster.name}")
    workloads.delete(PEERS, *workloads.ready(PEERS))


def drain(cluster: Cluster, node: Node, running: Streams) -> None:
    """Drains the node until its peer and its gateway run elsewhere. Then waits until Starling has spread them again."""
    workloads = Workloads(cluster)
    running.begin(f"the drain of {node.name}")
    with workloads.cordoned(node):
        cluster.kubectl("drain", node.name, "--ignore-daemonsets", "--delete-emptydir-data",
                        f"--timeout={WAIT_SECONDS}s")
        for selector in (PEERS, GATEWAYS):
            workloads.wait_until_ready(selector, 2)
    running.begin(f"the return of {node.name}")
    for selector in (PEERS, GATEWAYS):
        workloads.wait_until_spread(selector)


@dataclasses.dataclass(frozen=True)
class Outage:
    """The record of a node's loss. Times are Unix times."""

    began: float
    marked: float
    """Kubernetes marked the node's server as not ready, which it does when it marks the node."""
    peer_returned: float
    gateway_returned: float
    outbound: RequestStream
    """Its control calls the twin of the Service that `inbound` calls."""
    inbound: RequestStream


def lose_power(lab: World, node: Node, meanwhile: Callable[[], object] = lambda: None) -> Outage:
    """Powers off a node of the first cluster, and returns when its peer and its gateway run elsewhere.

    `meanwhile` runs right after the loss. The node stays off."""
    cluster = next(iter(lab.clusters.values()))

    def time_of(what: str, check: Callable[[Workloads], bool]) -> float:
        workloads = Workloads(cluster)
        eventually(lambda: check(workloads), WAIT_SECONDS, what, 0.25)
        return time.time()

    def is_marked(workloads: Workloads) -> bool:
        return all(pod.node != node.name for pod in workloads.ready(SERVERS))

    def has_returned(selector: Selector) -> Callable[[Workloads], bool]:
        return lambda workloads: sum(pod.node != node.name for pod in workloads.ready(selector)) == 2

    streams = both_directions(f"the loss of {node.name}", lab)
    with streams as running, concurrent.futures.ThreadPoolExecutor() as pool:
        running.begin(f"the loss of {node.name}")
        began = time.time()
        node.power_off()
        watches = [pool.submit(time_of, "Kubernetes marks the server", is_marked),
                   pool.submit(time_of, "the peer returns", has_returned(PEERS)),
                   pool.submit(time_of, "the gateway returns", has_returned(GATEWAYS))]
        meanwhile()
        marked, peer_returned, gateway_returned = (watch.result() for watch in watches)
    print(f"  Kubernetes marked the Pods after {marked - began:.1f} s, the peer returned after "
          f"{peer_returned - began:.1f} s, the gateway after {gateway_returned - began:.1f} s", flush=True)
    outbound, inbound = running.streams
    return Outage(began, marked, peer_returned, gateway_returned, outbound, inbound)


def _has_waited(request: Request) -> bool:
    """A patient client's repeated SYN gets a new endpoint. One with a timeout of 2 s would have failed."""
    return bool(request.error or (request.repeats and request.seconds > 2))


def assert_stale_ports_work(lab: World, outage: Outage) -> None:
    """The node of a client remembers the endpoint of an unanswered connection. The kernel repeats a port only now and
    then, so this repeats some on purpose. The node is still off."""
    for index, cluster in enumerate(lab.clusters.values()):
        stream = (outage.outbound, outage.inbound)[index]
        ports = [str(one.source_port) for one in stream.requests if _has_waited(one)][-10:]
        name = installed.name(1 - index)
        command = installed.client(cluster.name, installed.PROGRAM, "revisit", name, *ports, pod=_client(cluster))
        again = [Request.parse(line) for line in subprocess.check_output(command, input="", text=True).splitlines()]
        # The client's own kernel keeps the port of a connection that got its answer late, in TIME_WAIT.
        failed = [one for one in again if one.error and not one.error.startswith("binding")]
        assert len(again) == len(ports) and not failed, f"stale ports fail at {name}: {failed}"


def replace_clients(lab: World) -> None:
    """New Pods have new addresses, so that the stale entries of a plain Service fail no request of the next test."""
    for cluster in lab.clusters.values():
        cluster.kubectl("-n", NAMESPACE, "delete", "pod", _client(cluster))
    for index, cluster in enumerate(lab.clusters.values()):
        answer(cluster.name, installed.name(1 - index), cluster.control_plane.name, count=10)


def assert_recovery_in_order(outage: Outage) -> None:
    """Requests in both directions waited neither for Kubernetes nor for the lost peer."""
    for way, stream in (("out of", outage.outbound), ("into", outage.inbound)):
        last_failure = max((one.began for one in stream.requests if _has_waited(one)), default=outage.began)
        print(f"  requests {way} the cluster failed until {last_failure - outage.began:.1f} s", flush=True)
        assert sum(last_failure < one.began < outage.marked for one in stream.requests) >= FINAL_ANSWERS
