"""A node places the connections to a ClusterIP before kube-proxy does, with real packets."""

import collections
import socket
import subprocess

import pytest

from lab import clusters, node_lab, wire
from test_nodes import NodeCase

TABLE = ["nft", "list", "table", "inet", "starling-divert"]


class Diversions(NodeCase):
    cluster_ip = "10.96.0.20"

    def at(self, address, port=80):
        return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"

    def divert(self, side, **fields):
        """Returns when the agent has the new rules."""
        node = side.nodes[0]

        def rules():
            return subprocess.run(node.host.command(TABLE), capture_output=True, text=True).stdout
        before = rules()
        entry = {"clusterIP": self.at(self.cluster_ip, 8000), "transport": "TCP", **fields}
        node.settings = {"diversions": [entry]} if fields else {}
        side.write()
        clusters.eventually(lambda: rules() != before, 60, "the node has other diversions", 0.1)
        return rules()

    def answers(self, pod, count):
        return collections.Counter(self.get(pod, self.cluster_ip, 8000, timeout=30) for _ in range(count))

    def test_shares_of_members_and_outsiders(self):
        family = self.families[0]
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client, outsider = node.pod("client", "shop"), node.pod("outsider", "other")
        pods = {"proxy's": node.pod("first", "shop"), "local": node.pod("second", "shop"),
                "b1": b.nodes[0].pod("b1", "shop", export=77), "b2": b.nodes[1].pod("b2", "shop", export=78)}
        for text, pod in pods.items():
            self.serve(pod, text)
        # What kube-proxy does, with a Pod that no diversion names.
        node.host.check(["nft", (
            f"table {family.table} proxy {{ chain services {{ type nat hook prerouting priority dstnat; "
            f"{family.table} daddr {self.cluster_ip} tcp dport 8000 dnat to {self.at(family.pod(0, 4))}; }}; }}")])
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        for address, text in ((family.at("b", 77), "b1"), (family.at("b", 78), "b2"), (family.pod(0, 5), "local")):
            self.reaches(client, address, text)
        self.reaches(client, self.cluster_ip, "proxy's", 8000)
        lists = {"targets": [self.at(family.at("b", last)) for last in (77, 78)], "local": [self.at(family.pod(0, 5))]}

        self.divert(a, permille=1000, **lists)
        self.assertEqual(set(self.answers(client, 60)), {"b1", "b2"})
        self.assertEqual(set(self.answers(outsider, 10)), {"local"})

        # Each bound is six standard deviations from the mean.
        self.divert(a, permille=600, **lists)
        seen = self.answers(client, 600)
        self.assertEqual(set(seen), {"proxy's", "b1", "b2"})
        self.assertAlmostEqual(seen["proxy's"], 240, delta=72)
        self.assertAlmostEqual(seen["b1"], 180, delta=68)
        self.assertAlmostEqual(seen["b2"], 180, delta=68)

        self.divert(a, permille=1000, sticky=True, **lists)
        self.assertIn(set(self.answers(client, 30)), ({"b1"}, {"b2"}))

        self.assertEqual(self.divert(a), "")
        self.assertEqual(set(self.answers(client, 10) + self.answers(outsider, 10)), {"proxy's"})

        self.divert(a, permille=1000, **lists)
        node.remove()
        self.assertNotEqual(subprocess.run(node.host.command(TABLE), capture_output=True).returncode, 0)

    def test_an_outsider_that_met_a_borrowed_endpoint_gets_a_new_choice(self):
        family = self.family
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client, outsider = node.pod("client", "shop"), node.pod("outsider", "other")
        self.serve(node.pod("local", "shop"), "local")
        self.serve(b.nodes[0].pod("remote", "shop", export=77), "remote")

        def proxy(address):
            table = f"table {family.table} proxy"
            node.host.check(["nft", (
                f"add {table}; flush {table}; {table} {{ chain services {{ type nat hook prerouting priority dstnat; "
                f"{family.table} daddr {self.cluster_ip} tcp dport 80 dnat to {self.at(address)}; }}; }}")])
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(outsider, family.pod(0, 4), "local")
        proxy(family.at("b", 77))
        self.reaches(client, self.cluster_ip, "remote")
        with wire.open_socket(outsider, self.cluster_ip, socket.SOCK_STREAM) as link:
            link.settimeout(0.3)
            self.assertRaises(TimeoutError, link.connect, (self.cluster_ip, 80))
            proxy(family.pod(0, 4))
            clusters.eventually(link.getpeername, 30, "the repeated SYN is answered", 0.1)


@pytest.mark.full
class DiversionsIPv6(Diversions):
    families = (node_lab.V6,)
    cluster_ip = "fd96::20"
