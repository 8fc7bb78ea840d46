"""Records an image's packages where scanners look for them.

Trivy takes the system from etc/debian_version (pkg/fanal/analyzer/os/debian/debian.go) and packages from
var/lib/dpkg/status.d/* (pkg/fanal/analyzer/pkg/dpkg/dpkg.go). Grype scans with Syft, which reads os-release
(syft/linux/identify_release.go) and the same folder (syft/pkg/cataloger/debian/cataloger.go)."""

import os
import pathlib
import re
import tarfile

from . import distribution
from .component import Component

# base-files has the files that name the system. It needs an awk, and mawk brings no libraries.
SYSTEM = ["base-files", "mawk"]
OS_RELEASE = "usr/lib/os-release"
STATUS = "var/lib/dpkg/status.d"
# For mmdebstrap: leaves the control files of each package in /packages.
HOOK = (
    'mkdir "$1/packages" && for deb in "$1"/var/cache/apt/archives/*.deb; do '
    'dpkg-deb --control "$deb" "$1/packages/${deb##*/}" || exit; done')


def controls(tar: tarfile.TarFile) -> list[dict[str, str]]:
    """What `HOOK` left: texts by name, for each package."""
    found: dict[str, dict[str, str]] = {}
    for member in tar.getmembers():
        match = re.fullmatch(r"\./packages/([^/]+)/(control|md5sums|conffiles)", member.name)
        if match and (content := tar.extractfile(member)):
            found.setdefault(match[1], {})[match[2]] = content.read().decode()
    return list(found.values())


def remains(root: pathlib.Path, control: dict[str, str]) -> bool:
    """Whether more than its documents is left. A package that is gone would give scanners false findings."""
    paths = [line.split(maxsplit=1)[1] for line in control.get("md5sums", "").splitlines()]
    paths += re.findall(r"^/(.+)", control.get("conffiles", ""), re.M)
    return "md5sums" not in control or any(
        os.path.lexists(root / path) for path in paths if not path.startswith("usr/share/doc/"))


def record(root: pathlib.Path, packages: list[dict[str, str]]) -> list[Component]:
    """Writes the status of the packages that have files in the finished `root`, and gives these packages."""
    system = dict(re.findall(r'^(\w+)="?(.*?)"?$', (root / OS_RELEASE).read_text(), re.M))
    (root / STATUS).mkdir(parents=True)
    found = []
    for package in packages:
        if remains(root, package):
            found.append(distribution.component(package["control"], system))
            path = root / STATUS / found[-1].name
            path.write_text(package["control"].rstrip("\n") + "\nStatus: install ok installed\n", encoding="utf-8")
            path.chmod(0o644)
    return sorted(found)
