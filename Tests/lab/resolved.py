"""systemd-resolved and its NSS module, unpacked: installing them would change this machine's resolver."""

import pathlib
import shutil

from . import needs
from .kube import programs
from .kube.shell import run

PACKAGES = ["systemd-resolved", "libnss-resolve"]


def unpacked() -> pathlib.Path:
    """The folder with the packages' files, and with those of their dependencies that this machine lacks."""
    def make(folder: pathlib.Path) -> None:
        archives = folder / "archives"
        (archives / "partial").mkdir(parents=True)
        run("apt-get", "-qq", "-y", "install", "--download-only", "--reinstall", "--no-install-recommends",
            "-o", f"Dir::Cache::archives={archives}", "-o", "Debug::NoLocking=1", "-o", "APT::Sandbox::User=root",
            *PACKAGES, timeout=1800)
        for package in archives.glob("*.deb"):
            run("dpkg", "--extract", package, folder)
        shutil.rmtree(archives)
    # The daemon needs the exact version of systemd's library, which this machine may have.
    libraries = sorted(path.name for path in pathlib.Path("/usr/lib").glob("*/systemd/libsystemd-shared-*.so"))
    with needs.download("systemd-resolved"):
        return programs.cached("resolved", (PACKAGES, libraries), make)
