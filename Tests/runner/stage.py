"""One command of a test run. Its failures and its progress go to the terminal, and all of its output to a log."""

import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence

PROGRESS_SECONDS = 60
CLEAN_UP_SECONDS = 60
LAST_LINES = 40
LINE_LIMIT = 400
# The lines of Swift Testing (swift-testing, Event.HumanReadableOutputRecorder.swift). `plugin` makes pytest print such.
STARTED = re.compile(r"◇ Test (?!run |case )(.+) started\.$")
ENDED = re.compile(r"\S Test (?!run |case )(.+?)(?: with \d+ test cases?)? (?:passed|failed|was cancelled) after ")
FAILURE = re.compile(r"✘(?! Suite | Test run |.* known issue)")


def clock(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02d}"


class Stage:
    def __init__(
        self, name: str, command: Sequence[str | pathlib.Path], log: pathlib.Path, say: Callable[[str], None],
        environment: Mapping[str, str], shows_all: bool = False, good_statuses: Sequence[int] = (0,),
    ) -> None:
        """Starts the command."""
        self.name, self._log, self._say = name, log, say
        self._shows_all, self._good_statuses = shows_all, good_statuses
        self.has_passed = False
        self.seconds = self.cpu_seconds = 0.0
        self._began = self._last_output = time.monotonic()
        self._ended_tests = 0
        self._unfinished: collections.Counter[str] = collections.Counter()
        self._last_lines: collections.deque[str] = collections.deque(maxlen=LAST_LINES)
        self._has_shown_failure = self._is_stopped = False
        self._over = threading.Event()
        say(f"{name}: started")
        # A file and not a pipe: a process that a test leaves behind would keep a pipe open.
        with open(log, "wb") as output:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, process_group=0)
        threading.Thread(target=self._watch, daemon=True).start()

    def wait(self, silence_limit: float = float("inf")) -> bool:
        """Returns whether it passed. From now on, it is ended if it prints nothing for `silence_limit` seconds."""
        self._last_output = time.monotonic()
        while not self._over.wait(min(PROGRESS_SECONDS, silence_limit)):
            if time.monotonic() - self._last_output >= silence_limit:
                self._say(f"{self.name}: no test has ended for {clock(silence_limit)}")
                self.stop()
            elif not self._shows_all:
                self._say(f"{self.name}: " + (f"{self._ended_tests} tests done" if self._ended_tests else "running"))
        return self.has_passed

    def stop(self) -> None:
        """Interrupts it, so that its labs are removed, and kills it if that does not end it."""
        for kind in (signal.SIGINT, signal.SIGKILL):
            if not self._over.is_set():
                self._is_stopped = True
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(self._process.pid, kind)
                self._over.wait(CLEAN_UP_SECONDS)

    def _watch(self) -> None:
        try:
            self._follow()
            self._conclude()
        finally:
            self._over.set()

    def _follow(self) -> None:
        with open(self._log, "rb") as output:
            has_ended, rest = 0, b""
            while not has_ended:
                time.sleep(0.2)
                has_ended, status, usage = os.wait4(self._process.pid, os.WNOHANG)
                *lines, rest = (rest + output.read() + (b"\n" if has_ended else b"")).split(b"\n")
                for line in filter(None, lines):
                    self._read(line.decode(errors="replace"))
        self._process.returncode = os.waitstatus_to_exitcode(status)
        self.seconds, self.cpu_seconds = time.monotonic() - self._began, usage.ru_utime + usage.ru_stime

    def _read(self, line: str) -> None:
        self._last_output = time.monotonic()
        self._last_lines.append(line[:LINE_LIMIT])
        if started := STARTED.match(line):
            self._unfinished[started[1]] += 1
        elif ended := ENDED.match(line):
            self._unfinished[ended[1]] -= 1
            self._ended_tests += 1
        if self._shows_all or FAILURE.match(line):
            self._has_shown_failure = True
            self._say(f"{self.name}: {line[:LINE_LIMIT]}")

    def _conclude(self) -> None:
        self.has_passed = self._process.returncode in self._good_statuses and not self._is_stopped
        if self.has_passed:
            self._say(f"{self.name}: passed in {clock(self.seconds)}")
            return
        details = [] if self._has_shown_failure else list(self._last_lines)
        details += [f"did not end: {test}" for test in +self._unfinished][:LAST_LINES]
        outcome = "interrupted" if self._is_stopped else f"FAILED with status {self._process.returncode}"
        self._say("\n    ".join([f"{self.name}: {outcome}; its output is in {self._log}", *details]))
