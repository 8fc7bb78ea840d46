"""What has to hold for the release of a tag."""

import json
import pathlib
import re
from collections.abc import Iterable, Mapping

from . import version
from .commands import ROOT, Failure, run


def check(tag: str, settings: Mapping[str, str], revision: str) -> None:
    """`revision`: the commit that is checked out."""
    if tag != f"v{version.current()}":
        raise Failure(f"the tag is {tag}, but {version.SOURCE.name} has the version {version.current()}")
    if outdated := version.outdated():
        names = ", ".join(path.name for path in outdated)
        raise Failure(f"another version stands in {names}: run `cd deploy && python3 -m artifacts.version`")
    if examples := [name for name, value in settings.items() if re.search(r"\bexample\.org\b", value)]:
        raise Failure(f"deploy/release.ini still has examples: set {', '.join(examples)}")
    tagged = run(["git", "-C", ROOT, "rev-parse", "--verify", f"refs/tags/{tag}^{{commit}}"], f"the tag {tag}").strip()
    if tagged != revision:
        raise Failure(f"the tag {tag} is the commit {tagged}, but {revision} is checked out")


def check_parts(folders: Iterable[pathlib.Path], revision: str) -> None:
    for folder in folders:
        bills = [json.loads(path.read_text()) for path in folder.glob("*.spdx.json")]
        if [bill["comment"] for bill in bills] != [f"commit {revision}"]:
            raise Failure(f"{folder} is not one architecture of the commit {revision}")
        if not any(folder.glob("*-sources.tar")):
            raise Failure(f"{folder} lacks the sources of its packages: make it with `deploy/release --part`")
