"""`starling context restore` believes a genesis only if the key has signed in its ClusterSet."""

import json

import pytest

from lab import advice, clusters


@pytest.fixture
def hosts():
    lab = clusters.Lab(isolated=False)
    yield lab
    lab.close()


def test_a_genesis_that_only_lists_the_key_is_refused(hosts, tmp_path):
    """The founder of this ClusterSet needs no more than the public key to name a second root holder."""
    mine = tmp_path / "mine.key"
    public = json.loads(hosts.cli("key", "new", "--out", mine, "--no-passphrase", "-o", "json"))["key"]
    other = json.loads(hosts.cli("key", "new", "--out", tmp_path / "next.key", "--no-passphrase", "-o", "json"))["key"]
    made = json.loads(hosts.cli("init", "--name", "theirs", "--out", hosts.directory / "admin", "--root-key", public,
                                "--next-root-key", other, "-o", "json"))
    peer = hosts.cluster("a")
    peer.start(hosts.cli("token", "create", "--cluster", "a").strip())
    peer.wait_joined()

    def restore(folder, key, *more, status=0):
        return advice.starling("context", "restore", "--config", tmp_path / folder / "config.yaml", "--key", key,
                               "--peer", f"unix://{peer.socket}", *more, status=status, environment=hosts.environment)
    assert "has signed no grant" in restore("refused", mine, status=1)
    assert not (tmp_path / "refused").exists()
    assert "theirs" in restore("founder", made["keyFile"])
    assert "theirs" in restore("told", mine, "--id", made["id"])
