"""From Pod to Pod across two clusters: one TCP stream, and new TCP connections a second.

Three paths take turns, each in namespaces of its own and with links of MTU 1,500:
- pods: Pod, node agent, VXLAN, gateway, tunnel, gateway, VXLAN, node agent, Pod. The overlay is `service`.
- direct: the same Pods on the same nodes, and no process or rule of Starling. The two nodes are on one bridge. The
  client's node masquerades, and the server's node forwards a port to the Pod, as for a NodePort. No gateway host,
  encapsulation or encryption is on the way.
- tunnel: two hosts with a gateway each, as in `deploy/bench tunnel`.

A connection is one HTTP request of wrk with an empty answer of nginx, which then closes it."""

import argparse
import contextlib
import os
import re
import shutil
import statistics
import sys
from collections.abc import Iterator

from lab import clusters, namespaces, tunnel_lab
from lab.pod_path import PORT, PodPath

from .report import JSON, at_least, cell

CONNECTIONS_AT_ONCE = 32
NGINX = f"""
daemon off; master_process off; pid nginx.pid; events {{}}
http {{ access_log off; keepalive_timeout 0; server {{ listen {PORT}; return 204; }} }}
"""


@contextlib.contextmanager
def web_server(lab: PodPath, target: str) -> Iterator[str]:
    """Gives the server's URL when it answers the client."""
    (lab.directory / "nginx.conf").write_text(NGINX)
    server = lab.spawn(lab.server, ["nginx", "-p", str(lab.directory), "-c", "nginx.conf", "-e", "stderr"])
    url = f"http://{target}:{PORT}/"
    clusters.eventually(lambda: lab.client.call(clusters._fetch, url, 1)[0] == 204, 30, f"an answer of {url}", 0.1)
    yield url
    server.kill()
    server.wait()


def between_pods(is_direct: bool, seconds: int) -> dict[str, float]:
    with PodPath() as lab:
        target = lab.directly() if is_direct else lab.through_starling()
        with web_server(lab, target) as url:
            text = lab.client.check([
                "wrk", "-t", "1", "-c", str(CONNECTIONS_AT_ONCE), "-d", str(seconds), "-H", "Connection: close", url])
        end = tunnel_lab.iperf(lab.client, lab.server, target, seconds, port=PORT)
    errors = "".join(re.findall(r"Socket errors:.*", text))
    return {
        "tcp1_gbps": end["sum_received"]["bits_per_second"] / 1e9,
        "connections_per_second": float(re.findall(r"Requests/sec: +([\d.]+)", text)[0]),
        "failed_connections": sum(map(int, re.findall(r"\d+", errors)))}


def measure(path: str, seconds: int) -> dict[str, float]:
    if path != "tunnel":
        return between_pods(path == "direct", seconds)
    with tunnel_lab.TunnelLab() as lab:
        lab.start_gateways()
        lab.wait_up()
        return {"tcp1_gbps": lab.tcp(tunnel_lab.INNER["b"], 1, seconds)["gbps"]}


def main(options: argparse.Namespace) -> JSON:
    if problem := namespaces.supported():
        return {"failed": problem}
    if lacking := [name for name in ("iperf3", "wrk", "nginx", "openssl") if not shutil.which(name)]:
        return {"failed": f"please install: {' '.join(lacking)}"}
    paths = options.only.split(",") if options.only else ["pods", "tunnel", "direct"]
    if unknown := set(paths) - {"pods", "tunnel", "direct"}:
        return {"failed": f"unknown paths: {', '.join(sorted(unknown))}"}
    rows: dict[str, list[dict[str, float]]] = {path: [] for path in paths}
    for number in range(options.rounds):
        for path in paths[number % len(paths):] + paths[:number % len(paths)]:
            rows[path].append(measure(path, options.seconds))
            print(f"round {number + 1} {path}: {cell(rows[path][-1])}", file=sys.stderr, flush=True)

    def over(path: str, figure: str) -> float | None:
        pairs = zip(rows.get("pods", []), rows.get(path, []), strict=False)
        ratios = [ours[figure] / other[figure] for ours, other in pairs]
        return statistics.median(ratios) if ratios else None
    return {
        "rounds": options.rounds, "seconds": options.seconds, "processors": os.cpu_count(),
        "failed_connections": sum(row.get("failed_connections", 0) for found in rows.values() for row in found),
        "medians": {
            path: {name: statistics.median(row[name] for row in found)
                   for name in found[0] if name != "failed_connections"} for path, found in rows.items()},
        "goals": [
            at_least("one stream from Pod to Pod, over the tunnel between two hosts", over("tunnel", "tcp1_gbps"), 0.8),
            at_least("new connections a second, over the direct path", over("direct", "connections_per_second"), 0.4)]}
