"""Runs the tier that `deploy/test` has chosen, from the top of the clone."""

import argparse
import contextlib
import pathlib
import subprocess
import sys

from lab import namespaces
from lab.kube import machine, world

from .run import Run
from .tiers import PARTS, Tiers

LEFT_OUT = {
    "usual": "the longer tests on hosts and clusters, which --full adds",
    "full": "the slow tests, earlier releases, more seeds, mutants and the fuzzer, which --all adds"}


def describe_machine(run: Run) -> None:
    for tests, obstacle in (("hosts in network namespaces", namespaces.supported), ("clusters", machine.obstacle)):
        reason = obstacle()
        run.say(f"this machine skips the tests on {tests}: {reason}" if reason else
                f"this machine runs the tests on {tests}")


def summarise(run: Run, is_strict: bool) -> bool:
    """Returns whether everything passed."""
    print(f"\n{run.times()}\nlogs and reports: {run.folder}", flush=True)
    command = [sys.executable, "Tests/summary.py", *(["--strict"] if is_strict else []), *map(str, run.reports)]
    have_tests_passed = not run.reports or subprocess.run(command).returncode == 0
    if failed := [stage.name for stage in run.stages if not stage.has_passed]:
        print(f"FAILED stages: {', '.join(failed)}")
    return have_tests_passed and not failed


def main() -> int:
    parser = argparse.ArgumentParser(prog="deploy/test", usage=argparse.SUPPRESS)
    parser.set_defaults(tier="usual")
    for tier in ("full", "all"):
        parser.add_argument(f"--{tier}", dest="tier", action="store_const", const=tier)
    parser.add_argument("--part", choices=PARTS)
    parser.add_argument("--parts", action="store_true")
    parser.add_argument("--strict", action="store_true")
    parser.add_argument("--filter")
    parser.add_argument("--programs", type=pathlib.Path)
    options = parser.parse_args()
    if options.parts:
        print(*PARTS, sep="\n")
        return 0
    if options.programs and not (options.programs / "starling").exists():
        parser.error(f"{options.programs} has no program starling; deploy/build prints the folder")
    world.end_on_signals()
    with contextlib.closing(Run(pathlib.Path(".build/reports").absolute())) as run:
        describe_machine(run)
        tiers = Tiers(run, machine.obstacle() is None, options.filter, options.programs)
        if options.part or options.tier == "all":
            tiers.use_older_programs()
            for name in [options.part] if options.part else PARTS:
                PARTS[name](tiers)
        else:
            (tiers.full if options.tier == "full" else tiers.usual)()
            print(f"\nleft out: {LEFT_OUT[options.tier] if run.reports else 'all tests, because the build failed'}")
    return 0 if summarise(run, options.strict) else 1


if __name__ == "__main__":
    sys.exit(main())
