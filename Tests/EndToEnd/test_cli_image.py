"""The CLI in its image, started as docs/reference/client.md says. A cluster's only node is also the user's machine."""

import contextlib
import json
import os
import pathlib
import pty
import re
import select
import shutil
import subprocess

import pytest

from lab import docker_run
from lab.kube import programs
from lab.kube.traits import Traits

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu"))]

PAGE = programs.ROOT / "docs" / "reference/client.md"
FUNCTION, FOR_DESKTOP = re.findall(r"^```sh\n(.*?)^```", PAGE.read_text(), re.M | re.S)
IMAGE, = re.findall(r"\S+/starling:\d\S+", FUNCTION)
# The first user of a Mac.
HOME, USER, GROUP = pathlib.PurePath("/Users/admin"), 501, 20
PASSPHRASE = "only for this test"
LIMIT_SECONDS = 600
# The exit status when no peer answers.
UNREACHABLE = 3


class Laptop:
    def __init__(self, node):
        self.node, self.home, self.runtime = node, node.file(str(HOME)), docker_run.Runtime(node)
        self.variables = {"STARLING_PASSPHRASE": PASSPHRASE}

    def write(self, name, content):
        self.node.write(str(HOME / name), content)
        (self.home / name).chmod(0o600)
        self.own()

    def own(self):
        subprocess.run(["chown", "-R", f"{USER}:{GROUP}", self.home], check=True)

    def shell(self, script, *words, **streams):
        """Runs bash as the user, in the folder `project`."""
        subprocess.run(self.node.command(
            "setpriv", f"--reuid={USER}", f"--regid={GROUP}", "--clear-groups", "env", f"--chdir={HOME}/project",
            f"HOME={HOME}", "bash", "-ec", script, "bash", *words), check=True, **streams)

    def docker_run(self, words, **streams):
        """What the page's function asks of Docker."""
        self.shell(f"docker() {{ printf '%s\\0' \"$@\" >~/asked; }}\n{FUNCTION}\nstarling \"$@\"", *words, **streams)
        verb, *asked = (self.home / "asked").read_text().split("\0")[:-1]
        assert verb == "run"
        return asked

    def starling(self, *words, text="", status=0, without=()):
        """In a pipe. Gives the output after a success, else the errors."""
        asked = [word for word in self.docker_run(words, stdin=subprocess.DEVNULL) if word not in without]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with self.runtime.container(asked, self.variables, **pipes) as process:
            output, errors = process.communicate(text, LIMIT_SECONDS)
        assert process.returncode == status, output + errors
        return errors if status else output

    def at_a_terminal(self, *words):
        """Types the passphrase at each question for it, and gives the screen."""
        ours, theirs = pty.openpty()
        asked, screen = self.docker_run(words, stdin=theirs, stdout=theirs), ""
        with (self.runtime.container(asked, {}, stdin=theirs, stdout=theirs, stderr=theirs) as process,
              open(ours, "r+b", buffering=0) as terminal):
            os.close(theirs)
            # Reading fails when the other side is closed.
            with contextlib.suppress(OSError):
                while select.select([terminal], [], [], LIMIT_SECONDS)[0]:
                    screen += terminal.read(4096).decode(errors="replace")
                    if re.search(r"[Pp]assphrase[^\n]*: \Z", screen):
                        terminal.write(f"{PASSPHRASE}\n".encode())
            assert process.wait(10) == 0, screen
        return screen


@pytest.fixture(scope="module")
def laptop(lab):
    """It has a release's images, and a kubeconfig as a local cluster writes it."""
    cluster = lab.clusters["eu"]
    made = Laptop(cluster.control_plane)
    shutil.copytree(lab.archives, made.home / "project/release-files")
    kubeconfig = json.loads(cluster.kubeconfig.read_text())
    kubeconfig["clusters"][0]["cluster"]["server"] = "https://127.0.0.1:6443"
    made.write(".kube/config", kubeconfig)
    made.runtime.load(HOME / "project/release-files/starling.tar", IMAGE)
    return made


@pytest.fixture(scope="module")
def with_keys(laptop):
    screen = laptop.at_a_terminal("init", "--name", "laptop")
    assert "Repeat the passphrase" in screen and PASSPHRASE not in screen
    return laptop


@pytest.fixture(scope="module")
def after_install(with_keys):
    with_keys.starling("install", "--context", "eu", "--from", "release-files")
    return with_keys


def test_the_keys_outlive_the_container_and_are_the_users(with_keys):
    folder = with_keys.home / ".config/starling"
    assert {"config.yaml", "genesis", "root.key", "root-2.key"} <= {path.name for path in folder.iterdir()}
    assert {(path.stat().st_uid, path.stat().st_gid) for path in folder.iterdir()} == {(USER, GROUP)}
    assert (folder / "root.key").stat().st_mode & 0o077 == 0
    assert "exists" in with_keys.starling("init", "--name", "laptop", status=1)


def test_later_containers_and_the_program_outside_use_the_install(after_install):
    inside = json.loads(after_install.starling("status", "-o", "json"))
    assert (inside["phase"], inside["cluster"]) == ("joined", "eu")
    outside = subprocess.run(
        ["starling", "get", "slices", "-o", "name", "--config", after_install.home / ".config/starling/config.yaml"],
        env=os.environ | after_install.variables, stdout=subprocess.PIPE, text=True, check=True)
    assert "default" in outside.stdout
    assert after_install.starling("get", "slices", "-o", "name") == outside.stdout


def test_files_of_the_current_folder_and_pipes(after_install):
    def manifest(name, cidr):
        return {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": name},
                "spec": {"cidr": cidr, "members": [{"cluster": "eu", "namespaces": [name]}]}}
    after_install.write("project/blue.yaml", manifest("blue", "10.11.0.0/16"))
    after_install.starling("apply", "-f", "blue.yaml", "--yes")
    after_install.starling("apply", "-f", "-", "--yes", text=json.dumps(manifest("green", "10.12.0.0/16")))
    names = after_install.starling("get", "slices", "-o", "name")
    assert "blue" in names and "green" in names
    after_install.starling("token", "create", "--cluster", "us", "--out", "us.token")
    after_install.shell("test -s us.token -a -O us.token")


def test_both_ways_to_a_cluster_on_the_same_machine(after_install):
    status = ["status", "--context", "eu"]
    assert "joined" in after_install.starling(*status)
    assert "refused" in after_install.starling(*status, status=UNREACHABLE, without=["--network", "host"])

    # Docker Desktop provides this name. Here it is in the machine's file, with an address that the certificate lacks.
    with open(after_install.node.file("/etc/hosts"), "a") as hosts:
        print("127.0.0.2 host.docker.internal", file=hosts)
    shutil.copy(programs.clients() / "kubectl", after_install.home / "project")
    after_install.shell("PATH=$PWD:$PATH; starling() { echo \"$@\" >~/command; }\n" + FOR_DESKTOP)
    command = (after_install.home / "command").read_text().split()
    assert "joined" in after_install.starling(*command)
    after_install.shell("./kubectl --kubeconfig ~/.kube/for-starling config unset clusters.eu.tls-server-name")
    assert "certificate" in after_install.starling(*command, status=UNREACHABLE)


def test_a_missing_credential_plugin_is_named(after_install):
    kubeconfig = json.loads((after_install.home / ".kube/config").read_text())
    kubeconfig["users"][0]["user"] = {"exec": {
        "apiVersion": "client.authentication.k8s.io/v1", "command": "cloud-login", "interactiveMode": "Never"}}
    after_install.write(".kube/cloud", kubeconfig)
    assert "cloud-login" in after_install.starling("status", "--kubeconfig", HOME / ".kube/cloud", status=UNREACHABLE)
