"""Wall clocks that are wrong: of a peer, until NTP sets it, and of an admin."""

import re
import time
import unittest

import pytest

from lab import clock, clusters, demo

DAY, YEAR = 86_400, 365 * 86_400


@pytest.mark.full
class PeersClock(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab()
        self.addCleanup(self.lab.close)
        self.clock = self.lab.clocks["b"] = clock.Clock(self.lab, "b")
        self.story = demo.Demo(self.lab, lambda text: None)

    def works(self):
        """All of b works as if its clock had never been wrong: gossip, tunnels, and what it publishes."""
        a, b, _ = peers = self.lab.clusters.values()
        clusters.eventually(
            lambda: all(peer.api("/v1/status")["clusters"]["alive"] == 3 for peer in peers), 60,
            "every cluster knows all of them")
        path = self.lab.directory / "blue.yaml"
        path.write_text(demo.manifest(self.story.names))
        b.cli("apply", "-f", path, "--yes", "--wait")
        address, = clusters.eventually(lambda: a.resolve("shop", demo.NAME)[1], 10, "the name")
        self.assertEqual(clusters.eventually(
            lambda: a.fetch("shop", f"http://{address}:8080/", timeout=1), 20, "traffic")[0], 200)
        b.unexport("shop", "web")
        clusters.eventually(lambda: not a.resolve("shop", demo.NAME)[1], 10, "it is withdrawn")
        # Peers compare their clocks once a minute, and one datagram can be lost.
        clusters.eventually(
            lambda: not b.api("/v1/status")["warnings"], 150, "b has nothing to warn of", 0.2)
        self.assertEqual(a.api("/v1/conflicts"), [])

    @pytest.mark.slow
    def test_a_day_ahead_at_the_first_start(self):
        self.clock.set(DAY)
        self.story.join_all()
        self.clock.set(0)
        self.works()

    def test_set_while_the_peer_runs(self):
        self.story.form_cluster_set()
        b = self.lab.clusters["b"]
        for ahead in (DAY, -YEAR):
            with self.subTest(ahead=ahead):
                b.kill()
                self.clock.set(ahead)
                b.start()
                b.wait_joined()
                b.export("shop", "early", 8080, [b.workloads["shop"][1]], demo.SLICE)
                self.clock.set(0)
                self.works()
                b.unexport("shop", "early")
                b.export("shop", "web", 8080, [b.workloads["shop"][1]], demo.SLICE)


class AdminsClock(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab(isolated=False)
        self.addCleanup(self.lab.close)
        self.lab.init("clocks")
        self.a = self.lab.cluster("a")
        self.a.start(self.lab.cli("token", "create", "--cluster", "a").strip())
        self.a.wait_joined()
        self.manifest = self.lab.directory / "blue.yaml"
        self.manifest.write_text(demo.manifest(["a"]))

    def test_ahead_is_refused_at_once_with_both_clocks(self):
        fast = clock.Clock(self.lab, "admin", ahead=30)
        refused = self.a.cli("apply", "-f", self.manifest, "--yes", check=False, clock=fast)
        self.assertEqual(refused.returncode, 1, refused)
        times = [
            time.mktime(time.strptime(text, "%Y-%m-%dT%H:%M:%SZ"))
            for text in re.findall(r"\d{4}-\d\d-\d\dT[\d:]+Z", refused.stderr)]
        self.assertEqual(len(times), 2, refused.stderr)
        self.assertGreater(times[0] - times[1], 20)
        # Nothing of it comes into force later.
        self.a.kill()
        self.a.start()
        self.a.wait_joined()
        self.assertEqual(self.a.api("/v1/slices"), [])

    def test_behind_changes_nothing(self):
        slow = clock.Clock(self.lab, "admin", ahead=-DAY)
        self.a.cli("apply", "-f", self.manifest, "--yes")
        self.manifest.write_text(demo.manifest(["a"], ttl="4s"))
        self.a.cli("apply", "-f", self.manifest, "--yes", clock=slow)
        self.assertEqual(self.a.api("/v1/slices")[0]["spec"]["dns"]["ttl"], "4s")
        # A token lives as long as it says, by the clock of the peer that admits with it.
        seed = ["--seed", f"{self.a.address}:{self.a.gossip_port}"]
        b = self.lab.cluster("b")
        b.start(self.a.cli("token", "create", "--cluster", "b", *seed, clock=slow).strip())
        b.wait_joined()


if __name__ == "__main__":
    unittest.main()
