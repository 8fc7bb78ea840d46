"""Packages of Debian or Ubuntu, as components."""

import dataclasses
import email.parser
import functools
import pathlib
import platform
import re
import urllib.parse
from collections.abc import Mapping

from .commands import Failure, run
from .component import Component


def component(control: str, system: Mapping[str, str]) -> Component:
    """`control`: the package's fields (deb-control(5)). `system`: those of os-release(5)."""
    fields = email.parser.HeaderParser().parsestr(control)
    name, version = fields["Package"], fields["Version"]
    # "Source" is left out, or lacks the version in parentheses, where the package's own is the same.
    source, _, other = fields.get("Source", name).rstrip(")").partition(" (")
    # The purl specification has `arch` and `distro` for the type deb. Advisories name source packages, and Grype
    # takes these from `upstream` (Syft, syft/pkg/url.go).
    qualifiers = {
        "arch": fields["Architecture"],
        "distro": f"{system['ID']}-{system.get('VERSION_ID') or system['VERSION_CODENAME']}",
        "upstream": f"{source}@{other}" if other else source}
    place = "/".join([system["ID"], "@".join(urllib.parse.quote(word) for word in (name, version))])
    # What a static program carries, such as the C library in busybox.
    carried = re.findall(r"([^\s,]+) \(= (\S+)\)", fields.get("Built-Using", ""))
    return Component(
        name, version, f"pkg:deb/{place}?{urllib.parse.urlencode(qualifiers)}",
        sources=tuple("=".join(pair) for pair in [(source, other or version), *carried]))


def carried(package: Component) -> list[Component]:
    """The source packages that its static programs were built with."""
    place, distro = package.purl.rpartition("/")[0], "".join(re.findall(r"distro=[^&]+", package.purl))
    return [
        Component(name, version, f"{place}/{name}@{urllib.parse.quote(version)}?arch=source&{distro}",
                  comment=f"Linked into {package.name}.", sources=(f"{name}={version}",))
        for name, _, version in (source.partition("=") for source in package.sources[1:])]


def copyright_of(package: str) -> str:
    """Debian Policy, 12.5, gives each package this file."""
    path = pathlib.Path("/usr/share/doc") / package / "copyright"
    if not path.is_file():
        raise Failure(f"{path} is missing, and a release carries it: install the package {package}")
    return path.read_text(errors="replace")


@functools.cache
def owner(path: pathlib.Path) -> Component:
    """The installed package with this file."""
    # dpkg knows a library below /lib or below /usr/lib.
    pattern = "*" + str(path.resolve()).removeprefix("/usr")
    package = run(["dpkg-query", "--search", pattern], f"the package of {path}").partition(": ")[0]
    found = component(run(["dpkg-query", "--status", package], package), platform.freedesktop_os_release())
    return dataclasses.replace(found, texts=(copyright_of(found.name),))
