"""Installed programs run the tour on a machine that has no clone, no build folder and no Swift.

STARLING_TEST_RELEASE names a folder of `deploy/release`. Without it, the package has the programs under test."""

import os
import pathlib
import platform
import shlex
import shutil
import subprocess

import pytest

from artifacts import debian, images
from lab import guides, needs

pytestmark = pytest.mark.slow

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


def test_from_a_git_url():
    """The build is the one that this test is given."""
    needs.success("find the repository", "git", "-C", str(guides.ROOT), "rev-parse", "HEAD")
    question = ["git", "rev-parse", "--path-format=absolute", "--git-common-dir"]
    history = subprocess.check_output(question, cwd=guides.ROOT, text=True).strip()
    build = """
cd /run/home && URL=file:///run/history
git config --global safe.directory /run/history
deploy/build() { [ -x deploy/build ] && echo /run/clone/.build/release; }
"""
    install = build + guides.script("docs/guides/install.md", "The programs") + "rm -r /run/home/starling\n"
    run_tour(install, "/usr/local/bin", history=history)
