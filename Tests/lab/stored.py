"""Opens the data that a release stored (Tests/Releases/COMMIT/stored) with the programs of the lab."""

import json
import pathlib
import shutil
import time
from typing import Any

from . import clock, clusters

RELEASES = pathlib.Path(__file__).resolve().parents[1] / "Releases"
PASSPHRASE = "a passphrase of stored data"
# Of each wait. Only a failure or a busy machine takes that long.
DEADLINE = 60

Registers = dict[str, list[dict[str, Any]]]


def releases() -> list[pathlib.Path]:
    return sorted(path.parent for path in RELEASES.glob("*/stored"))


def registers(peer: clusters.Cluster) -> Registers:
    """All registers that a peer holds, by path."""
    return {
        register["path"]: [
            {name: value.get(name) for name in ("author", "counter", "changeset", "value")}
            for value in register["values"]]
        for scope in digests(peer) for register in peer.api(f"/v1/registers?scope={scope}")["registers"]}


def digests(peer: clusters.Cluster) -> dict[str, str]:
    return {scope["scope"]: scope["digest"] for scope in peer.api("/v1/status")["scopes"]}


def grants(peer: clusters.Cluster) -> dict[str, dict[str, Any]]:
    return {
        grant["id"]: {name: grant[name] for name in ("capabilities", "state")}
        for grant in peer.api("/v1/grants")["grants"]}


class Copy:
    """A copy of stored data in an isolated lab. Its programs live `age` seconds after the recording, on any date."""

    def __init__(self, lab: clusters.Lab, source: pathlib.Path, age: int) -> None:
        self.lab = lab
        self.source = source
        self.folder: pathlib.Path = lab.directory / "stored"
        shutil.copytree(source, self.folder)
        # Git keeps no such modes. The programs refuse or replace a key that other users can read.
        for path in self.folder.rglob("*"):
            path.chmod(0o700 if path.is_dir() else 0o600)
        self.admin: pathlib.Path = (self.folder / "admin").rename(lab.directory / "admin")
        lab.passphrase.write_text(PASSPHRASE + "\n")
        self.expected: dict[str, Any] = json.loads((self.folder / "expected.json").read_text())
        self.clock = clock.Clock(lab, "stored", self.expected["recorded"] + age - int(time.time()))

    def cluster(self, name: str) -> clusters.Cluster:
        """A cluster without data, whose peer has this copy's clock."""
        self.lab.clocks[name] = self.clock
        made: clusters.Cluster = self.lab.cluster(name)
        return made

    def peer(self, name: str) -> clusters.Cluster:
        """A stored peer with its data directory, address and services file. It does not run yet."""
        peer = self.cluster(name)
        (self.folder / name).rename(peer.directory / "data")
        peer.address = self.expected["peers"][name]["address"]
        peer.node.ip("addr flush dev eth0")
        peer.node.ip(f"addr add {peer.address}/24 dev eth0")
        peer.settings = {"standalone": {"services": str(self.folder / f"{name}.services.yaml")}}
        return peer

    def cli(self, peer: clusters.Cluster, *arguments: object) -> str:
        output: str = peer.cli(*arguments, clock=self.clock, stdin="")
        return output
