"""Many standalone sites around one router, each with one export, in slices with tunnels between all of them."""

import ipaddress
import json
import os
import pathlib
import re
import time
from typing import Any

from . import namespaces
from .clusters import SLICE_ZONE, eventually
from .internet import JSON, Internet, Site

# The range for benchmarks (RFC 2544). The uplinks of `Internet` have room for 31 sites only.
LINKS = ipaddress.ip_network("198.18.0.0/15")
ETHERNET_HEADER = 14


class SiteMesh(Internet):
    """Each site has a link of its own to the router, so the kernel knows two neighbours for each."""

    def __init__(self) -> None:
        super().__init__()
        self.sites: list[Site] = []
        self.slices = 0

    def start(self, count: int) -> None:
        """Starts `count` sites, and returns when all have joined. They have no slice yet."""
        for number in range(count):
            self._add_site(number)
        self.join()
        for site in self.sites:
            site.wait_joined(120)

    def _add_site(self, number: int) -> None:
        name = f"s{number}"
        site = self.clusters[name] = Site(self, name)
        self.sites.append(site)
        router, site.address = LINKS[4 * number + 1], str(LINKS[4 * number + 2])
        namespaces.connect(self.core, name, site.node, "eth0")
        self.core.ip(f"addr add {router}/30 dev {name}")
        # A veth would count a train of datagrams as one packet, with one header.
        site.node.ip("link set eth0 gso_max_segs 1")
        site.node.ip(f"addr add {site.address}/30 dev eth0")
        site.node.ip(f"route add default via {router}")
        site.services["workloads"] = [{"namespace": "shop", "addresses": [site.address]}]
        site.offer(name)

    def _manifest(self, number: int, spec: JSON) -> str:
        name, namespace = (f"blue{number}", f"shop{number}") if number else ("blue", "shop")
        return json.dumps({
            "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": name},
            "spec": {"cidr": f"10.{11 + number}.0.0/16", "maxClusters": max(16, len(self.sites)),
                     "members": [{"cluster": site.name, "namespaces": [namespace]} for site in self.sites]} | spec})

    def _apply(self, manifests: list[str], *flags: str) -> str:
        return str(self.sites[0].cli(
            "apply", "-f", "-", "--yes", "--request-timeout", "120s", *flags, stdin="\n---\n".join(manifests)))

    def grow(self, slices: int, timeout: float = 600) -> float:
        """Gives `slices` slices all sites, with one `apply`. Returns the seconds until all tunnels are up.

        The first slice is `blue`, and has the exports."""
        began = time.monotonic()
        self.slices = slices
        self._apply([self._manifest(number, {}) for number in range(slices)])
        # One site at a time, so that the questions take little from the sites.
        for site in self.sites:
            eventually(lambda site=site: not self.missing_tunnels(site), max(1, began + timeout - time.monotonic()),
                       f"all tunnels of {site.name}", 0.2)
        return time.monotonic() - began

    def change(self, **spec: Any) -> JSON:
        """Applies `blue` with these fields, waits until it is in force everywhere, and returns what `apply` says."""
        said: JSON = json.loads(self._apply(
            [self._manifest(0, spec)], "--wait", "--wait-timeout", "300s", "--output", "json"))
        return said

    def missing_tunnels(self, site: Site) -> int:
        established = sum(tunnel["state"] == "established" for tunnel in site.api("/v1/tunnels"))
        return int((len(self.sites) - 1) * self.slices - established)

    def check_requests(self, pairs: int = 10) -> int:
        """Sends a request between some pairs, and returns their number. Raises `TimeoutError` if one fails."""
        count = len(self.sites)
        pairs = min(pairs, count)
        for number in range(pairs):
            caller = number * count // pairs
            called = self.sites[(caller + 1 + number % (count - 1)) % count]
            self.sites[caller].wait_for_answer(f"{called.name}.shop.{SLICE_ZONE}")
        return pairs

    def sent_bytes(self) -> list[int]:
        """What each site has sent on its link, with IP headers and without those of Ethernet."""
        links = {link["ifname"]: link["stats64"]["rx"]
                 for link in json.loads(self.core.check(["ip", "-json", "-statistics", "link"]))}
        return [links[site.name]["bytes"] - ETHERNET_HEADER * links[site.name]["packets"] for site in self.sites]

    def pids(self) -> list[int]:
        return [site.process.pid for site in self.clusters.values()]

    def processor_seconds(self) -> float:
        """What all peers have used, with their child processes that have ended."""
        stats = (pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split() for pid in self.pids())
        return sum(int(ticks) for fields in stats for ticks in fields[11:15]) / os.sysconf("SC_CLK_TCK")

    def idle(self, seconds: float) -> tuple[list[float], float]:
        """Leaves the sites alone. Returns the bytes a second that each sent, and the cores that all used."""
        sent, used, began = self.sent_bytes(), self.processor_seconds(), time.monotonic()
        time.sleep(seconds)
        sent_after, used_after, passed = self.sent_bytes(), self.processor_seconds(), time.monotonic() - began
        rates = [(after - before) / passed for before, after in zip(sent, sent_after, strict=True)]
        return rates, (used_after - used) / passed

    def megabytes(self, kind: str) -> list[float]:
        """The memory of each peer. `kind` is `Rss`, or `Pss`, which divides shared pages among their users."""
        texts = (pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in self.pids())
        return [int(re.findall(rf"^{kind}: +(\d+)", text, re.MULTILINE)[0]) * 1024 / 1e6 for text in texts]
