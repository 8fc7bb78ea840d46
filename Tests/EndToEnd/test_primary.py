"""A name with one primary on clusters with node agents, and the warning about a name that has none.

`test_primary_three_clusters.py` has a caller with old state, and repeated switches of PostgreSQL."""

import os
import pty
import select
import subprocess

import pytest

from lab import installed, primaries
from lab.clusters import eventually
from lab.testbed import Server
from lab.testbed_clusters import Clusters

pytestmark = pytest.mark.disruptive

STATEFUL = Server("db", (), has_volume=True)


@pytest.fixture
def bed(lab, with_starling):
    with Clusters(lab) as clusters:
        yield clusters


@pytest.mark.slow
def test_no_cluster_serves_in_the_pause_and_another_service_stays_open(bed):
    primaries.switch_with_a_pause(bed)


def unexported(bed, server):
    """Starts the server in both clusters, and returns the command that exports it."""
    for name, cluster in bed.lab.clusters.items():
        cluster.apply(bed.service(server))
        bed.start(name, server)
    for name in bed.names:
        bed.wait_for_pod(name, server.name)
    return ["export", bed.path(server), "--context=eu"]


def wait_for_warning(bed, server, is_expected):
    def is_right():
        return is_expected == (bed.path(server) in str(installed.findings("us").get("DatabaseSplit")))
    eventually(is_right, 120, f"doctor {'warns' if is_expected else 'does not warn'} of {bed.path(server)}", 0.5)


@pytest.mark.parametrize("answer", ["--primary=eu", pytest.param("--active-active", marks=pytest.mark.slow)])
def test_volumes_in_two_clusters_cause_a_warning_that_one_command_ends(bed, answer):
    export = unexported(bed, STATEFUL)
    warnings = [line for line in bed.starling(*export).splitlines() if "warning:" in line]
    assert any(bed.path(STATEFUL) in line for line in warnings)
    wait_for_warning(bed, STATEFUL, True)

    assert "warning:" not in bed.starling(*export, answer, "--yes")
    wait_for_warning(bed, STATEFUL, False)
    assert "warning:" not in bed.starling(*export)


@pytest.mark.slow
def test_pods_without_volumes_cause_no_warning(bed):
    server = Server("web", ())
    assert "warning:" not in bed.starling(*unexported(bed, server))
    bed.wait_until_served(server, *bed.names)
    assert "DatabaseSplit" not in installed.findings("us")


@pytest.mark.slow
def test_export_asks_on_a_terminal_before_it_joins_two_databases(bed):
    keyboard, terminal = pty.openpty()
    bed.callback(os.close, keyboard)
    export = ["setsid", "--ctty", "--wait", *bed.command(*unexported(bed, STATEFUL))]
    command = subprocess.Popen(export, stdin=terminal, stdout=terminal, stderr=terminal)
    bed.callback(command.kill)
    os.close(terminal)
    shown = bytearray()

    def has_asked():
        assert command.poll() is None, shown.decode()
        while select.select([keyboard], [], [], 0.5)[0]:
            shown.extend(os.read(keyboard, 4096))
        if b"primary" not in shown or shown.endswith(b"\n"):
            raise ValueError(shown.decode())
        return True
    eventually(has_asked, 60, "a question")
    assert not any(bed.kubectl(name, "get", "serviceexports", "-o", "name") for name in bed.names)

    os.write(keyboard, b"eu\n")
    assert command.wait(120) == 0
    bed.call(STATEFUL, "eu", bed.names)


@pytest.mark.slow
def test_a_primary_that_is_cut_off_is_replaced_only_by_force(bed):
    primaries.force_a_switch(bed)


@pytest.mark.slow
def test_nothing_switches_when_the_primary_fails(bed):
    primaries.stay_with_a_failed_primary(bed)


@pytest.mark.slow
def test_the_pause_outlasts_restarts(bed):
    primaries.stay_closed_through_restarts(bed, "peers", "gateways", "agents")


@pytest.mark.slow
def test_a_switch_resumes_when_the_primary_returns(bed):
    primaries.resume_a_switch(bed)


@pytest.mark.slow
def test_an_old_manifest_and_a_rollback_never_make_two_clusters_serve(bed):
    primaries.go_back_by_other_means(bed)
