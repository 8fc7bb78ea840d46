"""The stages of one test run, with their logs, reports and times."""

import os
import pathlib
import shutil
import sys
import time
from collections.abc import Sequence

from .stage import Stage, clock

# For what only computes: it gets the time that other stages leave, and never keeps a core from them.
IDLE = ["sh", "-c", 'chrt --idle --pid 0 $$ || renice -n 19 $$; exec "$@"', "idle"]


class Run:
    def __init__(self, folder: pathlib.Path) -> None:
        """Empties `folder`, which gets the logs and the reports."""
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        self.folder = folder
        self.environment = dict(os.environ)
        self.stages: list[Stage] = []
        self.reports: list[pathlib.Path] = []
        self._began = time.monotonic()

    def say(self, text: str) -> None:
        sys.stdout.write(f"{clock(time.monotonic() - self._began):>6}  {text}\n")
        sys.stdout.flush()

    def report(self, name: str) -> pathlib.Path:
        """The place of a stage's JUnit report. The summary fails if it stays empty."""
        self.reports.append(self.folder / f"{name}.xml")
        return self.reports[-1]

    def start(
        self, name: str, *command: str | pathlib.Path, shows_all: bool = False, good_statuses: Sequence[int] = (0,),
    ) -> Stage:
        log = self.folder / f"{name}.log"
        self.stages.append(Stage(name, command, log, self.say, self.environment, shows_all, good_statuses))
        return self.stages[-1]

    def close(self) -> None:
        for stage in self.stages:
            stage.stop()

    def times(self) -> str:
        """A table. Stages overlap, so the whole run takes less than their sum."""
        rows = [(one.name, one.seconds, one.cpu_seconds, "" if one.has_passed else "FAILED") for one in self.stages]
        rows.append(("the whole run", time.monotonic() - self._began, sum(one.cpu_seconds for one in self.stages), ""))
        lines = [f"{name:<20}{clock(seconds):>7}{clock(cpu):>8}  {mark}".rstrip() for name, seconds, cpu, mark in rows]
        return "\n".join([f"{'stage':<20}{'time':>7}{'CPU':>8}", *lines])
