"""`verify` and `install` test the requests that a slice allows, and take nothing from its applications."""

import json

import pytest

from lab import advice, clusters, installed

pytestmark = [pytest.mark.slow, pytest.mark.disruptive]


def flags(contexts):
    return [f"--context={context}" for context in contexts]


def test_a_cluster_is_tested_until_its_drain_ends(pair, request):
    request.addfinalizer(lambda: advice.starling("undrain", pair[1], "--wait"))
    advice.starling("drain", pair[1], "--over", "10m", "--yes")
    assert "skipped" not in advice.starling("verify", *flags(pair))

    advice.starling("drain", pair[1], "--yes", "--wait")
    assert f"{pair[1]} is drained" in advice.starling("verify", *flags(pair), status=7)


def test_a_test_service_displaces_no_export(pair, namespace, request, tmp_path):
    def exports():
        found = json.loads(installed.kubectl(pair[0], "get", "serviceexports", "-A", "-o", "json"))["items"]
        return {one["metadata"]["uid"]: one.get("status", {}).get("conditions", []) for one in found
                if not one["metadata"]["namespace"].startswith(("starling-check", "starling-probe-"))}

    def are_ready():
        return all(any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)
                   for conditions in exports().values())

    def set_limit(**limit):
        manifest = json.loads(advice.starling("get", "slice", "default", "-o", "json"))
        manifest["spec"]["exports"] = limit
        (tmp_path / "slice.json").write_text(json.dumps(manifest))
        advice.starling("apply", "-f", tmp_path / "slice.json", "--yes", "--wait")

    for name in "abc":
        installed.apply(pair[0], [("v1", "Service", {"name": name}, {"ports": [{"port": 80}]}),
                                  ("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name}, {})], namespace)
    clusters.eventually(are_ready, 60, "the exports are ready", 1)
    request.addfinalizer(set_limit)
    set_limit(servicesPerCluster=len(exports()))
    # A displaced export gets a new `lastTransitionTime`, even if it has returned since.
    before = exports()
    assert are_ready()

    verified = advice.starling("verify", *flags(pair), status=7)
    repeated = advice.starling("install", *flags(pair))

    assert exports() == before
    for output in (verified, repeated):
        assert output.count("has reached exports.servicesPerCluster") == 1
    assert f"{pair[0]} → {pair[1]}: check-{pair[1]}" in repeated


def test_a_namespace_is_tested_under_the_slice_that_names_it(pair, request):
    for context in pair:
        installed.apply(context, [("v1", "Namespace", {"name": "own", "labels": {"starling.dev/slice": "own"}}, {})])
        request.addfinalizer(lambda context=context: installed.kubectl(context, "delete", "namespace", "own"))
    advice.starling("slice", "create", "own", *flags(pair), "--namespace=own", "--yes", "--wait")
    request.addfinalizer(lambda: advice.starling("delete", "slice/own", "--force", "--yes", "--wait"))

    assert "in slice own" in advice.starling("verify", "-n", "own", *flags(pair))
