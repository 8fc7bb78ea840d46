"""Values on the command line follow the rules that they have in files."""

import contextlib
import json

import pytest

from lab import clusters
from lab.member_key import RootKey, block, write

KEY = "5f" * 32


@pytest.fixture(scope="module")
def peer():
    with contextlib.closing(clusters.Lab(isolated=False)) as lab:
        lab.cli("init", "--name", "arguments", "--no-passphrase")
        made = lab.cluster("eu-1")
        made.start(lab.cli("token", "create", "--cluster", "eu-1"))
        made.wait_joined()
        yield made


def new_key(peer, name):
    return peer.cli("key", "new", "--out", peer.directory / f"{name}.key", "--no-passphrase").strip()


def labels(peer, cluster):
    registers = peer.api(f"/v1/registers?prefix=cluster/{cluster}")["registers"]
    return json.dumps([entry for entry in registers if entry["path"] == f"cluster/{cluster}"])


@pytest.mark.parametrize(("command", "message"), [
    (["token", "create", "--cluster", "sa-1", "--label", "Region =eu west"], '"Region =eu west" is not'),
    (["token", "create", "--cluster", "sa-1", "--label", "region=eu,zone=a"], "valid Kubernetes labels"),
    (["token", "create", "--cluster", "sa-1", "--no-secret", "--sponsor", "EU-1"], '"EU-1" is invalid'),
    (["token", "create", "--cluster", "sa-1", *(f"--seed=a{n}:1" for n in range(65))], "at most 64 seeds"),
    (["label", "eu-1", "region=eu west"], '"region=eu west" is not'),
    (["label", "eu-1", "Region ="], "valid Kubernetes labels"),
    *((["grant", KEY, "--capability", f"slice:{name}"], f'no slice can have the name "{name}"')
      for name in ("blue,green", "Blue", "*-prod", "b*e*", "blue-", "-*", " blue", "a" * 64, "a" * 64 + "*")),
    (["grant", KEY, *(f"--capability=slice:a{n}" for n in range(33))], "at most 32 capabilities"),
    (["verify", "--slice", "Blue"], '"Blue" is invalid'),
    (["verify", "--namespace", "shop,pay"], '"shop,pay" is invalid'),
], ids=lambda value: value[:24] if isinstance(value, str) else value[0])
def test_a_wrong_value_is_refused_and_nothing_is_signed(peer, command, message):
    before = peer.cli("log", "--no-verify", "-o", "json")
    done = peer.cli(*command, check=False)
    assert (done.returncode, message in done.stderr) == (2, True), done
    assert peer.cli("log", "--no-verify", "-o", "json") == before


@pytest.mark.parametrize(
    "options",
    [["--slice", "Blue"], ["--storage-class", "Fast SSD"], ["--context", "eu", "--address", "eu.example.org"]])
def test_install_checks_its_values_before_it_asks_a_cluster(peer, options):
    done = peer.lab.cli("install", "--dry-run", "--kubeconfig", peer.directory / "none", *options, check=False)
    assert done.returncode == 2
    assert options[-1] in done.stderr or options[-2] in done.stderr.splitlines()[0], done


def test_valid_values_pass(peer):
    patterns = ("*", "blue", "blue*", "blue-*", "0", "a" * 63, "a" * 63 + "*")
    peer.cli("grant", new_key(peer, "wide"), *(f"--capability=slice:{name}" for name in patterns))
    done = peer.cli(
        "token", "create", "--cluster", "ap-1", "--label", "example.org/Tier=Edge_1", "--label", "spare=",
        "--label", "zone=first", "--label", "zone=last", check=False)
    assert (done.returncode, '"zone" is given twice' in done.stderr) == (0, True), done
    assert "Edge_1" in labels(peer, "ap-1") and "last" in labels(peer, "ap-1")


def test_an_invalid_label_of_an_earlier_release_can_be_removed(peer):
    signed = RootKey(peer.lab.directory / "admin" / "root.key", peer).changeset(
        writes=[write("cluster/old", {"labels": {"Region ": "eu west"}})])
    peer.api("/v1/changesets", block(1, signed))
    peer.cli("token", "create", "--cluster", "old")
    assert "eu west" in labels(peer, "old")
    peer.cli("label", "old", "Region =")
    assert "eu west" not in labels(peer, "old")


def test_only_the_option_name_names_a_key(peer):
    peer.cli("grant", new_key(peer, "asked"), "--capability", "read", "-m", "@alice asked for it")
    assert "@alice asked for it" in peer.cli("log", "-o", "json")
    assert peer.cli("revoke", "alice", "--keep", "all", "--yes", check=False).returncode == 2

    key = new_key(peer, "named")
    peer.cli("grant", key, "--capability", "read", "--name", "alice", "-m", "@bob asked for it")
    assert peer.cli("revoke", "bob", "--keep", "all", "--yes", check=False).returncode == 2
    peer.cli("revoke", "alice", "--keep", "all", "--yes")
    assert [grant.get("subject") for grant in peer.api("/v1/grants")["grants"] if grant["state"] != "valid"] == [key]
