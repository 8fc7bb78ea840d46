"""The file with the licenses and notices of all that is linked into programs."""

import pathlib
import re
from collections.abc import Iterable

from . import linked
from .commands import ROOT

NAME = "THIRD-PARTY-NOTICES"
COMMON = pathlib.Path("/usr/share/common-licenses")
INTRODUCTION = """\
Starling is under the Apache License 2.0. Its programs contain the software below, each under its own terms.

The source of this release is offered where its programs are: starling-VERSION-source.tar.gz is Starling's, and
starling-VERSION-ARCH-sources.tar has that of the distribution's packages in the programs and the images.
"""
# LGPL 2.1, section 6, asks for this notice, the license, and the sources to link again with.
GLIBC = """\
Static programs contain the GNU C Library. The library and its use are covered by the GNU Lesser General Public
License 2.1, which is at the end of this file. You may change the library and link the programs with it again:
install your build of it, unpack Starling's source, and run `STARLING_STATIC=1 swift build -c release`.
"""


def section(title: str, texts: Iterable[str]) -> str:
    return "\n".join(["=" * 79, title, "=" * 79, *(f"\n{text.strip()}" for text in texts)]) + "\n"


def text(programs: Iterable[pathlib.Path]) -> str:
    components = linked.components(programs)
    parts = [INTRODUCTION]
    if any(source.startswith("glibc=") for component in components for source in component.sources[:1]):
        parts.append(GLIBC)
    for component in components:
        facts = [component.comment] + [f"Source package: {source}" for source in component.sources]
        parts.append(section(f"{component.name} {component.version}", filter(None, [*facts, *component.texts])))
    # Debian's copyright files only refer to the common licenses (Debian Policy, 12.5).
    named = set(re.findall(rf"{COMMON}/([\w.-]*\w)", "".join(parts))) | ({"LGPL-2.1"} if GLIBC in parts else set())
    for path in sorted({(COMMON / name).resolve() for name in named if (COMMON / name).is_file()}):
        parts.append(section(str(path), [path.read_text()]))
    return "\n".join(parts)


def install(root: pathlib.Path, programs: Iterable[pathlib.Path]) -> None:
    """Writes Starling's license and the notices where a Debian system has them."""
    folder = root / "usr/share/doc/starling"
    folder.mkdir(parents=True, exist_ok=True)
    for name, content in {"copyright": (ROOT / "LICENSE").read_text(), NAME: text(programs)}.items():
        (folder / name).write_text(content, encoding="utf-8")
        (folder / name).chmod(0o644)
