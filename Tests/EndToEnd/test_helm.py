"""The chart gives each of two real clusters two peers, and an upgrade by Helm loses no request."""

import json
import os

import pytest

from lab import clusters, disruptions, installed
from lab.clusters import eventually
from lab.installed import HOME, NAMESPACE
from lab.kube import network, programs
from lab.kube.shell import run
from lab.kube.traits import Traits
from lab.workloads import GATEWAYS, PEERS, WAIT_SECONDS, Workloads

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu", nodes=2), Traits("us", nodes=2))]

DEPLOY = programs.ROOT / "deploy"
SLICE = {
    "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "default"},
    "spec": {"cidr": "172.27.0.0/16", "members": [
        {"cluster": name, "namespaces": [NAMESPACE]} for name in ("eu", "us")]}}


def starling(*words, text=""):
    return run(clusters.binaries() / "starling", *words, text=text)


def helm(cluster, action, *words):
    run("helm", action, "starling", DEPLOY / "chart", "--kube-context", cluster.name, "-n", HOME, *words)


def images(field, **values):
    return [f"--set={name}.{field}={value}" for name, value in values.items()]


def install(cluster):
    """Follows "By hand, or with GitOps" in docs/guides/helm.md, up to the first peer's start with two tokens."""
    registry = os.environ["STARLING_TEST_REGISTRY"]
    cluster.kubectl("apply", "--server-side", "-f", DEPLOY / "kubernetes" / "namespace.yaml")
    cluster.kubectl("-n", HOME, "create", "secret", "generic", "starling-join", "--from-file=token=/dev/stdin",
                    text=starling("token", "create", "--cluster", cluster.name, "--peers", "2"))
    helm(cluster, "install",
         *images("repository", image=f"{registry}/starling", nodeImage=f"{registry}/starling-node"),
         "--set=dns.adapter=coredns",
         f"--set=peer.options.STARLING_ADVERTISE={balancer_address(cluster)}:7946")


def balancer_address(cluster):
    """The lab gives the first Service the first address, as a cloud would give it a reserved one."""
    return network.balancer_addresses(cluster.control_plane.place[0])[0]


@pytest.fixture(scope="module")
def pair(lab, bare):
    eu, us = lab.clusters.values()
    starling("init", "--name", "charted")
    install(eu)
    first_peer = ["-n", HOME, "exec", "-i", "starling-0", "--", "starling"]
    key = eventually(lambda: json.loads(eu.kubectl(*first_peer, "status", "-o", "json"))["key"],
                     WAIT_SECONDS, "the first peer runs", 1)
    eu.kubectl(*first_peer, "push", "-", text=starling("admit", "eu", key, "--yes", "--out", "-"))
    Workloads(eu).wait_until_ready(PEERS, 2)
    starling("context", "set", "--context", "eu")
    starling("context", "pin")
    install(us)
    Workloads(us).wait_until_ready(PEERS, 2)
    starling("apply", "-f", "-", "--yes", text=json.dumps(SLICE))
    installed.deploy(bare)
    return eu, us


def test_each_cluster_has_two_peers_on_two_nodes(pair):
    identities = set()
    for workloads in map(Workloads, pair):
        for selector in (PEERS, GATEWAYS):
            workloads.wait_until_spread(selector)
        identities |= set(workloads.identities().values())
    assert len(identities) == 4
    assert {member["node"] for member in json.loads(starling("get", "members", "-o", "json"))} == identities
    installed.assert_doctor_stays_clean("eu")


def test_an_upgrade_by_helm_loses_no_request(lab, pair):
    tag = os.environ["STARLING_TEST_TAG"]

    def is_upgraded(cluster):
        found = cluster.kubectl("-n", HOME, "get", "pods", "-o", "jsonpath={.items[*].spec..image}")
        return {image.rpartition(":")[2] for image in found.split()} == {tag}

    with disruptions.without_loss("an upgrade by Helm", lab) as running:
        for cluster in pair:
            running.begin(f"the upgrade of {cluster.name}")
            workloads = Workloads(cluster)
            identities = workloads.identities()
            helm(cluster, "upgrade", "--reuse-values", *images("tag", image=tag, nodeImage=tag))
            eventually(lambda cluster=cluster: is_upgraded(cluster), 2 * WAIT_SECONDS, "all Pods are new", 2)
            for selector in (PEERS, GATEWAYS):
                workloads.wait_until_ready(selector, 2)
            assert workloads.identities() == identities
