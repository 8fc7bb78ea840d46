"""Clusters that lost their peers, and how an admin puts that right."""

import json
import subprocess
import unittest

import pytest

from lab import clusters, demo

pytestmark = pytest.mark.full


class Replace(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab(isolated=False)
        self.addCleanup(self.lab.close)
        self.lab.init("replace")
        self.a = self.peer("a")
        self.b = self.peer("b")
        path = self.lab.directory / "blue.yaml"
        path.write_text(demo.manifest(["a", "b"]))
        self.a.cli("apply", "-f", path, "--yes", "--wait")

    def peer(self, name, directory=None):
        peer = self.lab.cluster(directory or name)
        peer.name = name
        peer.api_port = self.lab.port()
        peer.settings = {"api": {"listen": f"127.0.0.1:{peer.api_port}"}}
        first = self.lab.clusters["a"]
        seeds = ["--seed", f"{first.address}:{first.gossip_port}"] if peer is not first else []
        make = first.cli if seeds else self.lab.cli
        peer.start(make("token", "create", "--cluster", name, *seeds).strip())
        peer.wait_joined()
        return peer

    def test_one_command_replaces_a_lost_peer(self):
        self.b.kill()
        lost = self.member("b")["key"]
        token = self.lab.directory / "b.token"
        clusters.eventually(lambda: self.member("b")["state"] == "dead", 60, "b is missed")
        self.a.cli("replace", "b", "--out", token)
        new = self.lab.cluster("b-2")
        new.name = "b"
        new.start()
        clusters.eventually(lambda: new.socket.exists(), 20, "the new peer runs")
        new.cli("join", f"@{token}")
        clusters.eventually(
            lambda: self.member("b")["state"] == "alive" and self.member("b")["key"] != lost, 20,
            "the new peer is there, and the old one is gone")
        address = f"{new.address}:{new.gossip_port}"
        record = clusters.eventually(
            lambda: (found := json.dumps(self.a.api("/v1/registers?prefix=cluster/b/info")))
            and address in found and found, 20, "its cluster's record has it")
        self.assertNotIn(f"{self.b.address}:{self.b.gossip_port}", record)
        self.assertEqual(self.a.api("/v1/conflicts"), [])
        members = self.a.api("/v1/slices")[0]["spec"]["members"]
        self.assertEqual([member["cluster"] for member in members], ["a", "b"])

    def member(self, cluster):
        member, = [m for m in self.a.api("/v1/members") if m["cluster"] == cluster]
        return member

    def test_a_peer_that_answers_is_replaced_only_on_purpose(self):
        clusters.eventually(lambda: self.member("b")["state"] == "alive", 20, "a knows b")
        refused = self.a.cli("replace", "b", check=False)
        self.assertEqual(refused.returncode, 2, refused)
        own = self.b.cli("replace", "b", "--yes", check=False)
        self.assertIn("another cluster", own.stderr)
        self.assertEqual(self.b.api("/v1/status")["phase"], "joined")
        self.a.cli("replace", "b", "--yes")
        clusters.eventually(lambda: self.b.api("/v1/status")["phase"] == "removed", 20, "b ends")

    def test_a_data_directory_serves_one_process(self):
        second = subprocess.run(
            [clusters.binaries() / "starlingd", "--config", self.b.directory / "starlingd.yaml"],
            capture_output=True, text=True, timeout=60)
        self.assertEqual(second.returncode, 69, second)
        self.assertIn("another daemon uses this data directory", second.stderr)
        self.assertEqual(self.b.api("/v1/status")["phase"], "joined")

    def test_each_of_several_peers_can_be_reached_over_the_network(self):
        peers = [self.a, self.b, self.peer("b", "b-2"), self.peer("b", "b-3")]

        def recorded():
            found = json.dumps(self.a.api("/v1/registers?prefix=cluster/b/info"))
            return all(f"{peer.address}:{peer.gossip_port}" in found for peer in peers[1:])
        clusters.eventually(recorded, 30, "the cluster's record has all of its peers")
        self.a.cli("context", "pin")
        for peer in peers:
            status = self.lab.cli(
                "status", "--peer", f"https://127.0.0.1:{peer.api_port}", "-o", "json")
            self.assertEqual(json.loads(status)["key"], peer.api("/v1/status")["key"])


if __name__ == "__main__":
    unittest.main()
