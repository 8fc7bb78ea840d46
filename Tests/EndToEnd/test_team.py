"""A colleague looks with a kubeconfig alone, and an admin rebuilds the context from the root key."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import urllib.request

import pytest

from lab import advice
from lab.clusters import binaries, eventually
from lab.installed import HOME, kubectl
from lab.shared_install import output, pods

ASK = """import http.client, ssl, sys
connection = http.client.HTTPSConnection(sys.argv[1], 7443, timeout=10, context=ssl._create_unverified_context())
connection.request("GET", "/v1/status")
print(connection.getresponse().status)"""


def machine(folder, **more):
    """The environment of a machine that has neither a context nor a key."""
    return os.environ | {"STARLING_CONFIG": str(folder / "config.yaml"), **more}


@pytest.fixture
def colleague(pair, namespace, tmp_path, request):
    """The environment of a user of the second cluster whose only role is `starling-reader`."""
    context = pair[1]
    kubectl(context, "-n", namespace, "create", "serviceaccount", "colleague")
    config = json.loads(kubectl(context, "config", "view", "--flatten", "--minify", "-o", "json"))
    config["users"][0]["user"] = {"token": kubectl(context, "-n", namespace, "create", "token", "colleague").strip()}
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    environment = machine(tmp_path / "starling", KUBECONFIG=str(tmp_path / "kubeconfig"))
    assert "starling-reader" in advice.starling("status", "--context", context, status=1, environment=environment)

    kubectl(context, "-n", HOME, "create", "rolebinding", namespace, "--role=starling-reader",
            f"--serviceaccount={namespace}:colleague")
    request.addfinalizer(lambda: kubectl(context, "-n", HOME, "delete", "rolebinding", namespace))
    question = ["kubectl", "-n", HOME, "auth", "can-i", "list", "pods"]
    eventually(lambda: subprocess.run(question, env=environment).returncode == 0, 30, "the role counts", 0.2)
    return environment


def test_a_reader_looks_and_can_do_nothing_else(pair, colleague):
    context = pair[1]

    def starling(*words, status=0):
        return advice.starling(*words, "--context", context, status=status, environment=colleague)
    assert json.loads(starling("status", "-o", "json"))["phase"] == "joined"
    assert starling("get", "slices", "-o", "name") == output("get", "slices", "-o", "name")
    assert "default" in starling("explain", "slice/default")
    doctor = subprocess.run([binaries() / "starling", "doctor", "--context", context, "-o", "json"], env=colleague,
                            stdout=subprocess.PIPE)
    assert json.loads(doctor.stdout)["answered"] == len(json.loads(output("get", "members", "-o", "json")))
    with subprocess.Popen([binaries() / "starling", "dashboard", "--context", context], env=colleague,
                          stdout=subprocess.PIPE, text=True) as dashboard:
        try:
            address = dashboard.stdout.readline().strip()
            eventually(lambda: b"default" in urllib.request.urlopen(f"{address}data").read(), 30, "the slice", 0.5)
        finally:
            dashboard.terminate()

    assert "no key is configured" in starling("label", context, "team=a", status=2)
    backup = pathlib.Path(colleague["KUBECONFIG"]).with_name("backup")
    assert "Unix socket" in starling("backup", backup, status=1) and not backup.exists()
    agent = pods(context, HOME, "app.kubernetes.io/name=starling-node")[0]["metadata"]["name"]
    for words in ("exec starling-0 -- true", "run mine --image=none", "get secret starling-identity", "get secrets",
                  "logs starling-0", "debug starling-0 --image=none", f"port-forward {agent} :10248"):
        done = subprocess.run(["kubectl", "-n", HOME, *words.split()], env=colleague, capture_output=True, text=True)
        assert done.returncode and "forbidden" in done.stderr.lower(), words
    # kubectl stops at reading the Pod, so the API server is also asked about the rights themselves.
    for words in ("create pods/starling-0 --subresource=exec", "get pods/starling-0 --subresource=exec",
                  "create pods/starling-0 --subresource=attach",
                  "patch pods/starling-0 --subresource=ephemeralcontainers",
                  f"get pods/{agent} --subresource=portforward", f"create pods/{agent} --subresource=portforward"):
        done = subprocess.run(["kubectl", "-n", HOME, "auth", "can-i", *words.split()], env=colleague,
                              capture_output=True, text=True)
        assert done.stdout.strip() == "no", words


def test_a_stranger_on_the_network_is_refused(lab, pair):
    peer, = pods(pair[1], HOME, "app.kubernetes.io/name=starling")
    node, = lab.clusters[pair[1]].nodes
    assert node.run(os.path.realpath(sys.executable), "-c", ASK, peer["status"]["podIP"]).strip() == "401"


def test_the_root_key_and_a_kubeconfig_rebuild_the_context(pair, tmp_path):
    old = pathlib.Path(os.environ["STARLING_CONFIG"]).parent
    key = shutil.copy(old / "root.key", tmp_path)
    new = machine(tmp_path / "new")
    both = [f"--context={context}" for context in pair]
    assert "context restore" in advice.starling("status", both[0], "--key", key, status=2, environment=new)

    advice.starling("context", "restore", "--key", key, *both, "--id", "0" * 64, status=1, environment=new)
    said = advice.starling("context", "restore", "--key", old / "root-2.key", *both, status=1, environment=new)
    assert "next root key" in said and not (tmp_path / "new").exists()
    advice.starling("context", "restore", "--key", key, *both, environment=new)
    assert (tmp_path / "new" / "genesis").read_bytes() == (old / "genesis").read_bytes()
    assert advice.starling("install", "--plan", *both, environment=new).count("nothing to change") == 2
