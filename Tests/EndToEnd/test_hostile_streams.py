"""What hosts without a key, and a member's record, can do through the gossip port: nothing to others."""

import struct
import time
import unittest

import pytest

from lab import clusters, demo, needs
from lab.member_key import block
from lab.strangers import Stranger, flood, forged, introduction

pytestmark = pytest.mark.full


class Strangers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        needs.programs("openssl")
        cls.lab = clusters.Lab(isolated=False)
        cls.lab.init("test")
        cls.a, cls.b = cls.join("a"), cls.join("b")
        cls.cluster_set = bytes.fromhex(cls.a.api("/v1/genesis")["id"])
        cls.stranger = Stranger(cls.lab.directory, cls.a.gossip_port)

    @classmethod
    def tearDownClass(cls):
        cls.lab.close()

    @classmethod
    def join(cls, name):
        seeds = [f"{p.address}:{p.gossip_port}" for p in cls.lab.clusters.values()][:1]
        peer = cls.lab.cluster(name)
        arguments = [argument for seed in seeds for argument in ("--seed", seed)]
        peer.start(cls.lab.cli("token", "create", "--cluster", name, *arguments).strip())
        peer.wait_joined(60)
        count = len(cls.lab.clusters)
        clusters.eventually(
            lambda: all(
                [m["state"] for m in p.api("/v1/members")] == ["alive"] * count
                for p in cls.lab.clusters.values()), 60, f"all {count} see one another")
        return peer

    def apply(self, ttl):
        path = self.lab.directory / "blue.yaml"
        path.write_text(demo.manifest("ab", ttl=ttl))
        self.a.cli("apply", "-f", path, "--wait", "--yes")

    def test_changes_get_through_while_strangers_send_bad_signatures(self):
        frame = introduction(forged(self.cluster_set, 50, signatures=64))
        # No peer knows the grants that they name.
        refused = 'outcome="unknownGrant"'
        name = "starling_state_rejected_changesets_total"
        before = self.a.metric(name, refused)
        with flood(lambda host: self.stranger.send(host, frame), range(2, 8)):
            clusters.eventually(
                lambda: self.a.metric(name, refused) > before + 500, 60, "they are refused")
            for seconds in (3, 4, 5):
                self.apply(f"{seconds}s")
            self.assertEqual({m["state"] for m in self.b.api("/v1/members")}, {"alive"})

    def test_an_empty_introduction_gets_no_changeset(self):
        # Answers come in order, so the refusal of the second frame follows all that the first one gets.
        request = block(1, bytes(32)) + block(2, bytes(32)) + block(3, bytes(64))
        frames = [introduction(b""), block(1, block(31, request))]
        received = b""
        with self.stranger.context.wrap_socket(self.stranger.connect(2)) as stream:
            stream.settimeout(60)
            for frame in frames:
                stream.sendall(struct.pack(">IB", len(frame), 0) + frame)
            while len(received) < 5 or len(received) < 5 + struct.unpack(">I", received[:4])[0]:
                received += stream.recv(1 << 16) or self.fail("the peer closed the connection")
        self.assertIn(b"does not know the token", received)
        self.assertLess(len(received), 100)

    def test_a_cluster_joins_while_silent_connections_fill_the_port(self):
        held = {host: [] for host in range(2, 10)}

        def hold(host):
            held[host].append(self.stranger.connect(host))
            if len(held[host]) > 20:
                held[host].pop(0).close()
            time.sleep(0.02)
        made_room = 'reason="made_room"'
        with flood(hold, held):
            clusters.eventually(
                lambda: self.a.metric("starling_stream_refused_total", made_room) > 100, 60,
                "the port is full")
            self.join("c")
        for connection in sum(held.values(), []):
            connection.close()

    def test_strangers_leave_few_lines_in_the_log(self):
        log = self.a.directory / "starlingd.log"
        before = log.stat().st_size
        sentences = block(1, block(30, b"your key was revoked" * 20)) * 60
        changesets = introduction(forged(self.cluster_set, 60, signatures=1))

        def write(host):
            self.stranger.send(host, sentences, times=5)
            self.stranger.send(host, changesets)
        unadmitted, suppressed = 'what="unadmitted"', "starling_log_suppressed_total"
        with flood(write, range(2, 8)):
            clusters.eventually(
                lambda: self.a.metric("starling_gossip_malformed_total", unadmitted) > 50
                and self.a.metric(suppressed) > 500, 60, "both are read and counted")
        text = log.read_bytes()[before:]
        self.assertNotIn(b"your key was revoked", text)
        self.assertLess(len(text), 32 << 10)

    def test_a_joining_peer_believes_only_whom_it_asked(self):
        seed = self.lab.port()  # Nothing answers there.
        token = self.a.cli(
            "token", "create", "--cluster", "late", "--seed", f"127.0.0.1:{seed}").strip()
        grant = next(
            open_token["grant"] for open_token in self.a.api("/v1/status")["openTokens"]
            if open_token["cluster"] == "late")
        late = self.lab.cluster("late")
        late.start(token)
        clusters.eventually(
            lambda: late.api("/v1/status")["phase"] == "joining", 30, "it asks to join")
        stranger = Stranger(self.lab.directory, late.gossip_port)
        log, unadmitted = late.directory / "starlingd.log", 'what="unadmitted"'
        refusals = block(1, block(32, block(1, bytes.fromhex(grant)) + block(2, b"go away"))) + block(
            1, block(30, b"go away"))
        with flood(lambda host: stranger.send(host, refusals), range(2, 6)):
            clusters.eventually(
                lambda: late.metric("starling_gossip_malformed_total", unadmitted) > 20, 60,
                "they are read and counted")
        self.assertEqual(late.api("/v1/status")["phase"], "joining")
        self.assertNotIn("go away", late.api("/v1/status")["detail"])
        self.assertNotIn(b"go away", log.read_bytes())
        late.kill()
        del self.lab.clusters["late"]  # Others count them.


class Names(unittest.TestCase):
    """Peers that are advertised by name, and a member whose names no server answers for."""

    def test_unanswered_names_of_a_member_delay_no_other(self):
        with clusters.Lab() as lab:
            self.resolve_by_file(lab)
            # A name server that takes every question and answers none.
            lab.wan.ip("addr add 192.0.2.250/24 dev br0")
            lab.wan.check(["nft", (
                "add table inet silent; "
                "add chain inet silent in { type filter hook input priority 0; }; "
                "add rule inet silent in udp dport 53 drop")])
            lab.init("test")
            slow = [f"h{number}.slow.test:7946" for number in range(16)]
            a, b = (self.join(lab, name) for name in "ab")
            self.join(lab, "slow", slow)
            for peer in (a, b):
                clusters.eventually(
                    lambda peer=peer: slow[15] in str(
                        peer.api("/v1/registers?prefix=cluster/slow/info")), 60, "its record")
            c = self.join(lab, "c")

            def states(peer):
                return {
                    m["state"] for m in peer.api("/v1/members") if m["cluster"] != "slow"}
            clusters.eventually(
                lambda: all(states(peer) == {"alive"} for peer in (a, b, c)), 30,
                "the newcomer is reached by its name")

    def join(self, lab, name, addresses=None):
        seeds = ["--seed", f"{lab.clusters['a'].address}:7946"] if lab.clusters else []
        peer = lab.cluster(name)
        made = {**peer.configuration(), "advertise": addresses or [f"{name}.fleet.test:7946"]}
        peer.configuration = lambda: made
        peer.start(lab.cli("token", "create", "--cluster", name, *seeds).strip())
        peer.wait_joined(60)
        return peer

    def resolve_by_file(self, lab):
        folder = lab.directory
        (folder / "hosts").write_text(
            "127.0.0.1 localhost\n192.0.2.10 a.fleet.test\n192.0.2.11 b.fleet.test\n"
            "192.0.2.13 c.fleet.test\n")
        (folder / "resolv.conf").write_text(
            "nameserver 192.0.2.250\noptions timeout:5 attempts:2\n")
        # `ip netns exec` gives each process mounts of its own.
        lab.wrapper = [
            "sh", "-ec", 'for name in hosts resolv.conf; do mount --bind "$0/$name" /etc/$name; done; exec "$@"', str(folder)]


if __name__ == "__main__":
    unittest.main()
