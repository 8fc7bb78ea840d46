"""Takes Pods and nodes from a cluster with two peers, while requests go out of that cluster and into it.

`installed.deploy` provides the servers and the clients."""

import concurrent.futures
import contextlib
import dataclasses
import os
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence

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


def from_stale_ports(requests: Sequence[Request]) -> set[Request]:
    """The failed requests that got the source port of an earlier, unanswered one.

    That one stays in the conntrack table of the client's node for two minutes, with the dead Pod that kube-proxy chose
    (nf_conntrack_tcp_timeout_syn_sent in the kernel's nf_conntrack-sysctl.rst)."""
    unanswered = [one for one in requests if one.is_unanswered]
    return {one for one in requests if one.error
            and any(earlier.source_port == one.source_port and earlier.began < one.began for earlier in unanswered)}


def assert_stale_ports_harm_the_twin_too(lab: World, outage: Outage) -> None:
    """The kernel repeats a port only now and then, so this repeats some on purpose. The node is still off."""
    def fails_again(cluster: Cluster, name: str, requests: Sequence[Request]) -> bool:
        ports = [str(one.source_port) for one in requests if one.is_unanswered][-10:]
        command = installed.client(cluster.name, installed.PROGRAM, "revisit", name, *ports, pod=_client(cluster))
        again = [Request.parse(line) for line in subprocess.check_output(command, input="", text=True).splitlines()]
        count = sum(one.is_unanswered for one in again)
        print(f"  {name}: {count} of {len(again)} requests from stale ports went unanswered", flush=True)
        return count > 0

    first, second = lab.clusters.values()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        twin = pool.submit(fails_again, first, installed.PLAIN, outage.outbound.control)
        inbound = pool.submit(fails_again, second, installed.name(0), outage.inbound.requests)
        outbound = pool.submit(fails_again, first, installed.name(1), outage.outbound.requests)
    assert twin.result() or not inbound.result(), "stale ports fail with the exported Service, and not with its twin"
    assert not outbound.result(), "stale ports fail with a Service that has lost no Pod"


def replace_clients(lab: World) -> None:
    """New Pods have new addresses, so that the stale entries of one test fail no request of the next."""
    for cluster in lab.clusters.values():
        cluster.kubectl("-n", NAMESPACE, "delete", "pod", _client(cluster))
    for index, cluster in enumerate(lab.clusters.values()):
        answer(cluster.name, installed.name(1 - index), cluster.control_plane.name, count=10)


def assert_recovery_in_order(outage: Outage) -> None:
    """Requests out of the cluster did not wait for Kubernetes, and requests into it did not wait for the lost peer."""
    outbound = outage.outbound.requests
    last_failure = max((one.began for one in outbound if one.error), default=outage.began)
    assert sum(last_failure < one.began < outage.marked for one in outbound) >= FINAL_ANSWERS, (
        f"requests out of the cluster failed until {last_failure - outage.began:.1f} s")
    late = [one for one in outage.inbound.requests if one.began >= outage.peer_returned]
    failed = {one for one in late if one.error} - from_stale_ports(outage.inbound.requests)
    assert late and not failed, f"requests into the cluster failed after the peer's return: {failed}"
