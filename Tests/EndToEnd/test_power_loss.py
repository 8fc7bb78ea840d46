"""The node of the leader, a gateway and a server loses power. The tests look at one such loss.

`test_node_loss.py` has several losses, and `deploy/bench failover` measures the seconds."""

import concurrent.futures
import contextlib
import types

import pytest

from lab import disruptions, installed
from lab.clusters import eventually
from lab.shared_install import answer, members
from lab.workloads import GATEWAYS, PEERS, Workloads

pytestmark = pytest.mark.disruptive


def ask_doctor(context):
    """The runs overlap: one that tries the dead peer first waits 15 s for it, until the peer is almost back."""
    runs = []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        def finding():
            for run in runs:
                if run.done() and not run.exception() and "PeerDegraded" in run.result():
                    return run.result()["PeerDegraded"]
            runs.append(pool.submit(installed.findings, context))
        return eventually(finding, 120, f"doctor names the lost peer from {context}", 3)


@contextlib.contextmanager
def without_the_leaders_node(lab):
    """The block begins when the cluster has recovered. The node returns after it, and has to serve its Pods again."""
    eu = lab.clusters["eu"]
    workloads, node = Workloads(eu), eu.nodes[1]
    workloads.concentrate_on(node)
    peers = workloads.identities(), members()
    try:
        findings = []
        with concurrent.futures.ThreadPoolExecutor() as pool:
            outage = disruptions.lose_power(
                lab, node, meanwhile=lambda: findings.extend(pool.submit(ask_doctor, one) for one in lab.clusters))
        yield types.SimpleNamespace(outage=outage, findings=findings, earlier_peers=peers)
    finally:
        node.power_on()
    assert answer("eu", installed.name(1), node.name, timeout=180).startswith("web-")
    disruptions.replace_clients(lab)


@pytest.fixture(scope="module")
def loss(lab, pair):
    with without_the_leaders_node(lab) as record:
        yield record


def test_the_cluster_recovers_by_itself(lab, loss):
    disruptions.assert_recovery_in_order(loss.outage)
    workloads = Workloads(lab.clusters["eu"])
    assert {pod.node for pod in workloads.ready(PEERS) + workloads.ready(GATEWAYS)} == {"eu-1"}
    assert (workloads.identities(), members()) == loss.earlier_peers


def test_doctor_names_the_lost_peer_from_both_clusters(loss):
    assert [finding.result()["code"] for finding in loss.findings] == ["PeerDegraded"] * 2


def test_a_reused_port_does_not_fail(lab, loss):
    disruptions.assert_stale_ports_work(lab, loss.outage)
