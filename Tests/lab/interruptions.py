"""Kills a command at a chosen step. Each function returns False if the command ended before that step."""

import contextlib
import os
import pathlib
import select
import signal
import socket
import subprocess
import tempfile
from collections.abc import Mapping, Sequence

from .clusters import PATIENCE, eventually

SECONDS = 30 * PATIENCE


def after_request(number: int, command: Sequence[str], peer: pathlib.Path, environment: Mapping[str, str]) -> bool:
    """The peer carries out the command's POST of this number, and the command never gets the answer."""
    with contextlib.ExitStack() as stack:
        path = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "relay")
        listener = stack.enter_context(socket.socket(socket.AF_UNIX))
        listener.bind(path)
        listener.listen()
        process = stack.enter_context(subprocess.Popen(
            [*command, f"--peer=unix://{path}"], env=environment, stdin=subprocess.DEVNULL))
        stack.callback(process.kill)
        others: dict[socket.socket, socket.socket] = {}
        posts, fatal = 0, None

        def relay() -> bool:
            nonlocal posts, fatal
            for end in select.select([listener, *others], [], [], 0.01)[0]:
                if end is fatal:
                    process.kill()
                    process.wait()
                    break
                if end is listener:
                    client = stack.enter_context(listener.accept()[0])
                    server = stack.enter_context(socket.socket(socket.AF_UNIX))
                    server.connect(str(peer))
                    others.update({client: server, server: client})
                elif end in others:
                    data = b""
                    with contextlib.suppress(ConnectionError):
                        data = end.recv(1 << 16)
                        others[end].sendall(data)
                    if data.startswith(b"POST /v1/"):
                        posts += 1
                        fatal = others[end] if posts == number else fatal
                    if not data:
                        other = others.pop(end)
                        del others[other]
                        end.close()
                        other.close()
            return process.poll() is not None

        eventually(relay, 30, "the end of the command", 0)
        return _is_killed(process.returncode, command)


def before_file(number: int, command: Sequence[str], environment: Mapping[str, str]) -> bool:
    """The command has written its file of this number, and has not given it its name. strace counts in each thread."""
    calls = "/^rename"
    done = subprocess.run(
        ["strace", "-f", "-qq", "-o", os.devnull, "-e", f"trace={calls}",
         "-e", f"inject={calls}:error=EIO:signal=KILL:when={number}", *command],
        env=environment, stdin=subprocess.DEVNULL, timeout=SECONDS)
    return _is_killed(done.returncode, command)


def _is_killed(status: int, command: Sequence[str]) -> bool:
    if status not in (0, -signal.SIGKILL):
        raise AssertionError(f"{' '.join(command)} ended with {status}")
    return status != 0
