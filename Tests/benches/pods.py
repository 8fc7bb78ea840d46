"""From Pod to Pod across two clusters: one TCP stream, new TCP connections a second, and the time of one request.

The paths take turns, each in namespaces of its own and with links of MTU 1,500:
- pods: Pod, node agent, VXLAN, gateway, tunnel, gateway, VXLAN, node agent, Pod. The overlay is `service`.
- direct: the same Pods on the same nodes, and no process or rule of Starling. The two nodes are on one bridge. The
  client's node masquerades, and the server's node forwards a port to the Pod, as for a NodePort. No gateway host,
  encapsulation or encryption is on the way.
- tunnel: two hosts with a gateway each, as in `deploy/bench tunnel`.
- six-hops: as pods, with a veth pair in place of the tunnel.
- routed, vxlan: as pods, in the layouts of real clusters. Each gateway is in a Pod of another node, behind a link that
  carries single packets. The Pod network routes, or has a VXLAN of its own.
- routed-gro, vxlan-gro: the same with the agents' option for `rx-udp-gro-forwarding`.
- nebula: as pods, with Nebula in place of the gateway processes.
- haproxy: as direct, through a proxy on each node, with mutual TLS between them.

Three more show the cost of counting connections. To turn it off, `nft` refuses its rules, as some kernels do.
- uncounted: as pods, without counting.
- logged: from a workload behind one host to one behind another, with real peers, counting and the flow log.
- unlogged: the same without counting and log.

A connection is one HTTP request of wrk with an empty answer of nginx, which then closes it."""

import argparse
import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import statistics
import sys
import tempfile
import time
import unittest.mock
from collections.abc import Iterator

from lab import clusters, demo, namespaces, tunnel_lab
from lab.agent_counts import AgentCounts
from lab.pod_path import PORT, PodPath

from . import layouts, rivals
from .report import JSON, at_least, at_most, cell

CONNECTIONS_AT_ONCE, REQUESTS = 32, 900
NGINX = f"""
daemon off; master_process off; pid nginx.pid; events {{}}
http {{ access_log off; server {{ listen {PORT}; return 204; }} }}
"""
PATHS = ["pods", "uncounted", "tunnel", "direct", "six-hops", "routed", "routed-gro", "vxlan", "vxlan-gro", "nebula",
         "haproxy", "logged", "unlogged"]
WITHOUT_GATEWAYS = {"direct": PodPath.directly, "six-hops": layouts.without_tunnel, "nebula": rivals.nebula,
                    "haproxy": rivals.haproxy}
REFUSING_NFT = """#!/bin/sh
[ "$*" = "-f -" ] || exec {nft} "$@"
script=$(cat)
case $script in *"log group"*) exit 1 ;; esac
printf '%s\\n' "$script" | {nft} -f -
"""


@contextlib.contextmanager
def counting(is_on: bool) -> Iterator[None]:
    with tempfile.TemporaryDirectory() as folder:
        if not is_on:
            wrapper = pathlib.Path(folder, "nft")
            wrapper.write_text(REFUSING_NFT.format(nft=shutil.which("nft")))
            wrapper.chmod(0o755)
        with unittest.mock.patch.dict(os.environ, PATH=f"{folder}:{os.environ['PATH']}"):
            yield


def request_microseconds(client: namespaces.Namespace, target: str) -> float:
    """The median on one open connection."""
    times = []
    with client.call(socket.create_connection, (target, PORT), 5) as link:
        for _ in range(REQUESTS):
            began = time.perf_counter()
            link.sendall(b"GET / HTTP/1.1\r\nHost: bench\r\n\r\n")
            if not link.recv(999):
                raise ConnectionError("the server closed the connection")
            times.append(time.perf_counter() - began)
    return 1e6 * statistics.median(times)


def connections(lab: clusters.Lab, client: namespaces.Namespace, server: namespaces.Namespace, target: str,
                seconds: int) -> dict[str, float]:
    (lab.directory / "nginx.conf").write_text(NGINX)
    nginx = lab.spawn(server, ["nginx", "-p", str(lab.directory), "-c", "nginx.conf", "-e", "stderr"])
    url = f"http://{target}:{PORT}/"
    clusters.eventually(lambda: client.call(clusters._fetch, url, 1)[0] == 204, 30, f"an answer of {url}", 0.1)
    request = request_microseconds(client, target)
    text = client.check([
        "wrk", "-t", "1", "-c", str(CONNECTIONS_AT_ONCE), "-d", str(seconds), "-H", "Connection: close", url])
    # A proxy may still open connections for clients that have gone, and iperf3 would take one for its own.
    time.sleep(1)
    nginx.kill()
    nginx.wait()
    errors = "".join(re.findall(r"Socket errors:.*", text))
    return {"connections_per_second": float(re.findall(r"Requests/sec: +([\d.]+)", text)[0]),
            "request_us": request, "connections": int(re.findall(r"(\d+) requests in", text)[0]),
            "failed_connections": sum(map(int, re.findall(r"\d+", errors)))}


def between_pods(path: str, seconds: int) -> dict[str, float]:
    option = unittest.mock.patch.dict(os.environ, STARLING_UDP_GRO_FORWARDING=str(path.endswith("-gro")).lower())
    with option, counting(path != "uncounted"), PodPath() as lab, AgentCounts(lab.directory / "a-node0.json") as counts:
        if path.startswith(("routed", "vxlan")):
            layouts.gateways_in_pods(lab, path.startswith("vxlan"))
        target = WITHOUT_GATEWAYS.get(path, PodPath.through_starling)(lab)
        if path.startswith("vxlan"):
            layouts.await_shortcuts(lab)
        out = connections(lab, lab.client, lab.server, target, seconds)
        end = tunnel_lab.iperf(lab.client, lab.server, target, seconds, port=PORT)
        out["counted_share"] = counts.total("answered") / out["connections"]
    return out | {"tcp1_gbps": end["sum_received"]["bits_per_second"] / 1e9}


def between_hosts(has_log: bool, seconds: int) -> dict[str, float]:
    with counting(has_log), clusters.Lab() as lab:
        story = demo.Demo(lab, lambda _: None)
        story.names = ["a", "b"]
        with unittest.mock.patch.dict(os.environ, STARLING_FLOWS_LOG_LINES_PER_SECOND="1000" if has_log else "0"):
            story.form_cluster_set()
        story.push_slice()
        a, b = lab.clusters.values()
        b.export("shop", "empty", PORT, [b.workloads["shop"][1]], demo.SLICE)
        target, = clusters.eventually(lambda: a.resolve("shop", "empty.shop.svc.slice.local")[1], 30, "the name")
        out = connections(lab, a.workloads["shop"][0], b.workloads["shop"][0], target, seconds)

        def logged() -> int:
            lines = (a.directory / "starlingd.log").read_text().splitlines()
            return sum(json.loads(line).get("connections", 0) for line in lines if line.startswith("{"))
        with contextlib.suppress(TimeoutError):
            clusters.eventually(lambda: not has_log or logged() >= out["connections"], 2, "the last lines")
        return out | {"counted_share": logged() / out["connections"]}


def measure(path: str, seconds: int) -> dict[str, float]:
    if path in ("logged", "unlogged"):
        return between_hosts(path == "logged", seconds)
    if path != "tunnel":
        return between_pods(path, seconds)
    with tunnel_lab.TunnelLab() as lab:
        lab.start_gateways()
        lab.wait_up()
        return {"tcp1_gbps": lab.tcp(tunnel_lab.INNER["b"], 1, seconds)["gbps"]}


def main(options: argparse.Namespace) -> JSON:
    if problem := namespaces.supported():
        return {"failed": problem}
    paths = options.only.split(",") if options.only else PATHS
    programs = ["iperf3", "wrk", "nginx", "openssl", "ethtool", *{"haproxy", "nebula"}.intersection(paths)]
    if lacking := [name for name in programs if not shutil.which(name)]:
        return {"failed": f"please install: {' '.join(lacking)}"}
    if unknown := set(paths) - set(PATHS):
        return {"failed": f"unknown paths: {', '.join(sorted(unknown))}"}
    rows: dict[str, list[dict[str, float]]] = {path: [] for path in paths}
    for number in range(options.rounds):
        for path in paths[number % len(paths):] + paths[:number % len(paths)]:
            rows[path].append(measure(path, options.seconds))
            print(f"round {number + 1} {path}: {cell(rows[path][-1])}", file=sys.stderr, flush=True)

    def over(path: str, figure: str, own: str = "pods") -> float | None:
        pairs = zip(rows.get(own, []), rows.get(path, []), strict=False)
        ratios = [ours[figure] / other[figure] for ours, other in pairs]
        return statistics.median(ratios) if ratios else None
    return {
        "rounds": options.rounds, "seconds": options.seconds, "processors": os.cpu_count(),
        "failed_connections": sum(row.get("failed_connections", 0) for found in rows.values() for row in found),
        "medians": {
            path: {name: statistics.median(row[name] for row in found)
                   for name in found[0] if name not in ("connections", "failed_connections")}
            for path, found in rows.items()},
        "goals": [
            at_least("one stream from Pod to Pod, over the tunnel between two hosts", over("tunnel", "tcp1_gbps"), 0.8),
            at_least("new connections a second, over the direct path", over("direct", "connections_per_second"), 0.4),
            *(at_least(f"one stream with gateways in Pods ({path}), over the path pods",
                       over("pods", "tcp1_gbps", path), goal)
              for path, goal in (("routed-gro", 0.9), ("vxlan-gro", 0.8))),
            at_least("one stream, over the HAProxy pair", over("haproxy", "tcp1_gbps"), 1.1),
            at_most("the time of one request, over the HAProxy pair", over("haproxy", "request_us"), 1.0),
            at_least("new connections a second, over the six hops without a tunnel",
                     over("six-hops", "connections_per_second"), 0.9),
            at_least("new connections a second with counters, over those without",
                     over("uncounted", "connections_per_second"), 0.95),
            at_least("new connections a second with the flow log, over those without counters",
                     over("unlogged", "connections_per_second", "logged"), 0.85)]}
