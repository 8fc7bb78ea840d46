"""A session keeps its endpoint while other endpoints, shares and the agent change, with real packets."""

import contextlib
import json
import socket
import sys
import time

import pytest

import test_diversions
import test_gateway_translation
import test_nodes
from lab import clusters, datagram_echo, node_lab, wire

CLIENTS = 12
OFFSETS = (77, 78, 79)


class Sessions:
    """The clients are further addresses of one Pod. Cluster b has a server at each of `OFFSETS`."""

    def start_servers(self, side):
        node = side.nodes[0]
        for index, offset in enumerate(OFFSETS):
            pod = node.pod(f"web{offset}", "shop", export=offset)
            node.endpoints[self.family][-1]["ports"].append({"transport": "UDP", "port": 53})
            self.serve_both(pod, self.family.pod(0, 2 + index), str(offset))
        side.start()

    def serve_both(self, pod, address, text):
        self.serve(pod, text)
        self.lab.spawn(pod, [sys.executable, str(test_nodes.ECHO), address, "53", text])

    def remote(self, port, *offsets):
        return [test_diversions.Case.at(self, self.family.at("b", offset), port) for offset in offsets]

    def places(self, address, port):
        """Returns the server of a new connection of each client."""
        def place(source):
            with wire.open_socket(self.client, address, socket.SOCK_STREAM) as link:
                link.settimeout(30)
                link.bind((source, 0))
                link.connect((address, port))
                link.sendall(b"GET / HTTP/1.0\r\n\r\n")
                with link.makefile() as answer:
                    return answer.read().split()[-1]
        return [place(source) for source in self.sources]

    def flows(self, address, port):
        """Returns a function that gives the server of each of some UDP flows."""
        flows = [datagram_echo.Client(self.client, address, port) for _ in range(2 * CLIENTS)]
        for flow in flows:
            self.addCleanup(flow.socket.close)
        return lambda: [clusters.eventually(flow.ask, 30, "a datagram's answer") for flow in flows]

    def applied(self, name, change):
        """Makes a change, and returns when that agent has its new document in force."""
        def digest():
            with contextlib.suppress(FileNotFoundError):
                status = json.loads((self.lab.directory / f"a-{name}.json.status").read_text())
                self.assertEqual(status["problem"], "")
                return status["document"]
        before = clusters.eventually(digest, 60, "the agent reports")
        change()
        clusters.eventually(lambda: digest() != before, 60, "the agent has the new document", 0.05)

    def assert_only_moved(self, gone, before, after):
        self.assertIn(gone, before)
        self.assertNotIn(gone, after)
        self.assertEqual([(old, new) for old, new in zip(before, after, strict=True) if old not in (gone, new)], [])


class OnNodes(Sessions, test_diversions.Case):
    def setUp(self):
        super().setUp()
        family = self.family
        self.a, b, both = self.sides("service")
        self.node = self.a.nodes[0]
        self.client = self.node.pod("client", "shop")
        self.serve_both(self.node.pod("own", "shop"), family.pod(0, 3), "own")
        self.sources = [family.pod(0, 100 + number) for number in range(CLIENTS)]
        for address in self.sources:
            self.client.ip(f"addr add {address}/{family.bits} dev eth0{family.suffix}")
            self.node.host.ip(f"route add {address}/{family.bits} via {family.pod(0, 2)} dev pod2")
        self.node.sources[family] += self.sources
        self.node.host.check(["nft", (
            f"table {family.table} proxy {{ chain services {{ type nat hook prerouting priority dstnat; "
            f"{family.table} daddr {self.cluster_ip} dnat to {family.pod(0, 3)}; }}; }}")])
        node_lab.start_tunnels(self.lab, both)
        self.a.start()
        self.start_servers(b)
        for offset in OFFSETS:
            self.reaches(self.client, family.at("b", offset), str(offset))

    def share(self, permille, *offsets, spares=(), port=80, others=(), **more):
        entry = {"clusterIP": self.at(self.cluster_ip, port), "transport": "TCP", "permille": permille,
                 "sticky": True, "targets": self.remote(port, *offsets), "spares": self.remote(port, *spares)}
        self.node.settings = {"diversions": [*others, entry | more]}
        self.applied("node0", self.a.write)

    def test_clients_with_an_affinity_stay(self):
        def places():
            return self.places(self.cluster_ip, 80)
        self.share(0)
        self.assertEqual(set(places()), {"own"})
        self.share(900, 77, 78)
        self.assertEqual(set(places()), {"own"}, "clients of an own Pod stay when other clusters get a share")
        self.share(1000, 77, 78)
        first = places()
        self.assertEqual(set(first), {"77", "78"})

        self.share(1000, 77, 78, 79)
        self.assertEqual(places(), first)
        self.share(100, 79, spares=(77, 78))
        self.assertEqual(places(), first)
        other = {"clusterIP": self.at(self.cluster_ip, 81), "transport": "TCP", "permille": 1000,
                 "targets": self.remote(80, 77)}
        self.share(1000, 79, spares=(77, 78), others=[other])
        self.assertEqual(places(), first)
        self.node.agent.kill()
        self.node.agent.wait()
        self.node.agent = self.a.agent(self.node.host, "node0")
        self.share(1000, 77, 78, 79)
        self.assertEqual(places(), first)
        # As an admin saves and restores a ruleset.
        self.node.host.check(["nft", "--check", self.node.host.check(test_diversions.TABLE)])

        self.share(1000, 78, 79)
        self.assert_only_moved("77", first, places())
        self.assertEqual(self.node.host.check(test_diversions.TABLE).count("\tset "), 2)

    def test_an_affinity_ends_after_its_timeout(self):
        self.share(1000, 77, stickySeconds=2)
        self.assertEqual(set(self.places(self.cluster_ip, 80)), {"77"})
        self.share(1000, 78, spares=[77], stickySeconds=2)
        time.sleep(3)
        self.assertEqual(set(self.places(self.cluster_ip, 80)), {"78"})

    def test_flows_come_home_when_the_last_gateway_has_gone(self):
        self.share(1000, 77, port=53, transport="UDP", sticky=False)
        servers = self.flows(self.cluster_ip, 53)
        self.assertEqual(set(servers()), {"77"})
        self.a.gateways[0].ip("link set eth0 down")
        self.assertEqual(set(servers()), {"own"})


@pytest.mark.full
class OnNodesIPv6(OnNodes):
    families = (node_lab.V6,)
    cluster_ip = "fd96::20"
    test_an_affinity_ends_after_its_timeout = test_flows_come_home_when_the_last_gateway_has_gone = None


class OnGateways(Sessions, test_gateway_translation.Case):
    def offer(self, *offsets, spares=()):
        imports = [
            self.imported(port, transport, target, *offsets, sticky=transport == "TCP",
                          spares=self.remote(target, *spares))
            for port, transport, target in ((test_gateway_translation.WEB, "TCP", 80),
                                            (test_gateway_translation.ECHO, "UDP", 53))]
        self.applied("gw0", lambda: self.write(imports=imports, sources=[self.family.underlay(50), *self.sources]))

    def test_flows_and_clients_with_an_affinity_stay(self):
        self.sources = [self.family.underlay(100 + number) for number in range(CLIENTS)]
        for address in self.sources:
            self.client.ip(f"addr add {address}/24 dev eth0")
        self.start_servers(self.b)
        flows = self.flows(self.gateways[0], test_gateway_translation.ECHO)

        def places():
            return self.places(self.gateways[0], test_gateway_translation.WEB) + flows()
        self.offer(77, 78)
        first = places()
        self.assertEqual((set(first[:CLIENTS]), set(first[CLIENTS:])), ({"77", "78"}, {"77", "78"}))
        self.assertEqual(self.places(self.gateways[1], test_gateway_translation.WEB), first[:CLIENTS])
        self.offer(77, 78, 79)
        self.assertEqual(places(), first)
        self.offer(79, spares=(77, 78))
        self.assertEqual(places(), first)
        self.offer(78, 79)
        self.assert_only_moved("77", first, places())
