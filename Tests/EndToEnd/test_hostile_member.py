"""A member signs with its own key what costs others most. It may harm itself only."""

import random
import time
import unittest

import pytest

from lab import clusters
from lab.member_key import MemberKey, block, floor, write

# 6 bytes a node, which take 90 in memory.
BLOATED = block(5, bytes.fromhex("0a042a020a00") * 9_000)


class HostileMember(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab(isolated=False)
        self.addCleanup(self.lab.close)
        self.lab.init("test")
        seeds = []
        for name in ("one", "two", "evil"):
            peer = self.lab.cluster(name)
            peer.start(self.lab.cli("token", "create", "--cluster", name, *seeds).strip())
            peer.wait_joined()
            seeds += ["--seed", f"{peer.address}:{peer.gossip_port}"]
        self.one, self.two, self.evil = self.lab.clusters.values()
        clusters.eventually(
            lambda: all(
                peer.api("/v1/status")["clusters"]["alive"] == 3
                for peer in self.lab.clusters.values()), 30, "all know one another")
        self.key = MemberKey.stolen(self.evil)

    def push(self, changesets):
        """The outcomes at the first peer."""
        answer = self.one.api(
            "/v1/changesets", b"".join(block(1, changeset) for changeset in changesets))
        return answer["results"]

    def steps(self, peer):
        """Read twice: the first look asks for the second one's figures."""
        peer.metric("starling_state_steps")
        time.sleep(0.2)
        return peer.metric("starling_state_steps")

    @pytest.mark.full
    def test_floors_and_siblings_cost_what_they_weigh(self):
        before = self.steps(self.one)
        sent, rng = 0, random.Random(3)
        for number in range(30):
            floors = [
                floor(rng.randbytes(32), 1 + number, keep=rng.randbytes(32)) for _ in range(200)]
            floors.append(floor(self.key.grant, 1 + number, keep=rng.randbytes(32)))
            writes = [write("cluster/evil/x"), write(f"cluster/evil/y{number}")]
            made = self.key.changeset(writes=writes, floors=floors)
            sent += len(made)
            self.push([made])
        spent = self.steps(self.one) - before
        self.assertGreater(spent, 0)
        self.assertLess(spent, 64 * sent + 20_000)
        # Every other peer goes on.
        slice_ = self.lab.directory / "blue.yaml"
        slice_.write_text(
            "apiVersion: starling.dev/v1alpha1\nkind: Slice\nmetadata: {name: blue}\n"
            "spec:\n  cidr: 10.11.0.0/16\n  members:\n"
            "    - {cluster: one, namespaces: [shop]}\n    - {cluster: two, namespaces: [shop]}\n")
        self.two.cli("apply", "-f", slice_, "--yes", "--wait")

    @pytest.mark.full
    def test_small_nodes_count_as_the_memory_that_they_take(self):
        outcomes = []
        for number in range(0, 200, 20):
            results = self.push([
                self.key.changeset(writes=[write(f"cluster/evil/x{number + i}", BLOATED)])
                for i in range(20)])
            outcomes += [result["outcome"] for result in results]
        self.assertIn("accepted", outcomes)
        self.assertEqual(outcomes[-1], "refused", results)
        self.assertIn("memory", results[-1]["reason"])
        for peer in (self.one, self.two):
            self.assertLess(peer.metric("process_resident_memory_bytes"), 450 << 20)

    def test_a_revoked_key_stores_nothing(self):
        self.one.cli("revoke", self.key.public.hex(), "--keep", "none", "--yes")
        self.evil.kill()
        self.steps(self.one)
        before = self.one.metric("starling_state_changesets")
        results = self.push([
            self.key.changeset(writes=[write(f"cluster/evil/z{number}")]) for number in range(50)])
        self.assertEqual({result["outcome"] for result in results}, {"refused"}, results)
        self.steps(self.one)
        self.assertEqual(self.one.metric("starling_state_changesets"), before)

    def test_a_change_from_the_future_is_refused_at_once(self):
        ahead = int(time.time() * 1000) + 30_000
        late = self.key.changeset(writes=[write("cluster/evil/x")], milliseconds=ahead)
        result, = self.push([late])
        self.assertEqual(result["outcome"], "refused", result)
        self.assertRegex(result["reason"], r"(\d{4}-\d\d-\d\dT.*){2}")
        self.assertIn("clock", result["fix"])


if __name__ == "__main__":
    unittest.main()
