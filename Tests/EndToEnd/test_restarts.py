"""A restart deletes nothing until a synced peer has confirmed the state."""

import shutil
import signal
import sys
import time
import unittest

import pytest

from lab import clusters, demo

pytestmark = pytest.mark.full


class Restarts(unittest.TestCase):
    def setUp(self):
        self.lab = self.enterContext(clusters.Lab(gateway_processes=dict.fromkeys("abc", 1)))
        demo.Demo(self.lab, lambda text: None).form_cluster_set()
        self.a, self.b, self.c = (self.lab.clusters[name] for name in "abc")

    def apply(self, text, *options):
        path = self.lab.directory / "blue.yaml"
        path.write_text(text)
        self.a.cli("apply", "-f", path, "--yes", *options)

    def freeze(self, cluster):
        cluster.process.send_signal(signal.SIGSTOP)
        self.addCleanup(cluster.process.send_signal, signal.SIGCONT)

    def answers(self, address):
        try:
            return self.a.fetch("shop", f"http://{address}:8080/", timeout=3)[0] == 200
        except OSError:
            return False

    def test_a_peer_that_was_away_does_not_confirm_an_old_volume(self):
        a, b, c = self.a, self.b, self.c
        data, old = a.directory / "data", a.directory / "old"
        c.kill(signal.SIGTERM)
        a.kill(signal.SIGTERM)
        shutil.copytree(data, old, ignore=shutil.ignore_patterns("*.sock"))
        a.start()
        a.wait_joined()
        self.apply(demo.manifest("ab"), "--wait")
        address = a.resolve("shop", demo.NAME)[1][0]
        self.freeze(b)
        a.kill()
        shutil.rmtree(data)
        shutil.copytree(old, data)
        log = a.directory / "starlingd.log"
        before = log.read_text().count("synced with other peers")
        a.start()
        c.start()
        clusters.eventually(lambda: log.read_text().count("synced with other peers") > before, 60, "a and c agree", 0.1)
        for _ in range(20):
            self.assertTrue(self.answers(address))
            time.sleep(0.1)
        self.assertEqual(a.resolve("shop", demo.NAME)[0], "SERVFAIL")
        self.assertIn("no synced peer", a.cli("explain", demo.NAME, check=False).stdout)
        b.process.send_signal(signal.SIGCONT)
        clusters.eventually(
            lambda: a.resolve("shop", "none.shop.svc.slice.local")[0] == "NXDOMAIN", 60, "b confirms the state", 0.1)
        self.assertTrue(self.answers(address))

    def test_an_admin_ends_enforcement_at_a_peer_that_is_alone(self):
        self.apply(demo.manifest("abc"), "--wait")
        self.apply(demo.manifest("abc") + "  access: {mode: Enforce, rules: []}\n", "--wait")
        self.freeze(self.b)
        self.freeze(self.c)
        self.a.kill()
        self.a.start()
        self.a.wait_joined()
        clusters.eventually(lambda: self.a.api("/v1/tunnels"), 30, "the first pass", 0.1)
        self.assertIn("starling-access", self.a.node.check(["nft", "list", "tables"]))
        self.apply(demo.manifest("abc"))
        # The frozen exporter still refuses the connection, so the test reads this host's rules.
        clusters.eventually(
            lambda: "starling-access" not in self.a.node.check(["nft", "list", "tables"]), 30, "the filter is gone", 0.1)


if __name__ == "__main__":
    sys.exit(unittest.main())
