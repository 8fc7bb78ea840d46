"""The twin rule, while parts of Starling, of the cluster or of the way between the clusters are down."""

import contextlib
import json
import subprocess
import time

import pytest

from lab.clusters import binaries, eventually
from lab.installed import HOME
from lab.ordinary_changes import apply_slice, read_slice
from lab.twin_calls import SERVICE
from lab.twins import CLIENTS, PODS, Site, deployed, services
from lab.workloads import GATEWAYS, PEERS, WAIT_SECONDS, Workloads

pytestmark = [pytest.mark.slow, pytest.mark.destructive]
# About 20 s, in which tunnels, Leases and peers time out.
LASTING = 130
DIVERSION_SECONDS = 30
PEER, BOTH_GATEWAYS = "statefulset/starling", ["deployment/starling-gateway-0", "deployment/starling-gateway-1"]


@pytest.fixture(scope="module")
def shared(lab, with_starling):
    with deployed(with_starling, nodeName=lab.clusters["eu"].control_plane.name) as twins:
        yield twins


@pytest.fixture
def twins(lab, shared):
    shared.apply()
    shared.wait_until_joined()
    shared.forget_unanswered(lab.clusters["eu"].control_plane)
    return shared


@contextlib.contextmanager
def stopped(*workloads):
    """Takes away the Pods of Starling's workloads in eu. The peers come first, as they would start the gateways."""
    home = Site("eu", HOME)

    def change(workload, spec):
        home.kubectl("patch", workload, "--type=merge", "-p", json.dumps({"spec": spec}))

    def on_nodes_with(value):
        return {"template": {"spec": {"nodeSelector": {"example.org/absent": value}}}}

    with contextlib.ExitStack() as waits, contextlib.ExitStack() as starts:
        for name in workloads:
            spec = json.loads(home.kubectl("get", name, "-o", "json"))["spec"]
            count = spec.get("replicas")
            change(name, {"replicas": 0} if count else on_nodes_with("true"))
            starts.callback(change, name, {"replicas": count} if count else on_nodes_with(None))
            waits.callback(home.kubectl, "rollout", "status", name, f"--timeout={WAIT_SECONDS}s")
            labels = ",".join(map("=".join, spec["selector"]["matchLabels"].items()))
            home.kubectl("wait", "--for=delete", "pods", "-l", labels, f"--timeout={WAIT_SECONDS}s")
        yield


@pytest.fixture
def weighted(twins, request):
    """Half of the members' connections go to the other cluster."""
    before = read_slice()
    policy = {"services": [f"{twins.here.namespace}/*"], "weights": {"eu": 50, "us": 50}}
    apply_slice(before, traffic=before["spec"].get("traffic", {}) | {"policies": [policy]})
    with twins.calls(PODS if "spanning" in request.fixturenames else CLIENTS) as calls:
        eventually(lambda: "there" in calls.places(), WAIT_SECONDS, "a diverted connection")
    yield twins
    apply_slice(read_slice(), traffic=before["spec"].get("traffic", {}))


@pytest.fixture
def spanning(twins):
    twins.here.apply(*services(type="ClusterIP"))
    twins.here.kubectl("annotate", "service/web", "service/echo", "starling.dev/span=true")
    twins.wait_for_borrowed("serving")
    yield twins
    twins.here.kubectl("annotate", "service/web", "service/echo", "starling.dev/span-")


def reported(code):
    """What `doctor` finds in eu when it asks us, keyed by the object's name."""
    done = subprocess.run([binaries() / "starling", "doctor", "--context", "us", "-o", "json"],
                          capture_output=True, text=True)
    return {one["object"].rpartition("/")[2]: one for one in json.loads(done.stdout)["findings"]
            if (one["code"], one["cluster"]) == (code, "eu")}


def addresses_of_web(site):
    """The slice addresses at which nodes serve the only Pod of `web`, by their agents' word."""
    pod = site.items("pods", "-l", "app=server")[0]["status"]["podIP"]
    return {endpoint["address"] for one in site.items("nodenetworks")
            if one["status"].get("observedGeneration") == one["metadata"]["generation"]
            for part in one["spec"].get("slices", []) for endpoint in part.get("endpoints", [])
            if (endpoint["target"], endpoint.get("service")) == (pod, f"{site.namespace}/web")}


def test_all_of_starling_is_stopped_during_a_rollout(twins):
    with twins.calls() as calls:
        with stopped(PEER, *BOTH_GATEWAYS, "daemonset/starling-node", "deployment/starling-names"):
            twins.here.kubectl("rollout", "restart", "deployment/server")
            twins.here.settle()
            calls.wait_for_answers()
        calls.wait_for_answers()


def test_the_last_pod_terminates_without_a_peer(twins):
    with stopped(PEER), twins.calls():
        twins.here.scale(0)
        twins.here.settle(0)


def test_the_last_pod_of_a_cluster_ip_terminates_without_a_peer(twins):
    twins.here.apply(*services(type="ClusterIP"))
    twins.wait_for_borrowed("terminating")
    with stopped(PEER), twins.calls(PODS, ["new"]) as calls:
        twins.here.scale(0)
        twins.here.settle(0)
        calls.wait_for_answers(SERVICE, "there", clients=["member", "host"])
        twins.here.scale(1)
        calls.wait_for_answers(SERVICE, "here")


def test_the_first_pod_returns_without_a_peer(twins):
    with twins.calls() as calls:
        twins.here.scale(0)
        twins.here.settle(0)
        calls.wait_for_answers(SERVICE, "there", clients=["member"])
        eventually(lambda: not twins.shares_of_diversions() - {0}, WAIT_SECONDS, "the end of the handover", 0.5)
        with stopped(PEER):
            twins.here.scale(1)
            calls.wait_for_answers(count=40)
            calls.wait_for_answers(SERVICE, "here", modes=["new", "udp"])


def test_a_spanning_service_rolls_out_without_a_peer(spanning, weighted):
    weighted.wait_for_borrowed("ready")
    with stopped(PEER), weighted.calls(PODS, ["new"]) as calls:
        weighted.here.kubectl("rollout", "restart", "deployment/server")
        weighted.here.settle()
        calls.wait_for_answers(count=40)
    assert calls.places() == {"here", "there"}


def test_a_spanning_service_begins_to_share_without_an_agent(spanning):
    affinity = ["annotate", "serviceexport/web"]
    with stopped("daemonset/starling-node"), spanning.calls(["outsider"], ["new"]) as calls:
        spanning.here.kubectl(*affinity, "starling.dev/affinity=remote")
        try:
            spanning.wait_for_borrowed("ready")
            calls.wait_for_answers(count=40)
        finally:
            spanning.here.kubectl(*affinity, "starling.dev/affinity-")


def test_a_spanning_service_fails_over_without_a_peer(spanning):
    with stopped(PEER), spanning.calls(PODS, ["new"]) as calls:
        spanning.here.scale(0)
        spanning.here.settle(0)
        calls.wait_for_answers(SERVICE, "there", clients=["member", "host"])


def test_a_spanning_service_keeps_its_diverted_flows(spanning, weighted):
    with weighted.calls(["member"], ["udp"] * 20) as calls:
        for number in range(2):
            weighted.here.apply(*services([f"-further-{number}"], type="ClusterIP"))
            calls.wait_for_answers(count=200)
    assert calls.places() == {"here", "there"}


def test_doctor_cures_a_first_pod_that_nothing_has_followed(twins):
    twins.here.apply(*services(type="ClusterIP"))
    twins.here.scale(0)
    twins.here.settle(0)
    twins.wait_for_borrowed("ready")
    with stopped(PEER, "deployment/starling-names"):
        assert reported("FailbackStalled") == {}
        twins.here.scale(1)
        twins.here.settle()
        found = reported("FailbackStalled")
        assert set(found) == {"web", "echo"}
        for finding in found.values():
            assert finding["command"].endswith("--context eu")
            subprocess.run(finding["command"].split(), check=True)
        assert reported("FailbackStalled") == {}
        with twins.calls(PODS, ["new"]) as calls:
            calls.wait_for_answers(SERVICE, "here", count=40)


def test_diverted_flows_stay_when_other_services_appear(weighted):
    # Each flow is diverted with a chance of a half, and moves with a half again.
    with weighted.calls(["member"], ["udp"] * 20) as calls:
        for number in range(5):
            weighted.here.apply(*services([f"-other-{number}"], type="ClusterIP"))
            calls.wait_for_answers(count=200)


def test_diverted_flows_stay_when_the_other_cluster_gets_more_pods(weighted):
    with weighted.calls(["member"], ["udp"] * 20) as calls:
        for count in (3, 5):
            weighted.there.scale(count)
            weighted.there.settle(count)
            calls.wait_for_answers(count=200)


def test_the_other_cluster_rolls_out_while_this_one_has_no_peer(weighted):
    known = eventually(lambda: addresses_of_web(weighted.there), WAIT_SECONDS, "the Pod's slice address", 0.5)
    with stopped(PEER):
        for _ in range(2):
            weighted.there.kubectl("rollout", "restart", "deployment/server")
            weighted.there.settle()
            pod = weighted.there.items("pods", "-l", "app=server")[0]["metadata"]["name"]
            eventually(lambda: known < addresses_of_web(weighted.there), WAIT_SECONDS, "a successor", 0.5)
            with weighted.calls(["member"], ["new"]) as calls:
                calls.wait_for_answers(SERVICE, count=40)
            assert f"there/{pod}" in {one.answer for one in calls.all}
    eventually(lambda: len(addresses_of_web(weighted.there)) == 1, WAIT_SECONDS, "the end of the successor", 1)


def test_the_other_cluster_loses_its_pods_while_this_one_has_no_peer(weighted):
    with stopped(PEER):
        assert reported("EndpointsStale") == {}
        weighted.there.scale(0)
        weighted.there.settle(0)
        assert set(reported("EndpointsStale")) == {"web", "echo"}
        # The node learns of it from calls that fail, which the rule allows for connections that a policy sent away.
        first = weighted.calls(["member"], ["new"])
        first.start()
        try:
            first.wait_for_answers(SERVICE, "here", count=40)
        finally:
            first.stop()
        print(*first.describe(one for one in first.all if one.error), sep="\n")
        assert {one.target for one in first.all if one.error} <= {SERVICE}
        with weighted.calls(["member"], ["new"]) as calls:
            calls.wait_for_answers(SERVICE, "here", count=LASTING)


def test_diversions_end_with_the_gateways(weighted):
    with stopped(PEER, *BOTH_GATEWAYS):
        time.sleep(DIVERSION_SECONDS)
        with weighted.calls(["member"], ["new"]) as calls:
            calls.wait_for_answers(count=40)


def test_a_cut_while_the_api_server_is_down(lab, twins):
    """It runs late, because kube-proxy sees no change for up to a minute afterwards."""
    eu = lab.clusters["eu"]
    twins.bypass_kubectl(eu.control_plane)
    with twins.calls() as calls:
        with contextlib.ExitStack() as stack:
            eu.cut()
            stack.callback(eu.heal)
            # With leader election, which the lab lacks, the controller manager exits when it loses the API server.
            # One that went on could miss the nodes' leases afterwards, and withdraw the Pods of both twins.
            for component in ("kube-controller-manager", "kube-apiserver"):
                eu.control_plane.stop(component)
                stack.callback(eu.control_plane.start, component)
            calls.wait_for_answers(count=LASTING)
        eventually(lambda: eu.kubectl("get", "--raw", "/readyz"), WAIT_SECONDS, "the API server", 1)
        calls.wait_for_answers(count=LASTING)
        eu.kubectl("wait", "--for=condition=Ready", "nodes", "--all", f"--timeout={WAIT_SECONDS}s")


def test_the_node_of_a_peer_and_a_gateway_loses_power(lab, twins):
    eu = lab.clusters["eu"]
    workloads, node = Workloads(eu), eu.nodes[1]
    for selector in (PEERS, GATEWAYS):
        workloads.wait_until_spread(selector)
    # A cordon would not do: after a restart of the API server, the scheduler can see the Pod before the cordon.
    on_the_other_node = {"spec": {"template": {"spec": {"nodeName": eu.control_plane.name}}}}
    twins.here.kubectl("patch", "deployment/server", "--type=merge", "-p", json.dumps(on_the_other_node))
    twins.here.settle()
    with twins.calls() as calls:
        node.power_off()
        eventually(lambda: len(workloads.ready(PEERS)) == 1, WAIT_SECONDS, "Kubernetes marks the node", 1)
        calls.wait_for_answers(count=LASTING)
