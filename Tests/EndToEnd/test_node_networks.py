"""Node agents on networks as clouds and network plugins have them, with real packets."""

import concurrent.futures
import contextlib
import json
import socket
import struct
import time

import pytest

from lab import clusters, lifetimes, node_lab, wire
from lab.clusters import eventually
from test_nodes import V4, V6, NodeCase


class Case(NodeCase):
    """A client in a, and in b a server whose slice address kube-proxy gives a ClusterIP."""

    def setUp(self):
        super().setUp()
        self.a, self.b, both = self.sides("service")
        self.node, self.far = self.a.nodes[0], self.b.nodes[0]
        self.client, self.server = self.node.pod("client", "shop"), self.far.pod("server", "shop", export=77)
        self.far.endpoints[self.family][0]["ports"].append({"transport": "UDP", "port": 80})
        self.address, self.cluster_ip = self.family.at("b", 77), "10.96.0.20" if self.family is V4 else "fd96::20"
        ip = self.family.table
        self.node.host.check(["nft", (
            f"table {ip} proxy {{ chain services {{ type nat hook prerouting priority dstnat; "
            f"{ip} daddr {self.cluster_ip} dnat to {self.address}; }}; }}")])
        node_lab.start_tunnels(self.lab, both)

    def start(self):
        self.a.start()
        self.b.start()
        with wire.Echo(self.server, 80):
            eventually(lambda: wire.answers(self.client, self.address, 80, socket.SOCK_DGRAM), 30, "an answer", 0.1)

    def gateways(self, name):
        return node_lab.status(self.lab, f"a-{name}").get("gateways")


class Networks(Case):
    @pytest.mark.full
    def test_a_node_behind_a_firewall_names_the_gateway(self):
        blocked, reached = self.a.nodes[1], {"silent": [], "settled": True, "way": True}
        blocked.host.check(["nft", "table inet group { chain in { type filter hook input priority 0; "
                                   "udp dport 7901 drop; }; }"])
        self.start()
        silent = {"silent": [self.underlay.underlay(2)], "settled": True, "way": False}
        eventually(lambda: self.gateways("node1") == silent, 30, "the silent gateway")
        self.assertEqual(self.gateways("node0"), reached)
        blocked.host.check(["nft", "delete table inet group"])
        eventually(lambda: self.gateways("node1") == reached, 30, "the answer")

    @pytest.mark.full
    def test_no_segment_is_fragmented_where_only_routes_have_a_low_mtu(self):
        """The Pod's own route keeps 1,500 bytes, so only the agents can lower the size of a segment."""
        gateway = self.a.gateways[0]
        self.node.host.ip(f"route add {self.underlay.underlay(2)} dev eth0 mtu 1450")
        gateway.ip(f"route add {self.node.underlay} dev eth0 mtu 1450")
        self.start()
        with wire.Echo(self.server, 80), self.client.call(socket.create_connection, (self.address, 80), 30) as link:
            for _ in range(50):
                link.sendall(bytes(20_000))
                left = 20_000
                while left:
                    left -= len(link.recv(left))
        for machine in (self.node.host, gateway):
            counts = json.loads(machine.check(["nstat", "-asjz", "Ip*FragOKs"]))["kernel"]
            self.assertEqual(set(counts.values()), {0}, machine.name)

    @pytest.mark.full
    def test_a_half_closed_connection_outlasts_the_kernels_timeout(self):
        """The node's own timeout stays short, as it is until kube-proxy has started."""
        self.node.host.check(["sysctl", "-qw", f"{lifetimes.CLOSE_WAIT}=1"])
        self.start()
        for node in (self.node, self.far):
            self.assertEqual(node.inside("sysctl", "-n", lifetimes.CLOSE_WAIT).strip(), "3600")
        self.assertEqual(lifetimes.late_answer(self.client, self.server, self.cluster_ip, 3), b"late")

    @pytest.mark.slow
    def test_a_half_closed_connection_gets_its_answer_after_a_minute(self):
        self.start()
        self.assertEqual(lifetimes.late_answer(self.client, self.server, self.cluster_ip, 70), b"late")

    @pytest.mark.slow
    def test_short_connections_of_several_pods_do_not_stall(self):
        clients = [self.client, *(self.node.pod(f"client{number}", "shop") for number in range(3))]
        self.start()
        lifetimes.assert_short_connections_do_not_stall(clients, self.server, self.cluster_ip)

    def test_a_client_that_reuses_its_port_cannot_return_to_a_closed_service(self):
        """Connection tracking remembers a reset connection for 10 s, and a new one from its port would follow it."""
        def close(is_closed):
            self.far.settings = {"primaries": [
                {"service": "shop/db", "epoch": 1, "turn": 1, "holder": "b", "serving": not is_closed}]}
            self.b.write()

        def connect():
            link = wire.open_socket(self.client, self.address, socket.SOCK_STREAM)
            link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            link.settimeout(1)
            with contextlib.ExitStack() as failure:
                failure.enter_context(link)
                link.bind(("", 20_000))
                link.connect((self.cluster_ip, 80))
                failure.pop_all()
            return link
        self.far.endpoints[self.family][0]["service"] = "shop/db"
        close(False)
        self.start()
        with wire.Echo(self.server, 80):
            with connect() as link:
                link.settimeout(30)
                close(True)
                self.assertRaises(ConnectionResetError, link.recv, 1)
            for _ in range(15):
                with self.assertRaises(OSError), connect() as link:
                    link.send(b"x")
                    link.recv(1)
                time.sleep(0.2)
            close(False)
            eventually(connect, 30, "the service is open again").close()


@pytest.mark.full
class NewNodes(Case):
    """Pods start before their node's agent. The node's router drops their packets, as that of a cloud does."""

    def test_calls_wait_and_succeed_also_behind_snat(self):
        masqueraded, host = self.node.pod("masqueraded", "shop"), self.node.host
        host.check(["nft", f"insert rule {self.family.table} main post {self.family.table} saddr "
                           f"{self.family.pod(0, 2)} snat to {self.node.underlay}"])
        host.ip(f"route add default via {self.underlay.underlay(2)}")
        self.node.sources[self.family].append(self.node.underlay)
        self.b.start()
        self.a.write()
        self.a.agent(self.a.gateways[0], "gw0")
        # Without its agent, the gateway would refuse what it gets as the node's router.
        eventually(lambda: self.family.cidr in self.a.gateways[0].check(
            ["ip", "-4" if self.family is V4 else "-6", "route", "show", "type", "blackhole"]), 30, "the gateway")

        def stream(caller):
            return wire.ask(caller, self.address if caller is host else self.cluster_ip, 80, timeout=40)

        def datagrams(caller):
            with wire.open_socket(caller, self.address, socket.SOCK_DGRAM) as flow:
                flow.settimeout(0.2)
                flow.connect((self.cluster_ip, 80))
                return eventually(lambda: flow.send(b"hello") and flow.recv(9), 40, "the flow's answer", 0)
        with wire.Echo(self.server, 80), concurrent.futures.ThreadPoolExecutor(1_000) as pool:
            early = [pool.submit(call, pod) for call in (stream, datagrams) for pod in (self.client, masqueraded)]
            time.sleep(1)
            self.assertFalse(any(call.done() for call in early))
            self.a.agent(host, "node0")
            # Each moment of the agent's start meets a call of a Pod, and one of a program on the node.
            later, end = [], time.monotonic() + 10 * clusters.PATIENCE
            while not any(call.done() for call in early + later) and time.monotonic() < end:
                later += [pool.submit(stream, caller) for caller in (self.client, host)]
                time.sleep(0.03)
            self.assertEqual({call.exception() or call.result() for call in early + later}, {b"hello"})


@pytest.mark.slow
class NetworksIPv6(Networks):
    families, underlay = (V6,), V6


@pytest.mark.slow
class NewNodesIPv6(NewNodes):
    families, underlay = (V6,), V6
