"""Scripts that were written for release 0.1.0, run with the programs of this one."""

import contextlib
import json
import os
import subprocess
import sys
import time

import pytest

from lab import clusters, demo
from lab.clusters import eventually

pytestmark = pytest.mark.full

DEADLINE = 60
NAME = "web.shop.svc.slice.local"
BLUE = """\
apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: blue}
spec:
  cidr: 10.11.0.0/16
  members:
    - {cluster: eu-1, namespaces: [shop]}
    - {cluster: us-1, namespaces: [shop]}
"""


@pytest.fixture
def loopback():
    with contextlib.closing(clusters.Lab(isolated=False)) as made:
        made.cli("init", "--name", "prod")
        yield made


def seed(peer):
    return f"{peer.address}:{peer.gossip_port}"


def reaches(peer, phase):
    return eventually(
        lambda: (status := peer.api("/v1/status"))["phase"] == phase and status, DEADLINE,
        f"{peer.name} is {phase}", 0.05)


def start(lab, name, token, directory=None):
    peer = lab.cluster(directory or name)
    peer.name = name
    peer.start(token)
    return peer


def first_peer(lab, *options):
    token = lab.cli("token", "create", "--cluster", "eu-1", *options)
    peer = start(lab, "eu-1", token)
    reaches(peer, "waiting")
    return peer, token


@pytest.mark.parametrize("is_early", [False, True], ids=["in order", "all tokens first"])
def test_the_tour_makes_a_clusterset(loopback, is_early):
    """A script does not wait for starlingd, so its second token can be older than the first peer."""
    lab, folder = loopback, loopback.directory
    eu, us = lab.cluster("eu-1"), lab.cluster("us-1")
    (folder / "blue.yaml").write_text(BLUE)

    lab.cli("token", "create", "--cluster", "eu-1", "--out", folder / "eu-1.token")
    second = ("token", "create", "--cluster", "us-1", "--seed", seed(eu), "--out", folder / "us-1.token")
    if is_early:
        lab.cli(*second)
    eu.start((folder / "eu-1.token").read_text())
    reaches(eu, "waiting")
    if not is_early:
        eu.cli(*second)
    us.start((folder / "us-1.token").read_text())
    reaches(us, "waiting" if is_early else "joined")
    eu.cli("plan", "-f", folder / "blue.yaml")
    assert "in force in 2/2" in eu.cli("apply", "-f", folder / "blue.yaml", "--wait")
    assert "joined" in eu.cli("status")
    assert "blue" in eu.cli("get", "slices", "-o", "wide")
    assert "admit a peer of eu-1" in eu.cli("log")

    # Copies of the used tokens admit no peer, not even on a socket that the admin talks to.
    keys = {peer.api("/v1/status")["key"] for peer in (eu, us)}
    copy = start(lab, "us-1", (folder / "us-1.token").read_text(), "copy-of-us")
    eventually(
        lambda: "Another peer has used the token" in copy.api("/v1/status")["detail"], DEADLINE,
        "the copy is refused", 0.05)
    twin = start(lab, "eu-1", (folder / "eu-1.token").read_text(), "copy-of-eu")
    reaches(twin, "waiting")
    for _ in range(2):
        twin.cli("token", "create", "--cluster", "ap-1", check=False)
    assert twin.api("/v1/status")["phase"] == "waiting"
    grants = eu.api("/v1/grants")["grants"]
    assert {
        grant["subject"] for grant in grants
        if any(text.startswith("own:") for text in grant["capabilities"])} == keys


def test_a_script_may_still_admit_the_first_peer_late(loopback):
    eu, _ = first_peer(loopback)
    eu.cli("token", "create", "--cluster", "us-1")
    reaches(eu, "joined")
    eu.cli("admit", "eu-1", "--yes")
    assert len(eu.api("/v1/members")) == 1


@pytest.mark.parametrize("option", ["--no-secret", "--ttl=1s"])
def test_a_change_that_reaches_no_cluster_is_no_success(loopback, option):
    eu, _ = first_peer(loopback, option)
    file = next((loopback.directory / "admin").glob("*.founders"), None)
    if file:
        end = int(file.read_text().split()[1]) / 1000
        eventually(lambda: time.time() > end, DEADLINE, "the token expires", 0.05)
    manifest = BLUE.replace("    - {cluster: us-1, namespaces: [shop]}\n", "")
    for _ in range(2):
        done = eu.cli("apply", "-f", "-", "--wait", stdin=manifest, check=False)
        assert (done.returncode, "no cluster has an admitted peer" in done.stderr) == (4, True), done
    assert eu.api("/v1/status")["phase"] == "waiting"


def test_one_variable_lets_changes_pass_without_a_terminal(loopback, monkeypatch):
    lab = loopback
    eu, _ = first_peer(lab)
    eu.cli("token", "create", "--cluster", "us-1")
    eu.cli("apply", "-f", "-", stdin=BLUE)
    signed, other = lab.directory / "signed.yaml", lab.directory / "other.key"
    eu.cli("sign", "-f", "-", "--out", signed, stdin=BLUE + "  dns: {ttl: 1s}\n")
    lab.cli("key", "new", "--out", other, "--no-passphrase")
    for command, text in (
            (["drain", "eu-1"], None),
            (["cosign", signed, "--key", other], None),
            (["apply", "-f", "-"], BLUE + "  isolation: {enabled: true}\n"),
            (["apply", "-f", "-"], BLUE.replace("[shop]", "[pay]")),
            (["slice", "leave", "blue", "us-1"], None)):
        for value in ("", "0"):
            monkeypatch.setenv("STARLING_UNATTENDED", value)
            refused = eu.cli(*command, stdin=text, check=False)
            assert (refused.returncode, "STARLING_UNATTENDED=1" in refused.stderr) == (2, True), refused
        monkeypatch.setenv("STARLING_UNATTENDED", "1")
        eu.cli(*command, stdin=text)

    # These needed --yes in every release.
    for command in (["delete", "slice", "blue", "--force"], ["delete", "cluster", "us-1", "--force"]):
        refused = eu.cli(*command, check=False)
        assert (refused.returncode, "STARLING_UNATTENDED" in refused.stderr) == (2, False), refused


def test_a_manifest_without_the_newer_defaults_of_install_needs_no_confirmation(loopback):
    eu, _ = first_peer(loopback)
    eu.cli("token", "create", "--cluster", "us-1")
    eu.cli("apply", "-f", "-", stdin=BLUE + "  traffic: {followReplicas: true, frontDoor: true}\n")
    assert "1 deleted" in eu.cli("apply", "-f", "-", stdin=BLUE)


def test_explain_on_the_host_of_the_exporter():
    with contextlib.closing(clusters.Lab()) as lab:
        lab.cli("init", "--name", "prod", "--no-passphrase")
        eu = lab.cluster("eu-1")
        server = lab.spawn(eu.node, [sys.executable, str(demo.WEB), "8080", "hello"])
        eu.export("shop", "web", 8080, [eu.address], "blue")
        eu.export("shop", "unprobed", 5000, [eu.address], "blue", "SCTP")
        eu.start(lab.cli("token", "create", "--cluster", "eu-1"))
        reaches(eu, "waiting")
        eu.cli("apply", "-f", "-", "--wait", stdin=BLUE.replace("    - {cluster: us-1, namespaces: [shop]}\n", ""))

        def explain(*arguments):
            return subprocess.run(
                eu.node.command([
                    str(clusters.binaries() / "starling"), "explain", *arguments, "--peer", f"unix://{eu.socket}"]),
                capture_output=True, text=True, env=lab.environment, timeout=DEADLINE)

        done = eventually(lambda: (done := explain(NAME)).returncode == 0 and done, DEADLINE, "it works", 0.2)
        assert "note: its own resolver does not find the name" in done.stdout
        assert explain(NAME, "--from", eu.address).returncode == 1, "as a client the host lacks the name"
        assert explain("unprobed.shop.svc.slice.local").returncode == 7
        server.kill()
        server.wait()
        assert explain(NAME).returncode == 1


def test_a_new_token_says_which_release_it_needs(loopback):
    made = loopback.cli("token", "create", "--cluster", "eu-1", check=False)
    assert (made.returncode, "release 0.2.0 or later" in made.stderr) == (0, True), made


def old_programs(version):
    for folder in filter(None, os.environ.get("STARLING_OLD_BIN", "").split(",")):
        if version in subprocess.run([f"{folder}/starling", "version"], capture_output=True, text=True).stdout:
            return folder
    return pytest.skip(f"STARLING_OLD_BIN has no programs of release {version}")


@pytest.mark.slow
def test_a_join_names_the_release_of_an_old_peer(loopback, monkeypatch):
    folder = old_programs("0.1.0")
    eu, invitation = first_peer(loopback)
    sponsored = eu.cli("token", "create", "--cluster", "us-1")
    for name, token in (("eu-1", invitation), ("us-1", sponsored)):
        with monkeypatch.context() as patch:
            patch.setenv("STARLING_BIN", folder)
            old = start(loopback, name, None, f"old-{name}")
        reaches(old, "unjoined")
        refused = old.cli("join", token.strip(), check=False)
        assert refused.returncode == 1
        assert "runs release 0.1.0, and this token needs 0.2.0 or later" in refused.stderr


@pytest.mark.slow
def test_a_peer_of_0_2_0_takes_a_reserved_key_for_an_invitation(loopback, monkeypatch):
    folder = old_programs("0.2.0")
    eu, _ = first_peer(loopback)
    made = loopback.cli("token", "create", "--cluster", "us-1", "--seed", seed(eu), "-o", "json")
    with monkeypatch.context() as patch:
        patch.setenv("STARLING_BIN", folder)
        us = start(loopback, "us-1", json.loads(made)["token"])
    eu.cli("admit", "eu-1", "--yes")
    eu.cli("admit", "us-1", reaches(us, "waiting")["key"])
    reaches(us, "joined")
