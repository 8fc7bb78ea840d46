"""The everyday commands on real clusters: export, unexport, spread and slice create."""

import json
import os

import pytest

from lab import installed
from lab.advice import starling
from lab.clusters import eventually


@pytest.fixture
def plain(with_starling):
    """The name of a namespace in both clusters that has no label yet."""
    for context in with_starling:
        installed.kubectl(context, "create", "namespace", "everyday")
    yield "everyday"
    for context in with_starling:
        installed.kubectl(context, "delete", "namespace", "everyday")


def read(context, namespace, name):
    return json.loads(installed.kubectl(context, "-n", namespace, "get", name, "-o", "json"))


def labels(contexts, namespace):
    return [read(one, namespace, f"namespace/{namespace}")["metadata"]["labels"].get("starling.dev/slice")
            for one in contexts]


def test_export_and_take_back(with_starling, plain):
    eu, us = with_starling
    both = [f"--context={context}" for context in with_starling]
    assert "not found" in starling("export", f"{plain}/web", *both, status=1)
    assert labels(with_starling, plain) == [None, None]

    installed.kubectl(eu, "-n", plain, "create", "service", "clusterip", "web", "--tcp=80")
    for _ in range(2):
        assert f"{us}: has no Service" in starling("export", f"{plain}/web", *both)
    assert labels(with_starling, plain) == ["default", "default"]

    def imported():
        return "web" in installed.kubectl(us, "-n", plain, "get", "serviceimports", "-o", "name")
    eventually(imported, 60, "the import", 0.5)
    starling("unexport", "svc/web", "-n", plain, *both)
    eventually(lambda: not imported(), 60, "the import is gone", 0.5)
    starling("unexport", f"{plain}/web", *both, status=1)


@pytest.mark.slow
def test_a_new_slice_and_a_spread(with_starling, plain):
    both = [f"--context={context}" for context in with_starling]
    starling("slice", "create", "green", "-n", plain, *both, "--yes")
    assert labels(with_starling, plain) == ["green", "green"]

    spread = ["spread", f"{plain}/idle", *both, "--yes", "--shrink-after", "10s"]
    assert "Deployment everyday/idle not found" in starling(*spread, "--replicas", "4", status=1)
    image = os.environ.get("STARLING_TEST_IMAGE", "python:3-slim")
    for context in with_starling:
        installed.kubectl(context, "-n", plain, "create", "deployment", "idle", "--image", image, "--", "sleep", "999")
    installed.kubectl(with_starling[0], "-n", plain, "autoscale", "deployment", "idle", "--max", "5")
    starling(*spread, "--replicas", "4")

    def counts():
        return [read(one, plain, "deployment/idle")["spec"]["replicas"] for one in with_starling]
    eventually(lambda: counts() == [2, 2], 120, "two replicas in each cluster", 1)
    assert "keeps its cap of 4" in starling(*spread, "--replicas", "6")
    eventually(lambda: counts() == [3, 3], 120, "three replicas in each cluster", 1)
    starling("delete", "spread", f"{plain}/idle", "--yes")
    starling("delete", "slice/green", "--force", "--yes")
    for context in with_starling:
        installed.kubectl(context, "delete", "clusterrolebinding", "starling-spread")
