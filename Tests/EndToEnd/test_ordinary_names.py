"""The slice's traffic policy reaches clients that call a Service by its ordinary name, on real clusters.

`test_routine_changes.py` moves a Deployment between clusters."""

import json
import subprocess

import pytest

from lab import clusters, installed
from lab.ordinary_changes import Application, deployed, without_loss

pytestmark = pytest.mark.slow


def starling(*words, text=None):
    return subprocess.run([clusters.binaries() / "starling", *words], input=text, stdout=subprocess.PIPE, text=True,
                          check=True).stdout


def set_policies(*policies):
    manifest = json.loads(starling("get", "slice", "default", "-o", "json"))
    manifest["spec"].setdefault("traffic", {})["policies"] = policies
    starling("apply", "-f", "-", "--yes", "--wait", text=json.dumps(manifest))


def test_a_drain_and_weights_move_traffic_away_from_ready_pods(pair, request):
    near, far = Application(pair[0], "api", replicas=3), Application(pair[1], "api", replicas=3)
    request.addfinalizer(set_policies)
    stream = installed.stream(near.context, "api", per_second=20)
    with deployed(near, far), without_loss("a drain and weights", stream) as running:
        stream.wait_for_versions(near.version)
        running.begin("the drain")
        starling("drain", near.context, "--wait", "--yes")
        try:
            stream.wait_for_versions(far.version)
        finally:
            starling("undrain", near.context)
        stream.wait_for_versions(near.version)

        running.begin("the weights")
        set_policies({"services": [f"{installed.NAMESPACE}/api"], "weights": {near.context: 25, far.context: 75}})
        stream.wait_for_answers("a quarter stays", lambda latest: 30 <= sum(
            one.version == near.version for one in latest) <= 70, count=200)


def test_a_headless_name_works_without_a_service_of_its_own(pair):
    far = Application(pair[1], "members", is_headless=True)
    with deployed(far):
        connect = "import socket; socket.create_connection((b'members', 8080), 2)"
        clusters.eventually(lambda: not subprocess.run(installed.client(pair[0], connect), input=b"",
                                                       capture_output=True).returncode, 120, "an answer", 0.5)
