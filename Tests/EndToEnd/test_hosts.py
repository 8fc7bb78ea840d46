"""Hosts as people have them: firewalls of others, resolvers of their own, networks that a slice would cover."""

import errno
import json
import sys
import unittest

import pytest

from lab import clusters, demo, dns, namespaces

pytestmark = pytest.mark.full


class Hosts(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab()
        self.addCleanup(self.lab.close)
        self.story = demo.Demo(self.lab, lambda text: None)

    def form(self, names="abc", apply=True):
        self.story.names = list(names)
        self.story.form_cluster_set()
        self.a, self.b, self.c = map(self.lab.clusters.get, "abc")
        self.path = self.lab.directory / "blue.yaml"
        self.path.write_text(demo.manifest(self.story.names))
        if apply:
            self.a.cli("apply", "-f", self.path, "--wait", "--yes")

    def prepare(self, change):
        """Calls `change` with each cluster before its first start."""
        make = self.lab.cluster

        def made(name):
            cluster = make(name)
            change(cluster)
            return cluster
        self.lab.cluster = made

    def test_sites_with_equal_bridges(self):
        """Every site has bridges with the same addresses, and no peer says which of its addresses are good."""
        def change(cluster):
            cluster.node.ip("route add default via 192.0.2.1")
            for number in range(10):
                cluster.node.ip(f"link add docker{number} type bridge")
                cluster.node.ip(f"addr add 10.42.{number}.1/24 dev docker{number}")
                cluster.node.ip(f"link set docker{number} up")
            cluster.settings = {
                "listen": f"0.0.0.0:{cluster.gossip_port}", "advertise": [],
                "gateway": {"listen": f"0.0.0.0:{cluster.gateway_port}", "advertise": []}}
        self.prepare(change)
        self.form()
        for cluster in (self.a, self.b, self.c):
            self.assertIn("10.42.0.1:7946", cluster.api("/v1/status")["addresses"])
            states = {member["cluster"]: member["state"] for member in cluster.api("/v1/members")}
            self.assertEqual(set(states.values()), {"alive"}, states)
            self.assertEqual(
                cluster.metric("starling_stream_refused_total", 'reason="wrong_peer"'), 0)
        address, = clusters.eventually(
            lambda: self.a.resolve("shop", demo.NAME)[1], 10, "the name resolves")
        clusters.eventually(
            lambda: self.a.fetch("shop", f"http://{address}:8080/", timeout=1)[0] == 200, 10,
            "traffic")

    def test_a_site_behind_address_translation(self):
        """Cluster c reaches others, and no other reaches it."""
        def change(cluster):
            if cluster.name != "c":
                cluster.node.ip("route add default via 192.0.2.1")
                return
            router = self.lab.namespace("router")
            cluster.node.ip("link del eth0")
            namespaces.connect(self.lab.wan, "to-router", router, "outside")
            self.lab.wan.ip("link set to-router master br0")
            namespaces.connect(router, "inside", cluster.node, "eth0")
            router.ip("addr add 192.0.2.12/24 dev outside")
            router.ip("addr add 192.168.50.1/24 dev inside")
            router.check(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
            router.check(["nft", (
                "add table ip nat;"
                "add chain ip nat out { type nat hook postrouting priority srcnat; };"
                "add rule ip nat out oifname outside masquerade")])
            cluster.address = "192.168.50.2"
            cluster.node.ip("addr add 192.168.50.2/24 dev eth0")
            cluster.node.ip("route add default via 192.168.50.1")
        # A router that knows nothing of other sites' private networks, and says nothing.
        self.lab.wan.ip("addr add 192.0.2.1/24 dev br0")
        self.prepare(change)
        self.form()

        def warned():
            return next((
                warning for warning in self.c.api("/v1/status")["warnings"]
                if "cannot connect" in warning["title"]), None)
        # A peer that restarts has no connection to c.
        for ttl in ("3s", "4s"):
            self.a.kill()
            self.a.start()
            self.a.wait_joined()
            self.path.write_text(demo.manifest(self.story.names, ttl=ttl))
            self.a.cli("apply", "-f", self.path, "--wait", "--yes")
            clusters.eventually(
                lambda ttl=ttl: self.c.api("/v1/slices")[0]["spec"]["dns"]["ttl"] == ttl, 20,
                "the change reaches c")
        warning = clusters.eventually(warned, 90, "c says that others cannot reach it", 0.2)
        self.assertIn("192.168.50.2:7946", warning["detail"])
        self.assertIn("port 7946", warning["fix"])
        self.assertIn("cannot connect", (self.c.directory / "starlingd.log").read_text())
        self.assertFalse([
            warning for warning in self.a.api("/v1/status")["warnings"]
            if "cannot connect" in warning["title"]])

    def test_one_refused_call_is_no_reason_for_a_warning(self):
        """As a call that arrives while a peer starts. Two peers call each member, and the first is refused."""
        def change(cluster):
            if cluster.name == "c":
                cluster.node.check(["nft", (
                    "add table inet wall; add counter inet wall calls;"
                    "add chain inet wall input { type filter hook input priority 10; };"
                    "add rule inet wall input tcp dport 7946 tcp flags == syn counter name calls"
                    " numgen inc mod 1000000 0 reject with tcp reset")])

        def calls():
            listing = json.loads(self.c.node.check(["nft", "--json", "list counter inet wall calls"]))
            return listing["nftables"][-1]["counter"]["packets"]
        self.prepare(change)
        self.form()
        clusters.eventually(lambda: calls() >= 3, 60, "both peers have called, one of them twice")
        self.assertNotIn("cannot connect", (self.c.directory / "starlingd.log").read_text())

    def test_programs_on_the_host_spread_over_clusters(self):
        self.prepare(lambda cluster: cluster.settings.update({
            "standalone": {
                "services": str(cluster.directory / "services.yaml"),
                "dns": {"listen": ["127.0.0.1:53"], "clients": "all"}}}))
        self.form("abcd")
        for name in "cd":
            cluster = self.lab.clusters[name]
            host, address = cluster.workload("shop")
            self.lab.spawn(host, [sys.executable, str(demo.WEB), "8080", f"hello from {name}"])
            cluster.export("shop", "web", 8080, [address], demo.SLICE)
        self.a.node.check(["sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=0"])

        def first():
            """What a program connects to."""
            return self.a.node.check([
                "unshare", "--mount", "sh", "-c",
                'mount --bind "$1" /etc/resolv.conf && exec "$2" -c "$3"', "sh", str(resolver),
                sys.executable,
                "import socket; found = socket.getaddrinfo("
                f"'{demo.NAME}', 8080, type=socket.SOCK_STREAM); "
                "print(len(found), found[0][4][0])"]).split()
        resolver = self.lab.directory / "resolv.conf"
        resolver.write_text("nameserver 127.0.0.1\n")
        clusters.eventually(lambda: first()[0] == "3", 20, "three addresses")
        seen = set()
        clusters.eventually(
            lambda: seen.add(first()[1]) or len(seen) == 3, 20, f"each of them comes first: {seen}")
        for address in seen:
            clusters.eventually(
                lambda address=address: self.a.node.call(
                    clusters._fetch, f"http://{address}:8080/", 1)[0] == 200, 20, "traffic")

    def test_a_dead_cluster_refuses_connections(self):
        """So that a client goes on to its next address instead of waiting."""
        self.form("ab")
        address, = clusters.eventually(
            lambda: self.a.resolve("shop", demo.NAME)[1], 10, "the name resolves")

        def outcome():
            try:
                return self.a.fetch("shop", f"http://{address}:8080/", timeout=2)[0]
            except OSError as error:
                return error.errno
        clusters.eventually(lambda: outcome() == 200, 10, "traffic")
        self.b.kill()
        clusters.eventually(
            lambda: outcome() in (errno.EHOSTUNREACH, errno.ENETUNREACH), 10, "it is refused")

    def test_a_firewall_that_stops_forwarding_is_named(self):
        self.form("ab")
        self.assertNotIn("forwards packets", self.b.cli("explain", demo.NAME, check=False).stdout)
        self.b.node.check(["nft", (
            "add table ip filter;"
            "add chain ip filter FORWARD { type filter hook forward priority 0; policy drop; }")])
        done = self.b.cli("explain", demo.NAME, check=False)
        self.assertIn("ip filter FORWARD drops TCP from the slice to 10.100.0.2:8080", done.stdout)
        self.assertIn("iptables -I FORWARD", done.stdout)
        self.b.node.check(["nft", "insert rule ip filter FORWARD iifname \"sl-*\" accept"])
        self.assertIn("or its answers", self.b.cli("explain", demo.NAME, check=False).stdout)
        self.b.node.check(["nft", "insert rule ip filter FORWARD oifname \"sl-*\" accept"])
        self.assertNotIn("forwards packets", self.b.cli("explain", demo.NAME, check=False).stdout)

    def test_devices_of_slices_are_put_back(self):
        self.form("ab")
        address, = clusters.eventually(
            lambda: self.a.resolve("shop", demo.NAME)[1], 10, "the name resolves")

        def works():
            return self.a.fetch("shop", f"http://{address}:8080/", timeout=1)[0] == 200
        clusters.eventually(works, 10, "traffic")
        for damage in (
                "route flush dev sl-blue", "link set sl-blue down", "addr flush dev sl-blue",
                "link del sl-blue"):
            self.a.node.ip(damage)
            clusters.eventually(works, 20, f"traffic after: ip {damage}")
        # It was gone: otherwise the test would pass without any repair.
        self.assertIn("another program changed the device of a slice", (self.a.directory / "starlingd.log").read_text())
        self.a.node.check(["sysctl", "-qw", "net.ipv4.ip_forward=0"])
        clusters.eventually(works, 20, "traffic after forwarding was off")

    def test_an_answer_leaves_from_the_address_that_was_asked(self):
        self.form("ab")
        self.a.node.ip("addr add 10.100.0.99/24 dev shop2")
        self.a.settings["standalone"] = {
            "services": str(self.a.directory / "services.yaml"), "dns": {"listen": ["0.0.0.0:53"]}}
        self.a.kill()
        self.a.start()
        self.a.wait_joined()
        client = self.a.workloads["shop"][0]

        def ask(server):
            try:
                return client.call(dns.query, server, demo.NAME)[0] == "NOERROR"
            except OSError:
                return False
        for server in ("10.100.0.1", "10.100.0.99"):
            clusters.eventually(lambda server=server: ask(server), 10, f"an answer from {server}")
        self.a.node.ip("addr add 10.100.0.98/24 dev shop2")
        clusters.eventually(lambda: ask("10.100.0.98"), 20, "an answer from a new address")

    def test_a_resolver_on_the_machine_gets_answers_once_allowed(self):
        self.form("ab")
        server = self.a.workloads["shop"][2]

        def ask():
            return self.a.node.call(dns.query, server, demo.NAME)[0]
        self.assertEqual(ask(), "NXDOMAIN")
        self.a.settings["standalone"] = {
            "services": str(self.a.directory / "services.yaml"),
            "dns": {"listen": [f"{server}:53"], "clients": "all"}}
        self.a.kill()
        self.a.start()
        self.a.wait_joined()
        clusters.eventually(lambda: ask() == "NOERROR", 10, "an answer to the machine itself")

    def test_a_slice_does_not_take_the_hosts_network(self):
        start = clusters.Cluster.start

        def start_in_network(cluster, token=None):
            if cluster.name == "b" and not cluster.process:
                cluster.node.ip("addr add 10.50.0.7/16 dev eth0")
            return start(cluster, token)
        clusters.Cluster.start = start_in_network
        self.addCleanup(setattr, clusters.Cluster, "start", start)
        self.form("ab", apply=False)
        self.path.write_text(demo.manifest(self.story.names).replace("10.11.0.0/16", "10.50.0.0/20"))
        done = self.a.cli("apply", "-f", self.path, "--yes", check=False)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("overlaps 10.50.0.0/16, a network of the hosts of b", done.stdout + done.stderr)

        # Networks that come later, behind a router or with IPv6.
        self.b.node.ip("route add 10.60.0.0/20 via 10.50.0.1")
        self.b.node.ip("addr add fd00:50::7/64 dev eth0 nodad")
        self.b.node.ip("route add fd00:60::/64 via fd00:50::1")
        for cidr, network in (("10.60.0.0/16", "10.60.0.0/20"), ("fd00:50::/48", "fd00:50::/64"),
                              ("fd00:60::/48", "fd00:60::/64")):
            self.path.write_text(demo.manifest(self.story.names).replace("10.11.0.0/16", cidr))
            clusters.eventually(
                lambda: f"overlaps {network}" in self.a.cli("plan", "-f", self.path, check=False).stderr, 20, network)


if __name__ == "__main__":
    sys.exit(unittest.main())
