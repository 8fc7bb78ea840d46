"""What `deploy/test` prints while it runs, when it fails, and how it divides the tests."""

import contextlib
import re
import sys

import pytest

import tree
from lab.clusters import eventually
from runner.__main__ import summarise
from runner.run import Run
from runner.tiers import Tiers


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tree.ROOT)
    with contextlib.closing(Run(tmp_path / "reports")) as made:
        made.environment["PYTHONPATH"] = str(tree.ROOT / "Tests")
        made.said = []
        made.say = made.said.append
        yield made


def start_pytest(run, name, source, *options):
    (run.folder / "test_it.py").write_text(f"import os, time, pytest\n{source}")
    return run.start(name, sys.executable, "-m", "pytest", "-p", "runner.plugin", "--junitxml", run.report(name),
                     run.folder / "test_it.py", *options)


@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_failure_shows_while_later_tests_run(run, tmp_path, workers):
    stage = start_pytest(run, "hosts", f"""
def test_first(): raise OSError("port in use")
def test_later():
    while not os.path.exists("{tmp_path}/seen"): time.sleep(0.05)
""", "-n", workers)
    eventually(lambda: "port in use" in "".join(run.said), 60, "the failure is shown")
    (tmp_path / "seen").touch()
    assert not stage.wait()
    assert "test_later" not in "".join(run.said) and "test_later passed" in (run.folder / "hosts.log").read_text()
    assert not summarise(run, is_strict=False)


def test_a_stage_that_hangs_is_ended_and_its_test_is_named(run):
    lines = ["◇ Test ends() started.", "◇ Test hangs() started.", "✔ Test ends() passed after 0.1 seconds."]
    stage = run.start("cores", "sh", "-c", 'printf "%s\n" "$@"; exec sleep 600', "-", *lines)
    eventually(lambda: "passed" in (run.folder / "cores.log").read_text(), 60, "it has started")
    assert not stage.wait(silence_limit=0.5)
    assert re.findall("did not end: (.*)", run.said[-1]) == ["hangs()"]


def test_a_stage_without_a_report_fails_the_run_with_its_last_lines(run, capfd):
    assert run.start("linters", "true").wait() and summarise(run, is_strict=True)
    assert not run.start("seeds", "sh", "-c", "printf 'seed 7 failed'; exit 1").wait()
    assert "seed 7 failed" in run.said[-1]
    assert not summarise(run, is_strict=True)
    assert "FAILED stages: seeds\n" in capfd.readouterr().out


def test_a_known_fault_is_named_and_passes_a_strict_run(run, capfd):
    source = "def test_a(): pass\n@pytest.mark.xfail(reason='it drops packets')\ndef test_b(): assert False"
    assert start_pytest(run, "hosts", source).wait() and summarise(run, is_strict=True)
    assert "known fault: it drops packets" in capfd.readouterr().out


def test_a_part_runs_the_given_programs_and_builds_none(run, tmp_path):
    (tmp_path / "starling-fuzz").write_text('#!/bin/sh\necho "given $*"\n')
    (tmp_path / "starling-fuzz").chmod(0o755)
    Tiers(run, has_clusters=False, swift_filter=None, programs=tmp_path).fuzzer()
    assert [(stage.name, stage.has_passed) for stage in run.stages] == [("fuzzer", True)]
    assert (run.folder / "fuzzer.log").read_text() == "given --minutes 1\n"


def test_each_test_is_in_one_part_and_those_that_share_a_lab_stay_together(run):
    source = """
@pytest.fixture
def start_lab(): pass
def test_a(): pass
def test_b(start_lab): pass
def test_c(start_lab): pass
def test_d(): pass
"""
    parts = []
    for number in "12":
        assert start_pytest(run, number, source, "--part", f"{number}/2").wait()
        parts.append("".join(re.findall(r"::test_(.) passed", (run.folder / f"{number}.log").read_text())))
    assert parts == ["acd", "b"]


@pytest.mark.parametrize("releases", [1, 2])
def test_the_parts_do_not_depend_on_the_earlier_releases_that_are_built(run, releases):
    source = f"""
@pytest.fixture
def start_lab(): pass
@pytest.mark.parametrize("old", range({releases}))
def test_a(start_lab, old): pass
def test_b(start_lab): pass
def test_c(start_lab): pass
"""
    assert start_pytest(run, "first", source, "--part", "1/2").wait()
    assert re.findall(r"::test_(.) passed", (run.folder / "first.log").read_text()) == ["b"]
