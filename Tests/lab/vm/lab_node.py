"""Runs in the guest: starts a node of the Kubernetes lab with one Pod, and prints what it saw as JSON.

The Pod is a static one (kubernetes.io/docs/tasks/configure-pod-container/static-pod), so the control plane stays off:
it is too heavy for an emulated processor, and has no part in cgroups."""

import json
import pathlib
import sys
import tempfile
from typing import Any

from ..clusters import eventually
from ..kube import cgroups, images, machine, network
from ..kube.cluster import Cluster
from ..kube.node import Node
from ..kube.traits import Traits
from .guest import LIMIT_SECONDS

LIMIT_MIB = 64
# Each container fills a buffer of this many MiB.
BUFFERS = {"modest": LIMIT_MIB // 4, "greedy": LIMIT_MIB * 2}
SCRIPT = "busybox dd if=/dev/zero of=/dev/null bs={}M count=1 2>/dev/null && echo filled && exec busybox sleep inf"
POD = {
    "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "limited"},
    "spec": {"restartPolicy": "Never", "containers": [
        {"name": name, "image": images.PAUSE, "resources": {"limits": {"memory": f"{LIMIT_MIB}Mi"}},
         "command": ["busybox", "sh", "-c", "busybox cat /sys/fs/cgroup/memory.max; " + SCRIPT.format(size)]}
        for name, size in BUFFERS.items()]}}


def add_pod(node: Node) -> None:
    settings = "/etc/kubernetes/kubelet.json"
    node.write(settings, json.loads(node.file(settings).read_text()) | {"staticPodPath": "/etc/kubernetes/manifests"})
    node.write("/etc/kubernetes/manifests/limited.json", POD)


def output(node: Node, container: str) -> list[str]:
    """A line of a container's log is a time, a stream, a tag and the text."""
    return [line.split(" ", 3)[3] for path in node.disk.glob(f"var/log/pods/*/{container}/*.log")
            for line in path.read_text().splitlines()]


def observe(node: Node) -> dict[str, Any]:
    eventually(lambda: node.run("test", "-S", node.runtime_socket) == "", LIMIT_SECONDS, "containerd runs", 2)
    node.ctr("images", "import", "/opt/lab/images/pause.tar")
    node.start("kubelet")
    eventually(lambda: "filled" in output(node, "modest") and output(node, "greedy"), LIMIT_SECONDS, "the Pod runs", 2)
    group, = cgroups.MOUNTS.glob(f"*-{node.name}")
    pod, = group.glob("kubepods/*/pod*")

    def was_killed() -> bool:
        return "\noom_kill 0\n" not in (pod / "memory.events").read_text()
    eventually(lambda: was_killed() or "filled" in output(node, "greedy"), LIMIT_SECONDS, "the outcome of greedy", 1)
    return {
        "output": {name: output(node, name) for name in BUFFERS}, "wasKilled": was_killed(),
        "podLimit": int((pod / "memory.max").read_text()),
        "ended": [line for line in node.log("boot", 100).splitlines() if " ended with " in line]}


def main() -> None:
    obstacles = [*sorted(cgroups.missing()), *filter(None, [machine.failed_probe()])]
    cluster = Cluster(Traits("eu"), 1, pathlib.Path(tempfile.mkdtemp(dir=machine.DISKS)), network.Network("lab"))
    node = cluster.control_plane
    add_pod(node)
    for name in set(node.components) - {"containerd"}:
        node.file(f"/etc/lab/stopped/{name}").touch()
    try:
        node.power_on()
        seen = observe(node)
    finally:
        for name in ("boot", "containerd", "kubelet"):
            print(f"-- {name}\n{node.log(name, 25)}", file=sys.stderr)
        cluster.close()
    left = [group.name for group in cgroups.MOUNTS.glob(f"*-{node.name}")]
    print(json.dumps(seen | {"obstacles": obstacles, "cgroupsLeft": left}))


if __name__ == "__main__":
    main()
