"""A user of one namespace writes what real API servers accept, and nothing of another namespace changes."""

import json
import os
import random
import subprocess

import pytest

from lab import clusters, kubernetes_api
from lab.clusters import eventually
from lab.kubernetes_api import kubeconfigs
from lab.kubernetes_lab import NAMESPACE, SLICE, KubernetesLab

TEAM, WAIT = "ads", 90
RBAC = "apis/rbac.authorization.k8s.io/v1"
PATCH = "application/json-patch+json"
kubernetes_api.KINDS.update({"Pod": ("api/v1", "pods"), "ServiceAccount": ("api/v1", "serviceaccounts")})
PORTS = [{"name": "http", "port": 80}]


@pytest.fixture(scope="module")
def peers(api_servers):
    with KubernetesLab(kubeconfigs()[:2], proxied=True, installed=True) as lab:
        a, b = lab.form()
        a.kube.apply("Namespace", "", TEAM, labels={"starling.dev/slice": SLICE})
        a.kube.apply("ServiceAccount", TEAM, "default")
        lab.apply_slice(members=[{"cluster": name, "namespaces": [TEAM, NAMESPACE]} for name in "ab"])
        b.service("pay", ["10.100.0.2"])
        export(b, NAMESPACE, "pay", alias="payments")
        eventually(lambda: a.resolve("payments.slice.local")[1], WAIT, "the alias", 0.1)
        yield lab
        a.kube.delete("Namespace", "", TEAM)


def create(cluster, kind, namespace, name, metadata=None, **members):
    body = {"apiVersion": kubernetes_api.KINDS[kind][0].split("/", 1)[1], "kind": kind,
            "metadata": {"name": name, **(metadata or {})}, **members}
    status, answer = cluster.kube.call("POST", cluster.kube.path(kind, namespace), body)
    assert status == 201, answer.get("message")


def export(cluster, namespace, name, alias):
    create(cluster, "ServiceExport", namespace, name, {"annotations": {"starling.dev/aliases": alias}})


def findings(cluster, code):
    found = json.loads(cluster.cli("doctor", "-o", "json", check=False).stdout)["findings"]
    return {one["object"] for one in found if one["code"] == code and one["cluster"] == cluster.name}


def of_the_victim(cluster):
    names = [cluster.resolve(name)[1] for name in ("payments.slice.local", f"pay.{NAMESPACE}.svc.clusterset.local")]
    parts = cluster.kube.list("EndpointSlice", NAMESPACE, "multicluster.kubernetes.io/service-name=pay")
    return names, [(part["metadata"]["name"], part["metadata"]["uid"], part["endpoints"]) for part in parts]


def assert_follows_changes(lab, name):
    a, b = lab.clusters.values()
    a.service(name, ["10.100.0.3"])
    a.export_service(name)
    eventually(lambda: b.resolve(f"{name}.{NAMESPACE}.svc.clusterset.local")[1], WAIT, f"{name} is imported", 0.1)
    lab.apply_slice(members=[{"cluster": name, "namespaces": [TEAM, NAMESPACE]} for name in "ab"],
                    qos={"ceilingKbps": 100_000 + len(name)})


def odd_objects(rng):
    """Yields the kind, the name, the metadata and the members of objects, and whether a peer can read each."""
    def pod(**spec):
        return {"spec": {"containers": [{"name": "x", "image": "x", **spec.pop("container", {})}], **spec}}

    def deep():
        fields = {}
        for _ in range(rng.randrange(70, 400)):
            fields = {"f:a": fields}
        return {"managedFields": [{"manager": "odd", "operation": "Update", "apiVersion": "v1",
                                   "fieldsType": "FieldsV1", "fieldsV1": fields}]}
    keys = dict.fromkeys(["caf\u00e9", "cafe\u0301", "K", "\u212a", chr(rng.randrange(0x80, 0xd000))], "1")
    volume = {"name": "v", "csi": {"driver": "example.org", "volumeAttributes": keys}}
    yield "Pod", "keys", {}, pod(volumes=[volume]), True
    yield "Pod", "deep", deep(), pod(), False
    yield "Service", "deep", deep(), {"spec": {"ports": PORTS}}, False
    # The API server writes each of these characters as six bytes.
    yield "Pod", "large", {}, pod(container={"args": ["<" * rng.randrange(1_420_000, 1_480_000)]}), False
    yield "Service", "notes", {"annotations": {"text": "\x01" * 200_000}}, {"spec": {"ports": PORTS}}, True
    ours = {"finalizers": ["example.org/keep"], "labels": {
        "app.kubernetes.io/managed-by": "starling", "starling.dev/slice": SLICE, "starling.dev/import": "pay",
        "starling.dev/import-namespace": NAMESPACE, "multicluster.kubernetes.io/source-cluster": "b"}}
    yield "Service", "false", ours, {"spec": {"ports": PORTS}}, True
    yield "EndpointSlice", "false", ours, {
        "addressType": "IPv4", "ports": PORTS, "endpoints": [{"addresses": ["10.244.0.66"]}]}, True


def test_odd_objects_are_set_aside_and_change_nothing_of_others(peers):
    a = peers.clusters["a"]
    before = eventually(lambda: (found := of_the_victim(a))[1] and found, WAIT, "the import", 0.1)
    rng = random.Random(91)
    objects = list(odd_objects(rng))
    rng.shuffle(objects)
    try:
        for kind, name, metadata, members, _ in objects:
            create(a, kind, TEAM, name, metadata, **members)
        export(a, TEAM, "notes", alias="payments")
        unreadable = {f"{kind.lower()}/{TEAM}/{name}" for kind, name, *_, is_readable in objects if not is_readable}
        for name in ("watched", "listed-again"):
            eventually(lambda: findings(a, "ObjectIgnored") == unreadable, WAIT, "doctor names them", 0.5)
            assert_follows_changes(peers, name)
            assert of_the_victim(a) == before
            a.kill()
            a.start()
        conditions = a.kube.get("ServiceExport", TEAM, "notes")["status"]["conditions"]
        assert "AliasConflict" in [one["reason"] for one in conditions]
    finally:
        for kind, name, *_ in objects:
            patch = [{"op": "remove", "path": "/metadata/finalizers"}]
            a.kube.call("PATCH", a.kube.path(kind, TEAM, name), patch, PATCH)
            a.kube.delete(kind, TEAM, name)
    eventually(lambda: not findings(a, "ObjectIgnored"), WAIT, "the findings end", 0.5)


@pytest.mark.slow
def test_a_failing_watch_is_an_error_and_no_change_is_in_force(peers):
    a = peers.clusters["a"]
    path = f"{RBAC}/clusterroles/starling"
    rules = a.kube.call("GET", path)[1]["rules"]
    without = [rule | {"verbs": [verb for verb in rule["verbs"] if verb != "watch"]}
               if "services" in rule["resources"] else rule for rule in rules]

    def grant(granted):
        assert a.kube.call("PATCH", path, [{"op": "replace", "path": "/rules", "value": granted}], PATCH)[0] == 200
    grant(without)
    try:
        # An open watch outlives its right.
        for proxy in a.proxies:
            proxy.go()
            proxy.come()
        eventually(lambda: "watch/services" in findings(a, "WatchFailing"), WAIT, "doctor names the watch", 1)
        eventually(lambda: a.metric(r'starling_findings\{.*code="WatchFailing".*\}'), WAIT, "the alert's metric", 1)
        manifest = json.loads(a.cli("get", "slice", SLICE, "-o", "json"))
        change = {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": SLICE},
                  "spec": manifest["spec"] | {"dns": {"ttl": "4s"}}}
        done = a.cli("apply", "-f", "-", "--yes", "--wait", "--wait-timeout", "5s",
                     stdin=json.dumps(change), check=False)
        assert done.returncode != 0 and "1/2" in done.stdout + done.stderr, done
    finally:
        grant(rules)
    eventually(lambda: not findings(a, "WatchFailing"), WAIT, "the finding ends", 1)
    assert_follows_changes(peers, "recovered")


def test_the_cli_takes_no_pod_of_a_team_for_a_peer(peers):
    a = peers.clusters["a"]
    labels = {"labels": {"app.kubernetes.io/name": "starling", "app.kubernetes.io/component": "peer"}}

    def start(namespace, name):
        create(a, "Pod", namespace, name, labels,
               spec={"nodeName": "none", "containers": [{"name": "x", "image": "x"}]})
        a.kube.call("PATCH", a.kube.path("Pod", namespace, name) + "/status", {"status": {"phase": "Running"}},
                    "application/merge-patch+json")

    def bind(namespace):
        patch = [{"op": "replace", "path": "/subjects/0/namespace", "value": namespace}]
        assert a.kube.call("PATCH", f"{RBAC}/clusterrolebindings/starling", patch, PATCH)[0] == 200

    def error():
        """No kubelet answers, so the error names the Pod that the command has chosen."""
        context = json.loads(a.kube.config.text)["current-context"]
        return subprocess.run(
            [clusters.binaries() / "starling", "status", "--context", context, "--kubeconfig", kubeconfigs()[0]],
            env=os.environ | {"STARLING_CONFIG": str(peers.directory / "none.yaml")},
            capture_output=True, text=True).stderr
    a.kube.apply("ServiceAccount", NAMESPACE, "default")
    try:
        start(TEAM, "app")
        assert "no peer runs in this cluster" in error()
        bind(NAMESPACE)
        start(NAMESPACE, "starling-0")
        assert f"the Pod {NAMESPACE}/starling-0:" in error()
    finally:
        bind("starling-system")
        for namespace, name in ((TEAM, "app"), (NAMESPACE, "starling-0")):
            a.kube.call("DELETE", a.kube.path("Pod", namespace, name) + "?gracePeriodSeconds=0")
