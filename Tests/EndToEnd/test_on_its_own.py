"""A cluster that is cut off keeps deciding, also after a second fault. The API servers and rights are real."""

import json
import shutil

import pytest

from lab.clusters import eventually
from lab.kubernetes_api import kubeconfigs
from lab.kubernetes_lab import NAMESPACE, SLICE, KubernetesLab

pytestmark = pytest.mark.usefixtures("api_servers")
HOME = "starling-system"
ZONE = "svc.clusterset.local"


@pytest.fixture
def two():
    if len(kubeconfigs()) < 2:
        pytest.skip("STARLING_TEST_KUBECONFIGS does not name two API servers")
    with KubernetesLab(kubeconfigs()[:2], installed=True) as lab:
        lab.form()
        yield lab


def listed(cluster, name, source):
    """The addresses of one exporter in the EndpointSlices of an import."""
    selector = f"multicluster.kubernetes.io/service-name={name},multicluster.kubernetes.io/source-cluster={source}"
    return sorted(item["addresses"][0] for part in cluster.kube.list("EndpointSlice", NAMESPACE, selector)
                  for item in part["endpoints"] or [])


def offer(cluster, name, address, headless=False):
    cluster.service(name, [address], headless)
    cluster.export_service(name)


def resolves(cluster, name, *addresses):
    answer = ("NOERROR", list(addresses))
    eventually(lambda: cluster.resolve(f"{name}.{ZONE}") == answer, 30, f"{name} is {addresses}", 0.2)


@pytest.mark.full
def test_a_peer_that_restarts_during_a_cut_follows_its_own_pods(two):
    a, b = two.clusters.values()
    offer(a, "duo", "10.0.0.15", headless=True)
    offer(b, "far", "10.0.1.1")
    resolves(a, f"duo.{NAMESPACE}", "10.0.0.15")
    eventually(lambda: listed(a, "far", "b"), 30, "the import of b")
    far = a.kube.get("ServiceImport", NAMESPACE, "far")["metadata"]["uid"]
    eventually(lambda: a.kube.get("Secret", HOME, "starling-state").get("data"), 30, "the copy of the state")

    two.cut(a)
    for address, keeps_volume in (("10.0.0.18", True), ("10.0.0.19", False)):
        a.kill()
        a.endpoints("duo", [address])
        if not keeps_volume:
            shutil.rmtree(a.directory / "data")
        a.start()
        eventually(lambda: listed(a, "duo", "a") == [address], 30, "the import has the new Pod", 0.2)  # noqa: B023
        resolves(a, f"duo.{NAMESPACE}", address)
        assert a.kube.get("ServiceImport", NAMESPACE, "far")["metadata"]["uid"] == far
    offer(a, "new", "10.0.0.20", headless=True)
    resolves(a, f"new.{NAMESPACE}", "10.0.0.20")

    def waits():
        status = a.api("/v1/status")
        return [one["detail"] for one in status["warnings"] if one["title"] == "StateUnconfirmed"]
    details = eventually(waits, 30, "status says what waits", 0.5)
    assert any(detail.startswith(f"slice/{SLICE}: it waits for b") for detail in details)
    assert not any(scope["synced"] for scope in a.api("/v1/status")["scopes"])
    findings = json.loads(a.cli("doctor", "-o", "json", check=False).stdout)["findings"]
    assert any(one["code"] == "StateUnconfirmed" and "waits for b" in one["message"] for one in findings)

    two.heal()
    eventually(lambda: listed(b, "new", "a"), 60, "b learns of the new export", 0.2)
    eventually(lambda: a.resolve(f"none.{NAMESPACE}.{ZONE}")[0] == "NXDOMAIN", 60, "the state is confirmed", 0.2)
    assert not waits() and a.api("/v1/conflicts") == []


@pytest.mark.slow
def test_the_sibling_of_a_leader_that_is_cut_off_leads(two):
    a, b = two.clusters.values()
    sibling = two.another_peer(a)
    offer(a, "before", "10.0.0.5")
    eventually(lambda: listed(b, "before", "a"), 30, "control: an export arrives")
    eventually(lambda: [one["state"] for one in sibling.api("/v1/members")] == ["alive"] * 3, 30, "all peers meet")

    def lease():
        spec = a.kube.get("Lease", HOME, "starling")["spec"]
        return spec["holderIdentity"], spec["leaseTransitions"], spec["renewTime"]
    holder, transitions, _ = lease()
    assert holder == a.api("/v1/status")["node"]
    two.cut(a)
    renewals = set()
    # Longer than the old leader needs to declare its sibling dead, and than its truce.
    eventually(lambda: renewals.add(lease()[2]) or len(renewals) > 8, 90, "eight renewals", 0.3)
    assert lease()[:2] == (sibling.api("/v1/status")["node"], transitions + 1)

    offer(a, "after", "10.0.0.6")
    a.kube.delete("ServiceExport", NAMESPACE, "before")
    eventually(lambda: listed(b, "after", "a") and not listed(b, "before", "a"), 30, "b follows both changes", 0.2)


@pytest.mark.slow
def test_the_objects_answer_for_a_namespace_that_the_cluster_lacks(two):
    """A peer without its volume reads the names from the cluster's objects, as the standby name server does."""
    a, b = two.clusters.values()
    b.kube.apply("Namespace", "", "data", labels={"starling.dev/slice": SLICE})
    try:
        two.apply_slice(members=[{"cluster": name, "namespaces": [NAMESPACE, "data"]} for name in "ab"])
        b.kube.apply("Service", "data", "db", spec={"ports": [{"name": "sql", "port": 5432}]})
        b.kube.apply("EndpointSlice", "data", "db-0", labels={"kubernetes.io/service-name": "db"}, addressType="IPv4",
                     ports=[{"name": "sql", "port": 5432}], endpoints=[{"addresses": ["10.0.1.3"]}])
        b.kube.apply("ServiceExport", "data", "db")
        address, = eventually(lambda: a.resolve(f"db.data.{ZONE}")[1], 30, "control: the peer answers", 0.2)
        eventually(lambda: a.kube.list("EndpointSlice", HOME, "starling.dev/import-namespace=data"), 30, "the copy")

        two.cut(a)
        a.kill()
        copy = a.kube.path("Secret", HOME, "starling-state")
        a.kube.call("PATCH", copy, {"data": None}, "application/merge-patch+json")
        shutil.rmtree(a.directory / "data")
        a.start()
        resolves(a, "db.data", address)
    finally:
        b.kube.delete("Namespace", "", "data")
