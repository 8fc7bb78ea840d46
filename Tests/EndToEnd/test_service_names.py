"""The names of members and of one cluster's copy, reverse lookups, and callers without the server's namespace.

Pods ask the cluster's own DNS. Both clusters export `web`, and only the first has the namespace `db`."""

import json
import os
import subprocess

import pytest

from lab import clusters, installed
from lab.clusters import eventually
from lab.installed import HOME, NAMESPACE
from lab.workloads import PEERS, WAIT_SECONDS, Workloads

pytestmark = [pytest.mark.slow, pytest.mark.destructive]

PORTS = [{"port": 80, "targetPort": 8080}]
EXPORT = ("multicluster.x-k8s.io/v1beta1", "ServiceExport")
GET = ("s = socket.create_connection((name, 80), 3); s.sendall(b'GET / HTTP/1.0\\r\\n\\r\\n'); "
       "print(s.makefile().read().split()[-1])")


def in_pod(context, program, name):
    """Returns the program's output, or its error."""
    done = subprocess.run(installed.client(context, f"import socket; name = {name.encode()!r}; {program}"),
                          input="", capture_output=True, text=True)
    return done.stdout.strip() if done.returncode == 0 else done.stderr.strip().rpartition("\n")[2]


def addresses(context, name):
    return in_pod(context, "print(*sorted({one[4][0] for one in socket.getaddrinfo(name, 80, socket.AF_INET)}))", name)


def reverse(context, address):
    return in_pod(context, "print(socket.getnameinfo((name.decode(), 0), socket.NI_NAMEREQD)[0])", address)


def until(what, ask, holds):
    def check():
        if not holds(answer := ask()):
            raise ValueError(answer)
        return answer
    return eventually(check, WAIT_SECONDS, what, 1)


def calls(context, name, pods):
    until(f"{context} reaches {name}", lambda: in_pod(context, GET, name), lambda answer: answer in pods)


def pods(context, namespace=NAMESPACE, app="web"):
    listed = json.loads(installed.kubectl(context, "-n", namespace, "get", "pods", "-l", f"app={app}", "-o", "json"))
    return {pod["metadata"]["name"]: pod["status"].get("podIP") for pod in listed["items"]}


def apply_slice(pair, folder, **spec):
    done = subprocess.run([clusters.binaries() / "starling", "get", "slices", "--context", pair[0], "-o", "json"],
                          check=True, capture_output=True, text=True)
    (present,) = json.loads(done.stdout)
    path = folder / "slice.json"
    path.write_text(json.dumps({
        "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "default"}, "spec": {
            "cidr": present["spec"]["cidr"], "dns": {"ordinaryNames": True},
            "members": [{"cluster": context, "namespaces": ["*"]} for context in pair], **spec}}))
    assert installed.starling("apply", "-f", path, "--context", pair[0], "--yes", "--wait") == 0


@pytest.fixture(scope="module")
def pair(with_starling):
    installed.deploy(with_starling)
    for context in with_starling:
        installed.apply(context, [
            ("v1", "Service", {"name": "web"}, {"selector": {"app": "web"}, "ports": PORTS}),
            (*EXPORT, {"name": "web"}, {})])
    labels = {"app": "pg"}
    server = {"name": "pg", "image": os.environ.get("STARLING_TEST_IMAGE", "python:3-slim"),
              "command": ["python3", "-c", installed.PROGRAM, "serve"], "resources": installed.RESOURCES}
    objects = [
        ("v1", "Namespace", {"name": "db", "labels": {"starling.dev/slice": "default"}}, {}),
        ("apps/v1", "StatefulSet", {"name": "pg"}, {
            "serviceName": "members", "selector": {"matchLabels": labels}, "template": {
                "metadata": {"labels": labels}, "spec": {"terminationGracePeriodSeconds": 0, "containers": [server]}}}),
        ("v1", "Service", {"name": "pg"}, {"selector": labels, "ports": PORTS}),
        ("v1", "Service", {"name": "members"}, {"selector": labels, "ports": PORTS, "clusterIP": "None"}),
        (*EXPORT, {"name": "pg"}, {}), (*EXPORT, {"name": "members"}, {})]
    text = "\n".join(json.dumps(dict(zip(("apiVersion", "kind", "metadata", "spec"), one, strict=True)))
                     for one in objects)
    installed.kubectl(with_starling[0], "-n", "db", "apply", "--server-side", "-f", "-", text=text)
    return with_starling


def member(pair, zone="slice.local"):
    return f"pg-0.{pair[0]}.members.db.svc.{zone}"


def test_a_member_has_one_address_and_the_address_has_its_name(pair):
    for context in pair:
        calls(context, member(pair), ["pg-0"])
    (address,) = {addresses(context, member(pair)) for context in pair}
    for context in pair:
        until(f"PTR in {context}", lambda context=context: reverse(context, address), member(pair).__eq__)
    real = pods(pair[0], "db", "pg")["pg-0"]
    assert addresses(pair[0], member(pair, "clusterset.local")) == real != address
    until("the Pod's own address keeps its name", lambda: reverse(pair[0], real),
          lambda name: name.lower().endswith(".db.svc.cluster.local"))


def test_each_cluster_has_a_name_for_its_copy_also_while_it_is_drained(pair, request):
    request.addfinalizer(lambda: installed.starling("undrain", pair[1], "--context", pair[0], "--yes"))
    assert installed.starling("drain", pair[1], "--context", pair[0], "--yes") == 0
    for exporter in pair:
        own = pods(exporter)
        for context in pair:
            for zone in ("svc", "default"):
                calls(context, f"{exporter}.web.{NAMESPACE}.{zone}.slice.local", own)


def test_explain_follows_an_ordinary_name_from_a_pod(pair):
    (pod, *_) = pods(pair[0], app="client")
    for name in (f"web-1.{NAMESPACE}", f"web.{NAMESPACE}.svc.cluster.local"):
        until(f"{name} is explained", lambda name=name: installed.starling(
            "explain", name, "--context", pair[0], "--from", f"{NAMESPACE}/{pod}") == 0, bool)


def test_a_caller_needs_no_copy_of_the_namespace(pair, tmp_path, request):
    name, caller = "pg.db.svc.slice.local", pair[1]
    assert installed.kubectl(caller, "get", "namespace", "db", "--ignore-not-found") == ""
    calls(caller, name, ["pg-0"])

    request.addfinalizer(lambda: apply_slice(pair, tmp_path))
    rule = {"name": "pg", "from": {"cluster": caller, "namespace": NAMESPACE},
            "to": {"service": "db/pg", "ports": [80]}}
    apply_slice(pair, tmp_path, isolation={"enabled": True}, access={"mode": "Enforce", "rules": [rule]})
    until("a call without a rule fails", lambda: in_pod(caller, GET, member(pair)), lambda answer: answer != "pg-0")
    calls(caller, name, ["pg-0"])


def test_the_standby_gives_the_peers_answers(lab, pair):
    own = pair[0]
    calls(own, member(pair), ["pg-0"])
    names = [member(pair), member(pair, "clusterset.local"), f"{pair[1]}.web.{NAMESPACE}.svc.slice.local"]
    before = [addresses(own, name) for name in names]
    assert all(answer[0].isdigit() for answer in before), before
    workloads = Workloads(lab.clusters[own])
    count = len(workloads.pods(PEERS))
    installed.kubectl(own, "-n", HOME, "scale", "statefulset/starling", "--replicas=0")
    try:
        eventually(lambda: not workloads.pods(PEERS), WAIT_SECONDS, "the peers have ended", 1)
        until("the same answers", lambda: [addresses(own, name) for name in names], before.__eq__)
        until("the same PTR record", lambda: reverse(own, before[0]), member(pair).__eq__)
    finally:
        installed.kubectl(own, "-n", HOME, "scale", "statefulset/starling", f"--replicas={count}")
