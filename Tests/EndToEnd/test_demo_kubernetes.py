"""`deploy/demo --kubernetes` and `deploy/lab`, as a user runs them. They leave nothing on this machine."""

import json
import os
import pathlib
import re
import signal
import subprocess

import pytest

from lab import guides
from lab.clusters import eventually
from lab.kube import cgroups, machine, registry
from lab.kube.programs import ROOT

pytestmark = pytest.mark.kubernetes


@pytest.fixture(autouse=True)
def able_machine():
    if reason := machine.obstacle():
        pytest.skip(f"this machine cannot run clusters: {reason}")


def remains(folder):
    groups = [group for hierarchy in cgroups.hierarchies() for group in hierarchy.parent.glob(f"{folder.name}-*")]
    return [path for path in (folder, pathlib.Path("/run/netns", folder.name), *groups) if path.exists()]


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_the_demo_gets_an_answer_and_keeps_its_clusters():
    with subprocess.Popen([ROOT / "deploy/demo", "--kubernetes", "--json", "--keep"], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as demo:
        try:
            said = ""
            while "Ctrl-C" not in said and (line := demo.stderr.readline()):
                said += line
            result = json.loads(demo.stdout.readline() or "{}")
            assert result.get("http_ok") and result.get("move_requests") and result.get("move_failed") == 0, said
            assert result.get("door_requests") and result.get("door_failed") == 0, said
            assert result.get("loss_ok") and {"grpc-stream", "postgres", "waiting"} <= set(result["reconnect_s"]), said
            admin = pathlib.Path(re.search(r"(\S+/admin) ", said)[1])
            assert "us" in subprocess.check_output([admin, "starling", "members"], text=True)
            assert subprocess.check_output([admin.with_name("on-eu-1"), "hostname"], text=True) == "eu-1\n"
            first_page = f"REGISTRY={registry.ADDRESS}\n" + guides.script("docs/start/two-clusters.md")
            guides.run(first_page, os.environ, 600, [admin])
        finally:
            demo.send_signal(signal.SIGINT)
    assert demo.returncode == 0
    assert remains(admin.parent) == []


@pytest.mark.slow
def test_a_killed_lab_leaves_no_process_and_the_next_one_clears_up():
    start = [ROOT / "deploy/lab", "--clusters=1", "--api-servers", "sh", "-c"]
    with subprocess.Popen([*start, "echo $STARLING_LAB; read line"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as lab:
        folder = pathlib.Path(lab.stdout.readline().strip())
        members = [path / "cgroup.procs" for path in remains(folder) if (path / "cgroup.procs").exists()]
        assert members
        lab.kill()
    eventually(lambda: not any(path.exists() and path.read_text() for path in members), 30, "its processes end", 0.1)
    after = subprocess.run([*start, "echo $STARLING_LAB; exit 3"], stdout=subprocess.PIPE, text=True)
    assert after.returncode == 3
    assert remains(folder) + remains(pathlib.Path(after.stdout.strip())) == []
