"""No request of a constant stream is lost in an ordinary change, on two real clusters.

Each request has its own lookup and connection, and gets one attempt. The servers shut down gracefully, with a preStop
sleep, as a rollout without loss requires inside one cluster too. `test_routine_changes.py` has a short form.
STARLING_TEST_ROUNDS sets the number of rollouts and removals."""

import json
import math
import os
import subprocess

import pytest

from lab import installed
from lab.clusters import binaries, eventually
from lab.installed import HOME, NAMESPACE
from lab.ordinary_changes import (
    Application,
    apply_slice,
    deployed,
    read_slice,
    remove_export,
    roll_out,
    without_loss,
)
from lab.request_stream import Streams

pytestmark = pytest.mark.slow

ROUNDS = int(os.environ.get("STARLING_TEST_ROUNDS", "20"))
# For the variants of a change that has its full number of rounds in another test.
FEW = math.ceil(ROUNDS / 7)
ALLOW_CLIENTS = {
    "name": "clients", "from": {"cluster": "*", "namespace": NAMESPACE}, "to": {"service": f"{NAMESPACE}/*"}}


@pytest.fixture
def manifest(pair):
    """The slice as the installer made it, which it is again after the test."""
    original = read_slice()
    yield original
    apply_slice(original)


def test_rollouts_of_remote_deployments(pair):
    first, second = pair
    roll_out(ROUNDS,
             (Application(first, "one-unprobed", has_probe=False), second),
             (Application(second, "two-probed", replicas=2), first))


def test_rollouts_with_the_other_kinds_of_readiness(pair):
    first, second = pair
    roll_out(FEW,
             (Application(first, "three-unprobed", replicas=3, has_probe=False), second),
             (Application(second, "one-probed"), first))


def test_removals_of_an_export(pair):
    remove_export(ROUNDS, Application(pair[0], "shared", replicas=2), Application(pair[1], "shared"))


def test_scaling(pair):
    """The first client has no local Pods. The second has, until its cluster scales to zero."""
    first, second = pair
    remote = Application(first, "scaled", has_probe=False)
    local, spare = Application(second, "emptied"), Application(first, "emptied")
    to_remote, to_local = remote.stream_from(second), local.stream_from(second)
    with deployed(remote, local, spare), without_loss("scaling", to_remote, to_local) as running:
        for remote.replicas, local.replicas in [(4, 0), (1, 1), (3, 2), (2, 1)]:
            running.begin(f"scaling to {remote.replicas} and {local.replicas}")
            for one in (remote, local):
                one.apply()
            to_remote.wait_for_answers(f"answers of {remote.replicas} Pods", count=40,
                                       accepts=lambda latest: len({one.pod for one in latest}) == remote.replicas)
            to_local.wait_for_versions((local if local.replicas else spare).version)
        remote.wait_until_old_pods_are_gone()


def test_rollouts_of_a_headless_service(pair):
    first, second = pair
    roll_out(FEW,
             (Application(first, "headless-1", has_probe=False, is_headless=True), second),
             (Application(second, "headless-2", replicas=2, is_headless=True), first))


def test_removals_of_a_headless_export(pair):
    remove_export(FEW, *(Application(context, "headless", is_headless=True) for context in pair))


def test_changes_of_the_slice(pair, manifest):
    first, second = (Application(context, "steered") for context in pair)
    members = manifest["spec"]["members"]
    steered = [first.stream_from(context) for context in pair]
    remote = [installed.stream(context, installed.name(1 - index)) for index, context in enumerate(pair)]
    sections = {}
    with deployed(first, second), without_loss("changes of the slice", *steered, *remote) as running:
        def change(step, **changed):
            running.begin(step)
            sections.update(changed)
            apply_slice(manifest, **sections)
            for stream in running.streams:
                stream.wait_for_answers("answers", bool)

        # The installer names a cluster after its context.
        for step, policy, serving in [
                ("an order", {"order": [f"cluster/{first.context}"]}, [first]),
                ("the opposite order", {"order": [f"cluster/{second.context}"]}, [second]),
                ("weights", {"weights": dict.fromkeys(pair, 50)}, [first, second])]:
            change(step, traffic={"policies": [{"services": [f"{NAMESPACE}/steered"], **policy}]})
            for stream in steered:
                stream.wait_for_versions(*(one.version for one in serving))
        change("a rate limit", qos={"ceilingKbps": 100_000, "dscp": "AF21"})
        change("a longer TTL", dns={"ttl": "5s"})
        change("no TTL", dns={"ttl": "0s"})
        change("named namespaces", members=[one | {"namespaces": [NAMESPACE]} for one in members])
        for context in pair:
            installed.apply(context, [
                ("v1", "Namespace", {"name": f"{NAMESPACE}-more", "labels": {"starling.dev/slice": "default"}}, {})])
        change("a namespace more", members=[one | {"namespaces": [NAMESPACE, f"{NAMESPACE}-more"]} for one in members])
        change("a dry run of access rules", access={"mode": "DryRun", "rules": [ALLOW_CLIENTS]})
        change("enforced access rules", access={"rules": [ALLOW_CLIENTS]})
        change("another access rule", access={"rules": [ALLOW_CLIENTS | {"name": "all", "from": {"cluster": "*"}}]})
        running.begin("the original slice")
        apply_slice(manifest)
        for stream, local in zip(steered, (first, second), strict=True):
            stream.wait_for_versions(local.version)
    for context in pair:
        installed.kubectl(context, "delete", "namespace", f"{NAMESPACE}-more", "--wait=false")


def test_a_gateway_more_and_one_fewer(pair, manifest):
    first, *others = manifest["spec"]["members"]
    streams = [installed.stream(context, installed.name(1 - index)) for index, context in enumerate(pair)]

    def has_ready_gateways(count):
        states = installed.kubectl(first["cluster"], "-n", HOME, "get", "pods", "-l", "starling.dev/gateway-replica",
                                   "-o", "jsonpath={.items[*].status.conditions[?(@.type=='Ready')].status}")
        return states.split() == ["True"] * count

    with without_loss("changes of gateways", *streams) as running:
        for count in (3, 2):
            running.begin(f"the change to {count} gateways")
            gateway = first.get("gateway", {}) | {"replicas": count}
            apply_slice(manifest, members=[first | {"gateway": gateway}, *others])
            eventually(lambda count=count: has_ready_gateways(count), 120, f"{count} gateways", 1)
            for stream in streams:
                stream.wait_for_answers("answers", bool, count=50)


def test_rollouts_under_access_rules(pair, manifest):
    first, second = pair
    apply_slice(manifest, access={"rules": [ALLOW_CLIENTS]})
    roll_out(FEW,
             (Application(first, "guarded-1", has_probe=False), second),
             (Application(second, "guarded-2", replicas=2), first))


def test_a_new_endpoint_under_access_rules_while_the_clients_agent_starves(lab, pair, manifest):
    """kube-proxy has the endpoint before the node's filter does. Calls may wait, and none may fail.

    The client on the other node is the control. Its calls reach the new endpoint without a wait."""
    apply_slice(manifest, access={"rules": [ALLOW_CLIENTS | {"to": {"service": f"{NAMESPACE}/starved"}}]})
    here, server = pair[0], Application(pair[1], "starved")
    nodes = lab.clusters[here].nodes[:2]
    pods = [installed.kubectl(here, "-n", NAMESPACE, "get", "pods", "-lapp=client", "-oname",
                              f"--field-selector=spec.nodeName={node.name}").strip() for node in nodes]
    starved, control = (installed.stream(here, server.host, pod=pod) for pod in pods)
    control.title += " from the other node"
    with deployed(server):
        for pod in pods:
            server.wait_until_reachable_from(here, pod)
        with Streams("a starved agent", [starved, control]) as running:
            with nodes[0].starving("starling-node"):
                server.replicas = 2
                server.apply()
                eventually(lambda: len({one.pod for one in control.requests if one.pod}) == 2, 120,
                           "the control reaches the new Pod", 0.1)
                eventually(lambda: any(one.error or one.repeats > 1 for one in starved.requests), 120,
                           "a call meets the old filter", 0.1)
            starved.wait_for_answers("answers of both Pods", lambda latest: len({one.pod for one in latest}) == 2, 40)
        forbidden = f"import socket\nsocket.create_connection((b'{installed.name(1)}', 80), 10)"
        refused = subprocess.run(installed.client(here, forbidden, pod=pods[0]), input="", capture_output=True,
                                 text=True)
    running.assert_no_loss(lambda stream, request: stream is starved and not request.error)
    assert "ConnectionRefusedError" in refused.stderr


def test_a_nodes_document_from_a_list_of_objects(pair, manifest, tmp_path):
    """The pipeline of docs/internals/nodes.md, also as scripts for earlier releases have it."""
    apply_slice(manifest, access={"rules": [ALLOW_CLIENTS]})
    node = installed.kubectl(pair[0], "-n", NAMESPACE, "get", "pods", "-lapp=client",
                             "-ojsonpath={.items[0].spec.nodeName}")
    kubeconfig, listing, document = (tmp_path / name for name in ("kubeconfig", "n.json", "out.json"))
    kubeconfig.write_text(installed.kubectl(pair[0], "config", "view", "--minify", "--flatten"))

    def feed(kinds, access):
        listing.write_text(installed.kubectl(pair[0], "get", kinds, "-o", "json"))
        command = [binaries() / "starling-node-feed", "--from", listing, "--node", node, "--document", document]
        return subprocess.run(command, env=os.environ | {"KUBECONFIG": str(access)}, capture_output=True, text=True)
    for kinds, access in (("nodenetworks,nodetables", tmp_path / "none"), ("nodenetworks", kubeconfig)):
        done = feed(kinds, access)
        assert done.returncode == 0, done.stderr
        outbound = json.loads(document.read_text())["slices"][0]["access"]["outbound"]
        assert {permit["rule"] for one in outbound for permit in one["permits"]} == {ALLOW_CLIENTS["name"]}
        document.unlink()
    refused = feed("nodenetworks", tmp_path / "none")
    assert (refused.returncode, "nodenetworks,nodetables" in refused.stderr, document.exists()) == (1, True, False)


def test_removals_under_access_rules(pair, manifest):
    apply_slice(manifest, access={"rules": [ALLOW_CLIENTS]})
    remove_export(FEW, *(Application(context, "guarded") for context in pair))
