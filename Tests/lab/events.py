"""Builds the tables of docs/reference/events.md from the comments of the enums of reasons."""

import pathlib
import re

from .findings import relative_links

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATH = ROOT / "docs/reference/events.md"
HEADER = "| Reason | Meaning |\n| --- | --- |\n"


def _rows(name: str) -> str:
    """`name` is FILE.ENUM. A `MARK` in the enum begins a section."""
    stem, enum = name.split(".")
    (body,) = (
        found[2] for file in (ROOT / "Sources").rglob(f"{stem}.swift")
        for found in re.finditer(rf"(?ms)^( *)(?:\w+ )?enum {enum}: String\b(.*?)^\1}}", file.read_text()))
    if len(re.findall(r"(?m)^ *case ", body)) != len(re.findall(r'(?m)^ *case \w+ = "\w+"$', body)):
        raise ValueError(f"give each case of {name} a line of its own, with its raw value")
    text = ""
    for section, comment, reason in re.findall(r'// MARK: (.*)|((?: *///.*\n)*) *case \w+ = "(\w+)"', body):
        if section:
            text += f"\n### {section}\n\n{HEADER}"
        elif comment:
            text += f"| `{reason}` | {relative_links(' '.join(comment.replace('///', '').split()), PATH)} |\n"
        else:
            raise ValueError(f"describe {reason} in a comment of its case in {name}")
    return text


def _table(mark: re.Match[str]) -> str:
    rows = "".join(map(_rows, mark[1].split()))
    header = "" if rows.startswith("\n") else "\n" + HEADER
    return f"<!-- reasons: {mark[1]} -->\n{header}{rows}\n<!-- end -->"


def page() -> str:
    return re.sub(r"(?s)<!-- reasons: (.*?) -->.*?<!-- end -->", _table, PATH.read_text())
