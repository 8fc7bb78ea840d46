"""The data directory: who can read it, and what a damaged or missing file costs."""

import collections
import contextlib
import json
import os
import pathlib
import random
import signal
import sqlite3
import sqlite3
import subprocess
import tempfile
import threading
import unittest

import pytest

import crash_points
from lab import clusters, demo, needs

UNPRIVILEGED = 65534


def manifest(names):
    return "\n---\n".join(
        f"apiVersion: starling.dev/v1alpha1\nkind: Slice\nmetadata: {{name: {name}}}\n"
        f"spec:\n  cidr: 10.{number}.0.0/16\n  members: []"
        for number, name in enumerate(names, start=20)) + "\n"


class DataDirectory(unittest.TestCase):
    """Peer a with a data directory that every user may enter, and peer b that knows what a knows."""

    @classmethod
    def setUpClass(cls):
        cls.lab = clusters.Lab(isolated=False)
        cls.addClassCleanup(cls.lab.close)
        cls.lab.init("files")
        cls.a, cls.b = cls.lab.cluster("a"), cls.lab.cluster("b")
        cls.data = cls.a.directory / "data"
        cls.data.mkdir()
        for folder in (cls.lab.directory, cls.a.directory, cls.data):
            folder.chmod(0o755)
        cls.a.start(cls.lab.cli("token", "create", "--cluster", "a").strip())
        cls.a.wait_joined()
        seed = f"{cls.a.address}:{cls.a.gossip_port}"
        cls.b.start(cls.lab.cli("token", "create", "--cluster", "b", "--seed", seed).strip())
        cls.b.wait_joined()
        clusters.eventually(
            lambda: all(
                peer.api("/v1/status")["clusters"]["alive"] == 2 for peer in (cls.a, cls.b)),
            20, "both are alive")
        cls.names = [f"s{number}" for number in range(60)]
        path = cls.lab.directory / "slices.yaml"
        path.write_text(manifest(cls.names))
        cls.a.cli("apply", "-f", path, "--wait", "--yes")
        cls.identity = cls.who(cls.a)
        address = f"{cls.b.address}:{cls.b.gossip_port}"
        clusters.eventually(
            lambda: address in (cls.data / "identity.json").read_text(), 20,
            "a has kept where b is")

    @staticmethod
    def who(peer):
        status = peer.api("/v1/status")
        return status["node"], status["cluster"], status["clusterSet"]["id"]

    def come_back(self):
        """Starts a without a token: it is the same peer, and knows what it knew."""
        self.a.start()
        self.a.wait_joined()
        self.assertEqual(self.who(self.a), self.identity)

        def known():
            found = self.a.api("/v1/registers?prefix=slice/")["registers"]
            status = self.a.api("/v1/status")
            return {r["path"].split("/")[1] for r in found} == set(self.names) and all(
                scope["synced"] for scope in status["scopes"])
        clusters.eventually(known, 30, "a knows every slice")

    def test_no_other_user_can_read_a_private_file(self):
        needs.other_users()
        self.a.kill(15)
        for file in self.data.iterdir():
            file.chmod(0o644)  # As a copy of the folder may leave them.
        self.come_back()
        names = {file.name for file in self.data.iterdir()}
        self.assertLessEqual(
            {"state.db", "state.db-wal", "peer.key", "ca.pem", "store.key", "identity.json"}, names)
        read = 'for f in "$0"/*; do [ -S "$f" ] || cat "$f" >/dev/null 2>&1 && echo "$f"; done; echo end'
        done = subprocess.run(
            ["/bin/sh", "-c", read, str(self.data)], capture_output=True, text=True, cwd="/",
            user=UNPRIVILEGED, group=UNPRIVILEGED, extra_groups=[])
        self.assertEqual(done.stdout.split(), [str(self.data / "api.sock"), "end"])
        self.assertIn("the mode is now 0600", (self.a.directory / "starlingd.log").read_text())

    def test_a_damaged_store_costs_no_token_and_no_data(self):
        rng = random.Random(5)

        def altered(good):
            out = bytearray(good)
            for _ in range(40):
                out[rng.randrange(4096, len(out))] ^= 0xff
            return bytes(out)
        damages = {
            "cut in half": lambda good: good[:len(good) // 2],
            "without its last pages": lambda good: good[:-8192],
            "without its first page": lambda good: bytes(4096) + good[4096:],
            "altered": altered,
            "no database": lambda good: b"hello",
            "empty": lambda good: b"",
            "missing": None,
        }
        for name, damage in damages.items():
            with self.subTest(name):
                self.a.kill(15)
                store = self.data / "state.db"
                if damage:
                    store.write_bytes(damage(store.read_bytes()))
                else:
                    store.unlink()
                self.come_back()
                kept = [f.name for f in self.data.iterdir() if f.name.startswith("state.db.")]
                self.assertLessEqual(set(kept), {"state.db.damaged", "state.db.damaged-wal"})
        self.assertEqual(self.a.api("/v1/conflicts"), [])
        self.assertEqual(self.b.api("/v1/conflicts"), [])

    @pytest.mark.full
    def test_doctor_and_status_say_that_a_peer_without_its_store_waits(self):
        self.a.kill(15)
        self.b.kill(15)
        (self.data / "state.db").write_bytes(b"hello")
        self.a.start()
        text = f"waits for another peer at {self.b.address}:{self.b.gossip_port}"
        try:
            clusters.eventually(lambda: text in str(self.a.api("/v1/status")["warnings"]), 60, "status warns", 0.5)
            doctor = self.a.cli("doctor", check=False)
            self.assertEqual(doctor.returncode, 1, doctor.stdout)
            report = " ".join(doctor.stdout.split())
            self.assertIn(text, report)
            self.assertIn("starling restore FILE", report)
            self.assertNotIn("is void", report + self.a.api("/v1/status")["detail"])
            for kind in ("slices", "services", "clusters", "members", "tunnels", "spreads"):
                self.assertIn("may be incomplete", self.a.cli("get", kind, check=False).stderr)
            explained = self.a.cli("explain", "web.shop.svc.clusterset.local", check=False).stdout
            self.assertIn("this peer's state is confirmed", explained)
            self.assertNotIn("slice join", explained)
        finally:
            self.b.start()
        clusters.eventually(lambda: text not in str(self.a.api("/v1/status")["warnings"]), 30, "the warning ends")
        self.a.kill(15)
        self.come_back()

    def each_damaged_row(self):
        """Stops a, and alters the next row so that SQLite sees nothing wrong."""
        def query(*statement):
            with contextlib.closing(sqlite3.connect(self.data / "state.db")) as store, store:
                return store.execute(*statement).fetchall()
        self.a.kill(15)
        rows = query("SELECT id, body FROM changeset")
        self.come_back()
        for key, body in rows:
            self.a.kill(15)
            query("UPDATE changeset SET body = ? WHERE id = ?", (body[:-1] + bytes([body[-1] ^ 1]), key))
            yield body

    @pytest.mark.full
    def test_any_one_row_may_be_damaged(self):
        """One of the rows is the peer's own grant."""
        for _ in self.each_damaged_row():
            self.come_back()

    @contextlib.contextmanager
    def full_disk(self):
        """Lays a copy of the data directory over it, with no room left."""
        subprocess.run(
            ["sh", "-ec", 'mount -t tmpfs -o size=8m,mode=700 tmpfs "$0"; cp -a . "$0"', self.data],
            cwd=self.data, check=True)
        try:
            with self.assertRaisesRegex(OSError, "No space"):
                (self.data / "ballast").write_bytes(bytes(8 << 20))
            yield
        finally:
            subprocess.run(["umount", "--lazy", self.data], check=True)

    @pytest.mark.slow
    def test_a_damaged_state_stays_in_doubt_on_a_full_disk(self):
        needs.mounts()
        self.check_doubt(self.full_disk)

    @pytest.mark.slow
    def test_a_damaged_state_stays_in_doubt_while_the_other_peer_is_away(self):
        self.check_doubt(contextlib.nullcontext)

    def check_doubt(self, condition):
        """Without the rows that admit b, a could take itself for the only peer."""
        for body in self.each_damaged_row():
            self.b.kill(15)
            with condition():
                self.a.start()
                scopes = clusters.eventually(lambda: self.a.api("/v1/status")["scopes"], 20, "a has its state")
                self.assertNotIn("revoked", str(self.a.api("/v1/status")))
                self.a.kill(15)
                identity = json.loads((self.data / "identity.json").read_text())
            self.b.start()
            self.b.wait_joined()
            self.come_back()
            self.assertFalse(any(scope["synced"] for scope in scopes), body)
            self.assertTrue(identity["hasOthers"], body)

    def test_a_store_of_a_later_release_is_refused(self):
        self.a.kill(15)
        store = self.data / "state.db"
        good = store.read_bytes()
        try:
            store.write_bytes(good[:60] + (9).to_bytes(4, "big") + good[64:])
            self.refused("written by a later release")
        finally:
            store.write_bytes(good)
        self.come_back()

    def test_a_disk_without_write_access_is_refused(self):
        needs.mounts()
        self.a.kill(15)
        subprocess.run(["mount", "--bind", "-o", "ro", self.data, self.data], check=True)
        try:
            self.refused("Read-only file system")
        finally:
            subprocess.run(["umount", "-l", self.data], check=True)
        self.come_back()

    def refused(self, reason):
        self.a.start()
        self.assertNotEqual(self.a.process.wait(timeout=20), 0)
        self.assertIn(reason, self.a.log_tail(1))


@pytest.mark.full
class KilledPeer(unittest.TestCase):
    @staticmethod
    def sign(lab, peer, name):
        path, out = lab.directory / "slice.yaml", lab.directory / "signed.yaml"
        path.write_text(manifest([name]))
        peer.cli("sign", "-f", path, "--out", out)
        return demo.signed_bytes(out)

    def test_accepted_changes_survive_a_kill_at_any_moment(self):
        """The only peer, so that no other can return what it lost."""
        rng = random.Random(9)
        with clusters.Lab(isolated=False) as lab:
            lab.init("killed")
            peer = lab.cluster("one")
            peer.start(lab.cli("token", "create", "--cluster", "one").strip())
            peer.wait_joined()
            bodies = [self.sign(lab, peer, f"s{number}") for number in range(12)]
            accepted = set()
            for first in bodies[:4]:
                # However slow the machine is, each round has a change to lose.
                accepted.add(peer.api("/v1/changesets", first)["results"][0]["id"])
                killer = threading.Timer(rng.uniform(0, 0.05) * clusters.PATIENCE, peer.kill)
                killer.start()
                for body in bodies:
                    try:
                        result = peer.api("/v1/changesets", body)["results"][0]
                    except (OSError, clusters.http.client.HTTPException):
                        continue
                    if result["outcome"] in ("accepted", "duplicate"):
                        accepted.add(result["id"])
                killer.join()
                peer.start()
                peer.wait_joined()
                for identifier in accepted:
                    self.assertEqual(
                        peer.api(f"/v1/changesets/{identifier}")["state"], "counting")

    def test_accepted_changes_survive_a_loss_of_power_at_any_moment(self):
        """At STARLING_CRASH_POINTS (200) moments, half-written sectors included."""
        needs.tracing()
        points = int(os.environ.get("STARLING_CRASH_POINTS", "200"))
        rng = random.Random(15)
        with clusters.Lab(isolated=False) as lab:
            lab.init("power")
            peer = lab.cluster("one")
            peer.start(lab.cli("token", "create", "--cluster", "one").strip())
            peer.wait_joined()
            bodies = [self.sign(lab, peer, f"s{number}") for number in range(20)]
            peer.kill(15)
            disk = crash_points.Disk(
                {"state.db": (peer.directory / "data" / "state.db").read_bytes()})
            lab.wrapper = crash_points.tracer(lab.directory / "trace")
            peer.start()
            peer.wait_joined()
            for body in bodies:
                result = peer.api("/v1/changesets", body)["results"][0]
                self.assertEqual(result["outcome"], "accepted", result)
            for _ in range(8):
                peer.api("/v1/status")  # Then the trace has the last answer whole.
            tracer = peer.process.pid
            daemon = pathlib.Path(f"/proc/{tracer}/task/{tracer}/children").read_text().split()[0]
            os.kill(int(daemon), signal.SIGKILL)  # strace ends with it.
            peer.process.wait(timeout=20)
            events = list(crash_points.events(lab.directory / "trace"))
            moments = collections.Counter(rng.randrange(len(events)) for _ in range(points))
            accepted = set()
            for moment, event in enumerate(events):
                disk.apply(event)
                if event[0] == "accepted":
                    accepted.add(event[1])
                for _ in range(moments[moment]):
                    share = rng.choice((0, 0.5, 1))
                    stored = self.stored(lab, disk.files(share, rng))
                    self.assertLessEqual(accepted, stored, f"event {moment}, {share} of the rest")
            self.assertEqual(len(accepted), len(bodies))

    @staticmethod
    def stored(lab, files):
        """IDs in a store that is opened after a crash."""
        with tempfile.TemporaryDirectory(dir=lab.directory) as folder:
            for name, content in files.items():
                (pathlib.Path(folder) / name).write_bytes(content)
            with contextlib.closing(sqlite3.connect(f"{folder}/state.db")) as database:
                return {row[0].hex() for row in database.execute("SELECT id FROM changeset")}


if __name__ == "__main__":
    unittest.main()
