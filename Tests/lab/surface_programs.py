"""The surface that the programs show without a peer: commands, flags, options, manifest fields and metric names."""

import concurrent.futures
import json
import mmap
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any

from . import clusters, fields

WITH_HELP = ("starling", "starlingd", "starling-gateway", "starling-node-feed")
PROGRAMS = (*WITH_HELP, "starling-node")
SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources"


def run(program: str, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [clusters.binaries() / program, *arguments], env={}, input=stdin, capture_output=True, text=True, check=False)


def commands(command: dict[str, Any], name: str) -> Iterator[str]:
    """Lines of a command in the format of --experimental-dump-help, and of those below it."""
    yield f"command {name}"
    for argument in command.get("arguments", []):
        for spelling in argument.get("names", []):
            flag = ("--" if spelling["kind"] == "long" else "-") + spelling["name"]
            yield f"flag {name} {flag}"
            if spelling == argument["preferredName"]:
                values = argument.get("allValueStrings") or argument.get("allValues") or []
                yield from (f"value {name} {flag} {value}" for value in values)
    for below in command.get("subcommands", []):
        if below["commandName"] != "help":
            yield from commands(below, f"{name} {below['commandName']}")


def options() -> Iterator[str]:
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as empty:
        print("{}", file=empty, flush=True)
        text = run("starlingd", "--check-config", "--config", empty.name).stdout
    path: list[str] = []
    for indent, name, rest in re.findall(r"^( *)(?:# )?(\w+):(.*)$", text, re.MULTILINE):
        path[len(indent) // 2:] = [name]
        if rest:
            yield "key " + ".".join(path)


def manifest_fields(parents: list[str]) -> Iterator[str]:
    """Lines of the fields below these. The parser's error for an unknown field lists the known ones."""
    manifest = fields.manifest({f"{parent}unknown": 0 for parent in parents})
    errors = run("starling", "plan", "-f", "-", stdin=manifest).stderr.replace("[0]", "[]")
    found = [
        parent + name
        for parent, names in re.findall(r"spec\.(\S*)unknown: unknown field.*; allowed: (.*)", errors)
        if parent in parents for name in names.split(", ")]
    yield from (f"manifest spec.{field}" for field in found)
    if found:
        for step in (".", "[]."):
            yield from manifest_fields([field + step for field in found])


def not_metrics() -> set[str]:
    """Names of C types and modules, which look like those of metrics. Which ones a program has depends on its build."""
    types = {name for path in SOURCES.rglob("*.h") for name in re.findall(r"struct (starling_\w+)", path.read_text())}
    return types | {name.replace("-", "_") for name in PROGRAMS}


def metric_names(program: pathlib.Path) -> Iterator[str]:
    """Lines of the names among a program's texts: a peer serves many metrics only after their first event."""
    sections = subprocess.run(["readelf", "-SW", program], capture_output=True, text=True, check=True).stdout
    (start, size), = re.findall(r"\.rodata +\w+ +\w+ (\w+) (\w+)", sections)
    with program.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        texts = content[int(start, 16):int(start, 16) + int(size, 16)]
    names = {text.decode() for text in re.findall(rb"starling(?<=\0starling)(?:_[a-z0-9]+)+(?=\0)", texts)}
    yield from (f"metric {name}" for name in names - not_metrics())


def lines() -> set[str]:
    """A program that is missing has no lines."""
    paths = {name: clusters.binaries() / name for name in PROGRAMS if (clusters.binaries() / name).exists()}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        helps = {name: pool.submit(run, name, "--experimental-dump-help") for name in WITH_HELP if name in paths}
        found = {*options(), *manifest_fields([""]), *(f"command {name}" for name in paths)}
        for path in {paths[name].resolve() for name in helps}:
            found.update(metric_names(path))
    for name, done in helps.items():
        found.update(commands(json.loads(done.result().stdout)["command"], name))
    return found
