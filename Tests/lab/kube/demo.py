"""Two Kubernetes clusters on this machine: `starling install`, an export, a request, two moves and a lost cluster."""

import argparse
import contextlib
import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

from .. import applications, built_images, front_door, moving, open_connections
from ..clusters import eventually
from ..testbed_clusters import Clusters
from . import images, machine, programs, registry, world
from .cluster import Cluster
from .traits import JSON, Traits

# Not `shop`, which the manual creates.
NAMESPACE = "demo"
URL = f"http://web.{NAMESPACE}.svc.clusterset.local:8080/"
GREETING = "hello from eu"
CLIENTS = {"grpc": "gRPC calls", "grpc-stream": "a gRPC stream", "postgres": "a PostgreSQL pool",
           "nats": "a NATS subscriber", "websocket": "a WebSocket", "waiting": "a TCP client that only waits"}


class Timeline:
    def __init__(self, say: Callable[[str], None]) -> None:
        self.say = say
        self.result: JSON = {}
        self._started = time.monotonic()

    @contextlib.contextmanager
    def step(self, key: str, text: str) -> Iterator[None]:
        """Prints the text when the block has ended, with the time that it took."""
        began = time.monotonic()
        yield
        now = time.monotonic()
        self.result[f"{key}_ms"] = round((now - began) * 1e3)
        self.say(f"{now - self._started:7.1f} s {now - began:7.2f} s  {text}")


def install(say: Callable[[str], None]) -> None:
    command = ["starling", "install", "--context", "eu", "--context", "us", "--registry", registry.ADDRESS]
    say(f"{'':21}$ {' '.join(command)}")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        for line in process.stdout or []:
            say(f"{'':23}{line}".rstrip())
    if process.returncode:
        raise RuntimeError(f"starling install ended with {process.returncode}")


def start_pods(eu: Cluster, us: Cluster) -> None:
    server = ["sh", "-c", f"echo {GREETING} >/tmp/index.html && exec httpd -f -p 8080 -h /tmp"]
    workloads = [(eu, "web", server), (us, "client", ["sleep", "inf"])]
    for cluster, name, command in workloads:
        cluster.kubectl("create", "namespace", NAMESPACE)
        cluster.kubectl("label", "namespace", NAMESPACE, "starling.dev/slice=default")
        cluster.kubectl("-n", NAMESPACE, "create", "deployment", name, "--image", images.TOOLBOX, "--", *command)
    eu.kubectl("-n", NAMESPACE, "expose", "deployment", "web", "--port=8080")
    for cluster, name, _ in workloads:
        cluster.kubectl("-n", NAMESPACE, "rollout", "status", "deployment", name, "--timeout=3m")


def request(cluster: Cluster) -> str:
    return cluster.kubectl("-n", NAMESPACE, "exec", "deployment/client", "--", "timeout", "5", "wget", "-qO-", URL)


def show(lab: world.World, timeline: Timeline) -> None:
    eu, us = lab.clusters.values()
    with timeline.step("install", "Starling is installed in both"):
        install(timeline.say)
    with timeline.step("pods", f"a web server runs in eu and a client in us, both in the namespace {NAMESPACE}"):
        start_pods(eu, us)
    with timeline.step("export", "a ServiceExport in eu became a ServiceImport in us"):
        eu.apply({"apiVersion": "multicluster.x-k8s.io/v1beta1", "kind": "ServiceExport",
                  "metadata": {"name": "web", "namespace": NAMESPACE}})
        us.kubectl("-n", NAMESPACE, "wait", "serviceimport/web", "--for=create", "--timeout=2m")
    with timeline.step("request", f"the Pod in us fetched {URL}"):
        answer = eventually(lambda: request(us), 120, f"an answer from {URL}", 0.1).strip()
    timeline.result["http_ok"] = answer == GREETING
    timeline.say(f"{'':21}{answer}")
    text = f"a Deployment moved to us and back while Pods called `web` ({moving.PAGE})"
    with timeline.step("move", text), contextlib.redirect_stdout(sys.stderr):
        streams = moving.there_and_back(list(lab.clusters))
    requests = [one for stream in streams.streams for one in stream.requests]
    timeline.result |= {"move_requests": len(requests), "move_failed": sum(bool(one.error) for one in requests),
                        "move_ok": not streams.failures}
    text = f"it moved again under a client of eu's load balancer ({front_door.ANNOTATION})"
    with timeline.step("door", text), contextlib.redirect_stdout(sys.stderr):
        calls = front_door.there_and_back([eu, us], "plain", with_traefik=False)["balancer"]
    failed, abroad = sum(bool(one.error) for one in calls), sum(one.place == "us" for one in calls)
    timeline.say(f"{'':21}{failed} of {len(calls)} requests failed; us answered {abroad}")
    timeline.result |= {"door_requests": len(calls), "door_failed": failed, "door_ok": not failed}
    lose_a_cluster(lab, timeline)


def lose_a_cluster(lab: world.World, timeline: Timeline) -> None:
    text = "eu was cut off while clients in us had connections to it, and they reconnected to us"
    with timeline.step("loss", text), contextlib.redirect_stdout(sys.stderr), Clusters(lab) as bed:
        seconds = open_connections.lose_eu(open_connections.served_by_eu(bed), lambda: bed.cut("eu"))
    for kind, name in CLIENTS.items():
        timeline.say(f"{'':21}{name} worked again after {seconds[kind]:.1f} s")
    timeline.result |= {"reconnect_s": {kind: seconds[kind] for kind in CLIENTS}, "loss_ok": True}


def main() -> int:
    parser = argparse.ArgumentParser(prog="deploy/demo --kubernetes", description=__doc__)
    parser.add_argument("--kubernetes", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    parser.add_argument("--keep", action="store_true", help="leave the clusters running, and say how to use them")
    options = parser.parse_args()

    def say(text: str) -> None:
        print(text, file=sys.stderr if options.json else sys.stdout, flush=True)

    world.end_on_signals()
    try:
        with contextlib.ExitStack() as stack:
            machine.require()
            say("This machine can run clusters.")
            programs.build_starling()
            timeline = Timeline(say)
            say(f"{'total':>9} {'step':>9}")
            with timeline.step("images", "Starling's images are made"):
                built_images.archives()
            with timeline.step("applications", "PostgreSQL, NATS and their clients are downloaded"):
                applications.folder()
            with timeline.step("clusters", f"Kubernetes {programs.KUBERNETES} runs in eu (two nodes) and in us"):
                lab = stack.enter_context(world.started([Traits("eu", nodes=2), Traits("us")]))
            try:
                show(lab, timeline)
            except (RuntimeError, OSError, AssertionError, subprocess.CalledProcessError) as error:
                say(f"{lab.report()}\nfailed: {error}")
            if options.json:
                print(json.dumps(timeline.result), flush=True)
            if options.keep:
                say(f"\nThe clusters keep running. In another terminal, as root:\n\n{lab.describe()}\n\n"
                    "To remove them: Ctrl-C")
                with contextlib.suppress(SystemExit):
                    signal.pause()
            return 0 if all(map(timeline.result.get, ("http_ok", "move_ok", "door_ok", "loss_ok"))) else 1
    except (RuntimeError, OSError) as error:
        print(f"deploy/demo: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
