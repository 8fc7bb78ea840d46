"""A plugin of pytest: prints each result at once in the form that `stage` reads, and divides tests into parts."""

import argparse
import re

import pytest

FAILURE_LINES = 20


def part(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError(f"'{text}' is not a part such as 2/8")
    return int(found[1]), int(found[2])


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", type=part, default=(1, 1), metavar="I/N", help="one of N parts of the selected tests")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deals out whole files in turn. A test that starts its own clusters costs as much, and goes alone."""
    number, count = config.getoption("--part")
    turns: dict[str, int] = {}

    def turn(item: pytest.Item) -> int:
        unit = item.nodeid if "start_lab" in getattr(item, "fixturenames", ()) else str(item.path)
        return turns.setdefault(unit, len(turns))
    # A test with the parameter `old` exists once for each earlier release that is built. Those are dealt last, so
    # that every other test is in the same part on every machine.
    for item in sorted(items, key=lambda item: "old" in getattr(item, "fixturenames", ())):
        turn(item)
    items[:] = [item for item in items if turn(item) % count == number - 1]


class Results:
    def __init__(self, terminal: pytest.TerminalReporter) -> None:
        self._terminal = terminal

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            lines = [f"✘ Test {report.nodeid} failed after {report.duration:.1f} seconds, in its {report.when}"]
            lines += [f"✘   {line}" for line in report.longreprtext.splitlines()[-FAILURE_LINES:]]
        elif report.passed and report.when == "call" and not isinstance(report, pytest.SubtestReport):
            lines = [f"✔ Test {report.nodeid} passed after {report.duration:.1f} seconds"]
        else:
            return
        self._terminal.write("\n".join(["", *lines, ""]), flush=True)


def pytest_sessionstart(session: pytest.Session) -> None:
    # A worker of pytest-xdist sends its reports to the main process.
    if not hasattr(session.config, "workerinput"):
        plugins = session.config.pluginmanager
        plugins.register(Results(plugins.getplugin("terminalreporter")))
