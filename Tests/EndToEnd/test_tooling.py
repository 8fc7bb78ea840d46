"""The scripts that build and test: what they check, and what they say when something is missing."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from artifacts import swift_packages
from lab.kube.programs import ROOT

REPORT = """<testsuites><testsuite>
  <testcase classname="a" name="passes"/>
  <testcase classname="a" name="sleeps"><skipped message="no bed"/></testcase>{more}
</testsuite></testsuites>"""


def tools_version(manifest):
    return tuple(map(int, re.search(r"swift-tools-version: ?(\d+)\.(\d+)", manifest.read_text()).groups()))


def summary(folder, *words, allowed="", more=""):
    (folder / "report.xml").write_text(REPORT.format(more=more))
    (folder / "allowed.txt").write_text(allowed)
    return subprocess.run([sys.executable, ROOT / "Tests/summary.py", "--allowed", "allowed.txt", "report.xml", *words],
                          cwd=folder, capture_output=True, text=True)


def test_a_skipped_test_is_named_with_its_reason(tmp_path):
    done = summary(tmp_path)
    assert (done.returncode, done.stdout) == (0, "left out: no bed\n  a.sleeps\n1 passed, 0 failed, 1 skipped\n")


def test_a_strict_run_fails_for_a_skip_that_is_not_listed(tmp_path):
    done = summary(tmp_path, "--strict", allowed="b.*: others may\n")
    assert done.returncode == 1 and "FAILED a.sleeps was skipped (no bed)" in done.stdout
    assert summary(tmp_path, "--strict", allowed="a.sl*: it is late\n").returncode == 0


def test_the_list_of_skips_needs_reasons(tmp_path):
    done = summary(tmp_path, "--strict", allowed="a.sleeps\n")
    assert done.returncode == 1 and "allowed.txt:1" in done.stderr


def test_a_failure_or_a_missing_report_fails_the_run(tmp_path):
    assert summary(tmp_path, more='<testcase classname="a" name="b"><failure/></testcase>').returncode == 1
    done = summary(tmp_path, "crashed.xml")
    assert done.returncode == 1 and "crashed.xml: its tests did not finish" in done.stdout


def test_a_failure_is_named_with_its_message(tmp_path):
    done = summary(tmp_path, more='<testcase classname="a" name="b"><failure message="port&#10;in use"/></testcase>')
    assert "FAILED a.b: port in use\n" in done.stdout


def test_no_dependency_needs_a_newer_swift_than_the_package():
    manifests = list(swift_packages.CHECKOUTS.glob("*/Package.swift"))
    assert max(map(tools_version, manifests)) <= tools_version(ROOT / "Package.swift")


@pytest.mark.parametrize("package", ["swift-crypto", "Yams"])
def test_packages_whose_private_parts_we_use_are_pinned(package):
    assert f'/{package}", exact: ' in (ROOT / "Package.swift").read_text()


def test_the_files_that_linters_leave_out_exist():
    """Else a new file of that name would be left out too."""
    names = [line for line in (ROOT / "Tests/unchecked.txt").read_text().splitlines() if not line.startswith("#")]
    assert [name for name in names if not (ROOT / name).is_file()] == []


@pytest.mark.parametrize(("version", "is_enough"), [("6.1.2", False), ("6.2", False), ("6.3", True), ("10.0.1", True)])
def test_prepare_compares_the_version_of_swift(tmp_path, version, is_enough):
    (tmp_path / "swift").write_text(f"#!/bin/sh\necho 'Swift version {version} (swift-{version}-RELEASE)'\n")
    (tmp_path / "swift").chmod(0o755)
    done = subprocess.run([ROOT / "deploy/prepare"], env=os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"},
                          capture_output=True, text=True)
    assert (done.returncode == 0) == is_enough
    assert is_enough or f"or later is needed; this machine has {version}." in done.stderr


def test_cluster_tests_say_what_a_machine_lacks(tmp_path):
    """The PATH has only `ip`. Without root, that is the reason instead."""
    (tmp_path / "ip").symlink_to(shutil.which("ip") or "/usr/sbin/ip")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "Tests/EndToEnd/test_install.py"], cwd=ROOT,
        env={"PATH": str(tmp_path), "PYTHONDONTWRITEBYTECODE": "1"}, capture_output=True, text=True)
    assert done.returncode == 0 and "passed" not in done.stdout, done.stdout
    assert "this machine cannot run clusters: " in done.stdout


@pytest.mark.parametrize("name", [
    "bench", "build", "demo", "fuzz", "images", "lab", "lint", "model-check", "older-programs", "prepare", "sync-chart",
    "test", "tools"])
def test_a_script_explains_itself_and_refuses_an_unknown_option(name):
    def run(option):
        return subprocess.run(["env", "--unset=STARLING_BIN", ROOT / "deploy" / name, option],
                              capture_output=True, text=True, timeout=120)
    helped, refused = run("--help"), run("--unknown")
    assert helped.returncode == 0 and helped.stdout
    assert refused.returncode == 2 and f"deploy/{name}: " in refused.stderr
