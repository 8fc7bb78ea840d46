"""The commands of docs/guides/recovery.md work as they are written."""

import os
import pathlib
import shutil

import pytest

from lab import clusters, guides, installed
from lab.kube.traits import Traits
from lab.shared_install import answer, members, output

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu"), Traits("us"))]


def test_with_a_backup_and_without_one(pair, tmp_path, monkeypatch):
    def on_a_new_machine(section):
        home = tmp_path / section.replace(" ", "-")
        home.mkdir()
        monkeypatch.setenv("STARLING_CONFIG", str(home / ".config/starling/config.yaml"))
        environment = dict(
            os.environ, HOME=str(home), BACKUP=str(backup), REGISTRY=os.environ["STARLING_TEST_REGISTRY"],
            PATH=f"{clusters.binaries()}:{os.environ['PATH']}")
        print(guides.run("cd; set -v\n" + guides.script("docs/guides/recovery.md", section), environment, 1200))

    laptop, backup = pathlib.Path(os.environ["STARLING_CONFIG"]).parent, tmp_path / "backup"
    backup.mkdir()
    for name in ("root.key", "root-2.key"):
        shutil.copy(laptop / name, backup)
    output("label", "eu", "team=shop")
    before = members()
    with installed.Load(pair, "a lost laptop") as load:
        on_a_new_machine("Restore the root keys")
    load.assert_no_loss()
    assert members() == before
    assert installed.starling("label", "eu", "team=thief", "--key", laptop / "root.key") == 1

    shutil.rmtree(backup)
    slices = output("get", "slices", "-o", "name")
    on_a_new_machine("Start over without the root key")
    assert members().isdisjoint(before) and output("get", "slices", "-o", "name") == slices
    for index, context in enumerate(pair):
        from_there = installed.name(1 - index)
        assert answer(context, from_there, timeout=180).startswith("web-")
