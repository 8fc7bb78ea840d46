"""What a test needs of the machine. Each function tries it, and raises `unittest.SkipTest` with the reason if it fails.

User 0 proves nothing: in a container it cannot mount, and in a user namespace it cannot become another user.
Network namespaces are in `namespaces.require`."""

import contextlib
import functools
import shutil
import subprocess
import tempfile
import unittest
from collections.abc import Iterator

from .kube.shell import LabError


def programs(*names: str) -> None:
    for name in names:
        if not shutil.which(name):
            raise unittest.SkipTest(f"{name} is not on the PATH")


def success(ability: str, *command: str) -> None:
    """`ability` completes "this machine does not let the tests"."""
    programs(command[0])
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
    if done.returncode:
        said = done.stderr.strip().partition("\n")[0]
        raise unittest.SkipTest(f"this machine does not let the tests {ability}: {said}")


def mounts() -> None:
    success("mount", "unshare", "--mount", "mount", "-t", "tmpfs", "none", tempfile.gettempdir())


def other_users() -> None:
    success("act as another user", "setpriv", "--reuid=61234", "--regid=61234", "--clear-groups", "true")


@functools.cache
def header_rewriting() -> None:
    """A peer needs it to export a UDP port of its own host. Some kernels refuse it in a user namespace."""
    success("rewrite headers with packet rules", "unshare", "--net", "nft",
            "table ip probe { chain probe { ip saddr set 192.0.2.1; }; }")


def tracing() -> None:
    success("trace a process", "strace", "-o", "/dev/null", "true")


@contextlib.contextmanager
def download(what: str) -> Iterator[None]:
    """Surrounds a download into the build folder, which takes a network and the right to write there."""
    try:
        yield
    except (LabError, OSError) as error:
        raise unittest.SkipTest(f"{what} cannot be downloaded: {error}") from error
