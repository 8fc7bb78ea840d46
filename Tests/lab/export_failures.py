"""Exports that stop answering on real clusters. For the tests and for `deploy/bench failover`.

The client is a Pod of the slice in the first cluster. It calls the Service, its import and its twin."""

import contextlib
import dataclasses
import time
from collections.abc import Callable, Iterator, Sequence

from . import isolation
from .clusters import eventually
from .kube.cluster import Cluster
from .ordinary_changes import apply_slice, read_slice
from .request_stream import WAIT_SECONDS
from .shared_install import output
from .twin_calls import IMPORT, SERVICE, TWIN, Call, Calls
from .twins import Twins

TARGETS = (SERVICE, IMPORT)
# In a row, at about six a second.
ANSWERS = 30


@dataclasses.dataclass(frozen=True)
class Event:
    began: float
    calls: Sequence[Call]

    def failed(self, mode: str = "new", targets: Sequence[str] = TARGETS) -> list[Call]:
        return [one for one in self.calls if one.error and one.mode == mode and one.target in targets]

    def last_failure(self, mode: str = "new", targets: Sequence[str] = TARGETS) -> float:
        """The seconds from the event to the start of the last failed call."""
        return max((one.began - self.began for one in self.failed(mode, targets)), default=0)


@contextlib.contextmanager
def traffic_policy(twins: Twins, **fields: object) -> Iterator[None]:
    before = read_slice()
    traffic = before["spec"].get("traffic", {})
    apply_slice(before, traffic=traffic | {"policies": [{"services": [f"{twins.here.namespace}/web"], **fields}]})
    try:
        yield
    finally:
        apply_slice(read_slice(), traffic=traffic)


@contextlib.contextmanager
def shut_off(twins: Twins) -> Iterator[None]:
    """A NetworkPolicy of the second cluster admits only the Pods' own namespace. The Pods stay ready."""
    policy = isolation.policy("own-namespace", ingress=[{"from": [{"podSelector": {}}]}])
    twins.there.apply(policy)
    try:
        yield
    finally:
        twins.there.kubectl("delete", objects=[policy])


@contextlib.contextmanager
def _calling(twins: Twins) -> Iterator[Calls]:
    calls = twins.calls(["member"], ["new", "kept"], with_import=True)
    calls.start()
    try:
        calls.wait_for_answers(TWIN, count=3)
        yield calls
    finally:
        calls.stop()


def _wait_for(calls: Calls, place: str, count: int = ANSWERS) -> None:
    for target in TARGETS:
        calls.wait_for_answers(target, place, count, modes=["new"])


def _wait_for_some(calls: Calls, place: str) -> None:
    first = len(calls.all)
    eventually(lambda: {one.target for one in calls.all[first:] if (one.mode, one.place) == ("new", place)}
               >= {*TARGETS}, WAIT_SECONDS, f"answers from {place}", 0.2)


def since(began: float, calls: Calls) -> Event:
    return Event(began, [one for one in calls.all if one.began + one.seconds >= began])


def policy_shuts_off(twins: Twins) -> Event:
    """The calls go to the second cluster until its export is shut off."""
    with traffic_policy(twins, order=["remote", "local"]), _calling(twins) as calls:
        _wait_for(calls, "there", 10)
        began = time.time()
        with shut_off(twins):
            _wait_for(calls, "here")
    return since(began, calls)


def spillover_meets_a_policy(twins: Twins) -> Event:
    """The first cluster becomes short of Pods. It borrows only when the second has opened its export again."""
    twins.there.scale(2)
    twins.there.settle(2)
    with _calling(twins) as calls, contextlib.ExitStack() as shortage:
        _wait_for(calls, "here", 10)
        with shut_off(twins):
            describe = ("describe", "service", f"{twins.here.namespace}/web")
            eventually(lambda: output(*describe).count("(failing)") == 2, WAIT_SECONDS, "failing probes", 0.5)
            began = time.time()
            shortage.enter_context(traffic_policy(twins, minReadyEndpoints=2))
            _wait_for(calls, "here")
        _wait_for_some(calls, "there")
    twins.there.scale(1)
    twins.there.settle()
    return since(began, calls)


@contextlib.contextmanager
def stopped_api_server(cluster: Cluster) -> Iterator[None]:
    cluster.control_plane.stop("kube-apiserver")
    try:
        yield
    finally:
        cluster.control_plane.start("kube-apiserver")
    eventually(lambda: cluster.kubectl("get", "--raw", "/readyz"), WAIT_SECONDS, "the API server", 1)


@contextlib.contextmanager
def unreachable_api_server(cluster: Cluster) -> Iterator[None]:
    """No Pod reaches it. The kubelets and the controllers do, so that the cluster is fit for other tests afterwards."""
    address = cluster.kubectl("get", "service/kubernetes", "-o", "jsonpath={.spec.clusterIP}")
    table = "table ip api-outage"
    chain = f"chain calls {{ type filter hook prerouting priority raw; ip daddr {address} drop; }}"
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            node.run("nft", f"{table} {{ {chain}; }}")
            stack.callback(node.run, "nft", f"delete {table}")
        yield


def exporter_lost_without_api_server(
        twins: Twins, own: Cluster, lost: Cluster, left: str = "here",
        outage: Callable[[Cluster], contextlib.AbstractContextManager[None]] = stopped_api_server) -> Event:
    """The calls go to the second cluster, which is cut off. They have to reach the place `left`, and go on while the
    API server returns."""
    twins.bypass_kubectl(own.control_plane)
    with traffic_policy(twins, order=["remote", "local"]), contextlib.ExitStack() as cut, _calling(twins) as calls:
        _wait_for_some(calls, "there")
        with outage(own):
            began = time.time()
            lost.cut()
            cut.callback(lost.heal)
            _wait_for(calls, left)
        # A peer may now borrow from further places. kube-proxy can lag for over a minute after a restart of the server.
        for _ in range(3 if outage is stopped_api_server else 1):
            _wait_for(calls, "", 3 * ANSWERS)
    return since(began, calls)
