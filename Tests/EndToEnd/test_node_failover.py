"""What node agents measure, and what they do without a peer or an API server, with real packets."""

import contextlib
import json
import select
import socket
import time

import pytest

from lab import clusters, node_lab, wire
from test_diversions import Case


class Feed(wire.Worker):
    """Tells a gateway's agent which blocks its tunnels reach, as its feed does."""

    def __init__(self, side, family):
        self.path, self.slice = side.lab.directory / f"{side.name}-gw0.json.answering", family.slice
        self.blocks = [family.blocks["b"]]
        super().__init__([])

    def step(self):
        self.path.with_suffix(".next").write_text(json.dumps({self.slice: self.blocks}))
        self.path.with_suffix(".next").rename(self.path)
        self.ended.wait(0.2)


class Failover(Case):
    def status(self, name):
        return node_lab.status(self.lab, name)

    def proxy(self, node, address):
        """What kube-proxy does for the Service."""
        table = f"table {self.family.table} proxy"
        node.host.check(["nft", (
            f"add {table}; flush {table}; {table} {{ chain services {{ type nat hook prerouting priority dstnat; "
            f"{self.family.table} daddr {self.cluster_ip} meta l4proto {{ tcp, udp }} th dport 80 "
            f"dnat to {self.at(address)}; }}; }}")])

    def answers_a_ping(self, node):
        def answers():
            counters = json.loads(node.inside("nstat", "-asjz", "IcmpOutEchoReps", "Icmp6OutEchoReplies"))
            return sum(counters["kernel"].values())
        before = answers()
        clusters.eventually(lambda: answers() > before, 30, "the node answers its gateway", 0.1)

    def test_an_agent_says_whether_kube_proxy_is_in_use(self):
        a, _, _ = self.sides("service")
        a.start()

        def wait_for(*uses):
            clusters.eventually(lambda: tuple(self.status(f"a-node{n}").get("kubeProxy") for n in (0, 1)) == uses,
                                30, f"kubeProxy is {uses}", 0.1)
        wait_for(None, None)
        for node, chain in zip(a.nodes, ("nat { chain KUBE-SERVICES", "kube-proxy { chain services"), strict=True):
            node.host.check(["nft", f"table {self.family.table} {chain} {{}}; }}"])
        wait_for(True, True)
        a.nodes[0].host.check(["ip", "link", "add", "bpfin.cali", "type", "veth", "peer", "bpfout.cali"])
        wait_for(None, True)

    def test_a_node_leaves_a_silent_cluster_while_kube_proxy_keeps_to_it(self):
        family = self.family
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client, outsider = node.pod("client", "shop"), node.pod("outsider", "other")
        self.serve(node.pod("near", "shop", export=70), "near")
        self.serve(a.nodes[1].pod("next", "shop", export=71), "next")
        self.serve(b.nodes[0].pod("remote", "shop", export=77), "remote")
        remote = family.at("b", 77)
        tiers = [[remote], [family.at("a", 70), family.at("a", 71)]]
        node.settings = {"fallbacks": [{
            "service": "shop/web", "transport": "TCP", "port": 80,
            "tiers": [{"targets": list(map(self.at, tier))} for tier in tiers]}]}
        self.proxy(node, remote)
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        with Feed(a, family) as feed:
            self.reaches(client, self.cluster_ip, "remote")
            feed.blocks = []
            clusters.eventually(lambda: self.get(client, self.cluster_ip) != "remote", 30, "the node fails over", 0.1)
            self.assertEqual({self.get(client, self.cluster_ip) for _ in range(40)}, {"near", "next"})
            # A client that has chosen this very endpoint gets no other, and an outsider gains nothing.
            self.assertEqual(self.get(client, remote), "remote")
            self.refused(outsider, self.cluster_ip)
            feed.blocks = [family.blocks["b"]]
            self.reaches(client, self.cluster_ip, "remote")
        self.assertEqual(self.status("a-node0")["problem"], "")

    def test_a_node_avoids_an_endpoint_that_leaves_its_calls_unanswered(self):
        family = self.family
        a, b, both = self.sides("service")
        node, control = a.nodes[:2]
        client, bystander = node.pod("client", "shop"), control.pod("bystander", "shop")
        first, second = (b.nodes[0].pod(f"web{last}", "shop", export=last) for last in (77, 78))
        for pod, name in ((first, "first"), (second, "second"), (node.pod("own", "shop", export=70), "own")):
            self.serve(pod, name)
        tiers = [[family.at("b", 77), family.at("b", 78)], [family.at("a", 70)]]
        for each in (node, control):
            each.settings = {"fallbacks": [{
                "service": "shop/web", "transport": "TCP", "port": 80, "probed": each is node,
                "tiers": [{"targets": list(map(self.at, tier))} for tier in tiers]}]}
            self.proxy(each, tiers[0][0])
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()

        def on_arrival(pod, rule):
            pod.check(["nft", "add table inet test; flush table inet test;"
                       f"table inet test {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"])

        def moves_to(name):
            def answer():
                self.fails(bystander, self.cluster_ip)
                return self.get(client, self.cluster_ip, timeout=1)
            clusters.eventually(lambda: answer() == name, 60, f"the calls reach {name}", 0.1)
            self.assertEqual({self.get(client, self.cluster_ip) for _ in range(20)}, {name})

        for caller in (client, bystander):
            self.reaches(caller, self.cluster_ip, "first")
        on_arrival(first, "tcp dport 80 reject with tcp reset")
        moves_to("second")
        self.assertRaises(ConnectionRefusedError, self.get, bystander, self.cluster_ip)
        on_arrival(second, "tcp dport 80 drop")
        moves_to("own")
        on_arrival(first, "accept")
        moves_to("first")

        on_arrival(first, f"{family.table} saddr {family.blocks['a']} tcp sport >= 61440 tcp flags syn counter")
        for _ in range(4):
            self.assertEqual(self.get(client, self.cluster_ip), "first")
            time.sleep(1.2)
        self.assertIn("packets 0 ", first.check(["nft", "list table inet test"]), "no probe while all is well")
        self.assertEqual(self.status("a-node0")["problem"], "")

    def test_an_unanswered_connection_leaves_no_entry_that_fails_the_next(self):
        family = self.family
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client = node.pod("client", "shop")
        lost = b.nodes[0].pod("lost", "shop", export=77)
        self.serve(lost, "lost")
        self.serve(b.nodes[1].pod("left", "shop", export=78), "left")
        self.proxy(node, family.at("b", 77))
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(client, self.cluster_ip, "lost")
        self.reaches(client, family.at("b", 78), "left")
        # A gateway misses only a node that it has heard, and a call can pass before its next ping.
        for each in b.nodes:
            self.answers_a_ping(each)
        b.nodes[0].host.ip("link set eth0 down")

        def connect(seconds):
            with wire.open_socket(client, self.cluster_ip, socket.SOCK_STREAM) as link:
                link.bind(("", 40_000))
                link.settimeout(seconds)
                link.connect((self.cluster_ip, 80))

        self.assertRaises(TimeoutError, connect, 0.5)
        self.proxy(node, family.at("b", 78))
        # By the kernel's default the entry would last for two minutes.
        connect(20)
        expected = {family.slice: [b.nodes[0].underlay]}
        clusters.eventually(lambda: self.status("b-gw0").get("lostNodes") == expected, 30, "the node is lost", 0.1)
        b.nodes[0].host.ip("link set eth0 up")
        clusters.eventually(lambda: "lostNodes" not in self.status("b-gw0"), 30, "the node is back", 0.1)

    def test_a_call_to_a_service_waits_for_a_filter_that_lacks_its_endpoint(self):
        family = self.family
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client, stranger = node.pod("client", "shop"), node.pod("stranger", "shop")
        old, new, closed, other_port = (family.at("b", last) for last in range(77, 81))
        for last in range(77, 81):
            self.serve(b.nodes[0].pod(f"web{last}", "shop", export=last), str(last))
        permit = {"rule": "web", "group": "shop/client"}
        permitted = [old]
        node.settings = {"access": {
            "groups": {"_all": node.sources[family], "shop/client": [family.pod(0, 2)]}, "waiting": ["shop/client"],
            "outbound": [{"addresses": [closed, old], "permits": []}, {"addresses": permitted, "permits": [permit]},
                         {"addresses": [other_port], "permits": [permit | {"port": 81, "protocol": "TCP"}]}]}}
        self.proxy(node, old)
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(client, self.cluster_ip, "77")
        for caller, endpoint in ((client, closed), (client, other_port), (stranger, old), (stranger, new)):
            self.proxy(node, endpoint)
            self.assertRaises(ConnectionRefusedError, self.get, caller, self.cluster_ip, timeout=10)
        # An address that the client has chosen itself may have gone for good.
        self.assertRaises(ConnectionRefusedError, self.get, client, new, timeout=10)

        with wire.open_socket(client, self.cluster_ip, socket.SOCK_STREAM) as link:
            link.setblocking(False)
            link.connect_ex((self.cluster_ip, 80))
            self.assertEqual(select.select([], [link], [], 1.5)[1], [], "neither answered nor refused")
            permitted.append(new)
            a.write()
            link.settimeout(60)
            link.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with link.makefile() as answer:
                self.assertEqual(answer.read().split()[-1], "78")
        self.assertEqual(self.status("a-node0")["problem"], "")

    def test_probes_meet_the_nodes_filters_and_not_the_application(self):
        a, _, _ = self.sides("service")
        node = a.nodes[0]
        pod, name = node.pod("server", "shop", export=70), self.at(self.family.at("a", 70))
        target = self.family.pod(0, 2)

        def becomes(outcome):
            clusters.eventually(lambda: self.status("a-node0").get("probes", {}).get(outcome) == [name],
                                30, outcome, 0.1)

        with contextlib.closing(wire.open_socket(pod, target, socket.SOCK_STREAM)) as listener:
            listener.bind((target, 80))
            listener.listen()
            a.start()
            becomes("answered")
            # As a NetworkPolicy that does not admit the slice.
            node.host.check(["nft", "add table inet wall;"
                             "add chain inet wall pods { type filter hook forward priority 0; };"
                             f"add rule inet wall pods {self.family.table} saddr {self.family.cidr} drop"])
            becomes("unanswered")
            node.host.check(["nft", "delete table inet wall"])
            becomes("answered")
            self.assertEqual(select.select([listener], [], [], 0)[0], [])
        becomes("unanswered")
        becomes("lapsed")
        self.assertEqual(self.status("a-node0")["problem"], "")


@pytest.mark.full
class FailoverIPv6(Failover):
    families = (node_lab.V6,)
    cluster_ip = "fd96::20"
