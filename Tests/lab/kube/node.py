"""A node as a machine: a disk, a network port, a power switch, and components that it keeps running."""

import contextlib
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence

from . import cgroups, network
from .shell import LabError, run

BOOT = pathlib.Path(__file__).with_name("boot.sh")
PATH = "/opt/lab/kubernetes:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
FOLDERS = ["etc/lab/components", "etc/lab/stopped", "mnt", "proc", "run", "sys", "tmp", "var/lib", "var/log"]
# What the programs below the machine's /usr need of its /etc.
SHARED_FILES = ["group", "ld.so.cache", "os-release", "passwd", "protocols", "services"]


class Node:
    """The node sees this machine's /usr, read-only, and its devices. All other files are its own, in `disk`."""

    def __init__(self, name: str, place: tuple[int, int], folder: pathlib.Path, wires: network.Network) -> None:
        """`place` has the numbers of the cluster and of the node."""
        self.name, self.place, self.wires = name, place, wires
        self.number = place[1]
        self.address = network.node_address(*place)
        self.disk = folder / name
        self._cgroup = f"{wires.router.name}-{name}"
        self._process: subprocess.Popen[str] | None = None
        self._first = 0
        self.components: list[str] = []
        self.runtime_socket = ""

        for path in FOLDERS:
            (self.disk / path).mkdir(parents=True)
        (self.disk / "var/run").symlink_to("../run")
        for file in SHARED_FILES:
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(f"/etc/{file}", self.disk / "etc")
        self.mount("/dev", "/dev", writable=True)
        self.mount("/etc/alternatives", "/etc/alternatives")
        for system in map(pathlib.Path, ("/usr", "/bin", "/sbin", "/lib", "/lib64")):
            if system.is_symlink():
                (self.disk / system.name).symlink_to(system.readlink())
            elif system.exists():
                self.mount(system, str(system))
        self.write("/etc/hostname", name)
        self.write("/etc/machine-id", os.urandom(16).hex())
        self.write("/etc/hosts", f"127.0.0.1 localhost\n{self.address} {name}\n")
        # Questions for outside names fail there at once, unless they are for load balancers.
        self.write("/etc/resolv.conf", f"nameserver {network.ADDRESS}\n")
        self.write("/etc/lab/cgroups", "".join(f"{h.controllers}\n" for h in cgroups.hierarchies() if h.controllers))
        self.write("/etc/lab/nftables", "")
        self.write("/etc/lab/steps", "")
        self.set_routes([])

    # What is on its disk when it boots.

    def file(self, path: str) -> pathlib.Path:
        return self.disk / path.lstrip("/")

    def write(self, path: str, content: str | Mapping[str, object]) -> None:
        self.file(path).parent.mkdir(parents=True, exist_ok=True)
        self.file(path).write_text(content if isinstance(content, str) else json.dumps(content, indent=1))

    def mount(self, source: pathlib.Path | str, target: str, writable: bool = False) -> None:
        escaped = str(source).replace("\\", "\\\\").replace(" ", r"\x20")
        with open(self.file("/etc/lab/mounts"), "a") as mounts:
            print("rw" if writable else "ro", escaped, target, file=mounts)

    def set_routes(self, routes: Sequence[str], rules: Sequence[str] = ()) -> None:
        lines = ["link set lo up", "link set eth0 up", f"addr add {self.address}/24 dev eth0",
                 f"route add default via {network.router_address(self.place[0])}"]
        lines += [f"route add {route}" for route in routes] + [f"rule add {rule}" for rule in rules]
        self.write("/etc/lab/network", "\n".join(lines))

    def add_boot_steps(self, *commands: str) -> None:
        """A shell runs them when the node has its network, and before its components start."""
        with open(self.file("/etc/lab/steps"), "a") as steps:
            print(*commands, sep="\n", file=steps)

    def add_component(self, command: Sequence[str], stopped: bool = False) -> None:
        """The component has the name of its program."""
        self.components.append(command[0])
        # All are Go programs, which then collect garbage half as often (go.dev/doc/gc-guide).
        self.write(f"/etc/lab/components/{command[0]}", f"export GOGC=200\nexec {shlex.join(command)}\n")
        if stopped:
            self.file(f"/etc/lab/stopped/{command[0]}").touch()

    # Its power.

    @property
    def is_on(self) -> bool:
        return self._process is not None

    def power_on(self) -> None:
        if self._process:
            return
        memberships = cgroups.create(self._cgroup)
        with open(self.file("/var/log/boot.log"), "a") as log:
            # The first line is the number that process 1 has outside, since /proc is still the machine's.
            self._process = process = subprocess.Popen(
                ["unshare", "--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "bash", "-c",
                 'read -r number _ </proc/self/stat; echo "$number"; exec bash "$0"', BOOT],
                cwd=self.disk, env={"PATH": PATH}, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                text=True, start_new_session=True)
        assert process.stdin and process.stdout
        self._first = int(process.stdout.readline() or 0)
        if self._first:
            for membership in memberships:
                membership.write_text(str(self._first))
            self.wires.plug(*self.place, self._first)
            print(file=process.stdin, flush=True)
        if process.stdout.readline() != "booted\n":
            raise LabError(f"the node {self.name} did not boot: {self.log('boot')}")

    def power_off(self) -> None:
        """Ends the node at once and in silence: no connection is closed, and only the disk remains."""
        process, self._process = self._process, None
        if not process:
            return
        with contextlib.suppress(LabError):
            self.wires.unplug(*self.place)
        if self._first and process.poll() is None:
            os.kill(self._first, signal.SIGKILL)
        process.communicate()
        cgroups.remove(self._cgroup)

    # While it runs.

    def command(self, *words: object) -> list[str]:
        """The command line that runs `words` on the node."""
        return ["nsenter", f"--target={self._first}", "--mount", "--net", "--uts", "--ipc", "--pid",
                "env", "-i", f"PATH={PATH}", *map(str, words)]

    def in_network(self, *words: object) -> list[str]:
        """The command line that runs a program of the machine in the node's network namespace."""
        return ["nsenter", f"--target={self._first}", "--net", *map(str, words)]

    def run(self, *words: object) -> str:
        if not self.is_on:
            raise LabError(f"the node {self.name} is powered off")
        return run(*self.command(*words))

    def load_rules(self, script: str) -> None:
        run(*self.command("nft", "-f", "-"), text=script)

    def ctr(self, *words: object) -> str:
        return self.run("ctr", f"--address={self.runtime_socket}", "--namespace=k8s.io", *words)

    def stop(self, component: str) -> None:
        """Kills a component, such as kubelet or kube-apiserver, and keeps it from starting again."""
        if component not in self.components:
            raise LabError(f"the node {self.name} has no {component}")
        self.file(f"/etc/lab/stopped/{component}").touch()
        self.run("sh", "-c", f"! test -e /run/{component}.pid || kill -KILL $(cat /run/{component}.pid)")

    def start(self, component: str) -> None:
        self.file(f"/etc/lab/stopped/{component}").unlink(missing_ok=True)

    @contextlib.contextmanager
    def starving(self, program: str) -> Iterator[None]:
        """Gives the node's processes of this name no CPU for the time of the block, also those of its Pods."""
        names = self.run("sh", "-c", 'grep -lsx "$0" /proc/[0-9]*/comm || true', program)
        processes = [path.split("/")[2] for path in names.split()]
        if not processes:
            raise LabError(f"the node {self.name} runs no {program}")
        self.run("sh", "-c", 'kill -STOP "$@"', "sh", *processes)
        try:
            yield
        finally:
            self.run("sh", "-c", 'kill -CONT "$@"', "sh", *processes)

    def log(self, component: str, lines: int = 8) -> str:
        """The end of a component's log."""
        path = self.file(f"/var/log/{component}.log")
        return "\n".join(path.read_text(errors="replace").splitlines()[-lines:]) if path.exists() else ""
