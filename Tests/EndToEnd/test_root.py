"""Root keys are replaced, and a stolen one is worthless afterwards."""

import json
import pathlib
import shutil
import unittest

import pytest

from lab import clusters, demo


class RootRotation(unittest.TestCase):
    def start(self, lab, name, seed=None):
        peer = lab.cluster(name)
        seeds = ["--seed", f"{seed.address}:{seed.gossip_port}"] if seed else []
        ask = seed or lab
        peer.start(ask.cli("token", "create", "--cluster", name, *seeds).strip())
        peer.wait_joined()
        return peer

    def signed(self, peer, message):
        """The ID of the changeset with this message."""
        found = [
            entry["changeset"]["id"] for entry in json.loads(peer.cli("log", "-o", "json"))
            if entry["changeset"]["message"] == message]
        self.assertEqual(len(found), 1, message)
        return found[0]

    def root(self, peer):
        genesis = peer.api("/v1/genesis")
        return genesis["rootKeys"], genesis["rootThreshold"]

    @pytest.mark.full
    def test_what_a_thief_signed_ends_and_his_key_is_void(self):
        with clusters.Lab(isolated=False) as lab:
            admin = lab.directory / "admin"
            lab.cli("init", "--name", "prod", "--out", admin)
            offline = lab.directory / "offline"
            offline.mkdir()
            (admin / "root-2.key").rename(offline / "root-2.key")
            a = self.start(lab, "a")
            b = self.start(lab, "b", a)

            def alive(peer):
                return peer.api("/v1/status")["clusters"]["alive"] == 2
            clusters.eventually(lambda: alive(a) and alive(b), 30, "a and b see each other")
            blue = lab.directory / "blue.yaml"
            blue.write_text(demo.manifest("ab"))
            a.cli("apply", "-f", blue, "--yes", "--wait")

            # The thief throws b out and makes himself an admin.
            stolen = shutil.copy(admin / "root.key", lab.directory / "stolen.key")
            own = lab.cli("key", "new", "--out", lab.directory / "thief.key").strip()
            a.cli("revoke", b.api("/v1/status")["key"], "--keep", "none", "--yes", "-m", "out",
                  "--key", stolen)
            a.cli("grant", own, "--capability", "slice:*", "-m", "in", "--key", stolen)
            clusters.eventually(
                lambda: b.api("/v1/status")["phase"] == "removed", 30, "b is thrown out")

            late = lab.directory / "late.signed.yaml"
            red = lab.directory / "red.yaml"
            text = demo.manifest("a").replace("name: blue", "name: red")
            red.write_text(text.replace("10.11.", "10.12.").replace("shop", "pay"))
            a.cli("sign", "-f", red, "--out", late, "--key", stolen)

            # Without the next root key the root cannot be replaced.
            refused = a.cli("root", "rotate", "--yes", "--key", stolen, check=False)
            self.assertEqual(refused.returncode, 2)
            refused = a.cli(
                "root", "rotate", "--yes", "--key", stolen, "--new-key",
                lab.directory / "thief.key", check=False)
            self.assertIn("may replace", refused.stderr)

            report = json.loads(a.cli(
                "root", "rotate", "--new-key", offline / "root-2.key", "--yes", "-o", "json",
                "--drop", self.signed(a, "out"), "--drop", self.signed(a, "in")))
            self.assertEqual(report["version"], 2)
            self.assertEqual(self.root(a), (report["rootKeys"], 1))
            self.assertTrue(pathlib.Path(report["nextKeyFile"]).exists())

            clusters.eventually(
                lambda: b.api("/v1/status")["phase"] == "joined" and alive(a) and alive(b), 60,
                "b is back")
            self.assertEqual(a.api("/v1/slices/blue")["state"], "active")
            self.assertEqual(self.root(b), self.root(a))
            for command in (
                    ["apply", "-f", red, "--yes", "--key", stolen],
                    ["apply", "-f", red, "--yes", "--key", lab.directory / "thief.key"],
                    ["revoke", b.api("/v1/status")["key"], "--keep", "none", "--yes", "--key", stolen],
                    ["push", late]):
                self.assertNotEqual(a.cli(*command, check=False).returncode, 0, command)
            self.assertEqual([s["name"] for s in a.api("/v1/slices")], ["blue"])

            # The context signs with the new root, also the next time.
            blue.write_text(demo.manifest("ab", ttl="4s"))
            a.cli("apply", "-f", blue, "--yes", "--wait")
            a.cli("root", "rotate", "--yes", "--wait")
            self.assertEqual(b.api("/v1/slices/blue")["state"], "active")

    def test_a_root_without_next_keys_gets_some(self):
        """A genesis of release 0.1.0 names no next root keys."""
        with clusters.Lab(isolated=False) as lab:
            admin = lab.directory / "admin"
            lab.cli("init", "--name", "old", "--out", admin)
            genesis = (admin / "genesis").read_bytes()
            self.assertEqual(genesis[-33], 32)  # The last field: 32 bytes behind a tag and their number.
            (admin / "genesis").write_bytes(genesis[:-34])
            (admin / "root-2.key").unlink()
            peer = self.start(lab, "a")
            peer.cli("root", "rotate", "--yes")
            (admin / "root-3.key").rename(lab.directory / "offline.key")
            self.assertEqual(peer.cli("root", "rotate", "--yes", check=False).returncode, 2)
            report = json.loads(peer.cli(
                "root", "rotate", "--yes", "--new-key", lab.directory / "offline.key", "-o", "json"))
            self.assertEqual(report["version"], 3)

    @pytest.mark.slow
    def test_two_of_three_root_holders_replace_the_root(self):
        with clusters.Lab(isolated=False) as lab:
            lab.cli("init", "--name", "prod", "--out", lab.directory / "admin")
            peer = self.start(lab, "a")

            def keys(version):
                return [
                    (path, lab.cli("key", "new", "--out", path).strip())
                    for path in (lab.directory / f"{name}-{version}.key" for name in ("ben", "cleo"))]

            def options(holders):
                return [part for _, key in holders for part in ("--next-root-key", key)]
            third, fourth, fifth = keys(3), keys(4), keys(5)
            # The root gets three holders in the version after the next one.
            peer.cli("root", "rotate", "--yes", "--threshold", 2, *options(third))
            change = lab.directory / "root.signed.yaml"
            done = peer.cli("root", "rotate", "--yes", *options(fourth), check=False)
            self.assertIn("starling cosign", done.stderr)
            peer.cli("root", "rotate", "--yes", *options(fourth), "--out", change)
            self.assertNotEqual(peer.cli("push", change, check=False).returncode, 0)
            lab.cli("cosign", change, "--yes", "--key", third[0][0])
            peer.cli("push", change)
            self.assertEqual(self.root(peer)[1], 2)
            lab.cli("context", "set", "--key", lab.directory / "admin" / "root-3.key")

            # From two of three to two of three: the present and the new keys of two holders.
            peer.cli("root", "rotate", "--yes", *options(fifth), "--out", change)
            # Nothing is signed unseen: without a terminal it takes --yes.
            unseen = lab.cli("cosign", change, "--key", third[1][0], check=False)
            self.assertEqual(unseen.returncode, 2)
            for _, key in fourth:
                self.assertIn(key, unseen.stderr)
            lab.cli("cosign", change, "--yes", "--key", third[1][0])
            self.assertIn("refused", peer.cli("push", change, check=False).stderr)
            lab.cli("cosign", change, "--yes", "--key", fourth[1][0])
            peer.cli("push", change)
            keys, threshold = self.root(peer)
            self.assertEqual(threshold, 2)
            self.assertTrue({key for _, key in fourth} < set(keys))
