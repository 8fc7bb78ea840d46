"""`starling install` behind a firewall, on nodes with the startup taint, and before an outage of the API server."""

import dataclasses
import json
import subprocess
import time

import pytest

from lab import installed
from lab.clusters import eventually
from lab.installed import HOME, NAMESPACE
from lab.kube import components, images
from lab.kube.manifests import manifest
from lab.kube.platforms import CILIUM, EKS_AUTO_MODE, EKS_FROM_TERRAFORM, GKE
from test_platforms import CHOICES, PLAIN, WAIT_SECONDS, choices, get, install, starling

pytestmark = pytest.mark.slow

TAINT = "startup-taint.cluster-autoscaler.kubernetes.io/starling"
RULE = "allow UDP 5353, 7900, 7901 and 7946 between all nodes and Pods"
# The longest wait of CoreDNS's plugin `reload`, and its wait for the API server.
RELOAD_SECONDS = 45 + 5


def taints(cluster, node):
    return {taint["key"] for taint in get(cluster, "node", node.name)["spec"].get("taints", [])}


def serve(cluster, name):
    """An exported server that answers with its cluster's name. It is also a client."""
    script = f"mkdir /tmp/w; echo {cluster.name} >/tmp/w/index.html; exec busybox httpd -f -p 8080 -h /tmp/w"
    named, labels = {"name": name, "namespace": NAMESPACE}, {"app": name}
    cluster.apply(
        manifest("v1", "Namespace", {"name": NAMESPACE, "labels": {"starling.dev/slice": "default"}}),
        manifest("apps/v1", "DaemonSet", named, spec={"selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels}, "spec": {"terminationGracePeriodSeconds": 0, "containers": [{
                "name": "web", "image": images.TOOLBOX, "command": ["busybox", "sh", "-c", script],
                "resources": installed.RESOURCES}]}}}),
        manifest("v1", "Service", named, spec={"selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}),
        manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", named))
    cluster.kubectl("-n", NAMESPACE, "rollout", "status", f"daemonset/{name}", f"--timeout={WAIT_SECONDS}s")


def assert_every_pod_reaches(near, far, name):
    def answers(pod, count):
        script = f"for n in $(busybox seq {count}); do busybox timeout 3 busybox wget -qO- http://{name}/; done"
        return near.kubectl("-n", NAMESPACE, "exec", pod, "--", "busybox", "sh", "-ec", script).split()
    pods = [pod["metadata"]["name"] for pod in get(near, "-n", NAMESPACE, "pods")["items"]]
    eventually(lambda: answers(pods[0], 1), WAIT_SECONDS, f"a first answer from {far.name}", 1)
    assert {pod: answers(pod, 20) for pod in pods} == dict.fromkeys(pods, [far.name] * 20)


def test_a_firewall_between_nodes_is_named_and_keeps_their_taint(start_lab):
    lab = start_lab(PLAIN, dataclasses.replace(EKS_FROM_TERRAFORM, nodes=3))
    plain, eks = lab.clusters.values()
    # Starling has to start on nodes that all have the taint.
    plain.kubectl("taint", "nodes", "--all", f"{TAINT}:NoSchedule", "other=kept:PreferNoSchedule")
    status, said = install(*lab.clusters)
    assert status == 1 and RULE in said
    assert taints(plain, plain.nodes[0]) == {"other"}

    hosts = {pod["spec"]["nodeName"] for pod in get(eks, "-n", HOME, "pods", "-lstarling.dev/gateway-replica")["items"]}
    lonely = next(node for node in eks.nodes if node.name not in hosts)
    assert lonely.name in said.partition("cannot reach other clusters")[2]
    eks.kubectl("taint", "node", lonely.name, f"{TAINT}:NoSchedule")
    found = json.loads(starling("doctor", f"--context={eks.name}", "-o", "json")[1])["findings"]
    assert f"node/{lonely.name}" in {one["object"] for one in found if one["code"] == "GatewaysUnreachable"}
    assert RULE in starling("doctor", f"--context={eks.name}")[1]
    time.sleep(3)
    assert taints(eks, lonely) == {TAINT}

    for node in eks.nodes:
        node.load_rules("add element ip firewall open { 5353, 7900, 7901, 7946 }")
    assert install(*lab.clusters)[0] == 0
    assert not taints(eks, lonely)
    for cluster in (plain, eks):
        serve(cluster, f"in-{cluster.name}")
    assert_every_pod_reaches(eks, plain, "in-plain")
    assert_every_pod_reaches(plain, eks, f"in-{eks.name}")
    installed.assert_doctor_stays_clean(eks.name)


def test_doctor_hints_at_gro_forwarding_and_the_option_lasts_until_the_uninstall(start_lab):
    lab = start_lab(PLAIN, GKE)
    plain = lab.clusters["plain"]

    def ethtool(*words):
        enter, target, *_ = plain.nodes[0].command()
        return subprocess.check_output([enter, target, "--net", "ethtool", *words], text=True)

    def hints():
        status, said = starling("doctor", "--context=plain", "-o", "json")
        return status, [(hint["code"], hint["cluster"]) for hint in json.loads(said).get("hints", [])]
    ethtool("-K", "eth0", "gro", "on")
    assert install(*lab.clusters)[0] == 0
    eventually(lambda: hints() == (0, [("GROForwardingOff", "plain")]), WAIT_SECONDS, "the hint", 1)
    assert f"eth0 of {plain.nodes[0].name}" in starling("doctor", "--context=plain")[1]

    for flags in (["--udp-gro-forwarding"], []):
        assert install("plain", flags=flags)[0] == 0
        eventually(lambda: hints() == (0, []), WAIT_SECONDS, "no hint", 1)
        assert "rx-udp-gro-forwarding: on" in ethtool("-k", "eth0")
    assert starling("uninstall", "--context=plain", "--yes")[0] == 0
    assert "rx-udp-gro-forwarding: off" in ethtool("-k", "eth0")


def test_auto_mode_has_ordinary_names_and_a_balancer_of_nodes_has_a_front_door(start_lab):
    lab = start_lab(EKS_AUTO_MODE, GKE)
    auto, gke = lab.clusters.values()
    status, said = install(*lab.clusters)
    assert status == 0 and "its Pods have to use cluster.local names" in said and "let its DNS forward" not in said
    assert choices(auto) == CHOICES[auto.name]
    serve(auto, "web")
    serve(gke, "in-gke")
    assert_every_pod_reaches(auto, gke, "in-gke")
    assert_every_pod_reaches(gke, auto, "web")

    gke.apply(manifest("v1", "Service", {
        "name": "door", "namespace": NAMESPACE, "annotations": {"starling.dev/front-door": "true"}},
        spec={"type": "LoadBalancer", "selector": {"app": "door"}, "ports": [{"port": 80, "targetPort": 8080}]}),
        manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": "door", "namespace": NAMESPACE}))

    def address():
        service = get(gke, "-n", NAMESPACE, "service/door")
        assert "cloud.google.com/neg-status" in service["metadata"]["annotations"]
        return service["status"]["loadBalancer"]["ingress"][0]["ip"]
    eventually(lambda: "neg-status" in (text := gke.kubectl("-n", NAMESPACE, "get", "service/door", "-oyaml"))
               and "ingress:" in text, WAIT_SECONDS, "the load balancer", 0.5)
    serve(auto, "door")
    outside = ["busybox", "timeout", "3", "busybox", "wget", "-qO-", f"http://{address()}/"]
    assert eventually(lambda: auto.nodes[0].run(*outside), WAIT_SECONDS, "the front door", 1).strip() == auto.name
    installed.assert_doctor_stays_clean(auto.name)


def test_an_outage_of_the_api_server_after_the_install_leaves_the_clusters_names(start_lab):
    lab = start_lab(PLAIN, CILIUM)
    status, said = install(*lab.clusters)
    assert status == 0 and "CoreDNS Pods" not in said
    nodes = [cluster.control_plane for cluster in lab.clusters.values()]
    for node in nodes:
        node.stop("kube-apiserver")
    try:
        end = time.monotonic() + RELOAD_SECONDS
        while time.monotonic() < end:
            for node in nodes:
                assert components.API_SERVICE in node.run(
                    "busybox", "nslookup", "-type=A", "kubernetes.default.svc.cluster.local", components.DNS_SERVICE)
            time.sleep(1)
    finally:
        for node in nodes:
            node.start("kube-apiserver")
