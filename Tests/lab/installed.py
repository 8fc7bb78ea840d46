"""Real clusters with kubelets in which `starling install` has run, and requests between their Pods."""

import itertools
import json
import os
import pathlib
import subprocess
import time

from . import clusters
from .request_stream import RequestStream, Streams

HOME, NAMESPACE = "starling-system", "starling-load"
PROGRAM = pathlib.Path(__file__).with_name("pod_traffic.py").read_text()
# A container without a request gets the least weight, and on a busy machine almost no processor time.
RESOURCES = {"requests": {"cpu": "50m"}}
# The twin of a cluster's exported Service: it has the same Pods, and Starling has no part in it.
PLAIN = f"plain.{NAMESPACE}.svc.cluster.local."


def contexts():
    return [name for name in os.environ.get("STARLING_TEST_CONTEXTS", "").split(",") if name]


def kubectl(context, *words, text=None):
    return subprocess.run(
        ["kubectl", "--context", context, *words], input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def starling(*words):
    """Returns the exit status; the output goes to the terminal."""
    return subprocess.run([clusters.binaries() / "starling", *words]).returncode


def findings(context):
    """What `doctor` finds, keyed by code."""
    done = subprocess.run([clusters.binaries() / "starling", "doctor", "--context", context, "-o", "json"],
                          capture_output=True, text=True)
    return {finding["code"]: finding for finding in json.loads(done.stdout)["findings"]}


def assert_doctor_stays_clean(context, seconds=10):
    """Waits until `doctor` finds nothing. Then every run has to find nothing, for that time and three runs at least."""
    def run():
        done = subprocess.run([clusters.binaries() / "starling", "doctor", "--context", context],
                              capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"doctor from {context} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
        return True
    clusters.eventually(run, 240, f"doctor finds nothing from {context}", 1)
    runs, end = 0, time.monotonic() + seconds
    while runs < 3 or time.monotonic() < end:
        time.sleep(1)
        runs += run()


def name(index):
    return f"web-{index}.{NAMESPACE}.svc.clusterset.local"


def apply(context, objects, namespace=NAMESPACE):
    text = "\n".join(json.dumps(dict(zip(("apiVersion", "kind", "metadata", "spec"), one))) for one in objects)
    kubectl(context, "-n", namespace, "apply", "--server-side", "--force-conflicts", "-f", "-", text=text)


def deploy(contexts):
    """An exported server and a client in each cluster. Returns when each client reaches all other clusters."""
    image = os.environ.get("STARLING_TEST_IMAGE", "python:3-slim")
    labels = {"app": "web"}
    server = {
        "name": "web", "image": image, "command": ["python3", "-c", PROGRAM, "serve"], "resources": RESOURCES,
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
        # OpenShift gives it a user other than root.
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}]}
    for index, context in enumerate(contexts):
        objects = [
            ("v1", "Namespace", {"name": NAMESPACE, "labels": {"starling.dev/slice": "default"}}, {}),
            ("apps/v1", "Deployment", {"name": "web"}, {
                "replicas": 2, "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {
                    "terminationGracePeriodSeconds": 5, "containers": [server],
                    "volumes": [{"name": "tmp", "emptyDir": {}}]}}}),
            ("policy/v1", "PodDisruptionBudget", {"name": "web"}, {
                "maxUnavailable": 1, "selector": {"matchLabels": labels}}),
            *(("v1", "Service", {"name": service}, {"selector": labels, "ports": [{"port": 80, "targetPort": 8080}]})
              for service in (f"web-{index}", "plain")),
            ("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": f"web-{index}"}, {}),
            ("apps/v1", "DaemonSet", {"name": "client"}, {
                "selector": {"matchLabels": {"app": "client"}},
                "template": {"metadata": {"labels": {"app": "client"}}, "spec": {
                    "terminationGracePeriodSeconds": 0,
                    "containers": [{
                        "name": "client", "image": image, "command": ["sleep", "infinity"], "resources": RESOURCES}],
                    # A second attempt would hide a lost query or a SERVFAIL (resolv.conf(5)).
                    "dnsConfig": {"options": [{"name": "attempts", "value": "1"}]}}}})]
        apply(context, objects)
    for (_, context), (index, other) in itertools.permutations(enumerate(contexts), 2):
        connect = f"import socket; socket.create_connection((b'{name(index)}', 80), 2)"
        clusters.eventually(
            lambda: subprocess.run(client(context, connect), input="", capture_output=True).returncode == 0,
            180, f"a first request from {context} to {other}", 1)


def client(context, *program, pod="ds/client"):
    """Name the Pod if its node matters. kubectl picks one by `ActivePods` (in `attachablePodForObject`), not by name."""
    return ["kubectl", "--context", context, "-n", NAMESPACE, "exec", "-i", pod, "--", "python3", "-c", *program]


def stream(context, host, port=80, per_second=10, pod="ds/client"):
    command = client(context, PROGRAM, "ask", host, str(port), str(per_second), PLAIN, pod=pod)
    return RequestStream(f"{context} to {host.split('.')[0]}", command)


class Load(Streams):
    """Requests by name in both directions while the block runs, 1,000 at least. `failures` then lists those that failed."""

    def __init__(self, pair, title, *hosts):
        """`hosts` are further names that the first cluster calls."""
        streams = [stream(context, name(1 - index), per_second=25) for index, context in enumerate(pair)]
        streams += [stream(pair[0], host, per_second=25) for host in hosts]
        super().__init__(title, streams, at_least=500)
