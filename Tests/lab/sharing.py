"""Decides which files of tests share a lab and in which order they run, and keeps that lab between them.

Only one lab runs at a time, because the thread of the tests is inside its network."""

import collections
import contextlib
import dataclasses
from collections.abc import Callable, Sequence

import pytest

from .kube import world
from .kube.traits import Traits

FIXTURES = {"lab", "contexts", "api_servers"}
INSTALL, API_SERVERS = "the shared install", "the shared API servers"
MARKS = {
    "disruptive": "its file restarts parts of a shared lab, and runs after the files that do not",
    "destructive": "its file leaves a shared lab unfit for others: it runs last, and the next file gets a new lab"}


@dataclasses.dataclass(frozen=True, order=True)
class Need:
    """What a file of tests needs and does. Files run in the order of these values."""

    lab: str = ""
    """INSTALL, API_SERVERS, or the file's path for a lab of its own. Empty: none."""
    is_destructive: bool = False
    is_disruptive: bool = False
    traits: Sequence[Traits] = dataclasses.field(default=(), compare=False)
    """Those of the mark `clusters`."""


def fixtures(item: pytest.Item) -> set[str]:
    return set(getattr(item, "fixturenames", ()))


def _need(tests: Sequence[pytest.Item]) -> Need:
    used = {name for test in tests for name in fixtures(test)}
    marks = {mark.name: mark.args for test in tests for mark in test.iter_markers()}
    if "clusters" in marks or "bare" in used or not used & {"with_starling", "api_servers"}:
        return Need(str(tests[0].path), traits=marks.get("clusters", ()))
    return Need(INSTALL if "with_starling" in used else API_SERVERS, "destructive" in marks, "disruptive" in marks)


class Labs:
    def __init__(
        self, start: Callable[[Sequence[Traits]], contextlib.AbstractContextManager[world.World]] = world.started,
    ) -> None:
        self._start, self._stack = start, contextlib.ExitStack()
        self._needs: dict[pytest.Item | None, Need] = collections.defaultdict(Need)
        self.need = Need()
        """That of the current test."""
        self.running: world.World | None = None
        self.has_failure = False
        """A test has failed in the running lab, which is then in an unknown state."""

    def arrange(self, items: list[pytest.Item]) -> None:
        """Sorts the tests. Those of one file keep their order."""
        files = collections.defaultdict(list)
        for item in items:
            if fixtures(item) & FIXTURES:
                files[item.path].append(item)
        for tests in files.values():
            self._needs.update(dict.fromkeys(tests, _need(tests)))
        items.sort(key=lambda item: self._needs[item])

    def begin(self, item: pytest.Item) -> None:
        self.need = self._needs[item]

    def provide(self, traits: Sequence[Traits]) -> world.World:
        """Returns the running lab, or starts one."""
        if not self.running:
            self.running, self.has_failure = self._stack.enter_context(self._start(traits)), False
        return self.running

    def end(self, item: pytest.Item, following: pytest.Item | None) -> None:
        """Removes the lab unless the following test can use it. A file keeps its lab, as its fixtures live there."""
        is_wanted = self.need.lab and self._needs[following].lab == self.need.lab
        is_unfit = self.has_failure or self.need.is_destructive
        if not (following and is_wanted) or (is_unfit and following.path != item.path):
            self.close()

    def close(self) -> None:
        self.running = None
        self._stack.close()
