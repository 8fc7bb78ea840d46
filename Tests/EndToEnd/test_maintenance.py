"""Planned work on Starling and on the nodes of real clusters loses no request."""

import os

import pytest

from lab import disruptions, installed, shared_install
from lab.ordinary_changes import without_loss
from lab.workloads import Workloads

pytestmark = pytest.mark.disruptive


def test_an_upgrade_replaces_every_image_and_loses_no_request(pair):
    if not os.environ.get("STARLING_TEST_TAG"):
        pytest.skip("STARLING_TEST_TAG is not set")
    tag = shared_install.other_tag(pair[0])
    streams = [installed.stream(context, installed.name(1 - index)) for index, context in enumerate(pair)]
    with without_loss("an upgrade", *streams):
        assert shared_install.upgrade(pair, tag) == 0
        for stream in streams:
            stream.wait_for_answers("answers after the upgrade", bool, disruptions.FINAL_ANSWERS)
    for context in pair:
        assert shared_install.tags(context) == {tag}


def test_deleted_peers_lose_no_request(lab, pair):
    with disruptions.without_loss("deleted peers", lab) as running:
        disruptions.delete_each_peer(lab.clusters["eu"], running)
        disruptions.delete_all_peers(lab.clusters["eu"], running)


@pytest.mark.slow
def test_a_drain_of_the_leaders_node_loses_no_request(lab, pair):
    """The peer has to leave its local volume, and moves back when the node takes Pods again."""
    eu = lab.clusters["eu"]
    Workloads(eu).concentrate_on(eu.nodes[1])
    with disruptions.without_loss("a drain", lab) as running:
        disruptions.drain(eu, eu.nodes[1], running)
