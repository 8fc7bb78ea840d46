"""Services of each IP family in slices of each family, on real dual-stack clusters.

Each slice has a namespace of its name. There each cluster runs clients, and exports a server as three Services."""

import json
import os

import pytest

from lab import installed
from lab.clusters import eventually
from lab.installed import kubectl
from lab.kube.traits import Traits
from lab.shared_install import output, pods

pytestmark = [pytest.mark.slow, pytest.mark.clusters(
    Traits("eu", nodes=2, is_dual_stack=True), Traits("us", is_dual_stack=True, balancer=None))]

WAIT_SECONDS = 60
SLICES = {"ipv4": {"cidr": "172.26.0.0/16"}, "ipv6": {"cidr": "fd11::/64"},
          "dual": {"cidr": "172.27.0.0/16", "ipv6Cidr": "fd12::/64"}}
SERVICES = {"four": ["IPv4"], "six": ["IPv6"], "both": ["IPv4", "IPv6"]}
SERVE = """import socket
server = socket.create_server(("", 8080), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    with server.accept()[0] as connection:
        connection.sendall(socket.gethostname().encode())
"""
# A client can take any address of a name, so each has to answer.
ASK = """import socket, sys
for family, _, _, _, (address, *_) in socket.getaddrinfo(sys.argv[1].encode(), 80, type=socket.SOCK_STREAM):
    for _ in range(5):
        try:
            with socket.create_connection((address.encode(), 80), 3) as connection:
                print("IPv6" if family == socket.AF_INET6 else "IPv4", connection.recv(99).decode())
        except OSError as error:
            sys.exit(f"{address}: {error}")
"""


def objects(name, context, last_node):
    def workload(kind, app, command, **spec):
        container = {"name": app, "image": os.environ["STARLING_TEST_IMAGE"], "command": command,
                     "resources": installed.RESOURCES}
        return "apps/v1", kind, {"name": app}, {"selector": {"matchLabels": {"app": app}}, "template": {
            "metadata": {"labels": {"app": app}}, "spec": {"containers": [container], **spec}}}

    def service(name, families):
        return "v1", "Service", {"name": name}, {
            "selector": {"app": "server"}, "ports": [{"port": 80, "targetPort": 8080}], "ipFamilies": families,
            "ipFamilyPolicy": "RequireDualStack" if len(families) > 1 else "SingleStack"}
    return [
        ("v1", "Namespace", {"name": name, "labels": {"starling.dev/slice": name}}, {}),
        workload("Deployment", "server", ["python3", "-c", SERVE], nodeName=last_node),
        workload("DaemonSet", "client", ["sleep", "infinity"]),
        service("plain", SERVICES["both"]),
        *(service(f"{kind}-{context}", families) for kind, families in SERVICES.items()),
        *(("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": f"{kind}-{context}"}, {}) for kind in SERVICES)]


@pytest.fixture(scope="module")
def slices(lab, with_starling):
    """The contexts, once they have the slices and the Pods run."""
    plain = json.loads(output("get", "slice", "default", "-o", "json"))
    for name, ranges in SLICES.items():
        members = [{"cluster": context, "namespaces": [name]} for context in with_starling]
        output("apply", "-f", "-", "--yes", text=json.dumps({
            "apiVersion": plain["apiVersion"], "kind": "Slice", "metadata": {"name": name},
            "spec": {**ranges, "overlay": "service", "dns": {"ordinaryNames": True}, "members": members}}))
        for context in with_starling:
            installed.apply(context, objects(name, context, lab.clusters[context].nodes[-1].name), name)
    for name in SLICES:
        for context in with_starling:
            for workload in ("deployment/server", "daemonset/client"):
                kubectl(context, "-n", name, "rollout", "status", workload, "--timeout=180s")
    return with_starling


def assert_answers(lab, namespace, near, name, far, families):
    """On each node of `near` the name has these families, and each address leads to the server of `far`."""
    server, = pods(far, namespace, "app=server")
    expected = {f"{family} {server['metadata']['name']}" for family in families}
    for client in (pod["metadata"]["name"] for pod in pods(near, namespace, "app=client")):
        def is_answered(client=client):
            said = lab.clusters[near].kubectl("-n", namespace, "exec", client, "--", "python3", "-c", ASK, name)
            if set(said.splitlines()) != expected:
                raise ValueError(f"{sorted(set(said.splitlines()))} in place of {sorted(expected)}")
            return True
        eventually(is_answered, WAIT_SECONDS, f"{name} answers {client} in {near}", 1)


@pytest.mark.parametrize("namespace", SLICES)
def test_a_service_that_is_not_exported_answers_in_both_families(lab, slices, namespace):
    for context in slices:
        assert_answers(lab, namespace, context, "plain", context, SERVICES["both"])


@pytest.mark.parametrize(("namespace", "kind", "families"), [
    ("ipv4", "four", ["IPv4"]), ("ipv4", "six", ["IPv4"]), ("ipv4", "both", ["IPv4"]),
    ("ipv6", "four", ["IPv6"]), ("ipv6", "six", ["IPv6"]), ("ipv6", "both", ["IPv6"]),
    *(("dual", kind, families) for kind, families in SERVICES.items())], ids="".join)
def test_a_service_answers_in_the_other_cluster(lab, slices, namespace, kind, families):
    """A slice of one family gives that to every Service. In a dual-stack slice a Service keeps its own."""
    for near, far in (slices, reversed(slices)):
        for name in (f"{kind}-{far}.{namespace}.svc.clusterset.local", f"{kind}-{far}"):
            assert_answers(lab, namespace, near, name, far, families)


def test_doctor_finds_nothing(slices):
    installed.assert_doctor_stays_clean(slices[0], seconds=5)
