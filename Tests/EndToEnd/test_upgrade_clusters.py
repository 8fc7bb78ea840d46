"""Clusters that an older release has installed are upgraded, one after the other, and taken back.

STARLING_OLD_BIN names the folders of older releases' programs. Those with a node agent take part.
"""

import os
import pathlib
import subprocess

import pytest

from lab import built_images, installed
from lab.clusters import eventually
from lab.kube.traits import Traits

OLD = [pathlib.Path(folder) for folder in os.environ.get("STARLING_OLD_BIN", "").split(",")
       if folder and pathlib.Path(folder, "starling-node").exists()]
TAG = "older"

pytestmark = [
    pytest.mark.slow, pytest.mark.clusters(Traits("eu"), Traits("us")),
    pytest.mark.skipif(not OLD, reason="STARLING_OLD_BIN is not set: there are no older programs to upgrade")]


@pytest.fixture(scope="module")
def older_images():
    """Comes before the lab, from which no route leads to the packages."""
    return built_images.archives(OLD[-1])


def test_an_older_install_is_upgraded_and_rolled_back(older_images, lab, bare):
    for archive in older_images.glob("*.tar"):
        lab.registry.push(archive, f"{archive.stem}:{TAG}")
    both = [f"--context={context}" for context in bare]
    registry = os.environ["STARLING_TEST_REGISTRY"]
    subprocess.run([OLD[-1] / "starling", "install", *both, "--registry", registry, "--tag", TAG], check=True)
    installed.deploy(bare)
    node = lab.clusters["eu"].nodes[0]

    def has_plugin():
        return bool(node.run("sh", "-c", "grep -rl starling-cni /etc/cni/net.d; ls /opt/cni/bin | grep starling; true"))
    assert has_plugin()

    for step in ([], ["--rollback"], []):
        assert installed.starling("upgrade", "--context", bare[0], *step) == 0
        installed.deploy(bare)
    eventually(lambda: not has_plugin(), 60, "the plugin is gone, since no slice has overlay pod", 1)
    assert installed.starling("upgrade", "--context", bare[1]) == 0
    installed.deploy(bare)
    for context in bare:
        assert installed.starling("uninstall", "--context", context, "--yes") == 0
    assert "starling" not in node.run("sh", "-c", "ip -o link; nft list tables; ip netns")
    assert "proto 83" not in node.run("sh", "-c", "ip rule; ip route show table all")
