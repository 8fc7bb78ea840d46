"""A fleet of an older release is upgraded peer by peer while changes are pushed.

STARLING_OLD_BIN names the folders of older releases' programs, separated by commas; without it the test is left out.
"""

import os
import signal
import unittest
import unittest.mock

import pytest

from benches import kill
from lab import clusters

OLD = [folder for folder in os.environ.get("STARLING_OLD_BIN", "").split(",") if folder]


@pytest.mark.slow
@unittest.skipUnless(OLD, "STARLING_OLD_BIN is not set: there are no older programs to upgrade")
class Upgrade(unittest.TestCase):
    def test_nothing_is_lost_and_both_releases_agree(self):
        for old in OLD:
            with self.subTest(old=old):
                self.upgrade(old)
            self.doCleanups()

    def upgrade(self, old):
        new = str(clusters.binaries())
        lab = clusters.Lab(isolated=False)
        self.addCleanup(lab.close)
        with self.programs(old):
            lab.cli("init", "--name", "upgrade", "--out", lab.directory / "admin")
            seeds = []
            for name in "abc":
                peer = lab.cluster(name)
                peer.start(lab.cli("token", "create", "--cluster", name, *seeds).strip())
                peer.wait_joined()
                seeds += ["--seed", f"{peer.address}:{peer.gossip_port}"]
        peers = list(lab.clusters.values())
        accepted = []
        number = 0
        for upgraded in (None, *peers):
            if upgraded:
                upgraded.kill(signal.SIGTERM)
                with self.programs(new):
                    upgraded.start()
            # While it starts, changes come in at the others; then at all of them.
            for peer in [p for p in peers if p is not upgraded] + peers:
                if peer is upgraded:
                    peer.wait_joined()
                with self.programs(old if number % 2 else new):
                    body = kill.signed(lab, peer, number)
                before = len(accepted)
                kill.push(peer, body, accepted)
                self.assertGreater(len(accepted), before, f"{peer.name} takes no change {number}")
                number += 1
            self.agree(peers)
        for identity in accepted:
            for peer in peers:
                self.assertEqual(peer.api(f"/v1/changesets/{identity}")["state"], "counting")

    def programs(self, folder):
        return unittest.mock.patch.dict(os.environ, STARLING_BIN=folder)

    def agree(self, peers):
        """All see one another, and hold the same."""
        def same():
            seen = [peer.api("/v1/status") for peer in peers]
            alive = all(status["clusters"]["alive"] == len(peers) for status in seen)
            held = {tuple((s["scope"], s["digest"]) for s in status["scopes"]) for status in seen}
            return alive and len(held) == 1
        clusters.eventually(same, 60, "all peers hold the same", 0.1)


if __name__ == "__main__":
    unittest.main()
