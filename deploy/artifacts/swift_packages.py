"""The Swift packages of Package.resolved, and the C libraries that they carry copies of."""

import json
import os
import pathlib
import re
from collections.abc import Set

from . import distribution
from .commands import ROOT, Failure
from .component import Component

RESOLVED = ROOT / "Package.resolved"
# Each build folder has its own checkouts. Those beside the programs come first, since the others can be outdated.
_PLACES = [
    pathlib.Path(os.environ.get("STARLING_BIN") or ROOT / ".build" / "release").resolve().parent.parent,
    ROOT / ".build", ROOT / ".build-quick"]
CHECKOUTS = next((place for place in _PLACES if any(place.glob("checkouts/*"))), ROOT / ".build") / "checkouts"
LEGAL = re.compile(r"(LICEN[CS]E|NOTICE|COPYING)(\.\w+)?", re.IGNORECASE)
# Copies are found without this table. It adds the library's own name, its repository, and where its version stands.
BORINGSSL = ("boringssl", "google/boringssl", "hash.txt", r"at revision (\w+)")
KNOWN = {
    "CCryptoBoringSSL": BORINGSSL,
    "CNIOBoringSSL": BORINGSSL,
    "CNIOExtrasZlib": ("zlib", "madler/zlib", "vendored-zlib.version", r"\S+"),
    "CNIOLLHTTP": ("llhttp", "nodejs/llhttp", "include/c_nio_llhttp.h", r"#define LLHTTP_VERSION_\w+ (\d+)"),
    "CXKCP": ("xkcp", "xkcp/xkcp", "vendored-sources.txt", r"-g([0-9a-f]+)\)"),
    "CYaml": ("libyaml", "yaml/libyaml", "", ""),
}
# Yams has no license of libyaml, so it is taken from this package of the distribution.
LICENSE_FROM = {"CYaml": "libyaml-0-2"}


def text(path: pathlib.Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def legal(paths: list[pathlib.Path]) -> list[str]:
    return [text(path) for path in sorted(paths) if LEGAL.fullmatch(path.name) and path.is_file()]


def heads(folder: pathlib.Path) -> list[str]:
    """The different comments about copyright at the top of its files: most copies have no other license."""
    found = set()
    for path in folder.rglob("*"):
        if path.suffix in (".c", ".cc", ".h"):
            for comment in re.findall(r"/\*.*?\*/|(?:^//[^\n]*\n)+", text(path)[:4000], re.S | re.M):
                if re.search(r"copyright", comment, re.IGNORECASE):
                    found.add(comment.strip())
    return sorted(found)


def copy(folder: pathlib.Path, package: Component) -> Component:
    name, repository, file, pattern = KNOWN.get(folder.name, (folder.name, "", "", ""))
    version = ".".join(re.findall(pattern, text(folder / file))) if (folder / file).is_file() else ""
    texts = legal(list(folder.rglob("*"))) + heads(folder)
    if folder.name in LICENSE_FROM:
        texts.append(distribution.copyright_of(LICENSE_FROM[folder.name]))
    return Component(
        name, version or f"in-{package.name}-{package.version}",
        f"pkg:github/{repository}" + (f"@{version}" if version else "") if repository else "",
        f"{package.location}#Sources/{folder.name}", f"The copy {folder.name} in {package.name}.", texts=tuple(texts))


def copies(checkout: pathlib.Path, package: Component, files: Set[str]) -> list[Component]:
    """Its folders of C that were compiled into a program, and that lack the heading of the package's own files."""
    found = []
    for folder in sorted(checkout.glob("Sources/*")):
        sources = [path for path in folder.rglob("*") if path.suffix in (".c", ".cc")]
        # A few names are in any library, and a file without code for this processor may leave no name.
        is_linked = 2 * sum(path.name in files for path in sources) > len(sources)
        if is_linked and any("open source project" not in text(path)[:1000] for path in sources):
            found.append(copy(folder, package))
    return found


def components(files: Set[str]) -> list[Component]:
    """`files`: the names of the C files in the programs."""
    if not RESOLVED.is_file():
        raise Failure(f"{RESOLVED} is missing: run `swift package resolve`")
    found = []
    for pin in json.loads(RESOLVED.read_text())["pins"]:
        place, state = pin["location"].removesuffix(".git"), pin["state"]
        number = state.get("version", state["revision"])
        checkout = CHECKOUTS / place.rpartition("/")[2]
        if not checkout.is_dir():
            raise Failure(f"{checkout} is missing: run `swift package resolve`")
        texts = legal(list(checkout.iterdir()))
        if not texts:
            raise Failure(f"{checkout} has no license")
        package = Component(
            pin["identity"], number, f"pkg:swift/{place.removeprefix('https://')}@{number}",
            f"git+{place}@{state['revision']}", texts=tuple(texts))
        found += [package, *copies(checkout, package, files)]
    return found


def modules() -> set[str]:
    """Names that the packages' modules can have."""
    return {path.name for path in CHECKOUTS.glob("*/Sources/*")}
