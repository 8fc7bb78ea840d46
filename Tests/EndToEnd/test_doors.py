"""A node lets callers outside of the slice reach the endpoints of one Service, with real packets."""

import contextlib
import socket

import pytest

from lab import clusters, node_lab, wire
from test_diversions import Case


class Doors(Case):
    overlay = "service"

    def outcome(self, pod, address, timeout=2):
        try:
            return self.get(pod, address, timeout=timeout)
        except OSError as error:
            return type(error).__name__

    def becomes(self, pod, address, expected):
        clusters.eventually(lambda: self.outcome(pod, address) == expected, 30, f"{expected} at {address}", 0.1)

    def test_a_door_leads_to_its_service_alone_and_as_its_namespace(self):
        family = self.family
        a, b, both = self.sides(self.overlay)
        node = a.nodes[0]
        member, outsider = node.pod("member", "shop"), node.pod("outsider", "other")
        self.serve(b.nodes[0].pod("web", "shop", export=77), "web")
        self.serve(b.nodes[0].pod("db", "shop", export=78), "db")
        web, db = family.at("b", 77), family.at("b", 78)
        node.host.check(["nft", (
            f"table {family.table} proxy {{ chain services {{ type nat hook prerouting priority dstnat; "
            f"{family.table} daddr {self.cluster_ip} meta l4proto {{ tcp, udp }} th dport 80 "
            f"dnat to {self.at(web)}; }}; }}")])
        door = {"service": "shop/web", "targets": {"TCP": [self.at(web)], "UDP": [self.at(web)]}}

        def settle(**settings):
            node.settings = settings
            a.write()

        node.settings = {"doors": [door]}
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(member, self.cluster_ip, "web")
        for address in (self.cluster_ip, web):
            self.assertEqual(self.outcome(outsider, address, 10), "ConnectionRefusedError")
        self.assertRaises(ConnectionRefusedError, wire.ask, outsider, self.cluster_ip, 80, socket.SOCK_DGRAM)

        # The caller may be a member that the peer has not seen yet.
        settle(doors=[door], expectsSources=True)
        self.becomes(outsider, self.cluster_ip, "TimeoutError")

        opened = [door | {"open": True}]
        # Other doors, each as large as one may be.
        crowd = [{"service": f"shop/other-{number}", "open": True, "targets": {"TCP": [
            self.at(family.at("b", 100 + number), port) for port in range(1, 1025)]}} for number in range(4)]
        settle(doors=crowd + opened)
        self.becomes(outsider, self.cluster_ip, "web")
        self.assertEqual([self.outcome(outsider, address) for address in (web, db)], ["web", "TimeoutError"])
        self.assertEqual(self.outcome(member, db), "db")

        groups = dict.fromkeys(("_all", "pay"), node.sources[family])
        for group, expected in (("pay", "ConnectionRefusedError"), ("shop", "web")):
            settle(doors=opened, access={"enforced": True, "groups": groups,
                                         "outbound": [{"permits": [{"rule": "one", "group": group}]}]})
            self.becomes(outsider, self.cluster_ip, expected)
        # A member does not gain the door's permissions.
        self.assertEqual(self.outcome(member, self.cluster_ip), "ConnectionRefusedError")
        node.host.check(["nft", "--check", node.host.check(["nft", "list", "table", "inet", "starling-node"])])

    def test_members_are_served_where_kube_proxy_has_no_endpoint(self):
        family = self.family
        a, b, both = self.sides(self.overlay)
        node = a.nodes[0]
        member, outsider = node.pod("member", "shop"), node.pod("outsider", "other")
        self.serve(node.pod("own", "shop"), "own")
        self.serve(b.nodes[0].pod("web", "shop", export=77), "web")
        # A node has a default route, and only a packet with a route meets kube-proxy's refusal.
        node.host.ip(f"route add {self.cluster_ip} dev pod4")
        service = f"{family.table} daddr {self.cluster_ip} tcp dport 80"
        node.host.check(["nft", (
            f"table {family.table} proxy {{ chain services {{ type nat hook prerouting priority dstnat; }}; "
            f"chain empty {{ type filter hook forward priority filter; {service} reject with tcp reset; }}; }}")])
        diversion = {"clusterIP": self.at(self.cluster_ip), "transport": "TCP", "permille": 0, "afterProxy": True,
                     "targets": [self.at(family.at("b", 77))]}
        node.settings = {"diversions": [diversion]}
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(member, self.cluster_ip, "web")
        self.assertEqual(self.outcome(outsider, self.cluster_ip), "ConnectionRefusedError")

        node.settings = {"diversions": [diversion], "expectsSources": True}
        a.write()
        self.becomes(outsider, self.cluster_ip, "TimeoutError")
        node.host.check(["nft", "--check", node.host.check(["nft", "list", "table", "inet", "starling-divert"])])

        # The document stays as it is, as it does without a peer.
        own = self.at(family.pod(0, 4))
        node.host.check(["nft", f"add rule {family.table} proxy services {service} dnat to {own}"])
        self.assertEqual([self.outcome(pod, self.cluster_ip) for pod in (member, outsider)], ["own", "own"])

    def test_only_the_flows_of_members_leave_a_pod_that_kube_proxy_has_dropped(self):
        family = self.family
        a, _, _ = self.sides(self.overlay)
        node = a.nodes[0]
        callers, own = (node.pod("member", "shop"), node.pod("outsider", "other")), node.pod("own", "shop")
        node.host.check(["nft", (
            f"table {family.table} proxy {{ chain services {{ type nat hook prerouting priority dstnat; "
            f"{family.table} daddr {self.cluster_ip} udp dport 80 dnat to {self.at(family.pod(0, 4))}; }}; }}")])
        a.start()

        def is_answered(link):
            try:
                link.send(b"hello")
                return link.recv(9) == b"hello"
            except OSError:
                return False

        with wire.Echo(own, 80), contextlib.ExitStack() as stack:
            links = [stack.enter_context(wire.open_socket(pod, self.cluster_ip, socket.SOCK_DGRAM)) for pod in callers]
            for link in links:
                link.settimeout(1)
                link.connect((self.cluster_ip, 80))
                clusters.eventually(lambda link=link: is_answered(link), 30, "a flow", 0.1)
            node.settings = {"diversions": [{"clusterIP": self.at(self.cluster_ip), "transport": "UDP",
                                             "permille": 1000, "afterProxy": True,
                                             "targets": [self.at(family.at("b", 77))]}]}
            node.host.check(["nft", f"flush chain {family.table} proxy services"])
            self.assertTrue(is_answered(links[0]))
            a.write()
            clusters.eventually(lambda: not is_answered(links[0]), 30, "the end of the member's flow", 0.1)
            self.assertTrue(is_answered(links[1]))


@pytest.mark.full
class DoorsIPv6(Doors):
    families = (node_lab.V6,)
    cluster_ip = "fd96::20"


@pytest.mark.full
class DoorsBesidePodAddresses(Doors):
    overlay = "pod"
