"""On nodes, an endpoint with a hostname sends from its own slice address, and Pods of the slice reach it there."""

import contextlib

import pytest

import test_nodes
from lab import callers, clusters, node_lab
from lab.callers import expect_caller, expect_datagrams

V4, V6 = node_lab.V4, node_lab.V6
PORTS = [{"transport": "TCP", "port": 80}, {"transport": "UDP", "port": 7946}]


class MemberCase(test_nodes.NodeCase):
    def start(self, overlay):
        self.a, self.b, both = self.sides(overlay)
        self.sockets = self.enterContext(contextlib.ExitStack())
        self.places = {}
        node_lab.start_tunnels(self.lab, both)
        self.a.start()
        self.b.start()

    def pod(self, node, name):
        pod = node.pod(name, "shop")
        self.places[pod] = node, name, {family: node.sources[family][-1] for family in self.families}
        return pod

    def host(self, node):
        """A Pod in the node's own network."""
        targets = {family: family.underlay(11 + node.number) for family in self.families}
        for family, target in targets.items():
            node.sources[family].append(target)
        self.places[node.host] = node, None, targets
        return node.host

    def name(self, pod, offset, peers=()):
        """Gives the Pod the address at this offset of its cluster's block, and takes it from any other."""
        node, name, targets = self.places[pod]
        side = node.cluster
        self.unname(side, offset)
        for family in self.families:
            node.endpoints[family].append({
                "address": family.at(side.name, offset), "target": targets[family], "ports": PORTS, "source": True,
                "pod": f"shop/{name}" if name else "", "peers": [family.at(*peer) for peer in peers]})
        side.write()

    def unname(self, side, offset):
        for node in side.nodes:
            for family in self.families:
                node.endpoints[family] = [
                    each for each in node.endpoints[family] if each["address"] != family.at(side.name, offset)]

    def everyone_sees_the_members(self, pods):
        for family in self.families:
            for client, source in pods.items():
                for server, address in pods.items():
                    expect_caller(client, server, family.at(*address), family.at(*source))

    def members(self):
        """Two Pods of one node, one of another node, one in a node's network, and one in the other cluster."""
        a, b = self.a, self.b
        pods = {self.pod(a.nodes[0], "db-0"): ("a", 70), self.pod(a.nodes[0], "db-1"): ("a", 71),
                self.pod(a.nodes[1], "db-2"): ("a", 72), self.host(a.nodes[0]): ("a", 73),
                self.pod(b.nodes[0], "db-0"): ("b", 70)}
        for pod, (_, offset) in pods.items():
            self.name(pod, offset)
        return pods


class Members(MemberCase):
    """A slice of each family at once."""

    families = (V4, V6)

    def test_overlay_service(self):
        self.start("service")
        node = self.a.nodes[0]
        client, outsider = self.pod(node, "client"), node.pod("outsider", "other")
        pods = self.members()
        self.everyone_sees_the_members(pods)
        for family in self.families:
            for server, address in pods.items():
                expect_caller(client, server, family.at(*address), node.address(family))
            self.assertRaises(OSError, callers.caller, outsider, next(iter(pods)), family.at("a", 70))

        # A second member in the node's network has its own address for the members of its service.
        self.name(node.host, 74, peers=[("b", 70)])
        *_, other_node, _, remote = pods
        for family in self.families:
            expect_caller(node.host, remote, family.at("b", 70), family.at("a", 74))
            expect_caller(node.host, other_node, family.at("a", 72), family.at("a", 73))

    @pytest.mark.full
    def test_datagrams_follow_the_address(self):
        """Gossip protocols send from their one port for ever, in both directions."""
        self.start("service")
        a, b = self.a, self.b
        remote = self.pod(b.nodes[0], "db-0")
        self.name(remote, 70)
        first, second, third = (self.pod(a.nodes[node], f"db-{number}") for number, node in enumerate((0, 0, 1)))
        a.write()
        sockets = {(pod, family): callers.datagram_socket(self.sockets, pod, family.cidr, 7946)
                   for pod in (remote, first, second, third) for family in self.families}

        def sends(pod, offset):
            for family in self.families:
                expect_datagrams(
                    sockets[pod, family], sockets[remote, family], family.at("b", 70), family.at("a", offset))

        sends(first, 40)
        for pod in (first, second, third):
            self.name(pod, 70)
            sends(pod, 70)
            for family in self.families:
                expect_datagrams(sockets[remote, family], sockets[pod, family], family.at("a", 70), family.at("b", 70))
        sends(second, 40)
        self.unname(a, 70)
        a.write()
        sends(third, 41)

    def test_a_pod_that_was_called_first_loses_the_address_too(self):
        self.start("service")
        remote, member = self.pod(self.b.nodes[0], "db-0"), self.pod(self.a.nodes[0], "db-0")
        self.name(remote, 70)
        self.name(member, 70)
        pairs = {family: [callers.datagram_socket(self.sockets, pod, family.cidr, 7946) for pod in (member, remote)]
                 for family in self.families}
        for family, (own, other) in pairs.items():
            expect_datagrams(other, own, family.at("a", 70), family.at("b", 70))
        self.unname(self.a, 70)
        self.a.write()
        for family, (own, other) in pairs.items():
            expect_datagrams(own, other, family.at("b", 70), family.at("a", 40))


@pytest.mark.full
class LinkedMembers(MemberCase):
    """Overlay `pod`, in which a Pod has a link to one slice."""

    def link(self, pod):
        node, name, _ = self.places[pod]
        return self.add(node.cluster, node, pod, name)

    def test_overlay_pod(self):
        self.start("pod")
        family, node = self.families[0], self.a.nodes[0]
        pods = self.members()
        links = {pod: self.link(pod) for pod in pods if pod is not node.host}
        self.everyone_sees_the_members(pods)
        first, *_, remote = pods
        expect_caller(first, remote, links[remote], family.at("a", 70))
        client = self.pod(node, "client")
        own = self.link(client)
        for server in (first, remote):
            expect_caller(client, server, family.at(*pods[server]), own)

        # A new Pod opens no connection before its address is known. Others can call it.
        node.settings["waiting"] = ["shop/db-4"]
        new = self.pod(node, "db-4")
        self.a.write()
        expect_caller(client, new, self.link(new), own)
        self.assertRaises(TimeoutError, callers.caller, new, remote, family.at("b", 70))
        node.settings = {}
        self.name(new, 75)
        seen = clusters.eventually(lambda: callers.caller(new, remote, family.at("b", 70)), 30, "a connection", 0.05)
        self.assertEqual(seen, family.at("a", 75))

        # Access rules know a member by its Pod, and the other cluster by its block.
        real = self.places[first][2][family]
        node.settings["access"] = {
            "groups": {"_all": node.sources[family], "shop/db": [real]},
            "pods": {"shop/db-0": real, "shop/db-4": self.places[new][2][family]},
            "outbound": [{"permits": [{"rule": "db", "group": "shop/db"}]}]}
        exporter = self.b.nodes[0]
        exporter.settings["access"] = {"inbound": [{"permits": [{"rule": "db", "blocks": [family.blocks["a"]]}]}]}
        self.a.write()
        self.b.write()

        def is_refused():
            with contextlib.suppress(ConnectionRefusedError):
                return not callers.caller(new, remote, family.at("b", 70))
            return True
        clusters.eventually(is_refused, 30, "the filter is in force", 0.05)
        clusters.eventually(lambda: "inbound" in exporter.inside("nft", "list", "ruleset"), 30, "the other filter")
        expect_caller(first, remote, family.at("b", 70), family.at("a", 70))


class LinkedMembersIPv6(LinkedMembers):
    families = (V6,)
