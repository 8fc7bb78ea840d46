"""Who calls whom on real clusters with node agents, and `doctor` while a NetworkPolicy breaks the calls."""

import json
import subprocess

import pytest

from lab import cluster_flows, installed, isolation, shared_install
from lab.clusters import eventually
from lab.installed import HOME
from lab.request_stream import WAIT_SECONDS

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
def test_calls_count_while_no_cluster_has_an_endpoint(with_starling):
    with shared_install.namespace(with_starling) as namespace:
        callers = cluster_flows.Callers(with_starling, namespace)
        eventually(lambda: callers.here.items("services", "--field-selector=metadata.name=db"),
                   WAIT_SECONDS, "the stand-in", 0.5)
        callers.there.kubectl("delete", "pod", "db")

        def counted(pod):
            return sum(flow["connections"] for flow in callers.flows()
                       if (flow.get("pod"), flow["toCluster"], flow["outcome"]) == (pod, "", "refused"))

        eventually(lambda: not callers.connects("batch") and counted("batch"), WAIT_SECONDS, "the outage", 1)
        for name in (callers.name, "db"):
            callers.name = name
            assert not any(callers.connects("web") for _ in range(5))
        eventually(lambda: counted("web") >= 10, 60, "the flows", 1)
        assert counted("web") == 10
        text = shared_install.output("flows", "--once", f"--service={callers.service}")
        assert "refused: the service has no endpoint" in text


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
