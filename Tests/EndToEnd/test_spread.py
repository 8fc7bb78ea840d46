"""Replicas follow room and losses over three real clusters, under requests to the ordinary name.

`test_routine_changes.py` has the burst on two clusters."""

import json
import os
import time

import pytest

from lab import installed, moving, spreading
from lab.clusters import eventually
from lab.kube.traits import Traits
from lab.request_stream import WAIT_SECONDS
from lab.spreading import NAMESPACE

CONTEXTS = ["eu", "us", "ap"]
LOST_AFTER = 10

pytestmark = [pytest.mark.slow, pytest.mark.clusters(*map(Traits, CONTEXTS))]


@pytest.fixture(scope="module")
def three(lab):
    contexts = [f"--context={name}" for name in CONTEXTS]
    assert installed.starling("install", *contexts, "--registry", os.environ["STARLING_TEST_REGISTRY"]) == 0
    with spreading.example(CONTEXTS):
        for context in CONTEXTS:
            installed.kubectl(context, "-n", NAMESPACE, "expose", "deployment/web", "--name=twin", "--port=80",
                              "--target-port=8080")
        yield lab


def condition(context):
    status = json.loads(installed.kubectl(context, "get", "slice/default", "-o", "json"))["status"]
    return next((one["reason"] for one in status["conditions"] if one["type"] == "Spread"), None)


def test_a_cluster_with_a_full_quota_bursts_and_takes_its_share_back(three):
    spreading.burst_and_back(CONTEXTS).assert_no_loss()
    assert condition("us") == "Placed"


def ports_lost_as_with_the_twin(stream):
    """The ports of requests that went unanswered within a second of one to a plain Service with the same Pods.

    Without ready endpoints, kube-proxy uses Pods that are ending. A SYN to one that has gone stays in the node's
    conntrack table, and fails a later request from the same port."""
    times = [one.began for one in stream.control if one.is_unanswered]
    return {one.source_port for one in stream.requests
            if one.is_unanswered and any(abs(one.began - began) <= 1 for began in times)}


def test_the_others_take_over_from_a_cluster_that_is_cut_off(three):
    spreading.run(CONTEXTS, then="spread 4")
    spreading.wait_for(CONTEXTS, 4, 0, 0)
    with spreading.streams("a cut", CONTEXTS, control="twin") as cut:
        three.clusters["eu"].cut()
        began = time.monotonic()
        eventually(lambda: [wanted for wanted, _ in spreading.counts(CONTEXTS[1:])] == [2, 2], WAIT_SECONDS,
                   "the others scale", 0.1)
        seconds = time.monotonic() - began
        print(f"the others scaled {seconds - LOST_AFTER:.1f} s after lostAfter")
        assert seconds >= LOST_AFTER
        spreading.wait_for(CONTEXTS[1:], 2, 2)
    for context in CONTEXTS:
        moving.wait_for_ten_answers(context, NAMESPACE)
    with spreading.streams("the return", CONTEXTS) as running:
        three.clusters["eu"].heal()
        spreading.wait_for(CONTEXTS, 4, 0, 0)
        for stream in running.streams:
            stream.wait_for_answers("answers from eu", lambda latest: all(one.pod == "eu" for one in latest), 150)
    stale = {stream.title: ports_lost_as_with_the_twin(stream) for stream in cut.streams}
    running.assert_no_loss(is_excused=lambda stream, one: one.source_port in stale[stream.title])
    moving.replace_clients(CONTEXTS, NAMESPACE)


def test_a_drain_moves_replicas_and_traffic(three, capfd):
    spreading.run(CONTEXTS, then="spread 4")
    spreading.wait_for(CONTEXTS, 4, 0, 0)
    with spreading.streams("a drain and back", CONTEXTS) as running:
        assert installed.starling("drain", "eu", "--over", "20s", "--yes") == 0
        assert "it will stop answering, unless a spread starts one in time" in capfd.readouterr().out
        spreading.wait_for(CONTEXTS, 0, 2, 2)
        running.begin("the end of the drain")
        assert installed.starling("undrain", "eu") == 0
        spreading.wait_for(CONTEXTS, 4, 0, 0)
    running.assert_no_loss()


def test_doctor_and_drain_name_a_total_that_cannot_be_met(three, capfd):
    spreading.run(CONTEXTS, then="spread 4")
    spreading.wait_for(CONTEXTS, 4, 0, 0)
    assert "SpreadShort" not in installed.findings("us")

    def allow(cap, reported):
        for context in CONTEXTS[1:]:
            installed.kubectl(context, "-n", NAMESPACE, "label", "--overwrite", "deployment/web",
                              f"starling.dev/spread-max={cap}")
        eventually(lambda: spreading.caps() == reported, WAIT_SECONDS, "the caps", 0.5)
    allow(1, {"eu": 6, "us": 1, "ap": 1})
    assert installed.starling("drain", "eu", "--over", "0s", "--yes") == 0
    assert "the other clusters allow 2 of 4 replicas of spreading/web" in capfd.readouterr().out
    spreading.wait_for(CONTEXTS, 2, 1, 1)
    finding = installed.findings("us")["SpreadShort"]
    assert finding["message"].startswith("there is room for 2 of 4")
    assert finding["command"] == "starling explain spread/spreading/web"
    assert installed.starling("undrain", "eu") == 0
    allow(6, dict.fromkeys(CONTEXTS, 6))
    spreading.wait_for(CONTEXTS, 4, 0, 0)
    eventually(lambda: "SpreadShort" not in installed.findings("us"), WAIT_SECONDS, "the finding ends", 1)


def test_pods_that_find_no_node_start_elsewhere(three):
    eu = three.clusters["eu"]
    spreading.run(CONTEXTS, then="spread 4")
    spreading.wait_for(CONTEXTS, 4, 0, 0)
    eu.kubectl("cordon", eu.nodes[0].name)
    spreading.run(CONTEXTS, then="spread 6")
    eventually(lambda: spreading.counts(CONTEXTS) == [(6, 4), (1, 1), (1, 1)], WAIT_SECONDS, "a burst", 0.5)
    eu.kubectl("uncordon", eu.nodes[0].name)
    spreading.wait_for(CONTEXTS, 6, 0, 0)


def test_an_autoscaler_gets_its_minimum_once_it_consents(three):
    def kubectl(*words):
        return three.clusters["eu"].kubectl("-n", NAMESPACE, *words)
    kubectl("autoscale", "deployment/web", "--min=1", "--max=8")
    eventually(lambda: condition("us") == "NoConsentOnHPA", WAIT_SECONDS, "the condition", 0.5)
    spreading.run(CONTEXTS, then="spread 5")
    kubectl("annotate", "hpa/web", "starling.dev/spread-max=6")
    eventually(lambda: kubectl("get", "hpa/web", "-o", "jsonpath={.spec.minReplicas}") == "5", WAIT_SECONDS,
               "the minimum", 0.5)
