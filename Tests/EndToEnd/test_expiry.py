"""What expires, and what happens then: the certificates of gateways, and the grants of keys that sign slices."""

import datetime
import json
import signal
import sys
import time

import pytest

from lab import clock, clusters, demo, member_key
from lab.clusters import eventually

pytestmark = pytest.mark.full

MINUTE, DAY = 60, 86_400
WEEK = 7 * DAY


@pytest.fixture
def hosts(request):
    made = clusters.Lab(**getattr(request, "param", {"isolated": False}))
    request.addfinalizer(made.close)
    made.init("expiry")
    return made


def join(hosts, site):
    first = next(iter(hosts.clusters.values()))
    if site is first:
        token = hosts.cli("token", "create", "--cluster", site.name)
    else:
        token = first.cli("token", "create", "--cluster", site.name, "--seed", f"{first.address}:{first.gossip_port}")
    site.start(token.strip())
    site.wait_joined()
    return site


def apply(site, text, *flags):
    site.cli("apply", "-f", "-", "--yes", *flags, stdin=text)


@pytest.mark.parametrize("hosts", [{"gateway_processes": {"a": 1}}], indirect=True)
def test_tunnels_form_for_a_week_without_a_peer(hosts):
    """The peer of a misses a renewal, and its gateway goes on. A restart of b needs a new handshake."""
    shared = hosts.clocks["a"] = hosts.clocks["b"] = clock.Clock(hosts, "all")
    a, b = hosts.cluster("a"), hosts.cluster("b")
    server, address = a.workload("shop")
    b.workload("shop")
    hosts.spawn(server, [sys.executable, str(demo.WEB), "8080", "hello"])
    a.export("shop", "web", 8080, [address], demo.SLICE)
    gateway = [str(clusters.binaries() / "starling-gateway"), "--wait", "--plan", str(a.plan_files[0])]
    a.gateways[0] = hosts.spawn(a.node, [*shared.wrapper, *gateway])
    join(hosts, a)
    join(hosts, b)
    issued = time.time()
    apply(a, demo.manifest("ab"), "--wait")
    target, = eventually(lambda: b.resolve("shop", demo.NAME)[1], 30, "the name")

    def answers():
        return b.fetch("shop", f"http://{target}:8080/", 1)[0] == 200

    def restart_b(age):
        b.kill(signal.SIGTERM)
        shared.set(int(issued + age - time.time()))
        b.start()
        b.wait_joined()

    eventually(answers, 30, "a request")
    a.kill()
    restart_b(DAY + WEEK)
    eventually(answers, 30, "a request, a week after the renewal that did not happen")

    restart_b(DAY + WEEK + 20 * MINUTE)
    eventually(lambda: "expired" in json.dumps(b.api("/v1/tunnels")), 30, "the grace has an end")
    a.start()
    eventually(answers, 30, "a request, with the peer back")


@pytest.mark.parametrize("hosts", [{}], indirect=True)
def test_a_changed_grace_takes_effect_at_once(hosts):
    sites = [hosts.cluster(name) for name in "ab"]
    for site in sites:
        site.workload("shop")
        join(hosts, site)

    def hours():
        """What is left of the certificates of both ends."""
        return {
            round((datetime.datetime.fromisoformat(tunnel[end]).timestamp() - time.time()) / 3600)
            for tunnel in sites[0].api("/v1/tunnels") if tunnel["state"] == "established"
            for end in ("localCertificateExpiresAt", "remoteCertificateExpiresAt")}

    for rotation, expected in (
            ("{interval: 24h}", 192), ("{grace: 2h}", 26), ("{interval: 12h}", 12),
            ("{interval: 12h, grace: 3d}", 84)):
        apply(sites[0], demo.manifest("ab") + f"  rotation: {rotation}\n")
        eventually(lambda expected=expected: hours() == {expected}, 30, f"{rotation} gives {expected} h")


class Signer:
    """The cluster k, whose peer publishes a signing key as in Kubernetes. The admin works through the peer of a."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.a = join(hosts, hosts.cluster("a"))
        self.peer = member_key.MemberKey.admitted("k", self.a)
        self.keys = []
        self.new_key()

    def new_key(self):
        self.keys.append(self.hosts.directory / f"signer-{len(self.keys)}.key")
        self.hosts.cli("key", "new", "--out", self.keys[-1], "--no-passphrase")
        public = json.loads(self.hosts.cli("key", "show", self.keys[-1], "-o", "json"))["key"]
        write = member_key.write("cluster/k/signer", {"key": public}, len(self.keys))
        if earlier := len(self.keys) - 1:
            context = member_key.block(1, self.peer.public) + member_key.block(2, member_key.varint(earlier))
            write += member_key.block(4, context)
        result, = self.a.api("/v1/changesets", member_key.block(1, self.peer.changeset([write])))["results"]
        assert result["outcome"] == "accepted", result

    def grant(self, *flags):
        done = self.a.cli("grant", "--cluster", "k", "--capability", "slice:*", "-o", "json", *flags)
        return json.loads(done)["id"]

    def sign(self, ttl):
        apply(self.a, demo.manifest("a", ttl), "--key", self.keys[-1])

    def expired_grant(self):
        """Returns a grant under which the slice was signed before it expired."""
        ahead = self.hosts.clocks["a"]
        ahead.set(0)
        grant = self.grant("--not-after", "1h")
        self.sign("4s")
        ahead.set(DAY)
        assert self.states()[grant] == "expired"
        return grant

    def states(self):
        grants = self.a.api("/v1/grants")["grants"]
        return {g["id"]: g["state"] for g in grants if g["message"].startswith("@signer/k ")}

    def ttl(self):
        return self.a.api("/v1/slices")[0]["spec"]["dns"]["ttl"]


@pytest.fixture
def signer(hosts):
    hosts.clocks["a"] = clock.Clock(hosts, "a")
    return Signer(hosts)


@pytest.mark.parametrize("command", [
    "delete cluster k --force --yes", "replace k --yes", "revoke signer/k --keep all --yes",
    "grant --cluster k --capability slice:other"])
def test_an_expired_signer_is_revoked_too(hosts, signer, command):
    grant = signer.expired_grant()
    signer.a.cli(*command.split(), clock=hosts.clocks["a"])
    # With its clock set back, a peer would take the changes of a grant that has only expired.
    hosts.clocks["a"].set(0)
    assert signer.states()[grant] == "void" and signer.ttl() == "4s"
    with pytest.raises(RuntimeError):
        apply(signer.a, demo.manifest("a", "3s"), "--key", signer.keys[0], "--under", grant)
    assert signer.ttl() == "4s"


def test_a_grant_for_a_new_key_ends_the_old_key(signer):
    old = signer.grant()
    signer.sign("4s")
    second = signer.grant("-m", "other")
    assert signer.states() == {old: "valid", second: "valid"}
    signer.new_key()
    new = signer.grant()
    assert signer.states() == {old: "void", second: "void", new: "valid"} and signer.ttl() == "4s"


def test_the_name_of_a_signer_stands_for_all_its_keys(hosts, signer):
    signer.grant()
    signer.sign("4s")
    good = signer.a.api("/v1/registers?prefix=slice/blue/dns")["registers"][0]["values"][0]["changeset"]
    signer.new_key()
    # A change that goes through a file revokes nothing by itself.
    file = hosts.directory / "grant.yaml"
    signer.a.cli("grant", "--cluster", "k", "--capability", "slice:*", "--out", file)
    signer.a.cli("push", file)
    signer.sign("3s")
    assert list(signer.states().values()) == ["valid", "valid"]
    signer.a.cli("revoke", "signer/k", "--keep", good[:8], "--yes")
    assert list(signer.states().values()) == ["void", "void"] and signer.ttl() == "4s"


def test_a_rollback_believes_no_key_that_this_machine_has_revoked(hosts, signer):
    """The peer of b has missed the revocation, and so shows what a peer that hides it would show."""
    a, b = signer.a, join(hosts, hosts.cluster("b"))
    signer.grant()
    apply(a, demo.manifest("a", "4s"))
    signer.sign("3s")
    eventually(lambda: "ttl: 4s" in b.cli("rollback", demo.SLICE, "--print"), 30, "b has the change")
    b.kill(signal.SIGTERM)
    a.cli("revoke", "signer/k", "--keep", "none", "--yes")
    a.kill()
    b.start()
    b.wait_joined()
    done = b.cli("rollback", demo.SLICE, "--yes", check=False)
    assert done.returncode == 1 and "under the revoked grant" in done.stderr, done


def test_a_members_floor_on_a_signers_grant_stops_no_rollback(hosts, signer):
    grant = signer.grant()
    apply(signer.a, demo.manifest("a", "4s"))
    signer.sign("3s")
    claim = signer.peer.changeset(floors=[member_key.floor(bytes.fromhex(grant), 2**64 - 1)])
    result, = signer.a.api("/v1/changesets", member_key.block(1, claim))["results"]
    assert result["outcome"] == "accepted" and signer.states() == {grant: "valid"}, result
    signer.a.cli("rollback", demo.SLICE, "--yes")
    assert signer.ttl() == "4s"
