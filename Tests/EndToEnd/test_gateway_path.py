"""The data path `gateways` on two real clusters. The first has no node agents, and the second has."""

import json
import os
import subprocess

import pytest

import test_borrowed_endpoints as borrowed
from lab import cluster_flows, clusters, installed, shared_install
from lab.clusters import eventually
from lab.installed import HOME, NAMESPACE
from lab.ordinary_changes import Application, apply_slice, deployed, read_slice, remove_export, roll_out

pytestmark = pytest.mark.slow

CONNECT = """
import socket, sys
try:
    socket.create_connection((sys.argv[1].encode(), int(sys.argv[2])), 3).close()
    print("connected")
except OSError as error:
    print(type(error).__name__)
"""


@pytest.fixture(scope="module")
def pair(bare):
    registry = ["--registry", os.environ["STARLING_TEST_REGISTRY"]]
    assert installed.starling("install", "--context", bare[0], "--data-path", "gateways", *registry) == 0
    assert installed.starling("install", "--context", bare[1], *registry) == 0
    installed.deploy(bare)
    return bare


def connect(context, host, port=80, pod="ds/client", namespace=NAMESPACE):
    return installed.kubectl(
        context, "-n", namespace, "exec", pod, "--", "python3", "-c", CONNECT, host, str(port)).strip()


def test_nothing_runs_on_the_nodes(pair, lab):
    assert not installed.kubectl(pair[0], "-n", HOME, "get", "daemonsets", "-o", "name")
    for node in lab.clusters[pair[0]].nodes:
        assert "starling" not in node.run("ip", "link")
    installed.assert_doctor_stays_clean(pair[0])
    client = installed.kubectl(pair[0], "-n", NAMESPACE, "get", "pods", "-l", "app=client", "-o", "name").split()[0]
    source = f"{NAMESPACE}/{client.removeprefix('pod/')}"
    assert installed.starling("explain", "--context", pair[0], installed.name(1), "--from", source) == 0
    assert installed.starling("verify", *(f"--context={context}" for context in pair)) == 0


def test_a_pod_outside_of_the_slice_is_kept_out(pair):
    image = os.environ.get("STARLING_TEST_IMAGE", "python:3-slim")
    installed.kubectl(pair[0], "-n", "default", "run", "outsider", f"--image={image}", "--", "sleep", "infinity")
    installed.kubectl(pair[0], "-n", "default", "wait", "pod/outsider", "--for=condition=Ready", "--timeout=120s")
    assert connect(pair[0], installed.name(1), pod="outsider", namespace="default") == "TimeoutError"
    assert connect(pair[0], installed.name(1)) == "connected"


def test_access_rules_hold_in_both_directions(pair):
    manifest = read_slice()

    def outcomes():
        return [connect(context, installed.name(1 - index)) for index, context in enumerate(pair)]
    for caller in pair:
        expected = ["connected" if context == caller else "ConnectionRefusedError" for context in pair]
        apply_slice(manifest, access={"rules": [{
            "name": "clients", "from": {"cluster": caller, "namespace": NAMESPACE},
            "to": {"service": f"{NAMESPACE}/*", "ports": [80]}}]})
        assert outcomes() == expected

    def lists_the_refusal():
        reports = json.loads(subprocess.check_output([clusters.binaries() / "starling", "access", "-o", "json"]))
        return any(row["to"] == f"{NAMESPACE}/web-1" for one in reports for row in one["refusals"])
    eventually(lists_the_refusal, 60, "`starling access` lists the refused call", 2)
    apply_slice(manifest)
    assert outcomes() == ["connected", "connected"]


def test_gateways_count_and_end_the_connections_of_pods(pair):
    with shared_install.namespace(pair) as namespace:
        callers = cluster_flows.Callers(pair, namespace)
        cluster_flows.check_accounts(callers)
        cluster_flows.check_ingress_policy(callers)


def test_a_headless_import_has_no_remote_address(pair):
    remote = Application(pair[1], "headless", is_headless=True)
    remote.apply()
    remote.export()
    remote.wait_until_reachable_from(pair[1])
    words = ["-n", NAMESPACE, "get", "serviceimport/headless", "--ignore-not-found",
             "-o", "jsonpath={.status.conditions[0].reason}"]
    eventually(lambda: installed.kubectl(pair[0], *words) == "HeadlessNotSupported", 60, "the import says why", 1)
    assert connect(pair[0], remote.host, remote.port) == "gaierror"
    explained = subprocess.run([clusters.binaries() / "starling", "explain", "--context", pair[0], remote.host],
                               capture_output=True, text=True)
    assert explained.returncode == 1 and "this cluster has no node agents" in explained.stdout


def test_failover_finds_a_port_by_its_name_and_serves_the_nodes_network(pair, request):
    with shared_install.namespace(pair) as namespace:
        borrowed.test_failover_finds_a_port_by_its_name_and_serves_the_nodes_network(pair, namespace, request)


@pytest.mark.parametrize("step", [1, -1], ids=["import", "export"])
def test_a_connection_to_a_withdrawn_pod_does_not_hang(pair, request, step):
    with shared_install.namespace(pair) as namespace:
        borrowed.test_a_connection_to_a_withdrawn_pod_does_not_hang(pair[::step], namespace, request)


def test_rollouts_lose_no_request(pair):
    roll_out(2, (Application(pair[0], "near"), pair[1]), (Application(pair[1], "far"), pair[0]))


def test_removals_of_an_export_lose_no_request(pair):
    remove_export(2, Application(pair[1], "shared"), Application(pair[0], "shared"))


def test_requests_go_on_after_a_gateway_is_replaced(pair):
    remote = Application(pair[1], "steady")
    with deployed(remote):
        installed.kubectl(pair[0], "-n", HOME, "delete", "pods", "-l", "starling.dev/gateway-replica")
        remote.wait_until_reachable_from(pair[0])
        eventually(lambda: connect(pair[1], installed.name(0)) == "connected", 120, "a call from outside", 1)
