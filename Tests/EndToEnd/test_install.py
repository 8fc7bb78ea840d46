"""Starling's life in two real clusters, from `starling install` to `starling uninstall`. The tests run in this order.

The lab's clusters differ in all that the installer detects: CNI, DNS layout, storage and load balancer.
One has a CNI list of version 0.3.0, as on AKS, and the other a read-only /opt/cni/bin.
The first has two nodes with local volumes, and so two peers. The second has one node and one peer."""

import functools
import json
import os
import re
import subprocess

import pytest
import yaml

from lab import clusters, disruptions, footprint, installed, moving, spreading
from lab.clusters import eventually
from lab.installed import HOME, NAMESPACE, kubectl, starling
from lab.kube import programs, rights
from lab.kube.traits import COREFILE, IMPORTING_DNS, Cni, Storage, Traits, bridge, ptp
from lab.ordinary_changes import Application, remove_export, roll_out, without_loss
from lab.workloads import GATEWAYS, PEERS, Workloads

pytestmark = pytest.mark.clusters(
    Traits("eu", nodes=2, cni=Cni(functools.partial(bridge, version="0.3.0"))),
    Traits("us", cni=Cni(ptp, is_read_only=True), dns=IMPORTING_DNS,
           storage=Storage(is_shared=True, reclaim="Retain"), balancer=None))

RBAC = programs.ROOT / "deploy" / "kubernetes" / "rbac.yaml"
UNUSED_HERE = [
    # Only OpenShift asks for it.
    "starling: endpointslices/restricted",
    # Only for Slice objects with a spec: test_slice_resources.py.
    "starling: customresourcedefinitions",
    # A peer that gets two tokens starts the second peer: test_helm.py.
    "starling: statefulsets/scale",
    # OpenShift asks for these on behalf of a Pod's creator.
    *(f"{role}: securitycontextconstraints"
      for role in ("starling", "starling-names", "starling-node", "starling-gateway")),
    # Only with the data path gateways.
    "starling-gateway: nodenetworks/status",
    # For people.
    "starling-view: slices, clusterpeers, slicegateways, nodenetworks, signedchangesets",
    "starling-view: serviceexports, serviceimports",
    "starling-edit: serviceexports"]
# Used only if a Service has own Pods and borrowed endpoints at some moment.
SOMETIMES_USED = "starling-node: services, namespaces"
KINDS = ("namespaces,crds,clusterroles,clusterrolebindings,roles,rolebindings,configmaps,services,resourcequotas,"
         "validatingadmissionpolicies,validatingadmissionpolicybindings")
# The types of other projects that a peer fills if a cluster has them.
OPTIONAL_TYPES = [("about.k8s.io", "ClusterProperty", "clusterproperties", "Cluster"),
                  ("multicluster.x-k8s.io", "ClusterProfile", "clusterprofiles", "Namespaced")]
HAS_LAB = not installed.contexts()
CNI_FOLDERS = ("/etc/cni/net.d", "/opt/cni/bin")
AGENT_FOLDERS = ("/var/lib/starling", "/run/starling")
# What Kubernetes itself changes on a node, and the addresses that change when it boots.
OF_KUBERNETES = re.compile(r"\bveth|\bcni0\b|^table ip6? kube-proxy$|fe80::.* dev eth0")
GET = ("import socket, sys; s = socket.create_connection((sys.argv[1].encode(), 80), 2); "
       "s.sendall(b'GET / HTTP/1.0\\r\\n\\r\\n'); print(s.makefile().read())")


def output(*words, text=None):
    done = subprocess.run([clusters.binaries() / "starling", *words], input=text, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"starling {' '.join(words)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def pods(context, namespace, selector):
    return json.loads(kubectl(context, "-n", namespace, "get", "pods", "-l", selector, "-o", "json"))["items"]


def fetch(context, name, node=None):
    """The name of the Pod that answers a request from a client's Pod."""
    client = next(pod for pod in pods(context, NAMESPACE, "app=client") if node in (None, pod["spec"]["nodeName"]))
    done = subprocess.run(
        ["kubectl", "--context", context, "-n", NAMESPACE, "exec", client["metadata"]["name"], "--",
         "python3", "-c", GET, name], capture_output=True, text=True)
    if done.returncode or " 200 " not in done.stdout:
        raise ConnectionError(done.stderr.strip().splitlines()[-2:])
    return done.stdout.split()[-1]


def answer(context, name, node=None, timeout=90):
    return eventually(lambda: fetch(context, name, node), timeout, f"an answer of {name} in {node or context}", 0.5)


def wait_until_healthy(context):
    eventually(lambda: output("doctor", "--context", context), 120, f"doctor finds nothing from {context}", 1)


def members():
    return {member["node"] for member in json.loads(output("get", "members", "-o", "json"))}


def traces(context):
    """All that an installation could leave in a cluster."""
    objects = json.loads(kubectl(context, "get", KINDS, "-A", "-o", "json"))["items"]
    return {(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]): one.get("data")
            for one in objects
            if "starling" in json.dumps(one).replace(NAMESPACE, "") or one["metadata"]["name"] == "coredns"}


def node_footprint(node):
    found = footprint.take(lambda command: node.run("sh", "-c", command), CNI_FOLDERS + AGENT_FOLDERS)
    found |= {f"/run/netns/{name}": "" for name in node.run("ip", "netns").split() if name.startswith("starling")}
    return {name: content for name, content in found.items() if not OF_KUBERNETES.search(name)}


def node_changes(node, before):
    """What differs from the node without Starling. All of it has to be in docs/footprint.md."""
    now = node_footprint(node)
    assert footprint.unlisted(before[node], now, "On a node") == set()
    return footprint.changed(before[node], now)


def cni_changes(node, before):
    return {name for name in node_changes(node, before) if name.startswith(CNI_FOLDERS)}


@pytest.fixture(scope="module")
def bare_nodes(request, bare):
    found = request.getfixturevalue("lab").clusters.values() if HAS_LAB else []
    return {node: node_footprint(node) for cluster in found for node in cluster.nodes}


@pytest.fixture(scope="module")
def before(bare):
    for group, kind, plural, scope in OPTIONAL_TYPES if "STARLING_LAB" in os.environ else []:
        version = {"name": "v1alpha1", "served": True, "storage": True, "subresources": {"status": {}},
                   "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}
        kubectl(bare[0], "create", "-f", "-", text=json.dumps({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved"}},
            "spec": {"group": group, "scope": scope, "names": {"kind": kind, "plural": plural},
                     "versions": [version]}}))
    return {context: traces(context) for context in bare}


@pytest.fixture(scope="module")
def pair(before, bare_nodes, with_starling):
    installed.deploy(with_starling)
    return with_starling


def test_a_pod_reaches_the_other_cluster_by_name(pair):
    for index, context in enumerate(pair):
        servers = [pod["metadata"]["name"] for pod in pods(pair[1 - index], NAMESPACE, "app=web")]
        for client in pods(context, NAMESPACE, "app=client"):
            for name in (installed.name(1 - index), installed.name(1 - index).replace("clusterset", "slice")):
                assert answer(context, name, client["spec"]["nodeName"]) in servers


def test_doctor_finds_nothing(pair):
    wait_until_healthy(pair[0])


def test_rollouts_of_a_remote_deployment_lose_no_request(pair):
    """This and the next test are the short form of `test_ordinary_changes.py`."""
    roll_out(2, (Application(pair[0], "rolled", has_probe=False), pair[1]))


def test_removals_of_an_export_lose_no_request(pair):
    remove_export(2, *(Application(context, "shared") for context in pair))


def test_a_deployment_moves_to_the_other_cluster_and_back_and_loses_no_request(pair):
    """Clients call `web`, and CoreDNS caches its answers."""
    assert moving.there_and_back(pair).failures == []


def test_replicas_burst_from_a_full_quota_and_return_without_a_lost_request(pair):
    with spreading.example(pair):
        assert spreading.burst_and_back(pair).failures == []


def test_the_installer_adapted_to_each_cluster(lab, pair):
    eu, us = lab.clusters.values()
    options = [json.loads(cluster.kubectl("-n", HOME, "get", "configmap/starling-peer", "-o", "json"))["data"]
               for cluster in (eu, us)]
    assert [one["STARLING_KUBERNETES_DNS_ADAPTER"] for one in options] == ["coredns", "coredns-custom"]
    balanced = eu.kubectl("-n", HOME, "get", "service/starling", "-o", "jsonpath={.status.loadBalancer.ingress[0].ip}")
    assert options[0]["STARLING_ADVERTISE"] == f"{balanced}:7946"
    assert options[1]["STARLING_ADVERTISE"].startswith(f"{us.nodes[0].address}:3")
    assert "cni0" in eu.nodes[0].run("ip", "link") and "cni0" not in us.nodes[0].run("ip", "link")


def test_overlay_service_changes_what_the_manual_lists_and_no_cni_file(lab, pair, bare_nodes):
    for node in bare_nodes:
        assert {"link starling0", "table inet starling-node", "/run/netns/starling"} <= node_changes(node, bare_nodes)
        assert cni_changes(node, bare_nodes) == set()


def test_overlay_pod_is_served_where_the_plugin_can_run(lab, pair, bare_nodes):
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
        assert cni_changes(node, bare_nodes) == {"/opt/cni/bin/starling-cni", "/etc/cni/net.d/10-bridge.conflist"}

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
    assert cni_changes(us.nodes[0], bare_nodes) == set()
    assert answer("us", installed.name(0)).startswith("web-")

    output("delete", "slice", "linked", "--yes", "--force")
    eventually(lambda: not any(cni_changes(node, bare_nodes) for node in eu.nodes), 90, "the plugin is gone", 2)
    # These Pods were created with the plugin.
    eu.kubectl("delete", "pod", eu.nodes[0].name, "--timeout=60s")
    for cluster in (eu, us):
        cluster.kubectl("-n", "linked", "delete", "pods", "--all", "--timeout=60s")
        cluster.kubectl("delete", "namespace", "linked", "--wait=false")


def test_the_peer_restores_its_part_of_the_corefile(lab, pair):
    eu = lab.clusters["eu"]

    def corefile():
        return eu.kubectl("-n", "kube-system", "get", "configmap/coredns", "-o", "jsonpath={.data.Corefile}")
    edited = corefile()
    assert edited.startswith(COREFILE) and "clusterset.local" in edited
    eu.kubectl("-n", "kube-system", "patch", "configmap/coredns", "-p", json.dumps({"data": {"Corefile": COREFILE}}))
    eventually(lambda: corefile() == edited, 60, "the block is back", 0.2)


def test_a_signed_object_brings_isolation_and_placement(lab, pair):
    eu = lab.clusters["eu"]
    for cluster in lab.clusters.values():
        cluster.kubectl("create", "clusterrolebinding", "placement", "--clusterrole=starling-placement",
                        f"--serviceaccount={HOME}:starling")
    plain = json.loads(output("get", "slice", "default", "-o", "json"))
    changed = plain | {"spec": plain["spec"] | {
        "isolation": {"enabled": True},
        "placement": {"labels": {"tier": "web"}, "quotas": {"pods": "50"}, "limits": {"max": {"memory": "1Gi"}}}}}
    eu.kubectl("create", "-f", "-", text=output("sign", "-f", "-", "--out", "-", text=json.dumps(changed)))

    def made(cluster):
        return cluster.kubectl("-n", NAMESPACE, "get", "networkpolicies,quota,limitranges", "-o", "name").split()
    eventually(lambda: all(len(made(one)) == 3 for one in lab.clusters.values()), 60, "the objects are there", 0.5)
    for cluster in lab.clusters.values():
        cluster.kubectl("wait", "namespace", NAMESPACE, "--for=jsonpath={.metadata.labels.tier}=web")
    eu.kubectl("wait", "signedchangesets", "--all", "--for=jsonpath={.status.phase}")

    output("apply", "-f", "-", "--yes", "--wait", text=json.dumps(plain))
    eventually(lambda: not any(map(made, lab.clusters.values())), 60, "the objects are gone", 0.5)
    for cluster in lab.clusters.values():
        cluster.kubectl("delete", "clusterrolebinding", "placement")


def test_a_cut_cluster_is_noticed_and_returns(lab, pair):
    eu, us = lab.clusters.values()

    def health(status):
        eu.kubectl("-n", HOME, "wait", "clusterprofile/us", f"--for=condition=ControlPlaneHealthy={status}",
                   "--timeout=90s")
    health(True)
    us.cut()
    try:
        with pytest.raises(ConnectionError):
            fetch("eu", installed.name(1))
        health(False)
        assert fetch("us", installed.name(1)).startswith("web-")
    finally:
        us.heal()
    health(True)
    assert answer("eu", installed.name(1)).startswith("web-")


def wait_for_ten_answers(context, name, node=None):
    """Each connection picks a gateway by its ports, so ten in a row would meet a dead one."""
    eventually(lambda: [fetch(context, name, node) for _ in range(10)], 40, f"ten answers in {context}", 0.1)


def test_a_deleted_gateway_is_replaced(pair):
    first = "starling.dev/gateway-replica=0"
    old, = pods(pair[1], HOME, first)
    kubectl(pair[1], "-n", HOME, "delete", "pod", "-l", first, "--grace-period=1")
    wait_for_ten_answers(pair[0], installed.name(1))
    wait_until_healthy(pair[1])
    new, = pods(pair[1], HOME, first)
    assert new["metadata"]["uid"] != old["metadata"]["uid"]


def test_a_cluster_has_a_peer_on_each_of_two_nodes(lab, pair):
    eu, us = map(Workloads, lab.clusters.values())
    assert {pod.node for pod in eu.ready(PEERS)} == {"eu-1", "eu-2"}
    assert len(us.pods(PEERS)) == 1
    assert members() == {*eu.identities().values(), *us.identities().values()} and len(members()) == 3


def test_an_upgrade_replaces_every_image_and_loses_no_request(pair):
    tag = os.environ.get("STARLING_TEST_TAG") or pytest.skip("STARLING_TEST_TAG is not set")
    streams = [installed.stream(context, installed.name(1 - index)) for index, context in enumerate(pair)]
    with without_loss("an upgrade", *streams):
        assert starling("upgrade", *(f"--context={context}" for context in pair), "--tag", tag) == 0
        for stream in streams:
            stream.wait_for_answers("answers after the upgrade", bool, disruptions.FINAL_ANSWERS)
    for context in pair:
        images = kubectl(context, "-n", HOME, "get", "statefulsets,daemonsets,deployments", "-o", "jsonpath={..image}")
        assert {image.rpartition(":")[2] for image in images.split()} == {tag}


def test_deleted_peers_lose_no_request(lab, pair):
    with disruptions.without_loss("deleted peers", lab) as running:
        disruptions.delete_each_peer(lab.clusters["eu"], running)
        disruptions.delete_all_peers(lab.clusters["eu"], running)


def test_a_drain_of_the_leaders_node_loses_no_request(lab, pair):
    """The peer has to leave its local volume, and moves back when the node takes Pods again."""
    eu = lab.clusters["eu"]
    Workloads(eu).concentrate_on(eu.nodes[1])
    with disruptions.without_loss("a drain", lab) as running:
        disruptions.drain(eu, eu.nodes[1], running)


def test_the_cluster_recovers_by_itself_when_the_leaders_node_loses_power(lab, pair):
    eu = lab.clusters["eu"]
    workloads, (first, second) = Workloads(eu), eu.nodes
    workloads.concentrate_on(second)
    identities, before = workloads.identities(), members()

    def doctor_names_the_lost_peer():
        for context in pair:
            eventually(lambda context=context: "PeerDegraded" in installed.findings(context), 120,
                       f"doctor names the lost peer from {context}", 1)
    try:
        outage = disruptions.lose_power(lab, second, meanwhile=doctor_names_the_lost_peer)
        disruptions.assert_recovery_in_order(outage)
        assert {pod.node for pod in workloads.ready(PEERS) + workloads.ready(GATEWAYS)} == {first.name}
        assert (workloads.identities(), members()) == (identities, before)
    finally:
        second.power_on()
    assert answer("eu", installed.name(1), second.name, timeout=180).startswith("web-")


def test_the_rights_are_those_that_starling_uses(lab, pair):
    """No request was refused, and every rule allowed one: so this test fails without any one of them."""
    audit = [event for cluster in lab.clusters.values() for event in cluster.audit()]
    assert rights.forbidden(audit) == set()
    unused = rights.unused(yaml.safe_load_all(RBAC.read_text()), audit)
    assert [rule for rule in unused if rule != SOMETIMES_USED] == UNUSED_HERE, unused


def test_a_viewer_sees_slices_and_changes_none(lab, pair):
    eu = lab.clusters["eu"]
    eu.kubectl("create", "clusterrolebinding", "viewer", "--clusterrole=view", "--user=viewer")
    question = ["--as=viewer", "get", "slices,serviceimports", "-A", "-o", "name"]
    shown = eventually(lambda: eu.kubectl(*question), 30, "the viewer has its role", 0.2)
    assert "slice.starling.dev/default" in shown and "serviceimport.multicluster.x-k8s.io/web-1" in shown
    with pytest.raises(RuntimeError, match="Forbidden"):
        eu.kubectl("--as=viewer", "delete", "slice", "default")


def test_without_a_slice_only_the_agents_files_stay_on_a_node(lab, pair, bare_nodes):
    output("slice", "leave", "default", "eu", "--yes")
    for node in lab.clusters["eu"].nodes:
        eventually(lambda node=node: all(name.startswith(AGENT_FOLDERS) for name in node_changes(node, bare_nodes)),
                   90, f"{node.name} is as before", 1)


def test_uninstall_leaves_nothing_in_the_clusters(pair, before, capfd):
    for context in reversed(pair):
        assert traces(context) != before[context]
        kubectl(context, "delete", "serviceexports", "--all", "-A")
        kubectl(context, "create", "clusterrolebinding", "ours", "--clusterrole=starling-spread",
                f"--serviceaccount={HOME}:starling")
        assert starling("uninstall", "--context", context, "--yes") == 0
        assert "apply again after a new install: ours\n" in capfd.readouterr().err
        kubectl(context, "delete", "clusterrolebinding", "ours")
        assert traces(context) == before[context]


def test_uninstall_leaves_nothing_on_the_nodes(lab, pair, bare_nodes):
    for node in bare_nodes:
        assert node_changes(node, bare_nodes) == set()
