"""A cgroup for each node, in every hierarchy of this machine (cgroups(7))."""

import contextlib
import dataclasses
import pathlib
import time

MOUNTS = pathlib.Path("/sys/fs/cgroup")
# The kubelet refuses to start without these (pkg/kubelet/cm/container_manager_linux.go, cgroup_v2_manager_linux.go).
CONTROLLERS = {"cpu", "cpuset", "memory", "pids"}


@dataclasses.dataclass(frozen=True)
class Hierarchy:
    controllers: str
    """As /proc/self/cgroup has them; empty in version 2."""
    parent: pathlib.Path
    """The cgroup that the nodes go into."""


def is_version_2() -> bool:
    return (MOUNTS / "cgroup.controllers").exists()


def hierarchies() -> list[Hierarchy]:
    # In version 2 only the root can have both processes and children with controllers.
    if is_version_2():
        return [Hierarchy("", MOUNTS)]
    found = []
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        parent = MOUNTS / controllers.removeprefix("name=") / own.lstrip("/")
        if controllers and parent.is_dir():
            found.append(Hierarchy(controllers, parent))
    return found


def missing() -> set[str]:
    if is_version_2():
        return CONTROLLERS - set((MOUNTS / "cgroup.controllers").read_text().split())
    return CONTROLLERS - {name for hierarchy in hierarchies() for name in hierarchy.controllers.split(",")}


def create(name: str) -> list[pathlib.Path]:
    """Returns the files to which a process is written to join."""
    for hierarchy in hierarchies():
        group = hierarchy.parent / name
        group.mkdir(exist_ok=True)
        if not hierarchy.controllers:
            wanted = CONTROLLERS - set((group / "cgroup.controllers").read_text().split())
            (MOUNTS / "cgroup.subtree_control").write_text(" ".join(f"+{controller}" for controller in wanted))
        elif "cpuset" in hierarchy.controllers.split(","):
            # A new cpuset has neither processors nor memory, and so takes no process.
            for setting in ("cpuset.cpus", "cpuset.mems"):
                (group / setting).write_text((hierarchy.parent / setting).read_text())
    return [hierarchy.parent / name / "cgroup.procs" for hierarchy in hierarchies()]


def remove(pattern: str) -> None:
    """Removes the cgroups that match, with their children. A cgroup is busy until its last process has ended."""
    deadline = time.monotonic() + 20
    while groups := [group for hierarchy in hierarchies() for group in hierarchy.parent.glob(pattern)]:
        for group in groups:
            for folder in sorted(group.glob("**"), reverse=True):
                with contextlib.suppress(OSError):
                    folder.rmdir()
        if time.monotonic() > deadline:
            return
        time.sleep(0.02)
