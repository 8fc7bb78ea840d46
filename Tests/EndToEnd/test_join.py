"""How clusters join: the first by its key, the others by a token with a sponsor, and who is kept out."""

import json
import unittest

from lab import clusters


def seed(cluster):
    return ["--seed", f"{cluster.address}:{cluster.gossip_port}"]


def alive(cluster, count):
    return cluster.api("/v1/status")["clusters"]["alive"] == count


class Join(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab(isolated=False)
        self.addCleanup(self.lab.close)
        self.lab.init("join")

    def peer(self, name, *seeds, directory=None):
        """A peer that joins with a token of its own."""
        peer = self.lab.cluster(directory or name)
        peer.name = name
        peer.start(self.lab.cli("token", "create", "--cluster", name, *seeds).strip())
        peer.wait_joined()
        return peer

    def status(self, peer, phase):
        def reached():
            status = peer.api("/v1/status")
            return status["phase"] == phase and status
        return clusters.eventually(
            reached, 20, f"{peer.name} is {phase}; its log: {peer.directory}/starlingd.log")

    def fingerprint(self, peer):
        digits = peer.api("/v1/status")["node"][:32]
        return "-".join(digits[at:at + 4] for at in range(0, 32, 4))

    def test_one_admission_lets_in_both_peers_of_the_first_cluster(self):
        first, second = self.lab.cluster("one"), self.lab.cluster("sibling")
        second.name = "one"
        tokens = self.lab.cli("token", "create", "--cluster", "one", "--peers", 2, *seed(first)).splitlines()
        for peer, token in zip((first, second), tokens, strict=True):
            peer.start(token)
        key = self.status(first, "waiting")["key"]
        first.cli("push", "-", stdin=self.lab.cli("admit", "one", key, "--out", "-"))
        for peer in (first, second):
            self.status(peer, "joined")

        made = first.cli("token", "create", "--cluster", "two", "--peers", 2, "-o", "json", check=False)
        self.assertNotIn("warning", made.stderr)
        report = json.loads(made.stdout)
        self.assertEqual((report["token"], len(set(report["tokens"]))), (report["tokens"][0], 2))
        self.assertEqual({one["grant"] for one in first.api("/v1/status")["openTokens"]}, set(report["grants"]))

    def test_a_peer_that_cannot_start_says_why_each_time(self):
        first = self.peer("one")
        token = self.lab.cli("token", "create", "--cluster", "two", *seed(first)).strip()
        second = self.lab.cluster("two")
        configuration = second.configuration()
        # No address of this machine (RFC 5737).
        configuration.update(
            platform="standalone", standalone={"dns": {"listen": ["192.0.2.77:53"]}})
        second.configuration = lambda: configuration
        second.start()
        self.status(second, "unjoined")
        for _ in range(2):
            answer = second.cli("join", token, check=False)
            self.assertNotEqual(answer.returncode, 0)
            self.assertIn("192.0.2.77", answer.stderr)
            self.assertIn("192.0.2.77", self.status(second, "unjoined")["detail"])

    def refused_join(self, token):
        peer = self.lab.cluster("two")
        peer.start()
        self.status(peer, "unjoined")
        answer = peer.cli("join", token, "--wait-timeout", "8s", check=False)
        self.assertNotEqual(answer.returncode, 0, answer)
        with self.assertRaisesRegex(RuntimeError, "503"):
            peer.api("/readyz")
        return answer.stderr

    def test_a_join_names_the_seed_that_does_not_answer(self):
        first = self.peer("one")
        token = first.cli("token", "create", "--cluster", "two", *seed(first)).strip()
        first.kill()
        self.assertIn(seed(first)[1], self.refused_join(token))

    def test_the_token_of_a_deleted_cluster_is_refused(self):
        first = self.peer("one")
        token = first.cli("token", "create", "--cluster", "two", *seed(first)).strip()
        first.cli("delete", "cluster", "two", "--yes")
        self.assertIn("token", self.refused_join(token))

    def test_a_token_may_end_with_a_line_break(self):
        """As it does where a Secret was made of its file."""
        first = self.peer("one")
        second = self.lab.cluster("two")
        token = self.lab.cli("token", "create", "--cluster", "two", *seed(first))
        second.settings = {"joinToken": token.strip() + "\n"}
        second.start()
        second.wait_joined()

    def test_the_first_peer_waits_for_an_admin(self):
        first = self.lab.cluster("one")
        first.start()  # It has no token at all.
        self.status(first, "unjoined")
        unasked = first.cli("admit", "one", check=False)
        self.assertNotEqual(unasked.returncode, 0, "a fingerprint has to be confirmed")
        waiting = self.status(first, "waiting")
        self.assertIn(f"starling admit one {waiting['key']}", waiting["detail"])
        self.assertIn(self.fingerprint(first), unasked.stderr)

        # From a machine that reaches no peer.
        admission = self.lab.cli("admit", "one", waiting["key"], "--out", "-")
        first.cli("push", "-", stdin=admission)
        self.status(first, "joined")
        first.kill()
        first.start()
        self.status(first, "joined")

        # Its key is known now, so that tokens can be made without a peer too.
        second = self.peer("two", *seed(first))
        clusters.eventually(lambda: alive(first, 2) and alive(second, 2), 20, "they know each other")
        self.assertEqual(first.api("/v1/status")["openTokens"][0]["sponsor"], "one")

    def test_a_used_token_admits_no_other_and_harms_no_one(self):
        a = self.peer("a")
        b = self.peer("b", *seed(a))
        # b relays: the sponsor is a.
        token = a.cli("token", "create", "--cluster", "c", "--ttl", "10m", *seed(b)).strip()
        c = self.lab.cluster("c")
        c.start(token)
        c.wait_joined()
        thief = self.lab.cluster("thief")
        thief.name = "c"
        thief.start(token)
        refused = self.status(thief, "unjoined")
        self.assertIn(self.fingerprint(c), refused["detail"])
        again = thief.cli("join", token, check=False)
        self.assertNotEqual(again.returncode, 0)
        self.assertIn(self.fingerprint(c), again.stderr)
        self.assertIn(self.fingerprint(thief), b.cli("log", "--rejected", "-o", "json"))
        clusters.eventually(
            lambda: all(alive(peer, 3) for peer in (a, b, c)), 20, "the cluster that joined stays")
        self.assertEqual(len(a.api("/v1/members")), 3)

        # The next change seals the tokens that were used: nothing can ever be enrolled with them.
        tokens = {t["cluster"]: t["enrolled"] for t in a.api("/v1/status")["openTokens"]}
        self.assertEqual(tokens["c"], [c.api("/v1/status")["key"]])
        a.cli("drain", "c", "--yes")
        clusters.eventually(
            lambda: b.api("/v1/status")["openTokens"] == [], 20, "used tokens are sealed")
        self.assertEqual(c.api("/v1/status")["phase"], "joined")

    def test_a_join_waits_for_the_tokens_sponsor(self):
        a = self.peer("a")
        b = self.peer("b", *seed(a))
        clusters.eventually(lambda: alive(b, 2), 20, "b knows a")
        token = b.cli("token", "create", "--cluster", "c", "--sponsor", "a", *seed(b)).strip()
        expired = b.cli("token", "create", "--cluster", "d", "--ttl", "1s", *seed(b)).strip()
        a.kill()
        c = self.lab.cluster("c")
        c.start(token)
        waiting = clusters.eventually(
            lambda: "the sponsor" in c.api("/v1/status")["detail"] and c.api("/v1/status"), 30,
            "it says which cluster it waits for")
        self.assertEqual(waiting["phase"], "joining")
        self.assertIn("The cluster a", waiting["detail"])
        late = self.lab.cluster("d")
        late.start(expired)
        self.assertIn("expired", self.status(late, "unjoined")["detail"])
        # The request outlives a restart of the peer.
        c.kill()
        c.start()
        a.start()
        a.wait_joined()
        c.wait_joined(30)
        self.assertEqual(
            {m["cluster"] for m in json.loads(c.cli("members", "-o", "json"))}, {"a", "b", "c"})


if __name__ == "__main__":
    unittest.main()
