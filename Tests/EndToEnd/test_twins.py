"""The twin rule, over what an application's owner and the other cluster do. `test_twins_outages.py` has the faults."""

import contextlib
import json
import subprocess
import time

import pytest

from lab.clusters import eventually
from lab.isolation import wait_until_enclosed
from lab.kube.manifests import manifest
from lab.shared_install import output
from lab.twin_calls import SERVICE, TWIN, WorseOff
from lab.twins import PODS, deployed, exports, server, services

# The time that a peer gets to fill a free name, or kube-proxy to follow a change.
REACTION_SECONDS = 4


@pytest.fixture(scope="module")
def shared(with_starling):
    with deployed(with_starling) as twins:
        yield twins


@pytest.fixture
def twins(shared):
    shared.apply()
    shared.wait_until_joined()
    return shared


@contextlib.contextmanager
def added(site, *objects):
    site.apply(*objects)
    try:
        yield
    finally:
        site.kubectl("delete", "--wait=false", objects=objects)


def test_rollouts_in_both_clusters(twins):
    with twins.calls() as calls:
        for site in (twins.here, twins.there):
            site.kubectl("rollout", "restart", "deployment/server")
        for site in (twins.here, twins.there):
            site.settle()
        calls.wait_for_answers()
    assert calls.places() == {"here"}


@pytest.mark.slow
def test_a_scale_up_and_down(twins):
    with twins.calls() as calls:
        first, = twins.here.items("pods", "-l", "app=server")
        twins.here.kubectl("annotate", "pod", first["metadata"]["name"], "controller.kubernetes.io/pod-deletion-cost=1")
        for count in (3, 1):
            twins.here.scale(count)
            twins.here.settle(count)
            calls.wait_for_answers()
    assert calls.places() == {"here"}


@pytest.mark.slow
def test_explain_says_when_a_caller_is_outside_of_the_slice(twins):
    for site, pod in ((twins.here, "member"), (twins.outside, "outsider")):
        said = output("explain", f"{twins.here.namespace}/web", "--context", site.context,
                      "--from", f"{site.namespace}/{pod}")
        assert ("calls from outside" in said) == (pod == "outsider")


def test_a_new_selector(twins):
    with added(twins.here, server("green", app="green")), twins.calls() as calls:
        twins.here.settle(app="green")
        twins.here.apply(*services(selector={"app": "green"}))
        calls.wait_for_answers(SERVICE, "green", modes=["new", "udp"])
    assert calls.places() == {"here", "green"}


def test_the_services_are_deleted_and_created(twins):
    twins.here.kubectl("delete", objects=[*services(), *exports()])
    time.sleep(REACTION_SECONDS)
    twins.here.kubectl("create", objects=[*services(), *exports()])
    twins.here.kubectl("replace", "--force", objects=services())
    twins.wait_until_served()


@pytest.mark.slow
def test_helm_installs_and_uninstalls_the_services(twins, tmp_path):
    objects = [*services(), *exports()]
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    (tmp_path / "templates/all.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    helm = ["helm", "--kube-context", twins.here.context, "-n", twins.here.namespace]
    twins.here.kubectl("delete", objects=objects)
    for _ in range(2):
        time.sleep(REACTION_SECONDS)
        subprocess.run([*helm, "install", "shop", tmp_path], check=True)
        twins.wait_until_served()
        subprocess.run([*helm, "uninstall", "shop"], check=True)


def test_a_policy_a_full_quota_and_an_export_that_ends(twins):
    """The namespace may call only its own Pods, and gets no further Service."""
    policy = manifest("networking.k8s.io/v1", "NetworkPolicy", {"name": "own"}, spec={
        "podSelector": {}, "policyTypes": ["Ingress", "Egress"], "ingress": [{"ports": [
            {"port": 8080, "protocol": protocol} for protocol in ("TCP", "UDP")]}],
        "egress": [{"to": [{"podSelector": {}}]}]})
    quota = manifest("v1", "ResourceQuota", {"name": "full"}, spec={"hard": {"services": "4"}})
    with twins.calls() as calls, added(twins.here, policy, quota):
        wait_until_enclosed(twins.here.context, twins.here.namespace, "member")
        eventually(lambda: len(twins.here.items("services")) == 4, 60, "Starling's Services give way", 0.5)
        for site in (twins.there, twins.here):
            calls.wait_for_answers()
            site.kubectl("delete", objects=exports())
        calls.wait_for_answers()
        twins.apply()
        calls.wait_for_answers()
    assert calls.places() == {"here"}


@pytest.mark.slow
def test_the_other_cluster_changes_its_service_and_loses_its_pods(twins):
    other = services([""], type="ClusterIP", sessionAffinity="ClientIP", ports=[{"port": 81, "targetPort": 8080}])
    with twins.calls() as calls:
        twins.there.apply(*other)
        calls.wait_for_answers()
        twins.there.scale(0)
        twins.there.settle(0)
        twins.there.kubectl("delete", objects=other)
        calls.wait_for_answers()
    assert calls.places() == {"here"}


def test_the_last_pod_serves_while_it_terminates(twins):
    with twins.calls() as calls:
        twins.here.scale(0)
        twins.here.settle(0)
        calls.wait_for_answers(SERVICE, "there", count=5, clients=["member"])


@pytest.mark.slow
def test_a_cluster_ip_loses_its_last_pod_and_gets_a_new_one(twins):
    twins.here.apply(*services(type="ClusterIP"))
    twins.wait_for_borrowed("terminating")
    pod, = twins.here.items("pods", "-l", "app=server")
    none = manifest("v1", "ResourceQuota", {"name": "none"}, spec={"hard": {"pods": "0"}})
    with twins.calls(PODS, ["new", "kept"]) as calls:
        with added(twins.here, none):
            twins.here.kubectl("wait", "quota/none", "--for=jsonpath={.status.hard.pods}=0")
            twins.here.kubectl("delete", "pod", pod["metadata"]["name"], "--grace-period=45", "--wait=false")
            twins.here.scale(0)
        calls.wait_for_answers(SERVICE, "there", clients=["member", "host"], modes=["new"])
        with twins.calls(["outsider"]) as outside:
            outside.wait_for_answers(SERVICE, "here")
        twins.here.settle(0)
        twins.here.scale(1)
        calls.wait_for_answers(SERVICE, "here", modes=["new"])


@pytest.mark.slow
def test_without_a_pod_outside_clients_are_refused_at_once(twins):
    with twins.calls(["outsider"], ["new"]) as calls:
        twins.here.scale(0)
        twins.here.settle(0)
        since = time.time() + REACTION_SECONDS
        time.sleep(2 * REACTION_SECONDS)
    refused = {one.target for one in calls.all if one.began > since and one.error == "ConnectionRefusedError"}
    assert TWIN in refused
    if SERVICE not in refused:
        raise WorseOff("only the twin refuses")
