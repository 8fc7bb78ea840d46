"""The demo and the scripts on ordinary machines, from a copy without git whose path has a space."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import pytest

import tree
from lab import clusters, namespaces, needs

MACHINES = tree.ROOT / "Tests/lab/machines.sh"


@pytest.fixture(scope="module")
def copy():
    """As a tarball that another user has unpacked. Its build gives the programs under test."""
    with tempfile.TemporaryDirectory(prefix="starling copy ", dir="/tmp") as temporary:
        root = pathlib.Path(temporary)
        for name in tree.files():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(tree.ROOT / name, root / name, follow_symlinks=False)
        (root / "programs").mkdir()
        shutil.copy(clusters.binaries() / "starling", root / "programs")
        os.link(root / "programs/starling", root / "programs/starlingd")
        (root / "deploy/prepare").write_text("#!/bin/sh\n")
        (root / "deploy/build").write_text(f"#!/bin/sh\necho building >&2\necho '{root}/programs'\n")
        subprocess.run(["chmod", "-R", "a+rX", root], check=True)
        yield root


def on(kind, copy, *command):
    namespaces.require()
    needs.success(f"act as the machine '{kind}'", str(MACHINES), kind, "true")
    return subprocess.run([MACHINES, kind, "env", "--unset=STARLING_BIN", *command], cwd=copy,
                          capture_output=True, text=True)


@pytest.mark.parametrize(("kind", "outlook"), [
    ("user", "with real traffic, in a user namespace"),
    ("container", "without traffic: /dev/net/tun is missing"),
    pytest.param("user-namespace", "with real traffic.", marks=pytest.mark.full),
    pytest.param("no-ip", "without traffic: the ip command", marks=pytest.mark.full),
    pytest.param("no-nft", "without traffic: the nft command", marks=pytest.mark.full)])
def test_the_demo_says_before_the_build_what_it_will_show(copy, kind, outlook):
    if kind == "user":
        needs.success("enter a user namespace as a user", str(MACHINES), "user-namespace", "true")
    done = on(kind, copy, "deploy/demo", "--json")
    assert done.returncode == 0, done.stderr
    before_build, _ = done.stderr.split("building\n")
    assert outlook in before_build
    result = json.loads(done.stdout)
    assert result["survived_peer_loss"]
    assert result.get("http_via_tunnel", False) == outlook.startswith("with real traffic")


@pytest.mark.parametrize(("kind", "obstacle"), [
    ("closed-tun", "this user cannot open /dev/net/tun, which has the mode 0600"),
    ("no-user-namespaces", "cannot enter a user namespace: unshare: ")])
def test_the_demo_without_root_names_the_obstacle(copy, kind, obstacle):
    outlook = "from lab import demo_start; print(demo_start.choose()[1])"
    done = on(kind, copy, "PATH=/usr/sbin:/usr/bin", "PYTHONPATH=Tests", "python3", "-B", "-c", outlook)
    assert "without traffic: " in done.stdout and obstacle in done.stdout and "mount" not in done.stdout, done


@pytest.mark.parametrize("kind", ["user", "user-namespace", "container", "no-ip", "no-nft"])
def test_the_demo_on_clusters_ends_before_the_build_with_the_reason(copy, kind):
    done = on(kind, copy, "deploy/demo", "--kubernetes")
    said, = done.stderr.splitlines()
    assert done.returncode == 1 and said.startswith("deploy/demo: this machine cannot run clusters: ")


def test_a_user_who_cannot_install_goes_on_without_optional_packages(copy):
    (copy / "user/deploy").mkdir(parents=True)
    shutil.copy(tree.ROOT / "deploy/prepare", copy / "user/deploy")
    shutil.copy(copy / "Package.swift", copy / "user")
    (copy / "user/swift").write_text("#!/bin/sh\necho Swift version 99\n")
    (copy / "user/sudo").write_text("#!/bin/sh\nexit 1\n")
    subprocess.run(["chmod", "-R", "a+rx", copy / "user"], check=True)
    for options, status in ([], 1), (["--optional"], 0):
        done = on("user", copy, f"PATH={copy}/user:/usr/bin", "user/deploy/prepare", *options, "absent-package")
        assert done.returncode == status and "As root: apt-get install" in done.stderr, done.stderr


def test_the_linters_find_the_files_without_git(copy):
    (copy / "docs/new page.md").write_text("Run kubectl app" + "ly -f x.yaml.\n")
    done = subprocess.run([sys.executable, copy / "Tests/words.py"], capture_output=True, text=True)
    assert done.returncode == 1 and "docs/new page.md:1: " in done.stdout, done.stderr


def test_images_get_a_time_without_git_and_a_release_does_not(copy):
    def commit(arguments):
        program = f"from artifacts import images; print(images.commit({arguments}))"
        return subprocess.run(["env", "--unset=SOURCE_DATE_EPOCH", sys.executable, "-c", program], cwd=copy / "deploy",
                              capture_output=True, text=True)
    assert commit("default_time='0'").stdout == "('unknown', 0)\n"
    assert "not a git clone" in commit("").stderr
