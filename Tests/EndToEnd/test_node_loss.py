"""A real cluster loses the nodes of both its peers, one after the other, and later all peers.

`test_power_loss.py` has the loss of one node, and `deploy/bench failover` measures the seconds."""

import json

import pytest

from lab import disruptions, installed
from lab.clusters import eventually
from lab.installed import HOME
from lab.kube.traits import Traits
from lab.ordinary_changes import Application, deployed, without_loss
from lab.workloads import GATEWAYS, PEERS, WAIT_SECONDS, Workloads

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu", nodes=3, marks_nodes_early=True), Traits("us"))]


@pytest.fixture(scope="module")
def eu(lab, bare):
    disruptions.install_beside_the_control_plane(lab)
    return lab.clusters["eu"]


def test_the_nodes_of_both_peers_lose_power_in_turn_and_return(lab, eu):
    workloads = Workloads(eu)
    identities = workloads.identities()
    for node in eu.nodes[1:]:
        workloads.concentrate_on(node)
        outage = disruptions.lose_power(lab, node)
        disruptions.assert_recovery_in_order(outage)
        disruptions.assert_stale_ports_work(lab, outage)
        disruptions.replace_clients(lab)
        assert workloads.identities() == identities

    assert {pod.node for pod in workloads.ready(PEERS) + workloads.ready(GATEWAYS)} == {eu.control_plane.name}
    for node in eu.nodes:
        node.power_on()
    for selector in (PEERS, GATEWAYS):
        workloads.wait_until_spread(selector)
    installed.assert_doctor_stays_clean("eu")


def test_a_cluster_without_peers_draws_no_traffic_to_dead_endpoints(lab, eu):
    """The client prefers the cluster that loses its peers. A name that only this cluster serves keeps working."""
    dying, spare = Application("eu", "shared", affinity="local"), Application("us", "shared", affinity="remote")
    with deployed(dying, spare):
        with without_loss("the preferred cluster", stream := spare.stream_from("us")):
            stream.wait_for_versions(dying.version)

        with disruptions.without_loss("no peers", lab):
            eu.kubectl("-n", HOME, "scale", "statefulset/starling", "--replicas=0")
            eventually(lambda: not Workloads(eu).pods(PEERS), WAIT_SECONDS, "the peers are gone", 0.5)
            dying.replicas = 0
            dying.apply()
            dying.wait_until_old_pods_are_gone()
            spare.wait_until_reachable_from("us")
            with without_loss("dead endpoints", stream := spare.stream_from("us")):
                stream.wait_for_answers("answers of the spare", bool, count=100)

        eu.kubectl("-n", HOME, "scale", "statefulset/starling", "--replicas=2")
        dying.replicas = 1
        dying.apply()
        with without_loss("the peers' return", stream := spare.stream_from("us")):
            stream.wait_for_versions(dying.version)


def test_a_volume_stays_while_it_has_the_only_key(lab, eu):
    """The leader parts peers that share a node by giving one a new volume, but only if the Secret has its key."""
    workloads = Workloads(eu)
    workloads.wait_until_spread(PEERS)
    identities, leader = workloads.identities(), workloads.leader()
    with workloads.cordoned(*(node for node in eu.nodes if node.name != leader.node)):
        sibling, = (pod for pod in workloads.ready(PEERS) if pod != leader)
        workloads.delete(PEERS, sibling)
        assert {pod.node for pod in workloads.ready(PEERS)} == {leader.node}
        entry = f"{sibling.name}.json"
        saved = json.loads(eu.kubectl("-n", HOME, "get", "secret/starling-identity", "-o", "json"))["data"][entry]
        crowded = workloads.ready(PEERS)

    def keeps_the_volume():
        # The sibling has just started, and saves its entry again when it has received the state.
        save_identity(eu, entry, None)
        return "its key is not in the identity Secret" in eu.kubectl("-n", HOME, "logs", leader.name)
    eventually(keeps_the_volume, WAIT_SECONDS, "the leader keeps the volume", 1)
    assert workloads.ready(PEERS) == crowded

    save_identity(eu, entry, saved)
    workloads.wait_until_spread(PEERS)
    assert workloads.identities() == identities


def save_identity(cluster, entry, value):
    cluster.kubectl("-n", HOME, "patch", "secret/starling-identity", "--type=merge", "-p",
                    json.dumps({"data": {entry: value}}))


def test_the_cure_works_when_both_peers_were_on_the_lost_node(lab, eu):
    """No peer is left to move the Pods, so an admin types the command that `doctor` shows in the other cluster."""
    workloads, node = Workloads(eu), eu.nodes[2]
    workloads.wait_until_ready(PEERS, 2)
    identities = workloads.identities()
    others = [other for other in eu.nodes if other is not node]
    with workloads.cordoned(*others):
        for other in others:
            eu.kubectl("drain", other.name, f"--pod-selector={PEERS.labels}", "--delete-emptydir-data",
                       f"--timeout={WAIT_SECONDS}s")
        assert {pod.node for pod in workloads.wait_until_ready(PEERS, 2)} == {node.name}
        node.power_off()
    eventually(lambda: not workloads.ready(PEERS), WAIT_SECONDS, "Kubernetes marks the peers", 0.5)
    finding = eventually(lambda: installed.findings("us").get("PeerUnreachable"), WAIT_SECONDS, "the finding", 1)
    assert f"is on the node {node.name}, which is down" in finding["message"]
    assert installed.starling(*finding["command"].split()[1:]) == 0
    workloads.wait_until_ready(PEERS, 2)
    assert workloads.identities() == identities
