"""A real cluster runs out of slice addresses, says so, and serves endpoints in a further block."""

import json
import os
import subprocess

import pytest

from lab import installed
from lab.clusters import eventually
from lab.installed import kubectl
from lab.shared_install import GET, output

pytestmark = pytest.mark.slow

TINY = "tiny"
# With the two nodes, that is two more than a block has room for.
NAMES = [f"web-{number}" for number in range(10)]


def test_a_further_block_ends_the_condition_and_carries_requests(lab, pair, request):
    eu, us = pair
    for context in pair:
        installed.apply(context, [("v1", "Namespace", {"name": TINY, "labels": {"starling.dev/slice": TINY}}, {})])
        request.addfinalizer(lambda context=context: kubectl(context, "delete", "namespace", TINY, "--wait=false"))
    output("apply", "-f", "-", "--yes", text=json.dumps({
        "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": TINY}, "spec": {
            "cidr": "172.26.0.0/24", "members": [{"cluster": name, "namespaces": [TINY]} for name in pair],
            "access": {"rules": [{"name": "all", "from": {"cluster": "*"}, "to": {"service": f"{TINY}/*"}}]}}}))
    request.addfinalizer(lambda: output("delete", "slice", TINY, "--yes", "--force"))
    container = {"name": "web", "image": os.environ["STARLING_TEST_IMAGE"], "resources": installed.RESOURCES,
                 "command": ["python3", "-c", installed.PROGRAM, "serve"]}
    for context in pair:
        installed.apply(context, [("v1", "Pod", {"name": "web", "labels": {"app": "web"}}, {
            "terminationGracePeriodSeconds": 0, "containers": [container]})], TINY)
        kubectl(context, "-n", TINY, "wait", "pod/web", "--for=condition=Ready", "--timeout=90s")
    installed.apply(eu, [item for name in NAMES for item in (
        ("v1", "Service", {"name": name}, {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}),
        ("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name}, {}))], TINY)

    def reason():
        path = 'jsonpath={.status.conditions[?(@.type=="AddressesLow")].reason}'
        return kubectl(eu, "get", "slices.starling.dev", TINY, "-o", path)

    def answers(name):
        command = ["kubectl", "--context", us, "-n", TINY, "exec", "web", "--", "python3", "-c", GET,
                   f"{name}.{TINY}.svc.clusterset.local", "1"]
        return " 200 " in subprocess.run(command, capture_output=True, text=True).stdout

    eventually(lambda: reason() == "Exhausted", 60, "the condition", 0.5)
    eventually(lambda: "AddressesLow" in kubectl(eu, "get", "events", "-A"), 60, "the Event", 1)
    cure = installed.findings(eu)["QuotaFull"]["command"]
    output(*cure.split()[1:], "--yes", "--wait")
    eventually(lambda: not reason(), 60, "the end of the condition", 0.5)
    for name in NAMES:
        eventually(lambda name=name: answers(name), 60, f"an answer of {name}", 0.5)
    assert "QuotaFull" not in installed.findings(eu)
