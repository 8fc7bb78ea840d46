"""Gateways that do the work of nodes, with real packets. Cluster a has two such gateways and no node agent, and its
Pods have no route to the slice. Cluster b has nodes."""

import sys

import pytest

import test_nodes
from lab import clusters, datagram_echo, node_lab

V4, V6 = node_lab.V4, node_lab.V6
WEB, ECHO, UNKNOWN = 20080, 20053, 20099


class Case(test_nodes.NodeCase):
    def setUp(self):
        super().setUp()
        self.a, self.b, both = self.sides("service", gateways=(2, 1))
        self.gateways = [self.family.underlay(2 + number) for number in range(2)]
        self.client, self.outsider, self.server = (self.pod(number) for number in (50, 51, 52))
        self.settings = {"sources": [self.family.underlay(50)], "imports": [], "endpoints": []}
        node_lab.start_tunnels(self.lab, both, closed=True)
        self.write()
        for number, gateway in enumerate(self.a.gateways):
            self.a.agent(gateway, f"gw{number}")

    def pod(self, number):
        made = self.lab.namespace(f"a-pod{number}")
        self.a.attach(made, number, "eth0")
        return made

    def write(self, **changes):
        self.settings |= changes
        places = [{"address": self.family.at("a", 40 + number), "underlay": self.underlay.underlay(2 + number)}
                  for number in range(2)]
        for number, own in enumerate(places):
            self.a._document(f"gw{number}", {
                "role": "gateway", "translates": True, "underlay": own["underlay"], "slices": [self.a.slice(
                    self.family, nodeAddress=own["address"], nodes=[places[1 - number]], **self.settings)]})

    def imported(self, port, transport, target_port, *offsets, **more):
        hosts = [self.family.at("b", offset) for offset in offsets]
        targets = [f"[{host}]:{target_port}" if self.family is V6 else f"{host}:{target_port}" for host in hosts]
        return {"port": port, "transport": transport, "targets": targets, **more}


class Translation(Case):
    def start_remote_servers(self):
        node = self.b.nodes[0]
        for index, offset in enumerate((77, 78)):
            pod = node.pod(f"web{offset}", "shop", export=offset)
            node.endpoints[self.family][-1]["ports"].append({"transport": "UDP", "port": 53})
            self.serve(pod, f"b-{offset}")
            address = self.family.pod(0, 2 + index)
            self.lab.spawn(pod, [sys.executable, str(test_nodes.ECHO), address, "53", f"b-{offset}"])
        self.b.start()

    def answers(self, gateway, count=30):
        return {self.get(self.client, gateway, WEB, timeout=10) for _ in range(count)}

    @pytest.mark.full
    def test_members_call_imports_at_the_gateways(self):
        self.start_remote_servers()
        self.write(imports=[self.imported(WEB, "TCP", 80, 77, 78), self.imported(ECHO, "UDP", 53, 77)])
        for gateway in self.gateways:
            # Many connections: the answers of some arrive at the other gateway.
            clusters.eventually(lambda gateway=gateway: self.answers(gateway) == {"b-77", "b-78"}, 60, "both servers")
            for _ in range(20):
                caller = datagram_echo.Client(self.client, gateway, ECHO)
                with caller.socket:
                    clusters.eventually(lambda caller=caller: caller.ask() == "b-77", 20, "each socket's answer")
            self.assertRaises(TimeoutError, self.get, self.outsider, gateway, WEB, timeout=1)
            # No refusal: the client's next attempt may find the port.
            self.assertRaises(TimeoutError, self.get, self.client, gateway, UNKNOWN, timeout=1)

        # A route to a gateway opens no way into the slice.
        self.client.ip(f"route add {self.family.cidr} via {self.gateways[0]}")
        self.refused(self.client, self.family.at("b", 77))

        resolver = datagram_echo.Client(self.client, self.gateways[0], ECHO)
        self.addCleanup(resolver.socket.close)
        clusters.eventually(lambda: resolver.ask() == "b-77", 30, "a datagram's answer")
        self.write(imports=[self.imported(WEB, "TCP", 80, 77, 78, sticky=True), self.imported(ECHO, "UDP", 53, 78)])
        clusters.eventually(lambda: resolver.ask() == "b-78", 30, "the same socket follows the endpoint")
        self.assertEqual(len(self.answers(self.gateways[0])), 1)

        self.write(sources=[])
        clusters.eventually(lambda: resolver.ask() is None, 30, "an open flow of a former member ends")

    def test_other_clusters_reach_exported_ports(self):
        address = self.family.at("a", 77)
        self.serve(self.server, "--peer", 8080)
        self.serve(self.server, "closed", 81)
        self.write(endpoints=[{"address": address, "target": self.family.underlay(52),
                               "ports": [{"transport": "TCP", "port": 8080, "servicePort": 80}]}])
        caller = self.b.nodes[0].pod("caller", "shop")
        self.b.start()
        seen = set()

        def came_by_both():
            source, segment = self.get(caller, address).split()
            self.assertLessEqual(int(segment), 1420 - 40)
            seen.add(source)
            return seen == set(self.gateways)
        clusters.eventually(came_by_both, 60, "calls from the addresses of both gateways", 0.05)
        self.assertRaises(ConnectionRefusedError, self.get, caller, address, 81, timeout=10)

        def is_refused():
            try:
                return not self.get(caller, address, timeout=10)
            except ConnectionRefusedError:
                return True
        self.write(access={})
        clusters.eventually(lambda: all(is_refused() for _ in range(10)), 30, "no rule, no call")
        self.write(access={"inbound": [{"addresses": [address], "permits": [
            {"rule": "web", "blocks": [self.family.blocks["b"]], "port": 80, "protocol": "TCP"}]}]})
        clusters.eventually(lambda: not any(is_refused() for _ in range(10)), 30, "the rule lets b in")

    def test_access_rules_judge_the_caller_and_the_remote_endpoint(self):
        self.start_remote_servers()
        client, other = self.family.underlay(50), self.family.underlay(51)
        self.write(
            sources=[client, other], imports=[self.imported(WEB, "TCP", 80, 77), self.imported(WEB + 1, "TCP", 80, 78)],
            access={"groups": {"_all": [client, other], "shop/client": [client]}, "outbound": [{
                "addresses": [self.family.at("b", 77)],
                "permits": [{"rule": "web", "group": "shop/client", "port": 80, "protocol": "TCP"}]}]})
        for gateway in self.gateways:
            clusters.eventually(lambda gateway=gateway: self.answers(gateway) == {"b-77"}, 60, "the permitted call")
            self.assertRaises(ConnectionRefusedError, self.get, self.outsider, gateway, WEB, timeout=10)
            self.assertRaises(ConnectionRefusedError, self.get, self.client, gateway, WEB + 1, timeout=10)
        status = self.lab.directory / "a-gw0.json.status"
        clusters.eventually(lambda: f"{other}/{self.family.at('b', 77)}/" in status.read_text(), 30, "the report", 0.2)


@pytest.mark.full
class TranslationIPv6(Translation):
    families = (V6,)
    underlay = V6
