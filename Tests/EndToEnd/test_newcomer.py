"""A third real cluster whose context has the name of a member."""

import json
import os
import pathlib
import subprocess

import pytest

from lab import advice, clusters, installed
from lab.advice import starling
from lab.clusters import eventually
from lab.installed import HOME
from lab.kube.traits import Traits

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu"), Traits("us"), Traits("new"))]


def kubeconfig(folder, **contexts):
    """Writes a kubeconfig with these contexts, each for a cluster of the lab."""
    config = json.loads(pathlib.Path(os.environ["KUBECONFIG"]).read_text())
    known = {one["name"]: one["context"] for one in config["contexts"]}
    config["contexts"] = [{"name": name, "context": known[cluster]} for name, cluster in contexts.items()]
    (folder / "kubeconfig").write_text(json.dumps(config))
    return ["--kubeconfig", folder / "kubeconfig"]


def members():
    listed = json.loads(starling("members", "--context", "eu", "-o", "json"))
    return sorted((one["cluster"], one["key"], one["state"]) for one in listed)


def install(*words, status=0):
    return starling("install", "--registry", os.environ["STARLING_TEST_REGISTRY"], *words, status=status)


@pytest.fixture(scope="module")
def pair(bare):
    """Two members, whose install is cut off twice: before any peer is admitted, and before their CAs are saved."""
    both = [f"--context={context}" for context in bare]
    command = [clusters.binaries() / "starling", "install", "--registry", os.environ["STARLING_TEST_REGISTRY"], *both]
    for step in ("the peer runs", "joined: "):
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as cut:
            assert any(step in line for line in cut.stderr), step
            cut.kill()
    install(*both)
    installed.deploy(bare)
    return bare


def test_a_second_cluster_under_a_used_name_changes_nothing(lab, pair, tmp_path):
    def everything():
        objects = lab.clusters["new"].kubectl("get", "namespaces,crds,clusterroles,configmaps", "-A", "-o", "name")
        grants = [one["id"] for one in json.loads(starling("get", "grants", "-o", "json"))]
        return members(), grants, objects, advice.files(pathlib.Path(os.environ["STARLING_CONFIG"]).parent)
    before = everything()
    with installed.Load(pair, "a refused install") as load:
        for contexts, status in (({"eu": "eu", "us": "new"}, 1), ({"us": "new"}, 3)):
            flags = kubeconfig(tmp_path, **contexts)
            assert "the name us belongs to another cluster" in install("--context", "us", *flags, status=status)
            assert "Starling is not installed there" in starling("uninstall", "--context", "us", "--yes", *flags)
    load.assert_no_loss()
    assert everything() == before


def test_it_joins_under_the_name_that_the_error_offers_and_leaves_alone(pair, tmp_path):
    before = members()
    flags = kubeconfig(tmp_path, eu="eu", us="new")
    assert "us-2: installed" in advice.follow(install("--context", "us", *flags, status=1), "under another name")
    assert "us-2: installed" in install("--context", "new", "--no-check")
    assert "us-2: removed" in starling("uninstall", "--context", "new", "--yes")
    assert members() == before


def test_it_takes_the_place_of_a_lost_cluster_and_keeps_the_name_when_it_loses_its_peer(lab, pair, tmp_path):
    lab.clusters["us"].close()
    eventually(lambda: members()[1][2] == "dead", 120, "us is missed", 2)
    lost = members()[1][1]
    flags = kubeconfig(tmp_path, eu="eu", us="new")
    output = advice.follow(install("--context", "us", *flags, status=1), "takes the place of us")
    assert "eu → us" in output and "us → eu" in output and "sealed the join tokens of us" in output
    assert [(name, state) for name, key, state in members() if key != lost] == [("eu", "alive"), ("us", "alive")]

    lost = members()[1][1]
    lab.clusters["new"].kubectl("delete", "namespace", HOME)
    eventually(lambda: members()[1][2] in ("left", "dead"), 120, "its peer is missed", 2)
    output = install("--context", "new", "--no-check")
    assert "revoked the peer that the cluster has lost" in output and "us: installed" in output
    assert [name for name, key, _ in members()] == ["eu", "us"] and members()[1][1] != lost
