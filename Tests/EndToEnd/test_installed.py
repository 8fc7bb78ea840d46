"""Installed programs run the tour on a machine that has no clone, no build folder and no Swift.

STARLING_TEST_RELEASE names a folder of `deploy/release`. Without it, the package has the programs under test."""

import os
import pathlib
import platform
import shlex
import shutil

import pytest

from artifacts import debian, images
from lab import guides, needs

pytestmark = pytest.mark.slow

BUILD_SECONDS = 3600
# What is installed ends with the test.
WRITABLE = """
mkdir /run/usr /run/work
mount -t overlay -o lowerdir=/usr,upperdir=/run/usr,workdir=/run/work none /usr
rm -f /usr/local/bin/starling /usr/local/bin/starlingd
"""
ALONE = """
cd /run/home
for folder in /run/clone "$CLONE" {toolchain}; do [ ! -d "$folder" ] || mount -t tmpfs none "$folder"; done
[ "$(command -v starling starlingd | xargs)" = "{folder}/starling {folder}/starlingd" ]
"""


def run_tour(install, folder, **folders):
    needs.other_users()
    needs.programs("swiftc")
    runtime = pathlib.Path(shutil.which("swiftc")).resolve().parents[1] / "lib" / "swift"
    alone = ALONE.format(toolchain=shlex.quote(str(runtime)), folder=folder)
    output = guides.run_isolated(WRITABLE + install + alone + guides.tour(), folders=folders)
    assert "hello from eu\n" in output


@pytest.fixture
def package(tmp_path, monkeypatch):
    architecture = images.ARCHITECTURES[platform.machine()]
    if release := os.environ.get("STARLING_TEST_RELEASE"):
        return pathlib.Path(release).resolve() / f"starling_{images.version()}_{architecture}.deb"
    needs.programs("clang", "nm", "strip")
    needs.success("read licenses", "dpkg-query", "--status", "icu-devtools", "libyaml-0-2")
    # dpkg-deb(1). To pack and unpack a program of the quick build takes minutes.
    monkeypatch.setenv("DPKG_DEB_COMPRESSOR_TYPE", "none")
    return debian.build(tmp_path, architecture, images.version(), "A <a@example.org>", 0)


def test_from_the_package(package):
    needs.programs("dpkg")
    install = f"cp -a /run/dpkg /var/lib\ndpkg --log=/dev/null --no-triggers --install /run/files/{package.name}\n"
    run_tour(install, "/usr/bin", dpkg="/var/lib/dpkg", files=package.parent)


@pytest.mark.builds
@pytest.mark.timeout(BUILD_SECONDS + 600)
def test_from_a_git_url(tmp_path, monkeypatch):
    """The guide's commands build the last commit. What they install lands in `installed`."""
    needs.mounts()
    needs.success("find the repository", "git", "-C", str(guides.ROOT), "rev-parse", "HEAD")
    aside = f"""
cd {shlex.quote(str(tmp_path))} && mkdir installed work
mount -t overlay -o lowerdir=/usr/local/bin,upperdir=installed,workdir=work none /usr/local/bin
"""
    guides.run(aside + guides.script("docs/guides/install.md", "Build Starling"),
               dict(os.environ, URL=guides.ROOT.as_uri()), BUILD_SECONDS, ["unshare", "--mount"])
    shutil.rmtree(tmp_path / "starling")
    # This test has no other build.
    monkeypatch.setenv("STARLING_BIN", str(tmp_path / "installed"))
    run_tour("cp -a /run/installed/. /usr/local/bin\n", "/usr/local/bin", installed=tmp_path / "installed")
