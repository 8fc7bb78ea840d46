"""`deploy/swarm`, around a simulator that only notes its arguments."""

import os
import pathlib
import re
import subprocess

import pytest

SWARM = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "swarm"


@pytest.fixture
def swarm(tmp_path):
    def run(*arguments, then=""):
        simulator, calls = tmp_path / "starling-sim", tmp_path / "starling-sim.calls"
        simulator.write_text(f'#!/bin/sh\necho "$*" >>"$0.calls"\n{then}\n')
        simulator.chmod(0o755)
        calls.write_text("")
        done = subprocess.run([SWARM, *arguments], env=os.environ | {"STARLING_BIN": str(tmp_path)}, check=False)
        return done.returncode, calls.read_text().splitlines()
    return run


def test_a_seed_that_fails_again_fails_the_run_and_hides_no_other(swarm):
    status, calls = swarm()
    assert status == 0 and not any("--minutes" in call for call in calls)
    assert swarm(then='[ "$*" != "swarm --spread --from 2092 --seeds 1" ]') == (1, calls)


def test_a_short_run_has_the_last_seeds_of_each_kind_and_every_reported_loss(swarm):
    (_, every), (status, short) = swarm(), swarm("--short")
    assert status == 0 and set(short[:-1]) < set(every) and short[-1] == "swarm --from 5 --seeds 8"
    for flag, count in ("--spread", 4), ("--primary", 4), ("--expect", len(every)):
        assert [call for call in short if flag in call] == [call for call in every if flag in call][-count:]


def test_each_reported_loss_has_a_seed_that_must_show_it_and_a_row_in_the_readme(swarm):
    folder = SWARM.parents[1] / "Simulations"
    faults = re.findall(r'case \w+ = "(.+)"', (folder / "Simulator/Twins/ReportedLoss.swift").read_text())
    assert {call.split()[-1] for call in swarm()[1] if "--expect" in call} == set(faults)
    assert [fault for fault in faults if f"| `{fault}` |" not in (folder / "README.md").read_text()] == []


@pytest.mark.parametrize("arguments", [[], ["0.5"]])
def test_a_trace_that_depends_on_hashing_fails_the_run(swarm, arguments):
    assert swarm(*arguments, then="echo trace")[0] == 0
    assert swarm(*arguments, then="echo trace $SWIFT_DETERMINISTIC_HASHING")[0] == 1


@pytest.mark.parametrize("arguments", [["0"], ["soon"], ["-1"], ["1", "2"], ["--short", "1"]])
def test_anything_but_minutes_is_refused(swarm, arguments):
    assert swarm(*arguments) == (2, [])
