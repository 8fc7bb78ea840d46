"""What each overlay changes on the nodes of real clusters."""

import json
import os
import re
import subprocess

import pytest

from lab import clusters, installed
from lab.clusters import eventually
from lab.shared_install import answer, output


def test_overlay_service_changes_what_the_manual_lists_and_no_cni_file(lab, pair, before_install):
    for node in before_install.nodes:
        assert {"link starling0", "table inet starling-node", "/run/netns/starling"} <= before_install.changes(node)
        assert before_install.cni_changes(node) == set()


def test_no_running_container_of_a_peer_or_a_gateway_is_privileged(pair):
    for name in ("starling", "starling-gateway"):
        words = ["-n", installed.HOME, "get", "pods", "-l", f"app.kubernetes.io/name={name}", "-o", "json"]
        pods = json.loads(installed.kubectl(pair[0], *words))["items"]
        assert pods
        for pod in pods:
            assert not any(one["securityContext"].get("privileged") for one in pod["spec"]["containers"])
            assert all("terminated" in one["state"] for one in pod["status"].get("initContainerStatuses", []))


@pytest.mark.slow
def test_overlay_pod_is_served_where_the_plugin_can_run(lab, pair, before_install):
    eu, us = lab.clusters.values()
    for cluster in (eu, us):
        cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "linked"}})
    plain = json.loads(output("get", "slice", "default", "-o", "json"))
    output("apply", "-f", "-", "--yes", text=json.dumps({
        "apiVersion": plain["apiVersion"], "kind": "Slice", "metadata": {"name": "linked"},
        "spec": {"cidr": "172.27.0.0/16", "overlay": "pod",
                 "members": [{"cluster": name, "namespaces": ["linked"]} for name in lab.clusters]}}))
    for cluster in (eu, us):
        cluster.kubectl("label", "--overwrite", "namespace", "linked", "starling.dev/slice=linked")
    for node in eu.nodes:
        eventually(lambda node=node: "linked" in node.run("cat", "/var/lib/starling/cni/namespaces.json"),
                   90, "the plugin knows the namespace", 0.5)
        assert before_install.cni_changes(node) == {"/opt/cni/bin/starling-cni", "/etc/cni/net.d/10-bridge.conflist"}

    def start(cluster, namespace, node):
        """Returns the Pod's links."""
        cluster.kubectl("-n", namespace, "run", node.name, "--image", os.environ["STARLING_TEST_IMAGE"], "--overrides",
                        json.dumps({"spec": {"nodeName": node.name, "terminationGracePeriodSeconds": 1}}))
        cluster.kubectl("-n", namespace, "wait", f"pod/{node.name}", "--for=condition=Ready", "--timeout=90s")
        return cluster.kubectl("-n", namespace, "exec", node.name, "--", "ip", "-o", "-4", "address")
    first, second = (re.search(r"slice0 +inet ([\d.]+)", start(eu, "linked", node))[1] for node in eu.nodes)
    ping = ["-n", "linked", "exec", eu.nodes[0].name, "--", "ping", "-c1", "-W1", "-I", first, second]
    eventually(lambda: eu.kubectl(*ping), 60, "one Pod reaches the other", 0.5)
    assert "slice0" not in start(eu, "default", eu.nodes[0]) + start(us, "linked", us.nodes[0])

    doctor = [clusters.binaries() / "starling", "doctor", "--context", "us"]
    eventually(lambda: "Read-only file system" in " ".join(
        subprocess.run(doctor, capture_output=True, text=True).stdout.split()), 90, "doctor names the cause", 1)
    assert before_install.cni_changes(us.nodes[0]) == set()
    assert answer("us", installed.name(0)).startswith("web-")

    output("delete", "slice", "linked", "--yes", "--force")
    eventually(lambda: not any(before_install.cni_changes(node) for node in eu.nodes), 90, "the plugin is gone", 2)
    # These Pods were created with the plugin.
    eu.kubectl("delete", "pod", eu.nodes[0].name, "--timeout=60s")
    for cluster in (eu, us):
        cluster.kubectl("-n", "linked", "delete", "pods", "--all", "--timeout=60s")
        cluster.kubectl("delete", "namespace", "linked", "--wait=false")
