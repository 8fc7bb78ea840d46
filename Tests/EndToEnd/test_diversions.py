"""A node places the connections to a ClusterIP before kube-proxy does, with real packets."""

import collections
import os
import re
import socket
import subprocess
import time
import unittest.mock

import pytest

from lab import clusters, nft_releases, node_lab, wire
from test_nodes import NodeCase

TABLE = ["nft", "list", "table", "inet", "starling-divert"]
LEASE_SECONDS = 30


class Case(NodeCase):
    cluster_ip = "10.96.0.20"

    def at(self, address, port=80):
        return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"

    def divert(self, side, outsiders=(), **fields):
        """Returns when the agent has the new rules."""
        node = side.nodes[0]

        def rules():
            # Without the option, each listing has another time at which a sticky client expires.
            command = node.host.command(["nft", "--stateless", *TABLE[1:]])
            listed = subprocess.run(command, capture_output=True, text=True).stdout
            return re.sub(r"meta time .*", "<the lease>", listed)
        before = rules()
        self.assertEqual(rules(), before)
        entry = {"clusterIP": self.at(self.cluster_ip, 8000), "transport": "TCP", **fields}
        node.settings = {"diversions": [entry], "outsiders": outsiders} if fields else {}
        side.write()
        clusters.eventually(lambda: rules() != before, 60, "the node has other diversions", 0.1)
        return rules()

    def answers(self, pod, count):
        return collections.Counter(self.get(pod, self.cluster_ip, 8000, timeout=30) for _ in range(count))


class Diversions(Case):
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

        weights = [{"ranges": [f"{family.at('b', last)}/{family.bits}"], "weight": weight}
                   for last, weight in ((77, 950), (78, 50))]
        self.divert(a, permille=1000, weights=weights, **lists)
        self.assertAlmostEqual(self.answers(client, 300)["b1"], 285, delta=23)

        self.divert(a, permille=1000, sticky=True, **lists)
        self.assertIn(set(self.answers(client, 30)), ({"b1"}, {"b2"}))

        self.assertEqual(self.divert(a), "")
        self.assertEqual(set(self.answers(client, 10) + self.answers(outsider, 10)), {"proxy's"})

        self.divert(a, permille=1000, **lists)
        node.remove()
        self.assertNotEqual(subprocess.run(node.host.command(TABLE), capture_output=True).returncode, 0)

    @pytest.mark.slow
    def test_an_agent_finds_kube_proxy_in_legacy_tables_and_comes_before_it(self):
        family = self.family
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client, outsider = node.pod("client", "shop"), node.pod("outsider", "other")
        self.serve(node.pod("local", "shop"), "local")
        self.serve(b.nodes[0].pod("remote", "shop", export=77), "remote")
        nat = [f"{family.table}tables-legacy", "-t", "nat"]
        if subprocess.run(node.host.command([*nat, "-N", "KUBE-SERVICES-NOT"]), capture_output=True).returncode:
            self.skipTest("it needs iptables-legacy")
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()

        def is_found():
            return node_lab.status(self.lab, "a-node0").get("kubeProxy")
        self.reaches(client, family.at("b", 77), "remote")
        self.assertFalse(is_found())
        for rule in ("-N KUBE-SERVICES", "-A PREROUTING -j KUBE-SERVICES",
                     f"-A KUBE-SERVICES -d {self.cluster_ip} -p tcp -j DNAT --to {self.at(family.pod(0, 4))}"):
            node.host.check([*nat, *rule.split()])
        clusters.eventually(is_found, 30, "the agent finds kube-proxy", 0.1)
        self.divert(a, permille=1000, targets=[self.at(family.at("b", 77))])
        self.assertEqual([set(self.answers(pod, 10)) for pod in (client, outsider)], [{"remote"}, {"local"}])
        self.assertEqual(a.nodes[1].host.check(["cat", f"/proc/net/{family.table}_tables_names"]), "")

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


class Lifetime(Case):
    """All of a member's connections are diverted, so each answer shows whether the diversion is in force."""

    def build(self):
        family = self.family
        self.a, b, both = self.sides("service")
        self.node = self.a.nodes[0]
        self.client = self.node.pod("client", "shop")
        self.serve(self.node.pod("own", "shop"), "own")
        self.serve(b.nodes[0].pod("remote", "shop", export=77), "remote")
        self.node.host.check(["nft", (
            "table ip proxy { chain services { type nat hook prerouting priority dstnat; "
            f"ip daddr {self.cluster_ip} tcp dport 8000 dnat to {self.at(family.pod(0, 3))}; }}; }}")])
        node_lab.start_tunnels(self.lab, both)
        self.a.start()
        b.start()
        self.reaches(self.client, family.at("b", 77), "remote")
        self.reaches(self.client, self.cluster_ip, "own", 8000)
        self.divert(self.a, permille=1000, targets=[self.at(family.at("b", 77))], local=[self.at(family.pod(0, 3))])

    def answers_for(self, seconds):
        seen, end = set(), time.monotonic() + seconds
        while time.monotonic() < end:
            seen |= set(self.answers(self.client, 1))
            time.sleep(0.1)
        return seen

    def kill_agent(self):
        self.node.agent.kill()
        self.node.agent.wait()

    def test_it_survives_a_restart_of_the_agent_and_ends_without_one(self):
        self.build()
        self.kill_agent()
        self.assertEqual(self.answers_for(10), {"remote"})
        self.node.agent = self.a.agent(self.node.host, "node0")
        # Longer than the first agent's lease. No document comes, as in an outage of the API server.
        self.assertEqual(self.answers_for(LEASE_SECONDS - 8), {"remote"})
        self.kill_agent()
        self.assertEqual(self.answers_for(LEASE_SECONDS + 1), {"remote", "own"})
        self.assertEqual(set(self.answers(self.client, 20)), {"own"})
        self.assertIn("unreachable", self.node.host.check(["ip", "route", "show", "table", "7901"]))

    def test_an_exclusive_one_holds_without_targets_and_for_unknown_callers(self):
        self.build()
        outsider, unknown = self.node.pod("outsider", "other"), self.node.pod("unknown", "other")
        self.assertEqual(set(self.answers(unknown, 1)), {"own"})
        for targets in ([self.at(self.family.at("b", 77))], []):
            self.divert(self.a, [self.family.pod(0, 4)], permille=1000, exclusive=True, targets=targets)
            self.assertEqual(set(self.answers(outsider, 5)), {"own"})
            self.refused(unknown, self.cluster_ip, 8000)
            if targets:
                self.assertEqual(set(self.answers(self.client, 5)), {"remote"})
        self.refused(self.client, self.cluster_ip, 8000)
        self.node.host.check(["nft", "--check", self.node.host.check(TABLE)])
        self.node.remove()
        self.assertEqual(set(self.answers(self.client, 1) + self.answers(unknown, 1)), {"own"})

    def test_it_ends_with_the_last_gateway_and_returns_with_it(self):
        self.build()
        self.a.gateways[0].ip("link set eth0 down")
        clusters.eventually(lambda: self.get(self.client, self.cluster_ip, 8000, timeout=1) == "own", LEASE_SECONDS,
                            "the Service is back on its own Pod", 0.2)
        self.assertEqual(set(self.answers(self.client, 20)), {"own"})
        self.a.gateways[0].ip("link set eth0 up")
        self.reaches(self.client, self.cluster_ip, "remote", 8000)

    def test_it_comes_back_when_another_program_takes_it_away(self):
        self.build()
        for damage in ("delete", "flush"):
            self.node.host.check(["nft", f"{damage} table inet starling-divert"])
            self.reaches(self.client, self.cluster_ip, "remote", 8000)
        # As an admin saves and restores a ruleset.
        self.node.host.check(["nft", "--check", self.node.host.check(TABLE)])

    @pytest.mark.slow
    @pytest.mark.skipif(not nft_releases.mirror(), reason="it needs a mirror of Debian")
    def test_the_oldest_nft_loads_an_access_filter_and_reads_the_lease(self):
        folder = nft_releases.folder(nft_releases.OLDEST)
        with unittest.mock.patch.dict(os.environ, PATH=f"{folder}:{os.environ['PATH']}"):
            self.build()
        remote = self.family.at("b", 77)
        self.node.settings["fallbacks"] = [{"service": "shop/web", "transport": "TCP", "port": 8000, "probed": True,
                                            "tiers": [{"targets": [self.at(remote)]}]}]
        for addresses, is_allowed in (([], False), ([remote], True), ([self.family.at("b", 78)], False)):
            permitted = {"addresses": [self.family.at("b", 99), *addresses], "permits": [{"rule": "all"}]}
            self.node.settings["access"] = {
                "enforced": True, "groups": {"_all": self.node.sources[self.family]}, "outbound": [permitted],
                "waiting": ["_all"]}
            self.a.write()
            clusters.eventually(lambda is_allowed=is_allowed: self.fails(self.client, remote) != is_allowed, 30,
                                "the filter has the new address", 0.1)
        self.assertEqual(node_lab.status(self.lab, "a-node0")["problem"], "")
        self.node.host.check([str(folder / "nft"), "--check", self.node.host.check([str(folder / "nft"), *TABLE[1:]])])
