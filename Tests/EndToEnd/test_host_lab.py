"""The lab of the host tests: it skips what a machine does not allow, limits its waits, and works from any folder."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import types

import pytest

from lab import clusters, guides, namespaces, needs

OTHERS = sorted(set(pathlib.Path(__file__).parent.glob("test_*.py")) - {pathlib.Path(__file__)})
# Runs each test until it first asks for one of Starling's programs.
SET_UP = """
import sys, unittest, pytest
from lab import clusters
def stop():
    raise unittest.SkipTest("the set-up is over")
clusters.binaries = stop
sys.exit(pytest.main(sys.argv[1:]))
"""


def test_without_rights_the_set_up_of_host_tests_skips(tmp_path):
    needs.programs("setpriv")
    drop = ["setpriv", "--bounding-set=-sys_admin,-net_admin", "--inh-caps=-all"]
    if subprocess.run([*drop, "true"], capture_output=True).returncode:
        drop = []  # An ordinary user has nothing to drop.
    hosts = r"\b(Lab|Internet|Mesh|SiteMesh|Namespace|Node|run_isolated|mounts)\(|FleetCase|NodeCase"
    files = [path for path in OTHERS if re.search(hosts, path.read_text())]
    done = subprocess.run(
        [*drop, sys.executable, "-c", SET_UP, "-q", f"-ocache_dir={tmp_path}", "--assert=plain", "-mnot kubernetes",
         *files], cwd=guides.ROOT / "Tests", env=os.environ | {"TMPDIR": str(tmp_path)}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout.partition("\nSKIPPED")[0] + done.stderr
    for reason in ("no hosts in network namespaces", "does not let the tests mount", "the set-up is over"):
        assert reason in done.stdout


@pytest.mark.parametrize(("present", "missing"), [("ip", "nft"), ("nft", "ip")])
def test_a_missing_program_is_named(tmp_path, monkeypatch, present, missing):
    needs.programs(present)
    (tmp_path / present).symlink_to(shutil.which(present))
    monkeypatch.setenv("PATH", str(tmp_path))
    assert f"the {missing} command" in namespaces.supported()


@pytest.mark.parametrize("covered", ["/tmp", "/run"])
def test_a_guide_gets_folders_from_below_those_that_it_covers(monkeypatch, covered):
    namespaces.require()
    with tempfile.TemporaryDirectory(dir=covered, prefix="a clone ") as folder:
        pathlib.Path(folder, "file").write_text("here\n")
        monkeypatch.setenv("STARLING_BIN", folder)
        said = guides.run_isolated("cat {.build/release,.build-quick/debug,/run/more}/file", folders={"more": folder})
    assert said == "here\n" * 3


def test_polling_backs_off_unless_it_measures(monkeypatch):
    def pauses(**options):
        made = []
        monkeypatch.setattr(clusters, "time", types.SimpleNamespace(monotonic=lambda: sum(made), sleep=made.append))
        with pytest.raises(TimeoutError):
            clusters.eventually(lambda: False, 2, "never", **options)
        return made[0], made[-1]
    monkeypatch.setattr(clusters, "_longest_pause", clusters._longest_pause)
    assert pauses() == (0.005, 0.25)
    assert pauses(interval=0.02) == (0.02, 0.02)
    clusters.poll_precisely()
    assert pauses() == (0.005, 0.005)


def test_a_command_that_never_ends_is_stopped():
    with contextlib.closing(clusters.Lab(isolated=False)) as lab, pytest.raises(subprocess.TimeoutExpired):
        lab.cli("probe", "serve", f"127.0.0.1:{lab.port()}", timeout=0.5)


def test_two_labs_never_get_the_same_port():
    with contextlib.ExitStack() as stack:
        labs = [stack.enter_context(contextlib.closing(clusters.Lab(isolated=False))) for _ in range(2)]
        assert len({lab.port() for lab in labs * 3}) == 6
