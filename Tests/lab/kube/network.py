"""The network between the clusters: a router in a namespace of its own, which is also the admin's machine.

Cluster n has its nodes in 172.30.n.0/24 and its load balancers in 172.31.n.0/24. With dual stack its nodes are also in
fd00:30:n::/64. No route leads out of the lab."""

import contextlib
import ctypes
import dataclasses
import os
from collections.abc import Iterator

from .. import namespaces
from .names import NameServer
from .shell import run

ADDRESS = "172.30.0.1"


def node_address(cluster: int, node: int) -> str:
    return f"172.30.{cluster}.{node}"


def router_address(cluster: int) -> str:
    return node_address(cluster, 254)


def node_ipv6_address(cluster: int, node: int) -> str:
    return f"fd00:30:{cluster}::{node}"


def router_ipv6_address(cluster: int) -> str:
    return node_ipv6_address(cluster, 254)


def balancer_addresses(cluster: int) -> list[str]:
    return [f"172.31.{cluster}.{host}" for host in range(1, 254)]


def nat_address(cluster: int) -> str:
    return f"172.31.{cluster}.254"


@dataclasses.dataclass
class BalancerRules:
    """What the router does for a cluster's load balancers, besides routing their addresses."""

    translations: list[tuple[str, str, int, str, int]] = dataclasses.field(default_factory=list)
    """An address, a protocol and a port, then the node's address and port."""
    internal: list[str] = dataclasses.field(default_factory=list)
    proxies: list[str] = dataclasses.field(default_factory=list)


class Network:
    def __init__(self, name: str) -> None:
        self.router = namespaces.Namespace(name)
        self.names = NameServer(ADDRESS)
        self.ip(f"addr add {ADDRESS}/32 dev lo")
        self.router.check([
            "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.bridge.bridge-nf-call-iptables=0",
            *(f"net.ipv4.conf.{device}.{setting}=0"
              for device in ("all", "default") for setting in ("send_redirects", "rp_filter"))])
        self._nft("""table inet lab {
            set cut { type ifname; }
            chain forward { type filter hook forward priority 0; iifname @cut drop; oifname @cut drop; }
        }""")

    def ip(self, *lines: str) -> None:
        run("ip", "-n", self.router.name, "-batch", "-", text="\n".join(lines))

    def _nft(self, text: str) -> None:
        run(*self.router.command(["nft", "-f", "-"]), text=text)

    def add_cluster(self, cluster: int) -> None:
        # Without its own, a bridge takes the lowest address of its ports, which outdates ARP caches.
        self.ip(f"link add lan{cluster} address 02:00:00:00:{cluster:02x}:fe up type bridge",
                f"addr add {router_address(cluster)}/24 dev lan{cluster}")

    def add_ipv6(self, cluster: int) -> None:
        self.router.check(["sysctl", "-qw", "net.ipv6.conf.all.forwarding=1", "net.bridge.bridge-nf-call-ip6tables=0"])
        self.ip(f"addr add {router_ipv6_address(cluster)}/64 dev lan{cluster} nodad")

    def make_private(self, cluster: int) -> None:
        """The admin and the registry still reach the cluster's nodes."""
        nodes = f"{node_address(cluster, 0)}/24"
        self.ip(f"route add blackhole {nat_address(cluster)}")
        self._nft(f"""table ip private{cluster} {{
            chain inward {{
                type filter hook forward priority 0;
                ct status dnat accept
                ct state established,related accept
                ip daddr {nodes} drop
            }}
            chain outward {{
                type nat hook postrouting priority srcnat;
                ip saddr {nodes} ip saddr != {router_address(cluster)} snat to {nat_address(cluster)}
            }}
        }}""")

    def set_balancer_rules(self, cluster: int, rules: BalancerRules) -> None:
        chains = {
            "filter hook prerouting priority mangle":
                [f"ip daddr {address} iifname != lan{cluster} drop" for address in rules.internal],
            "nat hook prerouting priority dstnat":
                [f"ip daddr {address} {protocol} dport {port} dnat to {node}:{node_port}"
                 for address, protocol, port, node, node_port in rules.translations],
            "nat hook postrouting priority srcnat - 1":
                [f"ct original ip daddr {address} snat to {address}" for address in rules.proxies]}
        table = f"table ip balancers{cluster}"
        lines = [table, f"delete {table}", f"{table} {{"]
        for number, (hook, statements) in enumerate(chains.items()):
            lines += [f"chain step{number} {{", f"type {hook};", *statements, "}"]
        self._nft("\n".join([*lines, "}"]))

    def plug(self, cluster: int, node: int, process: int) -> None:
        """Gives the namespace of a process its eth0."""
        self.ip(f"link add c{cluster}n{node} up master lan{cluster} type veth "
                f"peer name eth0 address 02:00:00:00:{cluster:02x}:{node:02x} netns {process}")

    def unplug(self, cluster: int, node: int) -> None:
        self.ip(f"link del c{cluster}n{node}")

    def set_cut(self, cluster: int, is_cut: bool) -> None:
        """Nothing passes between a cut cluster and the others. The admin and the registry still reach it."""
        element = f'element inet lab cut {{ "lan{cluster}" }}'
        self._nft(f"add {element}" + ("" if is_cut else f"\ndelete {element}"))

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Moves this thread to the admin's machine, with the threads and processes that it starts (setns(2))."""
        with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{self.router.name}") as router:
            _enter(router.fileno())
            try:
                yield
            finally:
                _enter(home.fileno())


def _enter(handle: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(handle, namespaces.CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
