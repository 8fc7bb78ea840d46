"""A plan that ends traffic names the services in use, and `starling rollback` brings them back."""

import json
import shutil
import subprocess

import pytest

from lab import clusters, demo, fleet

pytestmark = pytest.mark.full

WITHOUT_MEMBERS = demo.manifest([]).replace("  members:\n", "")
WARNING = "shop/web: exported by b (1 ready, ends); for clients in a, b, c"
WAY_BACK = "the way back: starling rollback blue"


class WayBack(fleet.FleetCase):
    def blocks(self):
        return {member["cluster"]: member["block"] for member in self.a.api("/v1/slices/blue")["members"]}

    def reaches_web(self):
        _, addresses = self.a.resolve("shop", demo.NAME)
        return addresses and self.a.fetch("shop", f"http://{addresses[0]}:8080/", timeout=1)[0] == 200

    def colleague(self, cluster, *arguments):
        """Runs `starling` with another key, in a context that has nothing but that key and the genesis."""
        home = self.lab.directory / "colleague"
        home.mkdir()
        key = json.loads(self.lab.cli("key", "new", "--out", home / "key", "--no-passphrase", "-o", "json"))
        self.a.cli("grant", key["key"], "--capability", "slice:blue")
        clusters.eventually(lambda: key["key"] in json.dumps(cluster.api("/v1/grants")), 20, "the grant")
        genesis = shutil.copy(self.lab.directory / "admin" / "genesis", home)
        return subprocess.run(
            [clusters.binaries() / "starling", *arguments, "--key", home / "key", "--peer", f"unix://{cluster.socket}"],
            env={"STARLING_CONFIG": str(home / "config.yaml"), "STARLING_GENESIS": genesis},
            capture_output=True, text=True)

    def test_a_mistake_is_announced_and_taken_back(self):
        self.form()
        blocks = self.blocks()
        refused = self.a.cli("rollback", "blue", "--yes", check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("no previous version", refused.stderr)
        for wrong in (["blu"], ["cluster/a"], ["cluster", "a"]):
            self.assertEqual(self.a.cli("rollback", *wrong, check=False).returncode, 2)
        self.assertNotIn("rollback", self.a.cli("plan", "-f", "-", stdin=demo.manifest("abc", ttl="1s")))

        plan = self.a.cli("plan", "-f", "-", stdin=WITHOUT_MEMBERS)
        self.assertIn(WARNING, plan)
        self.assertIn(WAY_BACK, plan)
        diff = self.a.cli("diff", "-f", "-", stdin=WITHOUT_MEMBERS, check=False)
        self.assertEqual((diff.returncode, WARNING in diff.stderr, WARNING in diff.stdout), (6, True, False))
        unconfirmed = self.a.cli("slice", "leave", "blue", "b", check=False)
        self.assertEqual((unconfirmed.returncode, WARNING in unconfirmed.stdout), (2, True))
        removal = self.a.cli("delete", "cluster", "b", "--force", check=False).stdout
        self.assertEqual((WARNING in removal, WAY_BACK in removal), (True, False))
        self.assertIn("shop/web in b", self.a.cli("delete", "slice/blue", "--yes", check=False).stderr)

        def carried():
            report = json.loads(self.a.cli("plan", "-f", "-", "-o", "json", stdin=WITHOUT_MEMBERS))
            return self.fetch() and report["trafficLoss"][0]["services"][0].get("bytes")
        clusters.eventually(carried, 30, "the plan has the service's bytes", 0.5)

        self.assertIn(WARNING, self.a.cli("apply", "-f", "-", "--yes", "--wait", stdin=WITHOUT_MEMBERS))
        clusters.eventually(lambda: not self.a.resolve("shop", demo.NAME)[1], 20, "the name is gone", 0.1)
        self.restart(self.c)
        self.assertIn("cluster: b", self.c.cli("rollback", "slice", "blue", "--print"))
        done = self.colleague(self.c, "rollback", "blue", "--wait", "--wait-timeout", "60s")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.blocks(), blocks)
        clusters.eventually(self.reaches_web, 30, "traffic after the rollback", 0.1)

        # A second rollback repeats the mistake, so it warns and needs a confirmation.
        again = self.a.cli("rollback", "blue", check=False)
        self.assertEqual((again.returncode, WARNING in again.stdout), (2, True))

        deleted = json.loads(self.b.cli("delete", "slice", "blue", "--force", "--yes", "--wait", "-o", "json"))
        self.assertEqual([service["name"] for service in deleted["plan"]["trafficLoss"][0]["services"]], ["shop/web"])
        self.a.cli("rollback", "slice/blue", "--yes", "--wait", "--wait-timeout", "60s")
        self.assertEqual(self.blocks(), blocks)
        clusters.eventually(self.reaches_web, 30, "traffic in the restored slice", 0.1)

        self.a.cli("slice", "leave", "blue", "c", "--yes", "--wait")
        plan = self.c.cli("plan", "-f", "-", stdin=WITHOUT_MEMBERS)
        self.assertIn("ask the peer of a member: a, b", plan)
        self.assertIn(WAY_BACK, plan)
