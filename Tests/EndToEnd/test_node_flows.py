"""Node agents count connections and end those of removed rules, with real packets."""

import collections
import socket

import pytest

from lab import clusters, node_lab, wire
from lab.agent_counts import AgentCounts
from test_nodes import NodeCase


class NodeFlows(NodeCase):
    def start(self):
        self.a, self.b, both = self.sides("service")
        self.node, self.address = self.a.nodes[0], self.family.at("b", 77)
        self.client, self.server = self.node.pod("client", "shop"), self.b.nodes[0].pod("server", "shop", export=77)
        self.source = self.family.pod(0, 2)
        return both

    def test_outcomes_on_both_sides_of_the_nodes_filters(self):
        both = self.start()
        outsider = self.node.pod("outsider", "other")
        scout = self.node.pod("scout", "shop")
        self.serve(self.server, "server")
        node_lab.start_tunnels(self.lab, both)
        with AgentCounts(self.lab.directory / "a-node0.json") as counts:
            self.a.start()
            self.b.start()
            # An attempt that its client gives up may still be answered, so the number of these is unknown.
            self.reaches(scout, self.address, "server")
            clusters.eventually(lambda: counts.total("answered"), 30, "the first count")
            self.refused(self.client, self.address, 81)
            self.refused(outsider, self.address, 82)
            for _ in range(10):
                self.get(self.client, self.address)
            self.b.nodes[0].host.check(
                ["nft", "table inet wall { chain in { type filter hook prerouting priority raw; drop; }; }"])
            self.refused(self.client, self.address, 83)
            # As a NetworkPolicy for egress.
            self.node.host.check(
                ["nft", "table inet wall { chain out { type filter hook forward priority 0; drop; }; }"])
            self.refused(self.client, self.address, 84)

            def seen():
                out = collections.Counter()
                for row in counts.rows:
                    out[row.source, row.port, row.outcome, row.stop] += row.count
                return {key: count for key, count in out.items() if key[0] != self.family.pod(0, 4)}
            clusters.eventually(lambda: any(key[1] == 84 for key in seen()), 30, "the last outcome")
            self.assertEqual(seen(), {
                (self.source, 80, "answered", ""): 10, (self.source, 81, "refused", ""): 1,
                (self.family.pod(0, 3), 82, "unanswered", "membership"): 1, (self.source, 83, "unanswered", ""): 1,
                (self.source, 84, "unanswered", "nodeFilter"): 1})
        self.node.remove()
        self.assertNotIn("starling", self.node.host.check(["nft", "list", "tables"]))

    def test_a_change_of_the_rules_ends_a_connection_and_a_change_of_callers_does_not(self):
        both = self.start()
        group = "shop/serviceaccount:web.front"

        def allow(callers, ending):
            self.node.settings = {"access": {
                "groups": {"_all": [self.source], group: callers}, "ending": ending,
                "outbound": [{"addresses": [self.address], "permits": [{"rule": "web", "group": group}]}]}}

        def in_force():
            return node_lab.status(self.lab, "a-node0")["document"]

        def change(callers, ending):
            before = clusters.eventually(in_force, 30, "the first document")
            allow(callers, ending)
            self.a.write()
            clusters.eventually(lambda: in_force() != before, 30, "the next document")
        allow([self.source], "1")
        node_lab.start_tunnels(self.lab, both)
        self.a.start()
        self.b.start()

        def connect():
            return self.client.call(socket.create_connection, (self.address, 80), 2)
        with wire.Echo(self.server, 80), clusters.eventually(connect, 30, "a connection") as link:
            link.settimeout(10)
            change([], "1")
            self.assertRaises(ConnectionRefusedError, connect)
            link.send(b"x")
            self.assertEqual(link.recv(1), b"x")
            change([], "2")
            link.send(b"x")
            self.assertRaises(ConnectionResetError, link.recv, 1)


@pytest.mark.full
class NodeFlowsIPv6(NodeFlows):
    families = (node_lab.V6,)
