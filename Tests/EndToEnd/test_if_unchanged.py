"""`--if-unchanged` with manifests as editors save them."""

import shlex

import pytest

from lab import clusters

MANIFEST = """apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: blue}
spec:
  cidr: 10.11.0.0/16
  members: [{cluster: one, namespaces: [shop]}]
"""


@pytest.fixture(scope="module")
def peer():
    lab = clusters.Lab(isolated=False)
    try:
        lab.init("guard")
        one = lab.cluster("one")
        one.start(lab.cli("token", "create", "--cluster", "one").strip())
        one.wait_joined()
        yield one
    finally:
        lab.close()


@pytest.fixture
def current(peer):
    peer.cli("apply", "-f", "-", "--yes", stdin=MANIFEST)
    return shown(peer)


def shown(peer):
    return peer.cli("get", "slice", "blue", "-o", "yaml")


def guarded(peer, path, *arguments):
    return peer.cli("apply", "-f", path, "--if-unchanged", "--yes", *arguments, check=False)


@pytest.mark.parametrize(("encoding", "newline"), [("utf-8-sig", "\n"), ("utf-8", "\r\n"), ("utf-16", "\r\n")])
def test_the_second_of_two_edits_is_refused(peer, current, tmp_path, encoding, newline):
    path = tmp_path / "blue.yaml"
    for namespace, status in (("first", 0), ("second", 5)):
        path.write_text(current.replace("shop", namespace), encoding=encoding, newline=newline)
        done = guarded(peer, path)
        assert (done.returncode, "no base" in done.stderr) == (status, False), done.stderr
        assert "first" in shown(peer)


def test_a_damaged_base_is_refused_and_a_missing_one_is_named(peer, current, tmp_path):
    path = tmp_path / "blue.yaml"
    path.write_text("# base: \n" + MANIFEST.replace("shop", "pay"))
    done = guarded(peer, path)
    assert (done.returncode, f"{path}:1: the base" in done.stderr) == (2, True), done.stderr
    assert guarded(peer, path, "--base", "").returncode == 2
    assert shown(peer) == current

    path.write_text(MANIFEST.replace("shop", "pay"))
    done = guarded(peer, path)
    assert (done.returncode, "slice blue has no base" in done.stderr) == (0, True), done.stderr


def test_edit_keeps_the_base_that_was_deleted_in_the_editor(peer, current, tmp_path, monkeypatch):
    rival = tmp_path / "rival.yaml"
    rival.write_text(current.replace("shop", "rival"))
    editor = tmp_path / "editor"
    editor.write_text(
        f'#!/bin/sh\nsed -i "/^# base/d; s/shop/mine/" "$1"\n'
        f"{shlex.quote(str(clusters.binaries()))}/starling apply -f {rival} --yes --peer unix://{peer.socket}\n")
    editor.chmod(0o700)
    monkeypatch.setenv("VISUAL", str(editor))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    done = peer.cli("edit", "slice", "blue", "--yes", check=False)
    assert done.returncode == 5, done.stderr
    assert "rival" in shown(peer)
