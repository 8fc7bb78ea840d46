"""How long requests fail when a real cluster loses Pods and nodes of Starling, with Kubernetes' default timings."""

import argparse
import contextlib
import os
import sys
from collections.abc import Iterator

from lab import disruptions, installed
from lab.disruptions import Outage
from lab.kube import world
from lab.kube.traits import Traits
from lab.request_stream import Request, RequestStream, Streams
from lab.workloads import Workloads

# A slower request counts as failed, as it would for a client with this timeout.
TIMEOUT_SECONDS = 2
# Requests may fail for this time after the loss of a node, and after Kubernetes has marked its Pods.
GOAL_SECONDS = 5

Figures = dict[str, object]


def failed(stream: RequestStream) -> list[Request]:
    return [one for one in stream.requests if one.error or one.seconds > TIMEOUT_SECONDS]


class Results:
    def __init__(self, lab: world.World) -> None:
        self._lab = lab
        self.figures: Figures = {}
        self.misses: list[str] = []

    @contextlib.contextmanager
    def planned(self, event: str) -> Iterator[Streams]:
        """Counts the requests during an event that must not lose any."""
        with disruptions.both_directions(event, self._lab) as running:
            yield running
        count = sum(len(failed(stream)) for stream in running.streams)
        self.figures[f"{event}_failed"] = count
        self.figures[f"{event}_requests"] = sum(len(stream.requests) for stream in running.streams)
        if count or running.failures:
            self.misses.append(event)

    def add_outage(self, event: str, outage: Outage) -> None:
        """Records the seconds from the loss of power. A failed request counts at its start."""
        outbound, inbound = failed(outage.outbound), failed(outage.inbound)
        # A request from the port of an unanswered one fails with any Service, so those are counted beside the twin's.
        repeats = disruptions.from_stale_ports(outage.inbound.requests)
        inbound = [one for one in inbound if one not in repeats]
        self.figures[f"{event}_inbound_stale_ports"] = len(repeats)
        self.figures[f"{event}_plain_stale_ports"] = len(disruptions.from_stale_ports(outage.outbound.control))
        times = {
            "last_outbound_failure": max((one.began for one in outbound), default=outage.began),
            "last_inbound_failure": max((one.began for one in inbound), default=outage.began),
            "pods_marked": outage.marked, "peer_returned": outage.peer_returned,
            "gateway_returned": outage.gateway_returned}
        self.figures |= {f"{event}_{name}_s": round(time - outage.began, 1) for name, time in times.items()}
        # Between these times only the requests to the dead server may fail.
        between = [one for one in outage.inbound.requests if outage.began + GOAL_SECONDS < one.began < outage.marked]
        self.figures[f"{event}_inbound_failed_share"] = round(len(set(between) & set(inbound)) / len(between), 2)
        if times["last_outbound_failure"] > outage.began + GOAL_SECONDS:
            self.misses.append(f"{event}_outbound")
        if times["last_inbound_failure"] > outage.marked + GOAL_SECONDS:
            self.misses.append(f"{event}_inbound")


def planned_events(lab: world.World, results: Results) -> None:
    cluster = lab.clusters["eu"]
    workloads, (first, second, _) = Workloads(cluster), cluster.nodes
    # The cordon keeps the peers on the nodes that can be lost.
    with workloads.cordoned(first):
        with results.planned("delete_each_peer") as running:
            disruptions.delete_each_peer(cluster, running)
        with results.planned("delete_both_peers") as running:
            disruptions.delete_all_peers(cluster, running)
        workloads.concentrate_on(second)
        with results.planned("drain") as running:
            disruptions.drain(cluster, second, running)
        with results.planned("upgrade"):
            if installed.starling("upgrade", "--context=eu", "--context=us", "--tag", os.environ["STARLING_TEST_TAG"]):
                raise RuntimeError("starling upgrade failed")


def power_losses(lab: world.World, results: Results) -> None:
    cluster = lab.clusters["eu"]
    for event, node in zip(("first_loss", "second_loss"), cluster.nodes[1:], strict=True):
        Workloads(cluster).concentrate_on(node)
        results.add_outage(event, disruptions.lose_power(lab, node))


PARTS = {"planned": planned_events, "power": power_losses}


def main(options: argparse.Namespace) -> Figures:
    world.end_on_signals()
    with _output_on_standard_error(), world.started([Traits("eu", nodes=3), Traits("us")]) as lab:
        disruptions.install_beside_the_control_plane(lab)
        results = Results(lab)
        for name in [options.only] if options.only else PARTS:
            PARTS[name](lab, results)
        return results.figures | {"failed": results.misses}


@contextlib.contextmanager
def _output_on_standard_error() -> Iterator[None]:
    """Keeps the standard output, also that of child processes, free for the result."""
    saved = os.dup(1)
    os.dup2(2, 1)
    try:
        yield
    finally:
        sys.stdout.flush()
        os.dup2(saved, 1)
        os.close(saved)
