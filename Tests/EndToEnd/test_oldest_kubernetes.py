"""The oldest Kubernetes that Starling supports, with kube-proxy in iptables mode. The last test uninstalls."""

import json
import os

import pytest

from lab import installed, needs
from lab.installed import NAMESPACE, kubectl
from lab.kube import leftovers, programs
from lab.kube.traits import Traits
from lab.ordinary_changes import Application, deployed, without_loss
from lab.shared_install import answer, output, pods

OLD = {"kubernetes": programs.OLDEST_KUBERNETES, "proxy_mode": "iptables"}
# One is reached through load balancers, and the other at node ports.
pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu", **OLD), Traits("us", balancer=None, **OLD))]


@pytest.fixture(scope="module", autouse=True)
def _programs():
    needs.programs("iptables")
    with needs.download(f"Kubernetes {programs.OLDEST_KUBERNETES}"):
        programs.servers(programs.OLDEST_KUBERNETES)
        programs.conntrack()


@pytest.fixture(scope="module")
def before(lab):
    return {name: leftovers.traces(cluster) for name, cluster in lab.clusters.items()}


@pytest.fixture(scope="module")
def pair(before, bare):
    """As the usual one, after the record of `before`."""
    assert installed.starling("install", *(f"--context={context}" for context in bare),
                              f"--registry={os.environ['STARLING_TEST_REGISTRY']}") == 0
    installed.deploy(bare)
    return bare


def test_the_clusters_have_that_version_and_mode(lab):
    for cluster in lab.clusters.values():
        server = json.loads(cluster.kubectl("get", "--raw", "/version"))["gitVersion"]
        kubelet = cluster.kubectl("get", "nodes", "-o", "jsonpath={..kubeletVersion}")
        assert server == kubelet == f"v{programs.OLDEST_KUBERNETES}"
        assert "-A KUBE-SERVICES" in cluster.nodes[0].run("iptables-save")
        assert "kube-proxy" not in cluster.nodes[0].run("nft", "list", "tables")


def test_a_pod_reaches_the_other_cluster_by_both_names(pair):
    servers = [{pod["metadata"]["name"] for pod in pods(context, NAMESPACE, "app=web")} for context in pair]
    for near, far in ((0, 1), (1, 0)):
        assert answer(pair[near], "plain") in servers[near]
        for name in (f"web-{far}", installed.name(far)):
            assert answer(pair[near], name, count=20) in servers[far]


def test_an_ordinary_name_follows_a_drain_and_the_last_local_pod(pair):
    """The first change needs Starling's rules before kube-proxy's, and the second needs kube-proxy's own choice."""
    near, far = Application(pair[0], "api"), Application(pair[1], "api")
    stream = installed.stream(near.context, "api")
    with deployed(near, far), without_loss("a drain and no local Pod", stream) as running:
        stream.wait_for_versions(near.version)
        running.begin("the drain")
        output("drain", near.context, "--wait", "--yes")
        try:
            stream.wait_for_versions(far.version)
        finally:
            output("undrain", near.context)
        stream.wait_for_versions(near.version)

        running.begin("no local Pod")
        near.replicas = 0
        near.apply()
        near.wait_until_old_pods_are_gone()
        stream.wait_for_versions(far.version)


def test_doctor_finds_nothing(pair):
    for context in pair:
        installed.assert_doctor_stays_clean(context, seconds=5)


def test_uninstall_leaves_nothing(lab, pair, before):
    for context in reversed(pair):
        cluster = lab.clusters[context]
        assert (cluster.nodes[0].name, "table inet starling-node") in leftovers.traces(cluster)
        kubectl(context, "delete", "serviceexports", "--all", "-A")
        assert installed.starling("uninstall", "--context", context, "--yes") == 0
        leftovers.wait_until_as_before(cluster, before[context])
