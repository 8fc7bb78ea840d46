"""kubectl and Helm replace stand-ins and aliases on real API servers. The admission policies bind the peers."""

import itertools
import json
import subprocess

import pytest

from lab.clusters import eventually
from lab.kubernetes_api import API, kubeconfigs
from lab.kubernetes_lab import NAMESPACE, KubernetesLab

WAIT = 90
MERGE = "application/merge-patch+json"
NUMBERS = itertools.count()
PORTS = [{"name": "http", "port": 80, "protocol": "TCP"}, {"name": "metrics", "port": 90, "protocol": "TCP"}]
WAYS = {"client-side": ["apply"], "server-side": ["apply", "--server-side"],
        "another-manager": ["apply", "--server-side", "--field-manager=gitops"]}


@pytest.fixture(scope="module")
def peers(api_servers):
    with KubernetesLab(kubeconfigs()[:2], installed=True) as lab:
        a, _ = lab.form()
        lab.apply_slice(dns={"ordinaryNames": True})
        # A server enforces a policy some seconds after its creation.
        path = a.kube.path("Service", NAMESPACE) + "?dryRun=All"
        eventually(lambda: API(a.config).call("POST", path, manifest("any"))[0] == 422, WAIT, "the policies", 0.2)
        yield lab


def manifest(name, **spec):
    """It differs from the stand-in in a label, in the name and the target of one port, and by lacking the other."""
    return {"apiVersion": "v1", "kind": "Service",
            "metadata": {"name": name, "labels": {"app.kubernetes.io/managed-by": "Helm"}},
            "spec": {"selector": {"app": name}, "ports": [{"name": "web", "port": 80, "targetPort": "web"}], **spec}}


def run(program, *words, body=None):
    done = subprocess.run([program, "--kubeconfig", kubeconfigs()[0], "-n", NAMESPACE, *words],
                          input=json.dumps(body) if body else "", capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def wait_for(peers, name, what, accepts):
    def found():
        service = peers.clusters["a"].kube.get("Service", NAMESPACE, name)
        return service if service and accepts(service) else None
    return eventually(found, WAIT, f"{name}: {what}", 0.1)


def owns_spec(service):
    return any(entry["manager"] == "starling" and "f:spec" in entry["fieldsV1"]
               for entry in service["metadata"].get("managedFields", []))


def is_released(service):
    return not any(key.startswith("starling.dev/") for key in service["metadata"].get("labels", {}))


def export(peers, spec):
    b, name = peers.clusters["b"], f"web-{next(NUMBERS)}"
    b.kube.apply("Service", NAMESPACE, name, spec={"ports": PORTS, **spec})
    b.endpoints(name, ["10.244.0.5"])
    b.export_service(name)
    return name


def stand_in(peers, **spec):
    name = export(peers, spec)
    return name, wait_for(peers, name, "a stand-in without an owner of its fields", lambda one: not owns_spec(one))


def borrowed_ports(peers, name):
    found = peers.clusters["a"].kube.list("EndpointSlice", NAMESPACE, f"kubernetes.io/service-name={name}")
    return [(port["name"], port["port"]) for one in found if one["metadata"]["name"].startswith(f"{name}-starling-")
            for port in one["ports"]]


@pytest.mark.parametrize("spec", [{}, {"clusterIP": "None"}], ids=["address", "headless"])
@pytest.mark.parametrize("way", WAYS)
def test_an_apply_replaces_a_stand_in(peers, way, spec):
    name, before = stand_in(peers, sessionAffinity="ClientIP", **spec)
    eventually(lambda: borrowed_ports(peers, name) == [("http", 8080)], WAIT, "the stand-in has endpoints", 0.1)
    exported = {"apiVersion": "multicluster.x-k8s.io/v1beta1", "kind": "ServiceExport", "metadata": {"name": name}}
    run("kubectl", *WAYS[way], "-f", "-",
        body={"apiVersion": "v1", "kind": "List", "items": [exported, manifest(name, **spec)]})
    after = wait_for(peers, name, "the peer lets go", is_released)
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert after["spec"]["clusterIP"] == before["spec"]["clusterIP"]
    assert after["spec"]["ports"] == [{"name": "web", "port": 80, "protocol": "TCP", "targetPort": "web"}]
    assert after["spec"]["sessionAffinity"] == "None"
    assert "starling" not in json.dumps(after["metadata"])
    eventually(lambda: borrowed_ports(peers, name) == [("web", 8080)], WAIT, "the endpoints have the new name", 0.1)


@pytest.mark.parametrize("way", WAYS)
def test_the_same_service_without_a_selector_replaces_a_stand_in(peers, way):
    name, before = stand_in(peers)
    body = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": PORTS}}
    run("kubectl", *WAYS[way], "-f", "-", body=body)
    after = wait_for(peers, name, "the peer lets go", is_released)
    assert after["metadata"].get("labels", {}) == {} and after["spec"]["clusterIP"] == before["spec"]["clusterIP"]
    assert [port["name"] for port in after["spec"]["ports"]] == ["http", "metrics"]


def test_helm_needs_only_the_flag_that_the_event_names(peers, tmp_path):
    name, before = stand_in(peers)
    events = ["get", "events", f"--field-selector=involvedObject.name={name},reason=StandIn"]
    eventually(lambda: "--take-ownership" in run("kubectl", *events), WAIT, "the Event", 0.2)
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
    body = manifest(name, type="LoadBalancer", externalIPs=["192.0.2.7"])
    (tmp_path / "templates" / "service.yaml").write_text(json.dumps(body))
    run("helm", "install", name, tmp_path, "--take-ownership")
    after = wait_for(peers, name, "the peer lets go", is_released)
    assert after["spec"]["clusterIP"] == before["spec"]["clusterIP"]
    assert after["metadata"]["labels"] == {"app.kubernetes.io/managed-by": "Helm"}


def test_a_stand_in_follows_the_import_and_gets_the_address_of_a_deleted_service(peers):
    name, before = stand_in(peers)
    peers.clusters["b"].kube.apply("Service", NAMESPACE, name, spec={"ports": PORTS[:1]})
    wait_for(peers, name, "one port", lambda one: len(one["spec"]["ports"]) == 1 and not owns_spec(one))
    run("kubectl", *WAYS["client-side"], "-f", "-", body=manifest(name))
    wait_for(peers, name, "the peer lets go", is_released)
    run("kubectl", "label", "namespace", NAMESPACE, f"stand-in.starling.dev/{name}=true")
    peers.clusters["a"].kube.delete("Service", NAMESPACE, name)
    after = wait_for(peers, name, "a new stand-in", lambda one: not is_released(one))
    assert after["spec"]["clusterIP"] == before["spec"]["clusterIP"]


def test_the_policies_keep_a_peer_from_the_services_of_users(peers):
    a = peers.clusters["a"]
    a.service("own", ["10.244.0.6"])
    peer = API(a.config)

    def lend(**endpoint):
        labels = {"app.kubernetes.io/managed-by": "starling", "endpointslice.kubernetes.io/managed-by": "starling.dev",
                  "kubernetes.io/service-name": "own", "starling.dev/import": "own"}
        return peer.call("POST", peer.path("EndpointSlice", NAMESPACE) + "?dryRun=All", {
            "metadata": {"name": "own-starling-0", "labels": labels}, "addressType": "IPv4",
            "endpoints": [{"addresses": ["10.11.0.9"], **endpoint}]})[0]
    assert (lend(), lend(nodeName="node")) == (201, 422)
    labels = {"app.kubernetes.io/managed-by": "starling", "starling.dev/stand-in": "true"}
    assert peer.call("PATCH", peer.path("Service", NAMESPACE, "own"), {"metadata": {"labels": labels}}, MERGE)[0] == 422

    def hold(name):
        return peer.call("POST", peer.path("Service", NAMESPACE) + "?dryRun=All",
                         {"metadata": {"name": name, "labels": labels}, "spec": {"ports": PORTS}})[0]
    assert [hold(name) for name in ("mine", "kubernetes", "kubernetes-service")] == [201, 422, 422]
    run("kubectl", "label", "namespace", NAMESPACE, "stand-in.starling.dev/mine=false")
    eventually(lambda: hold("mine") == 422, WAIT, "the label forbids the stand-in", 0.1)

    name, _ = stand_in(peers)
    release = {"metadata": {"labels": dict.fromkeys(labels)}, "spec": {"selector": {"app": "other"}}}
    assert peer.call("PATCH", peer.path("Service", NAMESPACE, name), release, MERGE)[0] == 422
    run("kubectl", "label", "namespace", NAMESPACE, "starling.dev/span=false")
    try:
        eventually(lambda: lend() == 422, WAIT, "the label forbids endpoints", 0.1)
        eventually(lambda: not a.kube.get("Service", NAMESPACE, name), WAIT, "the stand-in is gone", 0.1)
    finally:
        run("kubectl", "label", "namespace", NAMESPACE, "starling.dev/span-")


def test_a_headless_service_replaces_an_alias_and_the_other_aliases_become_stand_ins(peers):
    peers.apply_slice(dns={"clusterLocal": True})
    names = [export(peers, {"clusterIP": "None"}) for _ in range(3)]
    aliases = [wait_for(peers, name, "an alias", lambda one: "externalName" in one["spec"]) for name in names]
    run("kubectl", *WAYS["client-side"], "-f", "-", body=manifest(names[0], clusterIP="None"))
    run("kubectl", "apply", "--server-side", "-f", "-", body={
        **manifest(names[1], clusterIP="None", type="ClusterIP"), "metadata": {"name": names[1]}})
    for name in names[:2]:
        taken = wait_for(peers, name, "the peer lets go", is_released)
        assert taken["spec"]["clusterIP"] == "None" and "ownerReferences" not in taken["metadata"]
    peers.apply_slice(dns={"clusterLocal": True, "ordinaryNames": True})
    after = wait_for(peers, names[2], "a stand-in", lambda one: one["spec"].get("clusterIP") == "None")
    assert after["metadata"]["uid"] == aliases[2]["metadata"]["uid"] and "ownerReferences" not in after["metadata"]
