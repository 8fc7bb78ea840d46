"""Throughput between two workloads with 1,000 access rules and without any, in pairs."""

import json
import socket
import statistics
import subprocess
import time

from lab import clusters, demo
from lab.fleet import FleetCase


def refusal_milliseconds(address):
    began = time.monotonic()
    try:
        socket.create_connection((address, 5201), 5)
    except ConnectionRefusedError:
        return (time.monotonic() - began) * 1e3
    raise RuntimeError("a forbidden connection passed")


def main(options):
    fleet = FleetCase()
    with clusters.Lab() as fleet.lab:
        fleet.form()
        server, target, _ = fleet.b.workloads["shop"]
        fleet.lab.spawn(server, ["iperf3", "--server"])
        # Each rule selects a service that exists, so that all of them are in the kernel on both sides.
        for number in range(100):
            fleet.b.export("shop", f"s{number}", 5201, [target], demo.SLICE)
        rules = [
            {"name": f"r{number}", "from": {"cluster": "a", "namespace": "shop"},
             "to": {"service": f"shop/s{number % 100}", "ports": [5201]}} for number in range(1000)]
        address, = clusters.eventually(lambda: fleet.a.resolve("shop", "s99.shop.svc.slice.local")[1], 30, "the exports")
        command = fleet.a.workloads["shop"][0].command(["iperf3", "--json", "--time", "2", "--client", address])
        rates, refusals = {"Disabled": [], "Enforce": []}, []
        for turn in range(options.rounds):
            for mode in sorted(rates, reverse=turn % 2 == 1):
                fleet.change(access={"mode": mode, "rules": rules})
                if mode == "Enforce":
                    refusals.append(fleet.a.workloads["other"][0].call(refusal_milliseconds, address))
                result = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)
                rates[mode].append(result["end"]["sum_received"]["bits_per_second"] / 1e9)
    ratios = [on / off for off, on in zip(*rates.values())]
    return {
        "gbit_without_rules": round(statistics.median(rates["Disabled"]), 2),
        "paired_ratio_quartiles": [round(ratio, 3) for ratio in statistics.quantiles(ratios)],
        "refusal_ms": round(statistics.median(refusals), 2)}
