"""Members publish their abilities, also beside older releases and with a sibling that runs one.

STARLING_OLD_BIN names the folders of older releases' programs, separated by commas."""

import contextlib
import json
import os
import signal
import unittest.mock

import pytest

from lab import clusters, demo, older

OLD = older.DIRECTORIES
WITHOUT_ABILITIES = [directory for directory in OLD if older.is_before("0.3.0", directory)]
DEADLINE = 60
GUESSED = {
    "0.1.0": set(),
    "0.2.0": {"accessRules", "dualStack", "exportRules", "findings", "sponsoredTokens", "trafficPolicies"}}
SPREAD = "  spread: [{deployment: shop/web, replicas: 2}]\n"


@pytest.fixture
def loopback():
    with contextlib.closing(clusters.Lab(isolated=False)) as made:
        yield made


def programs(folder):
    return unittest.mock.patch.dict(os.environ, STARLING_BIN=str(folder))


def form(loopback, *names):
    """Starts a peer for each name of a cluster."""
    loopback.init("able")
    peers = [loopback.cluster(f"peer-{index}") for index in range(len(names))]
    for peer, name in zip(peers, names, strict=True):
        peer.name = name
        peer.start(peers[0].cli("token", "create", "--cluster", name).strip())
        peer.wait_joined(DEADLINE)
    return peers


def record(peer, cluster):
    return peer.api(f"/v1/registers?prefix=cluster/{cluster}/info")["registers"]


def agree(peers):
    def same():
        seen = [[record(peer, other.name) for other in peers] for peer in peers]
        return all(seen[0]) and seen == seen[:1] * len(peers)
    clusters.eventually(same, DEADLINE, "all peers hold the same records", 0.2)


def abilities(peer, cluster):
    rows = json.loads(peer.cli("get", "clusters", "-o", "json"))
    return set(next(row for row in rows if row["name"] == cluster)["abilities"])


def warnings(peer, cluster):
    plan = json.loads(peer.cli("plan", "-f", "-", "-o", "json", stdin=demo.manifest([cluster]) + SPREAD))
    return [note for note in plan["notes"] if "release" in note]


def test_a_cluster_with_two_peers_publishes_its_abilities(loopback):
    peers = form(loopback, "a", "a")
    agree(peers)
    found = abilities(peers[0], "a")
    assert found >= GUESSED["0.2.0"] | {"ordinaryNames", "spreads"}
    assert [set(member["abilities"]) for member in json.loads(peers[1].cli("members", "-o", "json"))] == [found] * 2
    assert warnings(peers[0], "a") == []


@pytest.mark.slow
@pytest.mark.skipif(not OLD, reason="STARLING_OLD_BIN is not set: there are no older programs to mix with")
@pytest.mark.parametrize("old", OLD or [None])
def test_abilities_follow_the_upgrade_and_rollback_of_each_peer(loopback, old):
    new = clusters.binaries()
    with programs(old):
        kept, one, other = peers = form(loopback, "kept", "pair", "pair")
    release = kept.api("/v1/status")["version"]
    agree(peers)
    of_release = abilities(kept, "pair")
    if old in WITHOUT_ABILITIES:
        assert of_release == GUESSED[release]
        warning, = warnings(kept, "pair")
        assert f"pair runs release {release}" in warning
        assert ("it may be" in warning) == (release == "0.2.0")
    else:
        assert "spreads" in of_release

    def writes():
        return sum(entry["counter"] for entry in record(kept, "pair")[0]["context"])

    def is_followed(is_upgraded):
        found = abilities(kept, "pair")
        if is_upgraded or old in WITHOUT_ABILITIES:
            return ("spreads" in found) == is_upgraded
        return found <= of_release

    # The peer with the lower key writes the cluster's version, so each of the two goes back once.
    for peer, folder, is_upgraded in (
            (one, new, False), (other, new, True), (one, old, False), (one, new, True), (other, old, False),
            (one, old, False)):
        before, is_able = writes(), is_upgraded or "spreads" in of_release
        peer.kill(signal.SIGTERM)
        with programs(folder):
            peer.start()
        peer.wait_joined(DEADLINE)
        clusters.eventually(lambda is_upgraded=is_upgraded: is_followed(is_upgraded), DEADLINE,
                            "the older cluster holds the abilities of the pair", 0.2)
        agree(peers)
        assert is_upgraded or abilities(kept, "pair") <= of_release
        assert bool(warnings(kept, "pair")) != is_able
        with programs(old):
            assert len(json.loads(peer.cli("get", "clusters", "-o", "json"))) == 2
        assert writes() - before <= 6, "the siblings undo one another's record"


@pytest.mark.slow
@pytest.mark.skipif(not WITHOUT_ABILITIES, reason="STARLING_OLD_BIN has no release before 0.3.0")
@pytest.mark.parametrize("old", WITHOUT_ABILITIES or [None])
def test_plan_refuses_access_rules_that_a_member_concerned_cannot_read(loopback, old):
    new, kept = peers = form(loopback, "new", "kept")
    kept.kill(signal.SIGTERM)
    with programs(old):
        kept.start()
    kept.wait_joined(DEADLINE)
    clusters.eventually(lambda: "accountRules" not in abilities(new, "kept"), DEADLINE, "the older release is known")
    agree(peers)

    def apply(service, caller="new", **more):
        rule = {"name": "web", "from": {"cluster": caller, "serviceAccount": "shop/web"}, "to": {"service": service}}
        members = [{"cluster": "new", "namespaces": ["shop"]}, {"cluster": "kept", "namespaces": ["bank"]}]
        return new.cli("apply", "-f", "-", "--yes", "--wait", check=False, stdin=json.dumps({
            "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "blue"},
            "spec": {"cidr": "10.11.0.0/16", "members": members, "access": {"rules": [rule], **more}}}))
    for refused, lack in [(apply("bank/db"), "serviceAccount of rule web"), (apply("shop/db", "*"), "serviceAccount"),
                          (apply("shop/db", endConnections=True), "ignores access.endConnections")]:
        assert refused.returncode != 0 and lack in refused.stderr and "upgrade it first" in refused.stderr
    done = apply("shop/db")
    assert done.returncode == 0, done
    assert [member["state"] for member in kept.api("/v1/slices/blue")["members"]] == ["active"] * 2
