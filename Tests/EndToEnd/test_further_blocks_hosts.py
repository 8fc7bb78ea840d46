"""A host runs out of slice addresses, says so, and gets a further block while its connections go on."""

import contextlib
import ipaddress
import json
import socket

import pytest

from lab import callers, clusters
from lab.fleet import FleetCase

pytestmark = pytest.mark.full

# A block has room for ten addresses.
SPEC = {"cidr": "10.12.0.0/24", "maxClusters": 16, "ipv6Cidr": "fd12::/64",
        "members": [{"cluster": name, "namespaces": ["tiny"]} for name in "abc"],
        "access": {"rules": [{"name": name, "from": {"cluster": name}, "to": {"service": "tiny/*"}} for name in "ab"]}}
MANIFEST = json.dumps(
    {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "tiny"}, "spec": SPEC})


class FurtherBlocks(FleetCase):
    def setUp(self):
        super().setUp()
        self.form()
        self.guests = {cluster.name: cluster.workload("tiny") for cluster in (self.a, self.b, self.c)}
        # Its name server listens for the workloads that it has at its start.
        self.restart(self.a)
        self.a.cli("apply", "-f", "-", "--yes", "--wait", stdin=MANIFEST)

    def export(self, cluster, names):
        for name in names:
            cluster.export("tiny", name, 80, [self.guests[cluster.name][1]], "tiny")

    def address(self, name):
        return clusters.eventually(
            lambda: self.a.resolve("tiny", f"{name}.tiny.{clusters.SLICE_ZONE}")[1], 30, name, 0.05)[0]

    def caller(self, client, server, address):
        return callers.caller(self.guests[client][0], self.guests[server][0], address)

    def findings(self):
        found = json.loads(self.b.cli("doctor", "-o", "json", check=False).stdout)["findings"]
        for each in found:
            if each["code"] in ("ExportRefused", "NoReadyEndpoints"):
                self.assertIn("a further block", each["advice"])
        return [(each["code"], each["command"]) for each in found if each["object"] == "slice/tiny/addresses"]

    def wait_for_use(self, needed, limit):
        labels = '(?=.*quota="addresses")(?=.*holder="slice/tiny").*'
        clusters.eventually(
            lambda: [self.b.metric(f"starling_quota_{kind}", labels) for kind in ("used", "limit")] == [needed, limit],
            60, f"the gauges show {needed} of {limit}", 0.2)

    def test_a_full_block_is_reported_and_a_further_one_carries_traffic(self):
        a, b = self.a, self.b
        names = [f"web-{number}" for number in range(12)]
        self.export(b, names[:8])
        self.wait_for_use(9, 10)
        self.assertEqual(self.findings(), [("QuotaNearlyFull", "starling slice grow tiny b")])
        before = {name: self.address(name) for name in names[:8]}
        self.assertIn("b needs about 9 of its 10 addresses", a.cli("plan", "-f", "-", stdin=MANIFEST))
        self.export(b, names[8:])
        self.wait_for_use(13, 10)
        self.assertEqual(self.findings(), [("QuotaFull", "starling slice grow tiny b")])

        with contextlib.ExitStack() as stack:
            listener = stack.enter_context(callers.bound(self.guests["b"][0], "0.0.0.0", socket.SOCK_STREAM, 80))
            listener.listen()
            client = stack.enter_context(callers.bound(self.guests["a"][0], "0.0.0.0", socket.SOCK_STREAM))
            client.settimeout(10)
            client.connect((before["web-0"], 80))
            server = stack.enter_context(listener.accept()[0])
            a.cli("slice", "grow", "tiny", "b", "--yes", "--wait")
            client.sendall(b"still")
            self.assertEqual(server.recv(5), b"still")
        self.wait_for_use(13, 20)
        self.assertEqual(self.findings(), [])
        after = {name: self.address(name) for name in names}
        self.assertEqual({name: after[name] for name in before}, before)
        member = next(each for each in a.api("/v1/slices/tiny")["members"] if each["cluster"] == "b")
        further = ipaddress.ip_network(*member["furtherBlockCIDRs"])
        self.assertEqual(sum(ipaddress.ip_address(address) in further for address in after.values()), 3)
        for address in after.values():
            self.caller("a", "b", address)
            self.caller("b", "b", address)
            with self.assertRaises(ConnectionRefusedError):
                self.caller("c", "b", address)

        # A member calls from its address in the further block, which the rule for its cluster has to admit.
        b.services["services"].append({
            "namespace": "tiny", "name": "db", "export": {"slice": "tiny", "headless": True},
            "endpoints": [{"address": self.guests["b"][1], "hostname": "db-0"}]})
        b.write_services()
        self.export(a, ["home"])
        source = self.address("db-0.b.db")
        self.assertIn(ipaddress.ip_address(source), further)
        callers.expect_caller(self.guests["b"][0], self.guests["a"][0], self.address("home"), source)

        # Neither the manifest that lacks the field nor a restart takes the block away.
        a.cli("diff", "-f", "-", stdin=MANIFEST)
        self.restart(b)
        for address in after.values():
            clusters.eventually(lambda address=address: self.caller("a", "b", address), 30, address, 0.1)
        self.assertTrue(self.fetch())

        undone = a.cli("plan", "-f", "-", stdin=a.cli("rollback", "tiny", "--print"))
        self.assertIn("b gives up block", undone)
