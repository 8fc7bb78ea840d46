"""Faults between the demo's hosts: a workload of `a` calls `shop/web` in `b`. Each fault is undone at its end."""

import contextlib
import dataclasses
import sys
from collections.abc import Callable, Iterator

from . import demo, wire
from .clusters import Cluster
from .fleet import FleetCase


class Caller(wire.Worker):
    """Looks the name up for each request, and keeps the last address while it has none."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.port, self.address = cluster, 8080, ""
        self.looks_up = True
        self.results: list[bool] = []
        super().__init__([])

    def step(self) -> None:
        try:
            if self.looks_up:
                self.address = next(iter(self.cluster.resolve("shop", demo.NAME)[1]), self.address)
            self.results.append(self.cluster.fetch("shop", f"http://{self.address}:{self.port}/", 2)[0] == 200)
        except OSError:
            self.results.append(False)
        self.ended.wait(0.2)


Breaker = Callable[[FleetCase, Caller], contextlib.AbstractContextManager[None]]


@dataclasses.dataclass(frozen=True)
class Fault:
    breaker: Breaker
    code: str
    cluster: str
    text: str
    """A part of the finding as `doctor` prints it."""


FAULTS: dict[str, Fault] = {}


def _fault(code: str, cluster: str, text: str) -> Callable[[Callable[[FleetCase, Caller], Iterator[None]]], None]:
    def register(steps: Callable[[FleetCase, Caller], Iterator[None]]) -> None:
        FAULTS[steps.__name__] = Fault(contextlib.contextmanager(steps), code, cluster, text)
    return register


def _wall(case: FleetCase, cluster: Cluster, rule: str, hook: str) -> Iterator[None]:
    case.block(cluster, rule, hook)
    yield
    cluster.node.check(["nft", "delete table inet wall"])


@_fault("EndpointUnreachable", "b", "refused")
def crashed_server(case: FleetCase, _: Caller) -> Iterator[None]:
    for process in case.lab.processes:
        if str(demo.WEB) in process.args:
            process.kill()
    yield
    case.lab.spawn(case.b.workloads["shop"][0], [sys.executable, str(demo.WEB), "8080", "hello"])


@_fault("FirewallDropsForwarding", "b", "inet wall forward")
def exporters_firewall(case: FleetCase, _: Caller) -> Iterator[None]:
    yield from _wall(case, case.b, "drop", "forward")


@_fault("TunnelDown", "b", "no tunnel answers")
def blocked_tunnel(case: FleetCase, _: Caller) -> Iterator[None]:
    yield from _wall(case, case.b, "iifname eth0 udp dport != 7946 drop", "input")


@_fault("NameServerSilent", "a", "it can affect shop/web")
def blocked_names(case: FleetCase, _: Caller) -> Iterator[None]:
    yield from _wall(case, case.a, "udp dport 53 drop", "input")


@_fault("ConnectionsFailing", "a", "the host of a connects itself")
def answers_dropped_for_one_workload(case: FleetCase, _: Caller) -> Iterator[None]:
    """No analysis of the rules knows a named set, and the peer's own probes pass no forward chain."""
    address = case.a.workloads["shop"][1]
    case.a.node.check(
        ["nft", f"add table inet wall; add set inet wall few {{ type ipv4_addr; elements = {{ {address} }}; }}"])
    yield from _wall(case, case.a, "ip daddr @few drop", "forward")


@_fault("ConnectionsDenied", "a", "no access rule allows them")
def missing_rule(case: FleetCase, _: Caller) -> Iterator[None]:
    case.change(access={"rules": [{"name": "other", "from": {"cluster": "c"}, "to": {"service": "*"}}]})
    yield
    case.change()


@_fault("ConnectionsDenied", "a", "list it under `workloads`")
def unlisted_workload(case: FleetCase, caller: Caller) -> Iterator[None]:
    caller.looks_up = False
    entry = case.a.services["workloads"].pop(0)
    case.a.write_services()
    yield
    case.a.services["workloads"].insert(0, entry)
    case.a.write_services()
    caller.looks_up = True


@_fault("ConnectionsFailing", "a", "does not export that port")
def wrong_port(_: FleetCase, caller: Caller) -> Iterator[None]:
    caller.port = 8081
    yield
    caller.port = 8080


@_fault("ConnectionsFailing", "a", "no cluster exports the service any more")
def withdrawn_export(case: FleetCase, _: Caller) -> Iterator[None]:
    case.b.unexport("shop", "web")
    yield
    case.b.export("shop", "web", 8080, [case.b.workloads["shop"][1]], demo.SLICE)


@_fault("NoRouteBack", "b", "ip route add 10.11.0.0/16")
def server_without_a_route(case: FleetCase, _: Caller) -> Iterator[None]:
    server, _address, router = case.b.workloads["shop"]
    server.ip("route del default")
    yield
    server.ip(f"route add default via {router}")


@_fault("RouteConflict", "a", "ip route del")
def foreign_route(case: FleetCase, caller: Caller) -> Iterator[None]:
    route = f"blackhole {caller.address}"
    case.a.node.ip(f"route add {route}")
    yield
    case.a.node.ip(f"route del {route}")


@_fault("PeerUnreachable", "b", "no tunnel from a")
def dead_exporter(case: FleetCase, _: Caller) -> Iterator[None]:
    case.b.kill()
    yield
    case.b.start()
