"""Clusters that an older release has installed are upgraded, one after the other, and taken back.

STARLING_OLD_BIN names the folders of older releases' programs. Those that have `install` take part.
Each release uses its default tag, in one registry.
"""

import contextlib
import datetime
import json
import os
import pathlib
import subprocess

import pytest

from lab import advice, built_images, edits, installed
from lab.clusters import binaries, eventually
from lab.installed import HOME, NAMESPACE
from lab.kube.traits import Traits
from lab.older import DIRECTORIES, is_before, version
from lab.workloads import PEERS, Workloads

OLD = [pathlib.Path(folder) for folder in DIRECTORIES if not is_before("0.2.0", folder)]

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(not OLD, reason="STARLING_OLD_BIN is not set: there are no older programs to upgrade")]


def filter_and_divert(old, contexts):
    """Gives the nodes an access filter and diversions, and returns the ordinary name of the diverted Service."""
    for context in contexts:
        installed.apply(context, [
            ("v1", "Service", {"name": "both"}, {
                "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}),
            ("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": "both"}, {})])
    manifest = json.loads(subprocess.check_output([old / "starling", "get", "slice", "default", "-o", "json"]))
    manifest["spec"] |= {
        "dns": {"ordinaryNames": True},
        "traffic": {"policies": [{"services": [f"{NAMESPACE}/both"], "weights": dict.fromkeys(contexts, 50)}]},
        "access": {"rules": [{"name": "load", "from": {"cluster": "*", "namespace": NAMESPACE},
                              "to": {"service": f"{NAMESPACE}/*"}}]}}
    subprocess.run([old / "starling", "apply", "-f", "-", "--yes", "--wait"],
                   input=json.dumps(manifest), text=True, check=True)
    return f"both.{NAMESPACE}.svc.cluster.local."


def is_delayed_by_a_goodbye(cluster):
    """Returns a predicate for requests that were answered after one repeat, as one of the cluster's gateways stopped.

    A gateway before 0.3.0 closes its sessions as it says goodbye, after a preStop hook of 3 s, and drops the packets
    that are on their way to it. The time of an Event is rounded down to a second."""
    events = json.loads(cluster.kubectl("-n", HOME, "get", "events", "--field-selector=reason=Killing", "-o", "json"))
    stops = [datetime.datetime.fromisoformat(event["firstTimestamp"]).timestamp() for event in events["items"]
             if event["involvedObject"]["name"].startswith("starling-gateway-")]
    return lambda _, request: (not request.error and request.repeats == 1
                               and any(2.5 < request.began - stop < 4.5 for stop in stops))


@pytest.mark.parametrize("old", OLD or [None], ids=lambda folder: folder and folder.name)
def test_an_older_install_is_upgraded_and_rolled_back(start_lab, old):
    # Before the lab, from which no route leads to the packages.
    older_images = built_images.archives(old)
    lab = start_lab(Traits("eu", nodes=2), Traits("us"))
    bare = list(lab.clusters)
    older, newer = version(old), version(binaries())
    assert older != newer
    # NodeTables, abilities and further blocks are in all releases from 0.3.0 on.
    is_early = is_before("0.3.0", old)
    older_facts = {None if is_early else "Shared"}
    for archive in older_images.glob("*.tar"):
        lab.registry.push(archive, f"{archive.stem}:{older}")
    both = [f"--context={context}" for context in bare]
    registry = os.environ["STARLING_TEST_REGISTRY"]
    subprocess.run([old / "starling", "install", *both, "--registry", registry], check=True)
    installed.deploy(bare)
    has_names = "starling-names" in lab.clusters["eu"].kubectl("-n", HOME, "get", "deployments", "-o", "name")
    edits.make(bare[0], has_names)
    edited = edits.read(bare[0], has_names)
    node = lab.clusters["eu"].nodes[0]

    def has_plugin():
        return bool(node.run("sh", "-c", "grep -rl starling-cni /etc/cni/net.d; ls /opt/cni/bin | grep starling; true"))

    eu = lab.clusters["eu"]

    def objects():
        kinds = "deployments,services,secrets,poddisruptionbudgets,persistentvolumeclaims,serviceaccounts"
        return set(eu.kubectl("-n", HOME, "get", kinds, "-o", "name").split()) - {"secret/starling-previous"}

    def members():
        listed = json.loads(advice.starling("get", "members", "-o", "json", "--context", bare[1]))
        return [member["state"] for member in listed if member["cluster"] == "eu"]

    def release():
        rows = json.loads(advice.starling("get", "clusters", "-o", "json", "--context", bare[1]))
        return next((row["version"], "spreads" in row["abilities"]) for row in rows if row["name"] == "eu")
    before, older_peers = objects(), len(Workloads(eu).pods(PEERS))
    # Releases with a second peer install the plugin only for overlay pod.
    assert has_plugin() == (older_peers == 1)
    assert "the plan is to" in advice.starling("install", *both, "--plan")
    assert objects() == before

    diverted = [filter_and_divert(old, bare)] if older_peers == 2 else []

    def shared_facts():
        """Returns where the NodeNetworks take them from, once the node diverts."""
        networks = json.loads(eu.kubectl("get", "nodenetworks", "-o", "json"))["items"]
        uses = {one["spec"].get("table") for one in networks}
        return "starling-divert" in node.run("nft", "list", "tables") and uses
    if diverted:
        eventually(lambda: shared_facts() == older_facts, 60, "the older agent diverts", 1)

    for step, peers, runs in (([], 2, newer), (["--rollback"], older_peers, older), ([], 2, newer)):
        # A release with one peer has no standby name server of its own.
        with installed.Load(bare, f"to {runs}", *diverted) if older_peers == 2 else contextlib.nullcontext() as load:
            assert installed.starling("upgrade", "--context", bare[0], *step) == 0
        if load:
            load.assert_no_loss(*[is_delayed_by_a_goodbye(eu)] if is_early and not step else [])
            facts = older_facts if step else {"Shared"}
            eventually(lambda facts=facts: shared_facts() == facts, 60, "the node diverts", 1)
        assert edits.read(bare[0], has_names) == edited
        installed.deploy(bare)
        assert len(Workloads(eu).pods(PEERS)) == len(Workloads(eu).ready(PEERS)) == peers
        eventually(lambda peers=peers: members() == ["alive"] * peers, 60, f"the older cluster sees {peers} peers", 1)
        seen = (runs, runs == newer or not is_early)
        eventually(lambda seen=seen: release() == seen, 60, f"the older cluster sees {runs}", 1)
        if step:
            # The rollback keeps this Secret, because it holds the only copy of the cluster's signing key.
            assert objects() == before | {"secret/starling-signer"}
    eventually(lambda: not has_plugin(), 60, "the plugin is gone, since no slice has overlay pod", 1)
    # Scripts of release 0.2.0 upgrade by a second install.
    again = advice.starling("install", *both, "--registry", registry)
    assert f"{bare[1]}: runs " in again
    assert ("eu → us: skipped the test request: no access rule allows it" in again) == bool(diverted)
    if diverted:
        assert "no access rule allows it" in advice.starling("verify", *both, status=7)
        advice.starling("verify", *both, "-n", NAMESPACE)
    installed.deploy(bare)
    advice.starling("slice", "grow", "default", "us", "--yes", "--wait")
    if is_early:
        refusal = advice.starling("upgrade", "--context", bare[0], "--rollback", status=1)
        assert "cannot reach the further blocks of us" in refusal
    else:
        advice.starling("upgrade", "--context", bare[0], "--rollback", "--plan")
    assert release() == (newer, True)
    for context in bare:
        assert installed.starling("uninstall", "--context", context, "--yes") == 0
    assert "starling" not in node.run("sh", "-c", "ip -o link; nft list tables; ip netns")
    assert "proto 83" not in node.run("sh", "-c", "ip rule; ip route show table all")
