"""Real clusters with kubelets in which `starling install` has run, and requests between their Pods."""

import collections
import json
import os
import pathlib
import subprocess
import time

from . import clusters

HOME, NAMESPACE = "starling-system", "starling-load"
PROGRAM = pathlib.Path(__file__).with_name("pod_traffic.py").read_text()


def contexts():
    return [name for name in os.environ.get("STARLING_TEST_CONTEXTS", "").split(",") if name]


def kubectl(context, *words, text=None):
    return subprocess.run(
        ["kubectl", "--context", context, *words], input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def starling(*words):
    """Returns the exit status; the output goes to the terminal."""
    return subprocess.run([clusters.binaries() / "starling", *words]).returncode


def name(index):
    return f"web-{index}.{NAMESPACE}.svc.clusterset.local"


def apply(context, objects):
    text = "\n".join(json.dumps(dict(zip(("apiVersion", "kind", "metadata", "spec"), one))) for one in objects)
    kubectl(context, "-n", NAMESPACE, "apply", "--server-side", "--force-conflicts", "-f", "-", text=text)


def deploy(pair):
    """An exported server and a client in each cluster. Returns when each client reaches the other cluster."""
    image = os.environ.get("STARLING_TEST_IMAGE", "python:3-slim")
    labels = {"app": "web"}
    server = {
        "name": "web", "image": image, "command": ["python3", "-c", PROGRAM, "serve"],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1}}
    for index, context in enumerate(pair):
        objects = [
            ("v1", "Namespace", {"name": NAMESPACE, "labels": {"starling.dev/slice": "default"}}, {}),
            ("apps/v1", "Deployment", {"name": "web"}, {
                "replicas": 2, "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {
                    "terminationGracePeriodSeconds": 5, "containers": [server]}}}),
            ("policy/v1", "PodDisruptionBudget", {"name": "web"}, {
                "maxUnavailable": 1, "selector": {"matchLabels": labels}}),
            ("v1", "Service", {"name": f"web-{index}"}, {
                "selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}),
            ("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": f"web-{index}"}, {}),
            ("apps/v1", "DaemonSet", {"name": "client"}, {
                "selector": {"matchLabels": {"app": "client"}},
                "template": {"metadata": {"labels": {"app": "client"}}, "spec": {
                    "terminationGracePeriodSeconds": 0,
                    "containers": [{"name": "client", "image": image, "command": ["sleep", "infinity"]}]}}})]
        apply(context, objects)
    for index, context in enumerate(pair):
        connect = f"import socket; socket.create_connection((b'{name(1 - index)}', 80), 2)"
        clusters.eventually(
            lambda: subprocess.run(client(context, connect), input="", capture_output=True).returncode == 0,
            180, f"a first request from {context}", 1)


def client(context, *program):
    return ["kubectl", "--context", context, "-n", NAMESPACE, "exec", "-i", "ds/client", "--", "python3", "-c", *program]


class Load:
    """Requests by name in both directions while the block runs, 1,000 at least. `failures` then lists those that failed."""

    def __init__(self, pair, title):
        self.pair, self.title = pair, title

    def __enter__(self):
        self.clients = [
            subprocess.Popen(
                client(context, PROGRAM, "ask", name(1 - index)), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                text=True)
            for index, context in enumerate(self.pair)]
        for process in self.clients:
            process.stdout.readline()
        self.began = time.time()
        return self

    def __exit__(self, *_):
        rows = [line.split(" ", 2) for process in self.clients for line in process.communicate("")[0].splitlines()]
        failed = collections.defaultdict(list)
        for began, _, outcome in rows:
            if outcome != "ok":
                failed[outcome].append(round(float(began) - self.began))
        self.failures = [f"{len(times)} x {outcome}, at {sorted(set(times))} s" for outcome, times in failed.items()]
        self.failures += [f"a client ended with {process.returncode}" for process in self.clients if process.returncode]
        slowest = max((float(row[1]) for row in rows), default=0)
        print(f"{self.title}: {sum(map(len, failed.values()))} of {len(rows)} requests failed, the slowest took "
              f"{slowest:.1f} s", *self.failures, sep="\n  ", flush=True)
