"""Compares the gateway with that of another build: the CPU time of a handshake, and the throughput of one stream."""

import argparse
import os
import pathlib
import signal
import statistics
import time
import unittest.mock
from collections.abc import Callable

from lab import clusters, tunnel_lab

from . import report, rotation

HANDSHAKES = 40
# Longer than a handshake on this link takes.
PAUSE = 0.15


def cpu_seconds(lab: tunnel_lab.TunnelLab) -> float:
    """Of all threads of both gateways. `schedstat` counts nanoseconds (sched-stats.rst in Linux)."""
    files = [path for pid in lab.daemons() for path in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")]
    return sum(int(path.read_text().split()[0]) for path in files) / 1e9


def reloads(lab: tunnel_lab.TunnelLab, rotates: bool) -> float:
    """Returns the CPU time of reloading one gateway's plan. With a new certificate, each reload causes a handshake."""
    start = cpu_seconds(lab)
    for _ in range(HANDSHAKES):
        if rotates:
            lab.plans.rotate(rotation.A)
        lab.write_plan(rotation.A)
        lab.processes[rotation.A].send_signal(signal.SIGHUP)
        time.sleep(PAUSE)
    return cpu_seconds(lab) - start


def measure(programs: str, seconds: float) -> report.JSON:
    with unittest.mock.patch.dict(os.environ, STARLING_BIN=programs), tunnel_lab.TunnelLab() as lab:
        lab.start_gateways()
        lab.wait_up()
        # The tunnel searches for the size of its path.
        time.sleep(1.5)
        gbps = lab.tcp(tunnel_lab.INNER["b"], 1, seconds)["gbps"]
        before = rotation.tunnel(lab, rotation.A)
        spent = reloads(lab, rotates=True) - reloads(lab, rotates=False)
        after = rotation.tunnel(lab, rotation.A)
        return {"key_exchange": after.get("keyExchange", "X25519"), "tcp1_gbps": gbps,
                "handshake_cpu_ms": 1000 * spent / (after["handshakes"] - before["handshakes"])}


def main(options: argparse.Namespace, say: Callable[[str], None]) -> report.JSON:
    builds = {"this": str(clusters.binaries()), "other": options.against}
    rounds = []
    for number in range(options.rounds):
        order = list(builds)[::-1 if number % 2 else 1]
        rounds.append({name: measure(builds[name], options.seconds) for name in order})
        say(f"round {number + 1}: {rounds[-1]}")
    figures = ("tcp1_gbps", "handshake_cpu_ms")
    medians = {
        name: {"key_exchange": rounds[0][name]["key_exchange"]}
        | {figure: statistics.median(one[name][figure] for one in rounds) for figure in figures} for name in builds}
    ratios = {
        figure: statistics.median(one["this"][figure] / one["other"][figure] for one in rounds) for figure in figures}
    return {"medians": medians, "ratios": ratios, "goals": [
        report.at_least("one stream, over the other build", ratios["tcp1_gbps"], 0.95),
        report.at_most("CPU time of a handshake, over the other build", ratios["handshake_cpu_ms"], 1.5)]}
