"""Open connections between clusters with node agents, with real clients. `deploy/bench failover` has the seconds."""

import pytest

from lab import open_connections as steps
from lab import shared_install
from lab.connections import CONTROL
from lab.testbed import RESET_SECONDS, Server
from lab.testbed_clusters import Clusters
from lab.workloads import GATEWAYS, PEERS, Workloads

pytestmark = pytest.mark.disruptive


@pytest.fixture
def bed(lab, with_starling):
    with Clusters(lab) as clusters:
        yield clusters


def test_clients_outlast_a_short_cut_and_leave_a_cluster_that_is_cut_off(bed):
    assert bed.manifest()["spec"]["traffic"]["resetAfter"] == f"{RESET_SECONDS}s"
    callers = steps.served_by_eu(bed)
    steps.survive(callers, lambda: steps.cut_briefly(bed))
    steps.lose_eu(callers, lambda: bed.cut("eu"))


@pytest.mark.slow
def test_no_client_hangs_after_a_drain_with_a_deadline(bed):
    steps.drain_and_switch_off(bed, lambda: bed.cut("eu"))


@pytest.mark.slow
def test_a_drain_of_one_service_reports_and_ends_only_its_connections(bed):
    steps.drain_one_service(bed)


@pytest.mark.slow
def test_connections_are_visible_after_a_failback_and_rebalance_moves_them(bed):
    steps.fail_back_and_rebalance(bed)


def to_one_of_two_databases(bed):
    """The clients connect while only eu has a Pod."""
    server = Server("split", has_volume=True)
    bed.lab.clusters["us"].apply(bed.service(server))
    bed.serve(server, "eu")
    bed.export("us", server)
    callers = bed.call(server, "eu")
    bed.start("us", server)
    callers.wait_for("us", CONTROL)
    return callers


@pytest.mark.slow
def test_a_connection_to_the_only_place_a_named_pod_or_one_of_two_databases_outlasts_a_cut(bed):
    steps.outlast_a_cut(
        bed, steps.without_another_place(bed), steps.to_a_named_endpoint(bed), to_one_of_two_databases(bed))


@pytest.mark.slow
def test_no_connection_is_reset_without_the_setting(bed):
    steps.stay_without_the_setting(bed)


@pytest.mark.slow
def test_a_pod_that_shuts_down_in_order_keeps_its_connections(bed):
    server = Server("app", shutdown_seconds=60)
    steps.stay_during_a_shutdown(
        steps.served_by_eu(bed, server), lambda: bed.kubectl("eu", "delete", "pod", server.name, "--wait=false"))


@pytest.mark.slow
def test_clients_leave_a_lost_cluster_without_their_peer_and_api_server(bed):
    callers = steps.served_by_eu(bed)
    with bed.without_news("us"), bed.without_api_server("us"):
        steps.lose_eu(callers, lambda: bed.cut("eu"))


@pytest.mark.slow
def test_restarts_and_an_upgrade_reset_no_connection(bed):
    callers = steps.served_by_eu(bed)
    for part in ("gateways", "agents", "peers"):
        steps.survive(callers, lambda part=part: steps.restart_everything(bed, part))

    def upgrade():
        assert shared_install.upgrade(bed.names, shared_install.other_tag("eu")) == 0
    steps.survive(callers, upgrade)


@pytest.mark.slow
def test_clients_leave_a_node_that_loses_power(bed):
    eu = bed.lab.clusters["eu"]
    node = bed.nodes["eu"] = eu.nodes[1]
    callers = steps.served_by_eu(bed)
    try:
        steps.lose_eu(callers, node.power_off)
    finally:
        node.power_on()
    for selector in (PEERS, GATEWAYS):
        Workloads(eu).wait_until_spread(selector)
    bed.wait_until_connected()
