"""Access rules and dual stack on standalone hosts, with real packets."""

import concurrent.futures
import json
import socket
import threading

import pytest

from lab import clusters, demo
from lab.fleet import FleetCase


def rule(name, service="shop/web", ports=(8080,), **source):
    return {"name": name, "from": {"cluster": "a", **source}, "to": {"service": service, "ports": list(ports)}}


def connects(address, port=8080):
    """A timeout is an error: a refusal has to come at once."""
    try:
        socket.create_connection((address, port), 10).close()
        return True
    except ConnectionRefusedError:
        return False


class Access(FleetCase):
    def setUp(self):
        super().setUp()
        self.form()
        self.callers = {"shop": self.a.workloads["shop"][0], "other": self.a.workloads["other"][0], "host": self.a.node}

    def allowed(self, address=None):
        return [name for name, host in self.callers.items() if host.call(connects, address or self.story.address)]

    def reported(self, key, *fields):
        reports = json.loads(self.c.cli("access", "-o", "json"))
        return {(one["cluster"], *(row[field] for field in fields)) for one in reports for row in one[key]}

    def test_a_dry_run_lists_what_enforcement_refuses(self):
        rules = [rule("shop", namespace="shop")]
        self.change(access={"mode": "DryRun", "rules": rules})
        self.assertEqual(self.allowed(), ["shop", "other", "host"])
        self.assertRegex(self.c.cli("access"), r"a:other +shop/web +8080/TCP +1 +would be refused by a")
        self.change(access={"rules": rules})
        self.assertEqual(self.allowed(), ["shop"])
        counts = {("a", "shop", 2, 0), ("a", "_none", 4, 0), ("b", "shop", 0, 4)}
        clusters.eventually(lambda: self.reported("rules", "name", "outbound", "inbound") == counts, 20, "the counts", 0.3)
        self.assertIn("an attacker who controls a", self.in_workload(f"starling explain {demo.NAME}").stdout)
        self.a.cli("verify")
        self.change(access={"rules": [rule("cluster", "*")]})
        self.assertEqual(self.allowed(), ["shop", "other", "host"])
        clusters.eventually(lambda: not self.reported("refusals"), 20, "no refusal is left", 0.3)
        self.change(access={"rules": [rule("port", ports=[81]), rule("service", "shop/db"), rule("cluster", cluster="c")]})
        self.assertEqual(self.allowed(), [])
        self.change()
        self.assertEqual(self.allowed(), ["shop", "other", "host"])

    @pytest.mark.full
    def test_a_rule_opens_no_other_service_at_the_same_real_address(self):
        host, real, _ = self.b.workloads["shop"]
        with host.call(socket.create_server, ("", 5432)):
            self.b.export("other", "payroll", 5432, [real], demo.SLICE)
            self.change(access={"rules": [rule("web", namespace="shop") | {"to": {"service": "shop/web"}},
                                          rule("scrape", namespace="other") | {"to": {"service": "*"}}]})
            payroll, = clusters.eventually(
                lambda: self.a.resolve("other", f"payroll.other.{clusters.SLICE_ZONE}")[1], 20, "the name", 0.1)
            clusters.eventually(lambda: self.callers["other"].call(connects, payroll, 5432), 20, "the control", 0.1)
            places = [(self.story.address, 8080), (self.story.address, 5432), (payroll, 5432)]
            self.assertEqual([self.callers["shop"].call(connects, *place) for place in places], [True, False, False])
        self.callers["shop"].check(["ping", "-c1", "-W5", self.story.address])

    @pytest.mark.full
    def test_a_service_is_a_caller(self):
        self.change(access={"rules": [rule("job") | {"from": {"cluster": "*", "service": "other/job"}}]})
        self.assertEqual(self.allowed(), [])
        both = [{"address": self.a.workloads[name][1]} for name in ("shop", "other")]
        self.a.services["services"].append({"namespace": "other", "name": "job", "endpoints": both})
        self.a.write_services()
        clusters.eventually(lambda: self.allowed() == ["other"], 20, "the service's own namespace alone", 0.1)

    @pytest.mark.full
    def test_the_exporter_refuses_a_cluster_that_does_not_filter(self):
        self.change(access={"rules": [rule("of-c", cluster="c")]})

        def refused_by_b():
            self.shell(self.a.node, "nft delete table inet starling-access")
            self.assertEqual(self.allowed(), [])
            return ("b", "a", "shop/web") in self.reported("refusals", "from", "to")
        clusters.eventually(refused_by_b, 20, "b refuses", 0.3)
        clusters.eventually(lambda: "starling-access" in self.shell(self.a.node, "nft list tables").stdout, 20, "the filter is back", 0.3)

    @pytest.mark.full
    def test_no_rule_is_open_while_a_thousand_change(self):
        def rules(turn):
            return [rule("stays", namespace="shop")] + [rule(f"r{turn}-{number}", ports=[1 + number]) for number in range(999)]
        self.change(access={"rules": rules(0)})
        done = threading.Event()

        def knock():
            results = set()
            while not done.wait(0.002):
                results.add(tuple(self.allowed()))
            return results
        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = pool.submit(knock)
            try:
                self.change(access={"rules": rules(1)})
            finally:
                done.set()
        self.assertEqual(results.result(), {("shop",)})

    @pytest.mark.full
    def test_ipv6_joins_a_running_slice_under_the_same_rules(self):
        for cluster in (self.a, self.b):
            for number, (name, (host, _, _)) in enumerate(cluster.workloads.items()):
                for place in (cluster.node, host):
                    place.check(["sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=0"])
                cluster.node.ip(f"addr add fd64:{number}::1/64 dev {name}2 nodad")
                host.ip(f"addr add fd64:{number}::2/64 dev eth0 nodad")
                host.ip(f"route add default via fd64:{number}::1")
                cluster.services["workloads"][number]["addresses"].append(f"fd64:{number}::2")
            for service in cluster.services["services"]:
                service["endpoints"].append({"address": "fd64::2"})
            cluster.write_services()
        self.c.node.check(["sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1"])
        self.change(ipv6Cidr="fd11::/64")
        address, = clusters.eventually(lambda: self.a.resolve("shop", demo.NAME, "AAAA")[1], 20, "an AAAA record", 0.1)
        self.assertEqual(self.a.fetch("shop", f"http://[{address}]:8080/", timeout=10)[0], 200)
        self.assertTrue(self.fetch(timeout=10) and self.c.node.call(connects, self.story.address))
        self.change(ipv6Cidr="fd11::/64", access={"rules": [rule("shop", namespace="shop")]})
        self.assertEqual((self.allowed(), self.allowed(address)), (["shop"], ["shop"]))
