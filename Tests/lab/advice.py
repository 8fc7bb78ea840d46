"""Runs `starling` as an admin would, and then the commands that its errors print."""

import pathlib
import shlex
import subprocess
from collections.abc import Mapping

from . import clusters


def starling(*words: object, status: int = 0, environment: Mapping[str, str] | None = None) -> str:
    """Returns all that the command printed. Raises AssertionError if it ends with another status."""
    command = [str(clusters.binaries() / "starling"), *map(str, words)]
    done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True)
    print("$", shlex.join(command), done.stdout, sep="\n", flush=True)
    if done.returncode != status:
        raise AssertionError(f"{shlex.join(command)} ended with {done.returncode}, not {status}:\n{done.stdout}")
    return done.stdout


def follow(output: str, title: str, environment: Mapping[str, str] | None = None) -> str:
    """Runs the commands that stand, one a line, under the line with `title`. Returns what they printed."""
    commands = []
    for line in output[output.index(title):].splitlines()[1:]:
        if not line.lstrip().startswith("starling "):
            break
        commands.append(shlex.split(line)[1:])
    if not commands:
        raise AssertionError(f"no command follows {title!r}:\n{output}")
    return "".join(starling(*words, environment=environment) for words in commands)


def files(folder: pathlib.Path) -> dict[pathlib.Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
