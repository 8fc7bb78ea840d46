"""Who calls whom on real clusters with node agents, and `doctor` while a NetworkPolicy breaks the calls."""

import json
import subprocess

import pytest

from lab import cluster_flows, installed, isolation, shared_install
from lab.installed import HOME

pytestmark = pytest.mark.disruptive

FORGE = r"""import socket, sys
link = socket.create_connection((sys.argv[1].encode(), 7480), 10)
body = sys.argv[2]
link.sendall(f"POST /connections HTTP/1.1\r\nHost: a\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
print(link.recv(99).split()[1].decode())"""


@pytest.fixture(scope="module")
def callers(with_starling):
    with shared_install.namespace(with_starling) as namespace:
        yield cluster_flows.Callers(with_starling, namespace)


def test_rules_name_accounts_and_flows_name_pods(callers):
    cluster_flows.check_accounts(callers)


def test_a_pod_cannot_report_for_its_node(callers):
    context = callers.here.context
    peer = installed.kubectl(context, "-n", HOME, "get", "pod/starling-0", "-o", "jsonpath={.status.podIP}")
    network, = [one for one in callers.here.items("nodenetworks") if "connectionKey" in one["status"]][:1]
    report = {"network": network["metadata"]["name"], "secret": network["status"]["connectionKey"]}
    command = [*callers.here.python("web"), "-c", FORGE, peer, json.dumps(report)]
    assert subprocess.run(command, input="", capture_output=True, text=True).stdout == "403\n"


@pytest.mark.slow
def test_doctor_names_the_exporters_policy(callers):
    cluster_flows.check_ingress_policy(callers)


@pytest.mark.slow
def test_doctor_names_the_callers_policy(callers):
    only_pods = [{"to": [{"namespaceSelector": {}}]}]
    policy = isolation.policy("only-pods", policyTypes=["Egress"], egress=only_pods)
    finding = cluster_flows.finding_under(callers, callers.here, policy)
    assert (finding["code"], finding["cluster"]) == ("ConnectionsFailing", callers.here.context)
    assert f"{callers.here.namespace}/web on " in finding["evidence"][0]
    assert "NetworkPolicy" in finding["advice"]
