"""The kinds of register that the source names, such as `slice/*/member/*`, and those that a recording lacks."""

import pathlib
import re

from . import stored

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources"
EXCUSES = stored.RELEASES / "unrecorded.txt"
INTERPOLATION = r"\\\([^()]*\)"
PATH = rf"(?:cluster|slice)/{INTERPOLATION}(?:/(?:[\w-]+|{INTERPOLATION}))*"


def of_source() -> set[str]:
    """Each string literal in the form of a path, in any file: not all registers are cases of `SlicePath`."""
    kinds = set()
    for file in SOURCES.rglob("*.swift"):
        text = file.read_text()
        for path, rest in re.findall(rf'"({PATH})/?"(.*)', text):
            suffixes = re.findall(rf'"(/{INTERPOLATION})"', rest)  # "path" + (condition ? "" : "/\(part)")
            kinds |= {re.sub(INTERPOLATION, "*", path + suffix) for suffix in ("", *suffixes)}
        if file.name == "SlicePath.swift":
            sections, = re.findall(r"enum Section\b.*?\{(.*?)\}", re.sub("//.*", "", text), re.DOTALL)
            kinds |= {f"slice/*/{name}" for name in re.findall(r"\w+", sections) if name != "case"}
    return kinds


def lacking(release: pathlib.Path) -> set[str]:
    """The kinds with which no path of a recorded value begins. A literal can be a prefix, and `*` several parts."""
    paths = {
        path for file in release.rglob("expected.json") for path, values in stored.read(file)["registers"].items()
        if any(one["value"] is not None for one in values)}
    return {
        kind for kind in of_source()
        if not any(re.match(kind.replace("*", "[^/]+") + "(/|$)", path) for path in paths)}


def excused() -> set[str]:
    return set(re.findall(r"^([^#\s]+): \S", EXCUSES.read_text(), re.MULTILINE))
