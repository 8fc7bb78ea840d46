"""An export stops answering while its Pods are ready. `deploy/bench failover` measures the seconds."""

import pytest

from lab import export_failures
from lab.twin_calls import TWIN
from lab.twins import deployed

pytestmark = pytest.mark.disruptive


@pytest.fixture(scope="module")
def twins(lab, with_starling):
    with deployed(with_starling, nodeName=lab.clusters["eu"].control_plane.name) as made:
        made.wait_until_joined()
        yield made


def assert_failures_end_with_the_move(event):
    """No new connection fails once the calls have reached the other exporter for good."""
    print(f"the last failed connection began after {event.last_failure():.1f} s")
    assert event.failed(targets=[TWIN]) == []
    for target in export_failures.TARGETS:
        moved = [one for one in event.calls if (one.target, one.mode, one.place) == (target, "new", "here")]
        after = sorted(one.began for one in moved)[export_failures.ANSWERS // 2]
        assert [one for one in event.failed(targets=[target]) if one.began > after] == []


def test_calls_leave_an_export_that_a_policy_shuts_off(twins):
    assert_failures_end_with_the_move(export_failures.policy_shuts_off(twins))


@pytest.mark.slow
def test_no_call_spills_into_an_export_that_is_shut_off(twins):
    assert export_failures.spillover_meets_a_policy(twins).failed() == []


@pytest.mark.slow
def test_nodes_leave_a_lost_exporter_while_the_api_server_is_down(lab, twins):
    assert_failures_end_with_the_move(export_failures.exporter_lost_without_api_server(
        twins, *lab.clusters.values(), outage=export_failures.unreachable_api_server))
    twins.wait_until_joined()
