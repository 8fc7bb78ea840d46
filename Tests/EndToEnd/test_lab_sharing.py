"""The order of the files with tests on clusters, and which of them get the same lab."""

import contextlib
import itertools

import pytest

from lab import sharing


class Item:
    """A test, whose file is the first letter of its name."""

    def __init__(self, name, fixtures="with_starling contexts", mark=None):
        self.name, self.path, self.fixturenames = name, name[0], fixtures.split()
        self.iter_markers = lambda: [getattr(pytest.mark, mark).mark] if mark else []


def labs_of(*tests, failing=""):
    """Returns the names of the tests that ran in each lab."""
    ended = []

    @contextlib.contextmanager
    def start(_):
        yield (names := [""])
        ended.append(" ".join(names).strip())
    labs, items = sharing.Labs(start), list(tests)
    labs.arrange(items)
    for item, following in itertools.pairwise([*items, None]):
        labs.begin(item)
        if item.fixturenames:
            labs.provide([]).append(item.name)
        else:
            assert not labs.running
        labs.has_failure |= item.name == failing
        labs.end(item, following)
    return ended


def test_files_share_across_others_that_do_not():
    assert labs_of(
        Item("a"), Item("b", "api_servers"), Item("c", ""), Item("d", mark="clusters"), Item("e", "bare contexts"),
        Item("f1", "start_lab"), Item("f2", "start_lab"), Item("g", "api_servers"), Item("h"),
    ) == ["f1", "f2", "d", "e", "b g", "a h"]


def test_no_file_follows_a_destructive_one():
    assert labs_of(
        Item("a1", mark="destructive"), Item("a2"), Item("b", mark="destructive"), Item("c", mark="disruptive"),
        Item("d")) == ["d c a1 a2", "b"]


def test_a_failure_does_not_reach_the_next_file():
    assert labs_of(Item("a1"), Item("a2"), Item("b"), Item("c"), failing="a1") == ["a1 a2", "b c"]
