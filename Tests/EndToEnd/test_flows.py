"""Connections from hosts are counted by outcome, and `starling flows` and the flow log name them. Real packets."""

import collections
import contextlib
import json
import os
import select
import shutil
import socket
import subprocess

import pytest

from lab import clusters, demo, fleet, wire
from test_access import connects, rule


def summed(flows, *fields):
    out = collections.Counter()
    for flow in flows:
        if "dropped" not in flow:
            out[tuple(flow.get(field) for field in fields)] += flow["connections"]
    return dict(out)


class Flows(fleet.FleetCase):
    def counted(self, outcome, service="web"):
        labels = f'slice="blue",namespace="shop",service="{service}",from="a",to="b",outcome="{outcome}"'
        return self.a.metric("starling_connections_total", labels)

    def flows(self, *options):
        return list(map(json.loads, self.c.cli("flows", "--once", "-o", "json", *options).splitlines()))

    def logged(self):
        lines = (self.a.directory / "starlingd.log").read_text().splitlines()
        return [json.loads(line) for line in lines if line.startswith("{")]

    def test_each_outcome_is_counted_once_and_named(self):
        self.form()
        self.change(access={"rules": [rule("shop", namespace="shop") | {"to": {"service": "*"}}]})
        self.restart(self.a, flows={"logLinesPerSecond": 100})
        server, target, _ = self.b.workloads["shop"]
        self.b.export("shop", "echo", 53, [target], demo.SLICE, "UDP")
        echo, = clusters.eventually(lambda: self.a.resolve("shop", "echo.shop.svc.slice.local")[1], 30, "the name")
        clusters.eventually(self.fetch, 30, "a request")
        clusters.eventually(lambda: self.counted("answered") == 1, 30, "its count")
        before = {outcome: self.counted(outcome) for outcome in ("refused", "unanswered")}
        client, other, address = self.a.workloads["shop"][0], self.a.workloads["other"][0], self.story.address
        earlier = len(self.logged())
        # A peer's probes are not counted.
        self.a.cli("verify")

        self.assertEqual([client.call(connects, address) for _ in range(20)], [True] * 20)
        self.assertEqual([client.call(connects, address, 81) for _ in range(3)], [False] * 3)
        self.assertFalse(other.call(connects, address))
        with wire.Echo(server, 53), wire.open_socket(client, echo, socket.SOCK_DGRAM) as link:
            link.settimeout(10)
            for _ in range(3):
                link.sendto(b"x", (echo, 53))
                link.recv(9)
        self.block(self.b, "tcp dport 8080 drop", "forward")
        # The kernel repeats its SYN within this time.
        self.assertRaises(TimeoutError, self.fetch, 2.5)

        expected = {
            ("shop", "shop/web", "shop", "answered", None): 20, ("shop", "shop/web", "shop", "refused", None): 3,
            ("other", "shop/web", None, "refused", "accessRules"): 1, ("shop", "shop/echo", "shop", "sent", None): 1,
            ("shop", "shop/web", "shop", "unanswered", None): 1}
        fields = ("namespace", "service", "rule", "outcome", "stoppedBy")
        clusters.eventually(lambda: self.counted("unanswered") > before["unanswered"], 30, "the last outcome")
        clusters.eventually(lambda: summed(self.logged()[earlier:], *fields) == expected, 10, "the log")
        self.assertEqual(self.flows("--cluster", "a"), sorted(self.logged(), key=lambda flow: flow["time"]))
        self.assertEqual((self.counted("answered"), self.counted("refused") - before["refused"]), (21, 4))
        labels = 'slice="blue",namespace="shop",service="web",from="a",to="b"'
        self.assertEqual(self.a.metric("starling_connections_denied_total", labels), 1)
        self.assertEqual(summed(self.flows("--failed", "-n", "other"), "source"), {("10.100.1.2",): 1})
        self.assertRegex(self.c.cli("flows", "--once"),
                         r"a +other/10.100.1.2 +- +shop/web:8080 +b +- +1 +refused: no rule allows it")

    @pytest.mark.full
    def test_a_follower_gets_each_connection_once_and_the_log_says_what_it_drops(self):
        self.form()
        self.restart(self.a, flows={"logLinesPerSecond": 1})
        clusters.eventually(self.fetch, 30, "a request")
        follower = subprocess.Popen(
            [clusters.binaries() / "starling", "flows", "-o", "json", "--failed", "--peer", f"unix://{self.c.socket}"],
            env=self.lab.environment, stdout=subprocess.PIPE, bufsize=0)
        self.lab.processes.append(follower)
        self.addCleanup(follower.stdout.close)
        seen = []

        def refused(flows):
            return sum(flow["connections"] for flow in flows if flow.get("destination", "").endswith(ports))

        def follows(count):
            while select.select([follower.stdout], [], [], 0)[0]:
                seen.append(json.loads(follower.stdout.readline()))
            return refused(seen) == count
        ports = tuple(f":{port}" for port in range(100, 400))
        client = self.a.workloads["shop"][0]
        for count, part in ((1, ports[:1]), (300, ports[1:])):
            client.call(lambda part=part: [connects(self.story.address, int(port[1:])) for port in part])
            clusters.eventually(lambda count=count: follows(count), 30, f"{count} refusals")
        dropped = clusters.eventually(
            lambda: sum(line.get("dropped", 0) for line in self.logged()), 10, "a line that says so")
        self.assertEqual(refused(self.logged()) + dropped, 300)
        self.assertLess(len(self.logged()), 60)

    @pytest.mark.full
    def test_a_peer_counts_from_its_first_connection_after_a_crash(self):
        """Traffic flows by the packet rules of the crashed peer while `nft` has not loaded the new ones."""
        self.form()
        gate, nft = self.lab.directory / "gate", self.lab.directory / "nft"
        nft.write_text(
            f'#!/bin/sh\n[ "$1" = -f ] || exec {shutil.which("nft")} "$@"\nscript=$(cat)\n'
            f'case $script in *"table inet starling {{"*) while [ -e {gate} ]; do sleep 0.1; done ;; esac\n'
            f'printf "%s\\n" "$script" | {shutil.which("nft")} "$@"\n')
        nft.chmod(0o755)
        gate.touch()
        self.addCleanup(gate.unlink, missing_ok=True)
        self.lab.wrapper = [*self.lab.wrapper, "env", f"PATH={self.lab.directory}:{os.environ['PATH']}"]
        self.restart(self.a)
        clusters.eventually(self.fetch, 30, "a request")
        self.assertFalse(self.a.workloads["shop"][0].call(connects, self.story.address, 81))
        gate.unlink()
        clusters.eventually(
            lambda: summed(self.flows("--failed"), "destination").get((f"{self.story.address}:81",)) == 1, 30,
            "the refusal")

    def test_only_a_member_reads_the_flows_of_a_slice(self):
        self.form()
        self.a.cli("apply", "-f", "-", "--yes", "--wait", stdin=demo.manifest("ab"))
        refused = self.c.cli("flows", "--slice", "blue", "--once", check=False)
        self.assertIn("c may not read the flows of slice blue", refused.stderr)
        self.assertEqual(refused.stdout, "")
        self.assertIn("shop/web:8080", clusters.eventually(
            lambda: (text := self.b.cli("flows", "--once")).startswith("TIME") and text, 30, "a member's list"))

    @pytest.mark.full
    def test_traffic_flows_while_another_program_has_the_log_group(self):
        self.form()
        self.a.kill()
        with contextlib.closing(self.a.node.call(socket.socket, socket.AF_NETLINK, socket.SOCK_RAW, 12)) as rival:
            # NFULNL_CFG_CMD_BIND for the group 0x5354.
            rival.send(bytes.fromhex("1c000000 0104 0500 01000000 00000000 0000 5354 0500 0100 01000000"))
            self.a.start()
            clusters.eventually(self.fetch, 30, "a request")
            clusters.eventually(
                lambda: "ConnectionsNotCounted in a" in self.c.cli("doctor", check=False).stdout, 30, "it says so")
        clusters.eventually(lambda: self.fetch() and self.counted("answered"), 30, "counts once the group is free")


class Endings(fleet.FleetCase):
    def test_a_removed_rule_ends_its_connections_only_on_request(self):
        self.form()
        server, target, _ = self.b.workloads["shop"]
        self.b.export("shop", "db", 5432, [target], demo.SLICE)
        address, = clusters.eventually(lambda: self.a.resolve("shop", "db.shop.svc.slice.local")[1], 30, "the name")
        shop, other = (rule(name, "shop/db", [5432], namespace=name) for name in ("shop", "other"))
        self.change(access={"rules": [shop, other]})
        listener = server.call(socket.create_server, ("", 5432))
        self.addCleanup(listener.close)

        def connect(namespace):
            ends = [self.a.workloads[namespace][0].call(socket.create_connection, (address, 5432), 10),
                    listener.accept()[0]]
            for end in ends:
                end.settimeout(10)
                self.addCleanup(end.close)
            return ends

        def carries(sender, receiver):
            return sender.send(b"x") and receiver.recv(1) == b"x"

        def assert_reset(end):
            end.send(b"x")
            self.assertRaises(ConnectionResetError, end.recv, 1)
        kept, asking, listening = connect("shop"), connect("other"), connect("other")
        self.change(access={"rules": [shop]})
        self.assertTrue(carries(*asking) and carries(*listening[::-1]))

        # The exporter still allows the cluster, so only the caller's host can end these.
        self.change(access={"endConnections": True, "rules": [shop]})
        assert_reset(asking[0])
        assert_reset(listening[1])
        self.assertEqual(select.select([asking[1], listening[0]], [], [], 0.2)[0], [], "no data has passed")
        self.assertTrue(carries(*kept) and carries(*kept[::-1]))

        shop["name"] = "renamed"
        self.change(access={"endConnections": True, "rules": [shop]})
        self.assertTrue(carries(*kept))
        # An endpoint that has left its service keeps its connections through a restart and a new rule.
        self.b.unexport("shop", "db")
        clusters.eventually(lambda: not self.a.resolve("shop", "db.shop.svc.slice.local")[1], 30, "the name ends")
        self.restart(self.b)
        self.change(access={"endConnections": True, "rules": [shop, other]})
        self.assertTrue(carries(*kept))
        self.change(access={"endConnections": True})
        for end in kept:
            assert_reset(end)
