"""`doctor` tests the way that traffic takes, and names the side that fails. `explain` and `verify` agree with it."""

import json
import re
import select
import shutil
import socket
import sys

import pytest

from lab import clusters, demo, fleet, internet

pytestmark = pytest.mark.full

WAIT_SECONDS = 90


def findings(site):
    return json.loads(site.cli("doctor", "-o", "json", check=False).stdout)["findings"]


def expect(site, *wanted, text=""):
    """Waits for exactly these pairs of code and cluster, and returns the first finding."""
    def match():
        found = findings(site)
        if [(one["code"], one["cluster"]) for one in found] != list(wanted) or text not in str(found):
            raise RuntimeError(found)
        return found or [None]
    return clusters.eventually(match, WAIT_SECONDS, wanted)[0]


class ExportedPorts(fleet.FleetCase):
    def run_cure(self, finding):
        done = self.shell(self.lab.clusters[finding["cluster"]].node, finding["command"])
        self.assertEqual(done.returncode, 0, done)
        self.wait_for_health()

    def wait_for_health(self):
        expect(self.a)
        clusters.eventually(self.fetch, WAIT_SECONDS, "a request after the cure", 0.1)

    def test_the_side_that_fails_is_named(self):
        self.form()
        server, address, router = self.b.workloads["shop"]

        # The peer's own connections do not pass this chain.
        self.block(self.a, f"ip saddr {self.a.workloads['shop'][1]} drop", "forward")
        finding = expect(self.a, ("FirewallDropsForwarding", "a"))
        self.assertIn(finding["command"], self.a.cli("explain", demo.NAME, check=False).stdout)

        def verify_fails(*check):
            done = self.a.cli("verify", "-o", "json", check=False)
            checks = [(one["from"], one["check"]) for one in json.loads(done.stdout)]
            return done.returncode == 1 and check in checks
        clusters.eventually(lambda: verify_fails("a", "forwarding"), WAIT_SECONDS, "verify agrees")
        self.assertTrue(verify_fails("a", "export"), "scripts of release 0.2.0 read this check")
        self.run_cure(finding)

        # Only a connection shows whether a named set matches.
        self.block(self.b, "counter", "forward")
        self.b.node.check(["nft", "add set inet wall banned { type ipv4_addr; }"])
        self.block(self.b, "ip daddr @banned reject", "forward")
        expect(self.a)
        self.b.node.check(["nft", f"add element inet wall banned {{ {address} }}"])
        self.run_cure(expect(self.a, ("FirewallDropsForwarding", "b"), text="a, c cannot connect to shop/web"))

        self.block(self.c, "iifname sl-blue tcp sport 8080 drop", "prerouting")
        expect(self.a, ("ExportUnreachable", "c"), text="it answers a")
        self.assertTrue(verify_fails("c", "export"))
        self.c.node.check(["nft", "delete table inet wall"])

        server.ip("route del default")
        route = re.search("`ip (.*)`", expect(self.a, ("NoRouteBack", "b"))["advice"])[1]
        self.assertEqual(route, f"route add 10.11.0.0/16 via {router}")
        server.ip(route)
        self.wait_for_health()

    def test_an_input_firewall_before_a_server_on_the_host(self):
        self.form()
        self.lab.spawn(self.c.node, [sys.executable, str(demo.WEB), "8080", "hello"])
        for rule in ("-i lo", "-m state --state ESTABLISHED", "-p udp", "-p tcp -m multiport --dports 22,7900,7946"):
            self.c.node.check(["iptables-nft", "-A", "INPUT", *rule.split(), "-j", "ACCEPT"])
        self.c.node.check(["iptables-nft", "-P", "INPUT", "DROP"])
        expect(self.a)
        self.c.export("shop", "own", 8080, [self.c.address], demo.SLICE)
        finding = expect(self.a, ("FirewallDropsConnections", "c"))
        self.assertEqual(finding["command"], "iptables -I INPUT -i sl-+ -j ACCEPT")

        def explain(status, text):
            done = self.in_workload("starling explain own.shop.svc.slice.local")
            return done.returncode == status and text in done.stdout
        clusters.eventually(lambda: explain(1, "FirewallDropsConnections in c"), WAIT_SECONDS, "the chain is named")
        self.run_cure(finding)
        clusters.eventually(lambda: explain(0, "the service answered"), WAIT_SECONDS, "an answer")

    def test_probes_spare_servers_and_obey_access_rules(self):
        self.form()
        host, address, _ = self.b.workloads["shop"]
        listener = host.call(socket.create_server, ("", 3306))
        self.addCleanup(listener.close)
        self.b.export("shop", "db", 3306, [address], demo.SLICE)
        self.block(self.b, "iifname sl-blue tcp dport 3306 tcp flags == syn counter", "forward")

        def probes():
            listing = self.shell(self.b.node, "nft list table inet wall").stdout
            return int(re.search(r"packets (\d+)", listing)[1])

        def is_unnoticed():
            """A stalled machine can complete a handshake, so one run that does not is the proof."""
            while select.select([listener], [], [], 0)[0]:
                listener.accept()[0].close()
            before = probes()
            return not findings(self.a) and probes() > before and not select.select([listener], [], [], 0)[0]
        clusters.eventually(is_unnoticed, WAIT_SECONDS, "a probe that the server does not notice")

        self.change(access={"mode": "Enforce"})
        expect(self.a)
        self.assertNotIn("3306", json.dumps(self.a.api("/v1/access")))


class Addresses(fleet.FleetCase):
    def setUp(self):
        super().setUp()
        self.net = internet.Internet()
        self.addCleanup(self.net.close)
        resolver = self.net.directory / "resolv.conf"
        resolver.write_text("nameserver 127.0.0.1\n")
        self.net.wrapper = ["sh", "-ec", f'mount --bind {resolver} /etc/resolv.conf; exec "$@"', "sh"]

    def test_a_stale_address_is_named(self):
        a, b = self.net.site("a"), self.net.site("b")
        b.settings = {"gateway": {"advertise": ["203.0.113.250:7900"]}}
        internet.add_filter(a.node, "th dport 7900 ct state new drop", "input")
        self.net.form()
        finding = expect(a, ("TunnelDown", "b"), text=f"heard from {b.address}")
        self.assertIn("203.0.113.250:7900 [stale", finding["message"])
        self.assertIn("Correct `gateway.advertise`", finding["advice"])

    def test_two_sites_behind_nat(self):
        a = self.net.site("a")
        b, c = (self.net.site(name, self.net.router(f"router-{name}", changes_ports=True)) for name in "bc")
        c.offer()
        self.net.form()
        b.wait_for_answer()
        expect(b)
        clusters.eventually(lambda: b.tunnel(c).get("relay"), WAIT_SECONDS, "the tunnel is relayed")
        c.kill()
        finding = expect(a, ("PeerUnreachable", "c"), text="The peer is behind NAT")
        self.assertIn(f"{c.address}:7946 [private, behind NAT]", finding["message"])

    def test_a_rebuilt_cluster(self):
        a, b = self.net.site("a"), self.net.site("b")
        b.offer()
        self.net.form()
        a.wait_for_answer()

        def rebuild():
            b.kill()
            shutil.rmtree(b.directory / "data")
            b.start()
            clusters.eventually(lambda: b.api("/v1/status"), WAIT_SECONDS, "b starts", 0.1)
        rebuild()
        token = a.cli("token", "create", "--cluster", "b", check=False)
        self.assertIn("starling replace b", token.stderr)
        b.cli("join", "-", stdin=token.stdout)
        finding = expect(a, ("ClusterRebuilt", "b"))
        token = a.cli(*finding["command"].split()[1:], "--yes")
        rebuild()
        b.cli("join", "-", stdin=token)
        a.wait_for_answer()
