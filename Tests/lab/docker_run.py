"""Carries out a `docker run` with the containerd and runc of a lab node, which is then the user's machine.

The meaning of each option is from Docker's reference of that command. An option that is missing here is an error."""

import argparse
import contextlib
import json
import pathlib
import secrets
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from .clusters import eventually
from .kube.node import Node


def _options(words: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="docker run", allow_abbrev=False)
    # Each container is removed and has its input. Without an init, the program is process 1.
    for flag in ("--rm", "-i", "--init", "-t"):
        parser.add_argument(flag, action="store_true")
    for repeated in ("-e", "-v"):
        parser.add_argument(repeated, action="append", default=[])
    parser.add_argument("--network", choices=["host"])
    parser.add_argument("--user", required=True)
    parser.add_argument("-w", default="/")
    parser.add_argument("image")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    return parser.parse_args(words)


class Runtime:
    def __init__(self, node: Node) -> None:
        self._node = node
        # The kubelet does not see this namespace's images.
        self._ctr = ["ctr", f"--address={node.runtime_socket}", "--namespace=user"]

    def load(self, archive: pathlib.PurePath, name: str) -> None:
        """Imports the only image of an archive on the node, under `name`."""
        self._node.run(*self._ctr, "images", "import", archive)
        imported, = self._node.run(*self._ctr, "images", "list", "--quiet").split()
        self._node.run(*self._ctr, "images", "tag", imported, name)

    @contextlib.contextmanager
    def container(
        self, words: Sequence[str], variables: Mapping[str, str], **streams: Any,
    ) -> Iterator[subprocess.Popen[str]]:
        """Starts a new container. `words` follow `docker run`; `variables` and `streams` are those of its caller."""
        options, name = _options(words), secrets.token_hex(6)
        flags = ["--seccomp", f"--cwd={options.w}", *(["--net-host"] if options.network else [])]
        flags += [f"--env={one}" for one in options.e if "=" in one]
        flags += [f"--env={one}={variables[one]}" for one in options.e if one in variables]
        for volume in options.v:
            source, target, mode = [*volume.split(":"), "rw"][:3]
            flags.append(f"--mount=type=bind,src={source},dst={target},options=rbind:{mode}")
        # `ctr run` of containerd 1.6 has no option for the user, so its specification is edited (OCI runtime-spec).
        self._node.run(*self._ctr, "containers", "create", *flags, options.image, name)
        specification = json.loads(self._node.run(*self._ctr, "containers", "info", name))["Spec"]
        self._node.run(*self._ctr, "containers", "delete", name)
        user, group = map(int, options.user.split(":"))
        specification["process"] |= {
            "user": {"uid": user, "gid": group}, "terminal": options.t, "args": options.command}
        root = f"/var/lib/containers/{name}"
        self._node.file(root).mkdir(parents=True)
        self._node.write(f"{root}.json", specification | {"root": {"path": root}})
        self._node.run(*self._ctr, "images", "mount", "--rw", options.image, root)
        command = self._node.command(*self._ctr, "run", "--rm", *(["--tty"] if options.t else []),
                                     f"--config={root}.json", f"--pid-file={root}.pid", name)
        process = subprocess.Popen(command, text=True, **streams)
        try:
            # ctr loses an end of its input that comes before the task exists (NewTask in its tasks_unix.go).
            eventually(lambda: self._node.file(f"{root}.pid").exists() or process.poll() is not None, 120, "a task")
            yield process
        finally:
            process.kill()
            process.wait()
            self._node.run(*self._ctr, "images", "unmount", "--rm", root)
