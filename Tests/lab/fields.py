"""Builds the table of docs/reference/slices.md.

The manifest's parser is its schema: for a wrong value, its error names the type and the limits, and for an unknown field
all known ones. Defaults and meanings come from the page; test_documents.py checks the defaults against a peer."""

import json
import pathlib
import re
import subprocess

from . import clusters

PATH = pathlib.Path(__file__).resolve().parents[2] / "docs" / "reference/slices.md"
MARK = "<!-- fields -->\n"
TOO_MANY = 5000


def manifest(values):
    """A manifest with values by field, such as `members[].rank`."""
    spec = {}
    for field, value in values.items():
        parent, key = spec, "spec"
        for step in re.findall(r"\[\]|[^.\[]+", field):
            if isinstance(parent, dict):
                parent.setdefault(key, [{}] if step == "[]" else {})
            parent, key = parent[key], 0 if step == "[]" else step
        parent[key] = value
    return json.dumps({"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "blue"}, **spec})


def error(field, value):
    """The parser's reason to refuse a value, and the values that it allows. Both are empty for a valid one."""
    # Without `cidr` the manifest is never valid, so no peer is asked.
    done = subprocess.run(
        [str(clusters.binaries() / "starling"), "plan", "-f", "-"], input=manifest({field: value}),
        capture_output=True, text=True)
    path = re.escape("spec." + field.replace("[]", "[0]"))
    found = re.search(rf"{path}: (.*?)(?:; allowed: (.*))?$", done.stderr, re.M)
    return (found[1], found[2] or "") if found else ("", "")


def children(prefix):
    names = error(prefix + "unknown", 0)[1]
    return [row for name in names.split(", ") if name for row in describe(prefix + name)]


def describe(field):
    """Rows of (field, type, allowed values) for a field and the fields inside it."""
    reason, allowed = error(field, True)
    if not reason:
        # A value that is short for a map is refused under the name of the map's field.
        if field.endswith("[]") and error(field + ".unknown", 0)[0]:
            return children(field + ".")
        return [(field, "boolean", "")]
    if "whole number" in reason:
        return [(field, "integer", allowed)]
    if "expected text" in reason:
        allowed = error(field, "?")[1]
        if "duration" in allowed:
            return [(field, "duration", re.sub(r"(?<=interval), .*", "", error(field, "9999h")[1]))]
        return [(field, "text", re.sub(r"(?<=DNS label):[^;]*", "", allowed))]
    if "expected a list" in reason:
        limit = error(field, [0] * TOO_MANY)[1]
        items = describe(field + "[]")
        if items[0][0] == field + "[]":
            return [(field, "list", f"{limit}, each: {items[0][2]}")]
        return [(field, "list", limit), *items]
    if "expected a map" in reason:
        if error(field + ".unknown", 0)[0]:
            return children(field + ".")
        return [(field, "map", error(field, {f"k{n}": 0 for n in range(500)})[1])]
    return [(field, "", allowed)]


def written():
    """The page's (default, meaning) by field."""
    rows = [[cell.strip() for cell in line.split("|")] for line in PATH.read_text().splitlines() if line.startswith("| `")]
    return {row[1].strip("`"): (row[3], row[5]) for row in rows}


def page():
    texts = written()
    order = {field: index for index, field in enumerate(texts)}
    table = "| field | type | default | allowed | meaning |\n| --- | --- | --- | --- | --- |\n"
    for field, kind, allowed in sorted(children(""), key=lambda row: order.get(row[0], len(order))):
        default, meaning = texts.get(field, ("", ""))
        table += "| " + " | ".join([f"`{field}`", kind, default, allowed.replace("*", r"\*"), meaning]) + " |\n"
    before, _, after = PATH.read_text().split(MARK)
    return before + MARK + table + MARK + after
