"""Endpoints and exports come and go on standalone hosts, and a constant stream of requests loses none."""

import contextlib
import queue
import sys
import threading
import time

import pytest

from lab import clusters, demo, dns

pytestmark = pytest.mark.full

PORT = 8080
WAIT_SECONDS = 60


class Client:
    """Makes a lookup and a new connection for each request. Every second request uses an answer that is almost as old
    as its TTL, as a client behind a caching resolver does."""

    TTL_SECONDS = 2

    def __init__(self, cluster):
        self.cluster = cluster
        self.failures = []
        # The slice address of each server that has answered.
        self.addresses = {}
        self._answers = []
        self._cached = queue.Queue()
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=work, daemon=True) for work in (self._ask_at_once, self._ask_late)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        for thread in self._threads:
            thread.join(WAIT_SECONDS)

    def _ask_at_once(self):
        count = 0
        while not self._stopping.wait(0.03):
            began, count = time.monotonic(), count + 1
            try:
                host, _, server = self.cluster.workloads["shop"]
                code, addresses = host.call(dns.query, server, demo.NAME, "A", 10)
            except OSError as error:
                code, addresses = repr(error), []
            if not addresses:
                self.failures.append(f"lookup: {code}")
                continue
            address = sorted(addresses)[count % len(addresses)]
            self._cached.put((began + self.TTL_SECONDS, address))
            self._answers.append(self._request(address))
        self._cached.put(None)

    def _ask_late(self):
        for expiry, address in iter(self._cached.get, None):
            time.sleep(max(0, expiry - 0.1 - time.monotonic()))
            if time.monotonic() < expiry:
                self._request(address)

    def _request(self, address):
        try:
            _, body = self.cluster.fetch("shop", f"http://{address}:{PORT}/", timeout=10)
        except OSError as error:
            self.failures.append(f"{address}: {error!r}")
            return None
        self.addresses[body.strip()] = address
        return body.strip()

    def wait_for_servers(self, *servers):
        """Waits until ten new requests in a row are answered by these servers, and by no other."""
        first = len(self._answers)
        clusters.eventually(
            lambda: len(latest := self._answers[first:][-10:]) == 10 and set(latest) == set(servers),
            WAIT_SECONDS, f"answers of {' and '.join(servers)}", 0.05)

    def wait_until_closed(self, server):
        def is_closed():
            with contextlib.suppress(OSError):
                self.cluster.fetch("shop", f"http://{self.addresses[server]}:{PORT}/", timeout=2)
                return False
            return True
        clusters.eventually(is_closed, WAIT_SECONDS, f"the port of {server} is closed", 0.2)


def start_server(lab, cluster, name):
    """Starts a server that answers with its name, and returns its address. The services file does not list it yet."""
    host, address = cluster.workload(name)
    cluster.services["workloads"].pop()
    cluster.write_services()
    lab.spawn(host, [sys.executable, str(demo.WEB), str(PORT), name])
    clusters.eventually(lambda: cluster.fetch(name, f"http://{address}:{PORT}/"), WAIT_SECONDS, f"server {name}", 0.05)
    return address


def set_endpoints(cluster, *addresses):
    """Replaces the endpoints of shop/web in one write of the services file."""
    cluster.services["services"].clear()
    cluster.export("shop", "web", PORT, addresses, demo.SLICE)


def test_no_request_is_lost_while_endpoints_and_exports_change():
    with clusters.Lab() as lab:
        story = demo.Demo(lab, lambda text: None)
        story.form_cluster_set()
        a, b, c = (lab.clusters[name] for name in "abc")
        first, second, third = (start_server(lab, b, name) for name in ("first", "second", "third"))
        elsewhere = start_server(lab, c, "elsewhere")
        set_endpoints(b, first)
        story.push_slice()

        with Client(a) as client:
            client.wait_for_servers("first")
            set_endpoints(b, first, second)
            client.wait_for_servers("first", "second")
            set_endpoints(b, second)
            client.wait_for_servers("second")
            # The only endpoint is replaced.
            set_endpoints(b, third)
            client.wait_for_servers("third")
            set_endpoints(c, elsewhere)
            client.wait_for_servers("third", "elsewhere")
            b.unexport("shop", "web")
            client.wait_for_servers("elsewhere")
            # The servers still run, so only the host's packet rules can close their ports.
            for server in ("first", "second", "third"):
                client.wait_until_closed(server)
            client.wait_for_servers("elsewhere")
        assert client.failures == []
