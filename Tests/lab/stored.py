"""Saves the data that a release stored (Tests/Releases/COMMIT/stored), and opens it with the programs of the lab."""

import contextlib
import json
import pathlib
import shutil
import signal
import sqlite3
import time
from typing import Any

from . import clock, clusters

RELEASES = pathlib.Path(__file__).resolve().parents[1] / "Releases"
PASSPHRASE = "a passphrase of stored data"
# Of each wait. Only a failure or a busy machine takes that long.
DEADLINE = 60
# Ages of a copy, in seconds. A token lives for an hour.
TEN_MINUTES, FIVE_YEARS = 600, 5 * 366 * 86_400

Registers = dict[str, list[dict[str, Any]]]


def releases(having: str = "expected.json") -> list[pathlib.Path]:
    """The releases whose stored data has this file or folder, the newest last."""
    def age(release: pathlib.Path) -> list[int]:
        expected = read(release / "stored" / "expected.json")
        return [*map(int, expected["release"].split(".")), expected["recorded"]]
    return sorted((path.parent for path in RELEASES.glob("*/stored") if (path / having).exists()), key=age)


def read(path: pathlib.Path) -> Any:
    return json.loads(path.read_text())


def write(path: pathlib.Path, value: object) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(value, indent=1, sort_keys=True) + "\n")


def by_path(listed: list[dict[str, Any]]) -> Registers:
    return {
        register["path"]: [
            {name: value.get(name) for name in ("author", "counter", "changeset", "value")}
            for value in register["values"]]
        for register in listed}


def registers(peer: clusters.Cluster) -> Registers:
    """All registers that a peer holds, by path."""
    return by_path([one for scope in digests(peer) for one in peer.api(f"/v1/registers?scope={scope}")["registers"]])


def values(peer: clusters.Cluster) -> dict[str, Any]:
    """The value of each register that is not deleted, by path."""
    return {path: one["value"] for path, held in registers(peer).items() for one in held if one["value"] is not None}


def wait_for(peer: clusters.Cluster, *paths: str) -> None:
    clusters.eventually(lambda: values(peer).keys() >= set(paths), DEADLINE, f"{peer.name} holds {paths}", 0.2)


def wait_for_phase(peer: clusters.Cluster, phase: str) -> None:
    """Unlike `wait_joined`, it admits no peer."""
    try:
        clusters.eventually(lambda: peer.api("/v1/status")["phase"] == phase, DEADLINE, f"{peer.name} is {phase}", 0.1)
    except TimeoutError as error:
        raise TimeoutError(f"{error}; the end of its log: {peer.log_tail()}") from None


def store_keys(peer: clusters.Cluster) -> set[str]:
    """The names of the values that a stopped peer keeps beside its changesets."""
    with contextlib.closing(sqlite3.connect(peer.directory / "data" / "state.db")) as store:
        return {key for key, in store.execute("SELECT key FROM meta")}


def digests(peer: clusters.Cluster) -> dict[str, str]:
    return {scope["scope"]: scope["digest"] for scope in peer.api("/v1/status")["scopes"]}


def grants(peer: clusters.Cluster) -> dict[str, dict[str, Any]]:
    return {
        grant["id"]: {name: grant[name] for name in ("capabilities", "state")}
        for grant in peer.api("/v1/grants")["grants"]}


def refusals(peer: clusters.Cluster) -> list[str]:
    return [one["id"] for one in peer.api("/v1/log?rejected=true") if one["state"] == "refused"]


def description(*peers: clusters.Cluster) -> dict[str, Any]:
    """The content of expected.json: who these peers are, and what the first one holds."""
    status = peers[0].api("/v1/status")
    return {
        "clusterSet": status["clusterSet"]["id"], "release": status["version"], "recorded": int(time.time()),
        "peers": {
            peer.name: {"address": peer.address, "key": peer.api("/v1/status")["key"], "settings": peer.settings,
                        "gateways": len(peer.plan_files)}
            for peer in peers},
        "digests": digests(peers[0]), "grants": grants(peers[0]), "registers": registers(peers[0])}


def save_peer(peer: clusters.Cluster, target: pathlib.Path) -> None:
    """Stops a peer, and copies its data directory and the services file of a host."""
    peer.kill(signal.SIGTERM)
    shutil.copytree(peer.directory / "data", target / peer.name, ignore=shutil.ignore_patterns("api.sock", "lock"))
    if peer.node:
        shutil.copy(peer.directory / "services.yaml", target / f"{peer.name}.services.yaml")


def save_admin(admin: pathlib.Path, target: pathlib.Path) -> None:
    shutil.copytree(admin, target / "admin")
    context = target / "admin" / "config.yaml"
    context.write_text(context.read_text().replace(f"{admin}/", ""))


class Copy:
    """A copy of stored data in a lab. Its programs live `age` seconds after the recording, on any date."""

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
        self.expected: dict[str, Any] = read(self.folder / "expected.json")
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
        recorded = self.expected["peers"][name]
        self.lab.gateway_processes[name] = recorded.get("gateways", 0)
        peer.address = recorded["address"]
        peer.node.ip("addr flush dev eth0")
        peer.node.ip(f"addr add {peer.address}/24 dev eth0")
        peer.settings = {"standalone": {"services": str(self.folder / f"{name}.services.yaml")}}
        peer.settings |= recorded.get("settings", {})
        return peer

    def cli(self, peer: clusters.Cluster, *arguments: object) -> str:
        output: str = peer.cli(*arguments, clock=self.clock, stdin="")
        return output
