"""A second install keeps what an admin has set, and `starling repair` brings a damaged installation back."""

import pytest

from lab import advice, edits, installed
from lab.clusters import eventually
from lab.installed import HOME, kubectl
from lab.kube.traits import Traits
from lab.shared_install import answer, members

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu"), Traits("us"))]


def pod_ids():
    return kubectl("eu", "-n", HOME, "get", "pods", "-o", "jsonpath={.items[*].metadata.uid}")


def repair(*words, status=0):
    return advice.starling("repair", "--context=eu", *words, status=status)


def test_a_second_install_keeps_edits_and_restarts_nothing(pair):
    edits.make("eu")
    edits.edit_a_policy("eu")
    before, made = pod_ids(), edits.read("eu")
    said = advice.starling("install", "--context=eu", "--no-check")
    assert "keeps your edit" in said and "restarts" not in said
    assert (pod_ids(), edits.read("eu")) == (before, made)
    assert "eu: nothing to change" in advice.starling("install", "--context=eu", "--plan")
    assert "found nothing wrong" in repair()


def test_a_flag_that_changes_an_option_restarts_the_peer_and_says_so(pair):
    words = ["install", "--context=eu", "--no-check", "--dns=coredns-custom"]
    before = pod_ids()
    assert "eu: restarts the peers\n" in advice.starling(*words, "--plan") and pod_ids() == before
    address = kubectl("eu", "-n", HOME, "get", "configmap/starling-peer", "-o", "jsonpath={.data.STARLING_ADVERTISE}")
    with installed.Load(pair, "a restart for an option") as load:
        assert "restarts the peers" in advice.starling(*words[:-1], "--address", address)
    load.assert_no_loss()
    assert pod_ids() != before


def test_lost_objects_and_rights_return(pair):
    edits.make("eu")
    assert "found nothing wrong" in repair()
    made = edits.read("eu")
    kubectl("eu", "-n", HOME, "delete", "daemonset/starling-node", "configmap/starling-peer", "service/starling-names")
    kubectl("eu", "-n", HOME, "scale", "statefulset/starling", "--replicas=0")
    kubectl("eu", "patch", "clusterrole/starling", "--type=json", "-p", '[{"op": "remove", "path": "/rules/0"}]')

    shown = repair("--plan")
    for fault in ("DaemonSet starling-node is missing", "starling has 0 replicas", "rules of the ClusterRole starling"):
        assert fault in shown
    assert not kubectl("eu", "-n", HOME, "get", "daemonsets", "-o", "name")
    assert "leads to the cluster eu, not to us" in repair("--cluster=us", status=1)
    assert "repaired" in repair()
    assert edits.read("eu") == made and "found nothing wrong" in repair()
    answer("eu", installed.name(1))


def test_doctor_tells_a_cut_from_a_deleted_namespace_and_its_cure_works(lab, pair):
    def finding():
        return eventually(lambda: installed.findings("us").get("PeerUnreachable"), 120, "the finding", 1)
    edits.make("eu")
    repair()
    made, before = edits.read("eu"), members()
    lab.clusters["eu"].cut()
    try:
        cut = finding()
    finally:
        lab.clusters["eu"].heal()
    assert "installation is in order" in cut["message"] and not cut["command"]

    kubectl("eu", "delete", "namespace", HOME, "--timeout=180s")
    gone = finding()
    assert f"the namespace {HOME} is gone" in gone["message"]
    advice.starling(*gone["command"].split()[1:])
    assert edits.read("eu") == made and len(members() - before) == 1
    for index, context in enumerate(pair):
        answer(context, installed.name(1 - index), timeout=180)
