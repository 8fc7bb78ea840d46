"""Two hosts serve one name, and a server crashes. For the tests and for `deploy/bench failover`."""

import socket
import subprocess
import sys
import time

from . import demo, wire
from .clusters import Cluster, Lab, eventually
from .twin_calls import SERVICE, Call

NAME, PORT = "api.shop.svc.slice.local", 8081


class Server:
    """A web server in a host's namespace `shop`, exported as `api`. It answers with the host's name."""

    def __init__(self, lab: Lab, cluster: Cluster) -> None:
        self._lab, self.cluster = lab, cluster
        if "shop" not in cluster.workloads:
            cluster.workload("shop")
        self.host, self.address, _ = cluster.workloads["shop"]
        self.start()
        cluster.export("shop", "api", PORT, [self.address], demo.SLICE)

    def start(self) -> None:
        command = [sys.executable, str(demo.WEB), str(PORT), self.cluster.name]
        self._process: subprocess.Popen[bytes] = self._lab.spawn(self.host, command)
        eventually(lambda: self.cluster.fetch("shop", f"http://{self.address}:{PORT}/"), 30, "the server listens")

    def crash(self) -> None:
        self._process.kill()
        self._process.wait()

    def wait_until_probed(self) -> None:
        """Returns after several rounds of probes. No output shows an answered one."""
        time.sleep(3)


class Client(wire.Worker):
    """Looks the name up for each request, and calls its addresses in turn, one for each request."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.calls: list[Call] = []
        super().__init__([])

    def step(self) -> None:
        began, answer, error = time.time(), "", ""
        try:
            addresses = sorted(self._cluster.resolve("shop", NAME)[1])
            if not addresses:
                raise socket.gaierror
            url = f"http://{addresses[len(self.calls) % len(addresses)]}:{PORT}/"
            answer = self._cluster.fetch("shop", url, 2)[1].strip()
        except OSError as failure:
            error = type(failure).__name__
        self.calls.append(Call("host", "new", SERVICE, began, time.time() - began, answer, error, 0, 0))
        self.ended.wait(0.05)

    def wait_for(self, *places: str, count: int = 20) -> None:
        """Waits until just these hosts have given the last `count` answers."""
        first = len(self.calls)
        eventually(lambda: len(self.calls) >= first + count
                   and {one.answer for one in self.calls[-count:]} == set(places), 60, f"answers from {places}", 0.1)
