"""Sites around a router that stands for the internet, some behind NAT or on a slow line.

Each host is a network namespace. A site's peer has the default options of a host that is its own workload."""

import collections
import errno
import fcntl
import json
import os
import select
import socket
import struct
import sys
import threading
import time
from typing import Any

from . import clusters, dns, namespaces, needs
from .clusters import eventually
from .namespaces import Namespace

WEB = "web.shop.svc.slice.local"
PORT = 8080
WAIT_SECONDS = 90
JSON = dict[str, Any]

ECHO = """
import socket, sys, threading
def answer(connection):
    with connection:
        while data := connection.recv(1 << 16):
            connection.sendall(data)
def datagrams():
    server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    server.bind(("", int(sys.argv[1])))
    while True:
        server.sendto(*server.recvfrom(1 << 16))
threading.Thread(target=datagrams).start()
server = socket.create_server(("", int(sys.argv[1])), family=socket.AF_INET6, dualstack_ipv6=True, backlog=512)
while True:
    threading.Thread(target=answer, args=server.accept()[:1]).start()
"""


def exchange(connection: socket.socket, size: int = 8) -> None:
    """Sends `size` bytes to the echo server and reads them back."""
    while size:
        part = os.urandom(min(size, 1 << 15))
        connection.sendall(part)
        if connection.makefile("rb").read(len(part)) != part:
            raise ConnectionResetError(errno.ECONNRESET, "the echo differs")
        size -= len(part)


def add_filter(host: Namespace, rule: str, hook: str = "forward") -> None:
    host.check(["nft", f"add table inet test; add chain inet test {hook} {{ type filter hook {hook} priority 5; }};"
                       f"add rule inet test {hook} {rule}"])


def remove_filters(host: Namespace) -> None:
    host.check(["nft", "add table inet test; delete table inet test"])


class SlowLine(threading.Thread):
    """A link that holds each packet for `delay` seconds, and keeps their order."""

    TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001

    def __init__(self, delay: float, *ends: tuple[Namespace, str]) -> None:
        super().__init__(daemon=True)
        self.delay = delay
        self.ends: list[int] = [host.call(self._open, device) for host, device in ends]
        self.is_open = True
        for host, device in ends:
            host.ip(f"link set {device} up")
        self.start()

    def _open(self, device: str) -> int:
        handle = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(handle, self.TUNSETIFF, struct.pack("16sH", device.encode(), self.TUN_WITHOUT_HEADER))
        return handle

    def run(self) -> None:
        held: collections.deque[tuple[float, int, bytes]] = collections.deque()
        while self.is_open:
            wait = min(0.2, max(0.0, held[0][0] - time.monotonic())) if held else 0.2
            for end in select.select(self.ends, [], [], wait)[0]:
                held.append((time.monotonic() + self.delay, sum(self.ends) - end, os.read(end, 2048)))
            while held and held[0][0] <= time.monotonic():
                os.write(*held.popleft()[1:])
        for end in self.ends:
            os.close(end)

    def close(self) -> None:
        self.is_open = False
        self.join()


class Uplink:
    """A host's `eth0` at the internet's router, with 203.0.113.x/29 and 2001:db8:x::/64."""

    def __init__(self, net: "Internet", host: Namespace, families: tuple[int, ...], delay: float | None) -> None:
        net.uplinks.append(self)
        number = len(net.uplinks)
        self.core, self.host, self.first, self.offset = net.core, host, 8 * number, 2
        self.device = f"uplink{number}"
        self.line = None if delay is None else SlowLine(delay, (net.core, self.device), (host, "eth0"))
        if not self.line:
            namespaces.connect(net.core, self.device, host, "eth0")
        # A veth passes a train of datagrams as one packet, so a filter would not see their sizes.
        host.ip("link set eth0 gso_max_segs 1")
        self.gateway, self.address6 = f"203.0.113.{self.first + 1}", f"2001:db8:{number}::2"
        net.core.ip(f"addr add {self.gateway}/29 dev {self.device}")
        net.core.ip(f"addr add 2001:db8:{number}::1/64 dev {self.device} nodad")
        if 4 in families:
            self.add_ipv4()
        if 6 in families:
            host.ip(f"addr add {self.address6}/64 dev eth0 nodad")
            host.ip(f"route add default via 2001:db8:{number}::1")

    @property
    def address(self) -> str:
        return f"203.0.113.{self.first + self.offset}"

    def add_ipv4(self) -> None:
        self.host.ip(f"addr add {self.address}/29 dev eth0")
        self.host.ip(f"route add default via {self.gateway}")

    def renumber(self) -> None:
        """Replaces the IPv4 address by the next of five."""
        self.host.ip("-4 addr flush dev eth0")
        self.offset = 2 + (self.offset - 1) % 5
        # A router with forwarded ports would go on taking packets for the old address.
        self.core.ip(f"neigh flush dev {self.device}")
        self.add_ipv4()


class Router:
    """Linux masquerading, with a firewall that lets only answers in."""

    def __init__(self, net: "Internet", name: str, changes_ports: bool) -> None:
        self.node: Namespace = net.namespace(name)
        self.uplink = Uplink(net, self.node, (4,), None)
        self.lan, self.hosts = f"192.168.{len(net.uplinks)}", 1
        self.node.ip(f"link add lan address 02:00:00:00:01:{len(net.uplinks):02x} up type bridge")
        self.node.ip(f"addr add {self.lan}.1/24 dev lan")
        self.node.check(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        self.node.check(["nft", f"""
            table ip router {{
              chain outward {{ type nat hook postrouting priority srcnat
                               oifname eth0 masquerade {"fully-random" if changes_ports else ""}; }}
              chain inward {{ type nat hook prerouting priority dstnat; }}
              chain own {{ type filter hook input priority 0; iifname eth0 drop; }}
            }}"""])

    def attach(self, host: Namespace) -> str:
        """Gives the host `eth0` in the LAN, and returns its address."""
        self.hosts += 1
        namespaces.connect(self.node, f"port{self.hosts}", host, "eth0")
        self.node.ip(f"link set port{self.hosts} master lan")
        host.ip("link set eth0 gso_max_segs 1")
        host.ip(f"addr add {self.lan}.{self.hosts}/24 dev eth0")
        host.ip(f"route add default via {self.lan}.1")
        return f"{self.lan}.{self.hosts}"

    def forward_ports(self, site: "Site") -> None:
        self.node.check(["nft", "add rule ip router inward iifname eth0 meta l4proto { tcp, udp } "
                                f"th dport {{ 7946, 7900 }} dnat to {site.address}"])


class InnerRouter:
    """A second masquerading router, between one site and its `Router`, as a node is for a Pod."""

    def __init__(self, net: "Internet", name: str, outer: Router) -> None:
        self.node: Namespace = net.namespace(name)
        self.uplink, self.lan = outer.uplink, f"10.42.{len(net.uplinks)}"
        outer.attach(self.node)
        self.node.check(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        self.node.check(["nft", "table ip router { chain outward { type nat hook postrouting priority srcnat; "
                                "oifname eth0 masquerade; }; }"])

    def attach(self, host: Namespace) -> str:
        """Gives the host `eth0`, and returns its address."""
        namespaces.connect(self.node, "lan", host, "eth0")
        self.node.ip(f"addr add {self.lan}.1/24 dev lan")
        host.ip(f"addr add {self.lan}.2/24 dev eth0")
        host.ip(f"route add default via {self.lan}.1")
        return f"{self.lan}.2"


class Site(clusters.Cluster):
    """A host with a peer. Change `settings` before it starts."""

    node: Namespace
    uplink: Uplink

    def __init__(self, net: "Internet", name: str) -> None:
        super().__init__(net, name, len(net.clusters))
        self.node = net.namespace(name)

    def configuration(self) -> JSON:
        out: JSON = {"dataDir": str(self.directory / "data"), "platform": "standalone", "standalone": {
            "services": str(self.directory / "services.yaml"), "dns": {"listen": ["127.0.0.1:53"], "clients": "all"}}}
        for name, value in self.settings.items():
            out[name] = out.get(name, {}) | value if isinstance(value, dict) else value
        return out

    def offer(self, name: str = "web") -> None:
        """Starts an echo server for TCP and UDP on the host, and exports it."""
        needs.header_rewriting()
        if not self.services["services"]:
            self.lab.spawn(self.node, [sys.executable, "-c", ECHO, str(PORT)])
        self.services["services"].append({
            "namespace": "shop", "name": name, "endpoints": [{"address": self.address}], "export": {"slice": "blue"},
            "ports": [{"name": kind.lower(), "port": PORT, "protocol": kind} for kind in ("TCP", "UDP")]})
        self.write_services()

    def lookup(self, name: str = WEB, kind: str = "A") -> str:
        server = self.configuration()["standalone"]["dns"]["listen"][0].removesuffix(":53")
        code, addresses = self.node.call(dns.query, server, name, kind, 5)
        if not addresses:
            raise OSError(errno.ENOENT, f"{name}: {code}")
        return str(addresses[0])

    def connect(self, name: str = WEB, timeout: float = 2, kind: str = "A") -> socket.socket:
        connection: socket.socket = self.node.call(socket.create_connection, (self.lookup(name, kind), PORT), timeout)
        return connection

    def request(self, name: str = WEB, size: int = 8, timeout: float = 2, kind: str = "A") -> bool:
        """Makes one new connection, and raises `OSError` if that fails."""
        with self.connect(name, timeout, kind) as connection:
            exchange(connection, size)
        return True

    def wait_for_answer(self, name: str = WEB, size: int = 8, kind: str = "A") -> None:
        try:
            eventually(lambda: self.request(name, size, kind=kind), WAIT_SECONDS, f"{self.name} reaches {name}", 0.1)
        except TimeoutError as error:
            raise TimeoutError(f"{error}\n{self.api('/v1/tunnels')}\n{self.log_tail(20)}") from None

    def tunnel(self, other: "Site") -> JSON:
        return next((one for one in self.api("/v1/tunnels") if one["cluster"] == other.name), {})


class Internet(clusters.Lab):
    """`core` is the router in the middle. It has no route to private addresses, and does not say so."""

    def __init__(self) -> None:
        namespaces.require()
        super().__init__(isolated=False)
        self.uplinks: list[Uplink] = []
        self.core: Namespace = self.namespace("internet")
        self.core.check(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
        self.core.ip("route add blackhole default")

    def close(self) -> None:
        for uplink in self.uplinks:
            if uplink.line:
                uplink.line.close()
        super().close()

    def router(self, name: str, changes_ports: bool = False) -> Router:
        """With `changes_ports` each destination sees another port."""
        return Router(self, name, changes_ports)

    def site(self, name: str, behind: Router | InnerRouter | None = None, families: tuple[int, ...] = (4,),
             delay: float | None = None) -> Site:
        """`delay` is that of a slow line, one way, in seconds."""
        site = self.clusters[name] = Site(self, name)
        if behind:
            site.uplink, site.address = behind.uplink, behind.attach(site.node)
        else:
            site.uplink = Uplink(self, site.node, families, delay)
            site.address = site.uplink.address if 4 in families else site.uplink.address6
        site.services["workloads"] = [{"namespace": "shop", "addresses": [site.address]}]
        return site

    def join(self) -> None:
        """Starts the peers. The others join through the first."""
        first, *others = self.clusters.values()
        self.init("internet")
        for site in self.clusters.values():
            site.start()
        eventually(lambda: first.cli("admit", first.name, "--yes"), WAIT_SECONDS, "the first peer is admitted", 0.2)
        for site in others:
            eventually(lambda site=site: site.api("/v1/status"), WAIT_SECONDS, f"{site.name} starts", 0.1)
            site.cli("join", "-", stdin=first.cli("token", "create", "--cluster", site.name))

    def apply(self, *flags: str, at: Site | None = None, **spec: Any) -> None:
        """Applies the slice `blue` with all sites."""
        members = [{"cluster": name, "namespaces": ["shop"]} for name in self.clusters]
        (at or next(iter(self.clusters.values()))).cli("apply", "-f", "-", "--yes", *flags, stdin=json.dumps({
            "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "blue"},
            "spec": {"cidr": "10.11.0.0/16", "members": members} | spec}))

    def form(self, **spec: Any) -> None:
        self.join()
        self.apply(**spec)
