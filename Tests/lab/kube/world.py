"""Everything that one run makes: the network, the clusters, a registry, and the admin's environment."""

import concurrent.futures
import contextlib
import fcntl
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest.mock
from collections.abc import Iterator, Sequence

from .. import built_images, clusters
from . import cgroups, images, machine, network, programs, registry
from .cluster import Cluster
from .shell import run
from .traits import Traits

PREFIX = "starling-kube-"
# Starling's images also have this tag, as something to upgrade to.
OTHER_TAG = "next"
# They would lead `starling` to the user's own ClusterSet.
FOREIGN = ["STARLING_PEER", "STARLING_KEY", "STARLING_PASSPHRASE_FILE"]


class World:
    def __init__(self, folder: pathlib.Path, wires: network.Network, members: list[Cluster]) -> None:
        self.folder, self._wires = folder, wires
        self.clusters = {cluster.name: cluster for cluster in members}
        self.registry: registry.Registry | None = None
        """Clusters with nodes have one, with the images of the programs in STARLING_BIN."""
        self.archives: pathlib.Path | None = None
        """The same images, as a folder for `install --from`."""

    def environment(self) -> dict[str, str]:
        """The admin's variables. Its kubeconfig, keys and caches are the lab's, so the user's own are safe."""
        members = self.clusters.values()
        found = {
            "PATH": os.pathsep.join([str(programs.clients()), str(clusters.binaries()), os.environ["PATH"]]),
            "KUBECONFIG": str(self.folder / "kubeconfig"), "KUBECACHEDIR": str(self.folder / "cache"),
            "STARLING_CONFIG": str(self.folder / "keys" / "config.yaml"), "STARLING_PASSPHRASE": "only for the lab",
            "STARLING_LAB": str(self.folder), "NO_PROXY": "*", "no_proxy": "*"}
        if self.registry:
            return found | {
                "STARLING_TEST_CONTEXTS": ",".join(self.clusters), "STARLING_TEST_REGISTRY": registry.ADDRESS,
                "STARLING_TEST_IMAGE": images.TOOLBOX, "STARLING_TEST_TAG": OTHER_TAG}
        return found | {"STARLING_TEST_KUBECONFIGS": ",".join(str(cluster.kubeconfig) for cluster in members)}

    def write_admin_files(self) -> None:
        """One kubeconfig for all clusters, and the script `admin` for other terminals."""
        each = [json.loads(cluster.kubeconfig.read_text()) for cluster in self.clusters.values()]
        lists = {key: [one[key][0] for one in each] for key in ("clusters", "users", "contexts")}
        (self.folder / "kubeconfig").write_text(json.dumps(each[0] | lists))
        variables = [f"{name}={value}" for name, value in self.environment().items()]
        unset = [f"--unset={name}" for name in FOREIGN]
        enter = ["nsenter", f"--net=/run/netns/{self._wires.router.name}", "env", *unset, *variables]
        self._script("admin", enter)

    def write_node_scripts(self) -> None:
        for cluster in self.clusters.values():
            for node in cluster.nodes:
                self._script(f"on-{node.name}", node.command())

    def _script(self, name: str, command: list[str]) -> None:
        (self.folder / name).write_text(f'#!/bin/sh\nexec {shlex.join(command)} "${{@:-bash}}"\n')
        (self.folder / name).chmod(0o755)

    def describe(self) -> str:
        """How to use the clusters from another terminal."""
        nodes = [node.name for cluster in self.clusters.values() for node in cluster.nodes]
        rows = [("admin", f"a shell with kubectl, helm and starling; the contexts are {', '.join(self.clusters)}")]
        rows += [(f"on-{node}", "a shell on that node, with `ctr -n k8s.io` and /var/log") for node in nodes]
        lines = [f"  {self.folder}/{script:<8}  # {what}" for script, what in rows]
        if self.registry:
            lines += [f"  Starling's images: --registry {registry.ADDRESS}. Busybox and Python: {images.TOOLBOX}."]
        return "\n".join(lines)

    def report(self) -> str:
        return "\n".join(cluster.report() for cluster in self.clusters.values())


@contextlib.contextmanager
def started(described: Sequence[Traits]) -> Iterator[World]:
    """Runs clusters for the time of the block. The calling thread is then on the admin's machine, with its variables.

    Raises LabError if the machine cannot run them, or one does not start."""
    machine.require()
    has_nodes = any(traits.nodes for traits in described)
    # The images come first: no mirror is reachable from the admin's machine.
    archives = built_images.archives() if has_nodes else None
    _remove_abandoned()
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(_folder())
        wires = network.Network(folder.name)
        members = [Cluster(traits, number, folder / "clusters" / traits.name, wires)
                   for number, traits in enumerate(described, 1)]
        world = World(folder, wires, members)
        stack.enter_context(wires.entered())
        stack.callback(wires.names.close)
        if archives:
            world.archives, world.registry = archives, registry.Registry(folder / "registry")
            stack.callback(world.registry.close)
        stack.enter_context(unittest.mock.patch.dict(os.environ))
        world.write_admin_files()
        os.environ.update(world.environment())
        for name in FOREIGN:
            os.environ.pop(name, None)
        # The threads stay until the nodes are off: a start that is interrupted ends only with them.
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(members)))
        for cluster in members:
            stack.callback(cluster.close)
        for cluster in members:
            cluster.power_on()
        starts = [pool.submit(cluster.start) for cluster in members]
        if archives and world.registry:
            _push(archives, world.registry)
        for start in concurrent.futures.as_completed(starts):
            start.result()
        world.write_node_scripts()
        yield world


def end_on_signals() -> None:
    """Lets a program remove its clusters when it is asked to end."""
    for kind in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(kind, lambda number, _: sys.exit(128 + number))


def _push(archives: pathlib.Path, target: registry.Registry) -> None:
    release = run(clusters.binaries() / "starling", "--version").strip()
    for archive in archives.glob("*.tar"):
        for tag in (release, OTHER_TAG):
            target.push(archive, f"{archive.stem}:{tag}")


@contextlib.contextmanager
def _folder() -> Iterator[pathlib.Path]:
    """A folder whose name the lab's namespace and cgroups also have. It is locked as long as its process lives."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix=PREFIX, dir=machine.DISKS))
    try:
        with open(folder / "locking", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            (folder / "locking").rename(folder / "lock")
            yield folder
    finally:
        _remove(folder)


def _remove_abandoned() -> None:
    """A lab that was killed leaves no process, but its disks, its namespace and empty cgroups."""
    for path in machine.DISKS.glob(f"{PREFIX}*/lock"):
        with contextlib.suppress(OSError), open(path) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if path.parent.lstat().st_uid == os.geteuid():
                _remove(path.parent)


def _remove(folder: pathlib.Path) -> None:
    subprocess.run(["ip", "netns", "del", folder.name], capture_output=True)
    cgroups.remove(f"{folder.name}-*")
    shutil.rmtree(folder, ignore_errors=True)
