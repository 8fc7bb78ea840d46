"""`/healthz` of a peer whose work hangs."""

import os
import shutil

import pytest

from lab import clusters, demo

# The daemon gives a step two minutes.
pytestmark = pytest.mark.slow


def health(cluster):
    connection = clusters.UnixConnection(cluster.socket)
    try:
        connection.request("GET", "/healthz")
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


def test_it_fails_while_a_step_hangs(tmp_path):
    gate = tmp_path / "gate"
    nft = tmp_path / "nft"
    nft.write_text(f'#!/bin/sh\nwhile [ -e {gate} ]; do sleep 1; done\nexec {shutil.which("nft")} "$@"\n')
    nft.chmod(0o755)
    lab = clusters.Lab(wrapper=["env", f"PATH={tmp_path}:{os.environ['PATH']}"])
    try:
        story = demo.Demo(lab, lambda text: None)
        story.form_cluster_set()
        a, *_ = lab.clusters.values()
        assert health(a) == (200, "ok\n")
        gate.touch()
        manifest = lab.directory / "blue.yaml"
        manifest.write_text(demo.manifest(story.names))
        a.cli("apply", "-f", manifest, "--yes")
        clusters.eventually(lambda: health(a)[0] == 503, 300, "a failing health check", interval=1)
        assert health(a)[1] == "changing the host's routes and packet rules hangs\n"
        gate.unlink()
        clusters.eventually(lambda: health(a)[0] == 200, 60, "a passing health check", interval=1)
    finally:
        gate.unlink(missing_ok=True)
        lab.close()
