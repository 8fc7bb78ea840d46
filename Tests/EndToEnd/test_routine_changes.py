"""Applications change in two real clusters, and their clients lose no request.

`test_ordinary_changes.py` and `test_spread.py` have the long forms. The changes run in turn: side by side they starve
the peers on two cores, and lookups time out."""

import pytest

from lab import moving, spreading
from lab.ordinary_changes import Application, remove_export, roll_out


def test_rollouts_of_a_remote_deployment_lose_no_request(pair, namespace):
    roll_out(2, (Application(pair[0], "rolled", has_probe=False, namespace=namespace), pair[1]))


def test_removals_of_an_export_lose_no_request(pair, namespace):
    remove_export(2, *(Application(context, "shared", namespace=namespace) for context in pair))


def test_a_deployment_moves_to_the_other_cluster_and_back_and_loses_no_request(with_starling):
    """Clients call `web`, and CoreDNS caches its answers."""
    moving.there_and_back(with_starling).assert_no_loss()


@pytest.mark.slow
def test_replicas_burst_from_a_full_quota_and_return_without_a_lost_request(with_starling):
    with spreading.example(with_starling):
        streams = spreading.burst_and_back(with_starling)
    streams.assert_no_loss()
