"""The installer's commands on a real cluster whose API server is slow, busy, or gone."""

import contextlib
import json
import os
import socket

import pytest

from lab import advice
from lab.installed import HOME
from lab.kube.traits import Traits
from lab.slow_front import LOST, SlowFront


@pytest.mark.slow
def test_install_and_uninstall_outlast_a_slow_api_server(start_lab, tmp_path):
    cluster = start_lab(Traits("eu")).clusters["eu"]
    with contextlib.closing(SlowFront(cluster.access, tmp_path)) as front:
        through = ["--kubeconfig", front.kubeconfig, "--context", "eu"]
        front.write_seconds = 2
        # The patch of CoreDNS names a resource version, so its repeat meets a conflict.
        front.faults = {"PATCH .*/statefulsets/": 429, "PATCH .*/daemonsets/": 502, "PATCH .*/deployments/": LOST,
                        "PATCH .*/configmaps/coredns": LOST, "GET .*/secrets/starling-join": LOST}
        advice.starling("install", *through, "--registry", os.environ["STARLING_TEST_REGISTRY"], "--no-check")
        assert front.faults == {}
        assert 1 < front.most_writes <= 8
        assert json.loads(advice.starling("status", "--context", "eu", "-o", "json"))["phase"] == "joined"
        corefile = cluster.kubectl("-n", "kube-system", "get", "configmap", "coredns", "-o=jsonpath={.data.Corefile}")
        assert corefile.count("clusterset.local:53") == 1

        # It deletes one object after the other, so a delay would fill no queue.
        front.write_seconds = 0
        front.faults = {"DELETE .*/statefulsets/": LOST, "DELETE .*/clusterroles/": 503, "DELETE .*/daemonsets/": 429}
        assert "ended its peer" in advice.starling("uninstall", *through, "--yes")
        assert front.faults == {}
        assert cluster.kubectl("get", "namespace", HOME, "--ignore-not-found") == ""


@pytest.mark.parametrize("command", [["install", "--registry=r.example"], ["uninstall", "--yes"]])
def test_a_server_that_is_gone_is_unreachable(command, tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        (tmp_path / "kubeconfig").write_text(json.dumps({
            "clusters": [{"name": "eu", "cluster": {"server": f"https://127.0.0.1:{closed.getsockname()[1]}"}}],
            "users": [{"name": "eu", "user": {"token": "t"}}],
            "contexts": [{"name": "eu", "context": {"cluster": "eu", "user": "eu"}}]}))
        output = advice.starling(*command, "--context", "eu", "--kubeconfig", tmp_path / "kubeconfig", status=3,
                                 environment={"HOME": str(tmp_path)})
    assert "the API server is not reachable" in output
