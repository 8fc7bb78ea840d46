"""Nothing that a script or a client of a release could use is gone: see Tests/Releases/README.md."""

import contextlib

import pytest
import yaml

from lab import (
    clusters,
    namespaces,
    stored,
    stored_of_hosts,
    surface,
    surface_fleet,
    surface_programs,
    surface_resources,
)

RELEASES = stored.releases()
# The kinds of lines that each source shows.
OF_PROGRAMS = ("command", "flag", "value", "key", "manifest")
OF_RESOURCES = ("resource", "chart")


def promised(kinds):
    lines = {line for release in RELEASES for line in surface.promised(release) if line.split()[0] in kinds}
    assert lines
    return lines


def assert_none_gone(lines):
    assert not lines, "gone:\n" + "\n".join(sorted(lines))


@pytest.fixture(scope="module")
def program_lines():
    return surface_programs.lines()


def test_commands_flags_options_and_manifest_fields_stay(program_lines):
    assert_none_gone(promised(OF_PROGRAMS) - program_lines)


def test_the_recorder_sets_each_field_of_a_slice(program_lines):
    def fields(value, path):
        yield f"manifest {path}"
        if isinstance(value, dict):
            for name, inner in value.items():
                yield from fields(inner, f"{path}.{name}")
        elif isinstance(value, list):
            for item in value:
                yield from fields(item, f"{path}[]")
    recorded = {line for text in (stored_of_hosts.BLUE, stored_of_hosts.GREEN, stored_of_hosts.RED)
                for line in fields(yaml.safe_load(text)["spec"], "spec")}
    known = {line for line in program_lines if line.startswith("manifest ")}
    assert known and known - recorded == set()


def test_resources_and_chart_values_stay():
    assert_none_gone(promised(OF_RESOURCES) - surface_resources.lines(surface.ROOT / "deploy"))


def test_no_name_of_a_type_or_module_counts_as_a_metric():
    assert not promised(("metric",)) & {f"metric {name}" for name in surface_programs.not_metrics()}


@pytest.mark.full
def test_routes_json_exit_statuses_and_metrics_stay(program_lines):
    if reason := namespaces.supported():
        pytest.skip(f"no fleet without namespaces: {reason}")
    wanted = promised(("route", "json", "exit", "metric")) - program_lines
    with contextlib.closing(clusters.Lab()) as lab:
        fleet = surface_fleet.Fleet(lab)
        fleet.form()

        def has_shown_all():
            fleet.read()
            return not any(map(surface_fleet.is_of_reading, wanted - fleet.lines))

        # A fleet shows some fields only after its first measurements. The assertion names those that never come.
        with contextlib.suppress(TimeoutError):
            clusters.eventually(has_shown_all, surface_fleet.DEADLINE, "all answers are complete", 1)
        fleet.change()
    assert_none_gone(wanted - fleet.lines)
