"""The agent puts its plugin into the runtime's folders only while a slice needs it, and only where it can run."""

import json
import shutil
import subprocess

import pytest

import test_cni
from lab import clusters, needs
from lab.clusters import eventually


def listing(version="0.3.0", **more):
    """With spaces and an order that no JSON writer would restore."""
    plugins = [{"type": "ptp", "mtu": 1460}]
    return json.dumps({"name": "pods", "cniVersion": version, "plugins": plugins, **more}, indent=3)


class Node(test_cni.Node):
    """With the two folders of a runtime, and a second slice of overlay `service`."""

    def __init__(self):
        super().__init__(test_cni.IPV4)
        self.conf, self.bin = self.directory / "net.d", self.directory / "bin"
        self.list, self.program = self.conf / "10-pods.conflist", self.bin / "starling-cni"
        for folder in (self.conf, self.bin):
            folder.mkdir()
        (self.bin / "ptp").touch()
        self.list.write_text(listing())
        self.mounts = []
        self.document["slices"].append({
            "name": "blue", "overlay": "service", "cidr": "10.13.0.0/16", "block": "10.13.16.0/20",
            "nodeAddress": "10.13.16.40", "network": 8})
        self.write()

    def agent_command(self, *more):
        return super().agent_command("--cni-conf", str(self.conf), "--cni-bin", str(self.bin), *more)

    def answers(self):
        return self.status()["document"]

    def status(self):
        return json.loads((self.directory / "node.json.status").read_text())

    def changed(self, overlay=None):
        """Returns the status after a pass with a new document."""
        before = self.answers()
        self.document["serial"] = self.document.get("serial", 0) + 1
        self.document["slices"][0]["overlay"] = overlay or self.document["slices"][0]["overlay"]
        self.write()
        eventually(lambda: self.answers() != before, 30, "the document is in force")
        return self.status()

    @property
    def is_chained(self):
        return "starling-cni" in self.list.read_text()

    def remount(self, folder, options):
        subprocess.run(["mount", "--bind", "-o", options, folder, folder], check=True)
        self.mounts.append(folder)

    def close(self):
        for folder in self.mounts:
            subprocess.run(["umount", folder], check=True)
        super().close()


@pytest.fixture
def node():
    made = Node()
    yield made
    made.close()


def test_the_plugin_comes_and_goes_with_overlay_pod(node):
    needs.other_users()
    node.list.chmod(0o640)
    shutil.chown(node.list, 12, 34)
    node.document["slices"][0]["overlay"] = "service"
    node.write()
    node.start_agent()
    assert not node.is_chained and not node.program.exists()

    assert node.changed("pod")["unserved"] == {}
    entry = json.loads(node.list.read_text())["plugins"][-1]
    assert node.program.read_bytes() == (clusters.binaries() / "starling-cni").read_bytes()
    call = entry | {"cniVersion": "0.3.0", "name": "pods", "prevResult": node.previous("0.3.0")}
    code, result = node.call("ADD", call, pod=node.pod("web"))
    assert (code, result["interfaces"][-1]["name"]) == (0, "slice0")

    node.program.write_text("damaged")
    node.changed()
    assert node.program.stat().st_size > len("damaged")

    node.changed("service")
    facts = node.list.stat()
    assert (node.list.read_text(), facts.st_mode & 0o777, facts.st_uid, facts.st_gid) == (listing(), 0o640, 12, 34)
    assert node.program.exists(), "the runtime may not have read the list yet"
    eventually(lambda: not node.program.exists(), 60, "the program is gone", 0.2)
    assert [path.name for path in (*node.conf.iterdir(), *node.bin.iterdir())] == [node.list.name, "ptp"]


def link(node):
    node.list.rename(node.directory / "target")
    node.list.symlink_to(node.directory / "target")


@pytest.mark.parametrize("cause, prepare", [
    ('version "0.2.0"', lambda node: node.list.write_text(listing("0.2.0"))),
    ('version "2.0.0"', lambda node: node.list.write_text(listing("1.0.0", cniVersions=["2.0.0"]))),
    ("not a valid", lambda node: node.list.write_text(listing()[:-5])),
    ("a single plugin", lambda node: (node.conf / "00-first.conf").write_text('{"type": "ptp"}')),
    ("has no CNI configuration", lambda node: shutil.rmtree(node.conf)),
    ("symbolic link", link),
    ("ptp is not in", lambda node: shutil.rmtree(node.bin)),
    ("Read-only file system", lambda node: node.remount(node.bin, "ro")),
    ("Permission denied", lambda node: node.remount(node.bin, "noexec")),
])
def test_where_the_plugin_cannot_run_only_its_slice_is_unserved(node, cause, prepare):
    prepare(node)

    def files():
        return {path: (path.is_symlink(), path.read_bytes()) for path in (*node.conf.glob("*"), *node.bin.glob("*"))}
    before = files()
    node.start_agent()
    status = node.status()
    assert (list(status["unserved"]), status["problem"]) == (["red"], "")
    assert cause in status["unserved"]["red"] and "or use overlay service" in status["unserved"]["red"]
    assert files() == before
    assert "10.13.0.0/16" in node.host.check(["ip", "route", "show", "dev", "starling0"])


def test_the_agent_leaves_a_list_that_it_can_no_longer_serve(node):
    node.start_agent()
    whole = node.list.read_text()
    node.list.write_text(whole[:-5])
    assert node.changed()["unserved"] == {} and node.list.read_text() == whole[:-5]
    node.list.write_text(whole.replace("0.3.0", "0.2.0"))
    assert "0.2.0" in node.changed()["unserved"]["red"]
    assert json.loads(node.list.read_text()) == json.loads(listing("0.2.0"))
    node.list.write_text(listing("1.0.0"))
    assert node.changed()["unserved"] == {} and node.is_chained


def test_the_plugin_moves_to_the_list_that_the_runtime_uses(node):
    node.start_agent()
    first = node.conf / "05-new.conflist"
    first.write_text(listing("1.0.0"))
    node.changed()
    assert "starling-cni" in first.read_text() and node.list.read_text() == listing()


def test_a_program_that_keeps_rewriting_the_list_is_not_fought(node):
    node.start_agent()
    for _ in range(3):
        assert node.is_chained
        node.list.write_text(listing())
        node.changed()
    assert "keeps taking it out" in node.changed()["unserved"]["red"]
    assert node.list.read_text() == listing()


@pytest.mark.parametrize("way", ["start", "remove"])
def test_the_chain_of_an_earlier_release_is_undone(node, way):
    """It chained the plugin without any slice."""
    node.state.mkdir()
    (node.state / "original.conflist").write_text(listing())
    chained = json.loads(listing())
    chained["plugins"].append({"type": "starling-cni", "agentSocket": "/s", "stateDir": "/f"})
    node.list.write_text(json.dumps(chained))
    (node.conf / "99-broken.conflist").write_text("{")
    node.program.touch()
    node.document["slices"] = []
    node.write()
    if way == "start":
        node.start_agent()
    else:
        subprocess.run(node.agent_command("--remove"), check=True)
        assert not node.program.exists()
    assert node.list.read_text() == listing()
    assert "starling" not in node.host.check(["sh", "-c", "ip link; nft list tables"])


def test_removal_keeps_the_program_of_a_list_that_it_cannot_change(node):
    node.start_agent()
    node.stop_agent()
    node.remount(node.conf, "ro")
    done = subprocess.run(node.agent_command("--remove"), capture_output=True, text=True)
    assert done.returncode == 1 and f"{node.list}: Read-only file system" in done.stderr
    assert node.is_chained and node.program.exists()
    assert "starling0" not in node.host.check(["ip", "link"])


def test_a_pod_outside_of_slices_ends_without_the_agents_folder(node):
    node.state.touch()
    assert node.call("DEL", node.configuration("1.0.0"), space="other") == (0, None)
