"""Records what the programs in STARLING_BIN store: python3 -m lab.stored_recording COMMIT (from Tests/)."""

import contextlib
import json
import pathlib
import shutil
import signal
import sys
import time
from typing import Any

from . import clusters, stored

SLICE = """\
apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: blue}
spec:
  cidr: 10.11.0.0/16
  members:
    - {cluster: eu-1, namespaces: [shop]}
    - {cluster: us-1, namespaces: [shop]}
"""
DNS = "  dns: {ttl: 3s}\n"
QOS = "  qos: {ceilingKbps: 50000}\n"
OF_A_RUNNING_PEER = shutil.ignore_patterns("api.sock", "lock")


def join(lab: clusters.Lab) -> tuple[clusters.Cluster, clusters.Cluster]:
    lab.cli("init", "--name", "stored", "--out", lab.directory / "admin", "--no-passphrase")
    first, second = lab.cluster("eu-1"), lab.cluster("us-1")
    first.export("shop", "web", 80, [first.address], "blue")
    first.services["services"][0]["export"]["aliases"] = ["store"]
    second.services["workloads"].append({"namespace": "shop", "addresses": [second.address]})
    for peer, options in ((first, []), (second, ["--label", "region=us"])):
        peer.start(first.cli("token", "create", "--cluster", peer.name, *options).strip())
        peer.wait_joined(stored.DEADLINE)
    return first, second


def delegate(peer: clusters.Cluster) -> None:
    """The root grants to a team, and the team to its CI."""
    admin = peer.lab.directory / "admin"
    for name, signer, options in (
            ("team", "root", ["--capability", "slice:blue*", "--capability", "grant", "--delegate", "1"]),
            ("ci", "team", ["--capability", "slice:blue"])):
        peer.lab.cli("key", "new", "--out", admin / f"{name}.key", "--no-passphrase")
        key = json.loads(peer.lab.cli("key", "show", admin / f"{name}.key", "-o", "json"))["key"]
        peer.cli("grant", key, "--capability", "read", *options, "--key", admin / f"{signer}.key")


def settled(peers: tuple[clusters.Cluster, ...]) -> bool:
    """Whether all hold the same, with the last records that peers write."""
    last = {"slice/blue/export/eu-1/shop/web/0", *(f"slice/blue/gateway/{peer.name}" for peer in peers)}
    return all(
        last <= stored.registers(peer).keys() and stored.digests(peer) == stored.digests(peers[0]) for peer in peers)


def description(peers: tuple[clusters.Cluster, ...]) -> dict[str, Any]:
    status = peers[0].api("/v1/status")
    return {
        "clusterSet": status["clusterSet"]["id"], "release": status["version"], "recorded": int(time.time()),
        "peers": {peer.name: {"address": peer.address, "key": peer.api("/v1/status")["key"]} for peer in peers},
        "digests": stored.digests(peers[0]), "grants": stored.grants(peers[0]),
        "registers": stored.registers(peers[0])}


def record_fleet(lab: clusters.Lab, target: pathlib.Path) -> None:
    peers = join(lab)
    first = peers[0]
    admin = lab.directory / "admin"
    delegate(first)
    first.cli("apply", "-f", "-", "--yes", "--wait", stdin=SLICE)
    (target / "blue.yaml").write_text(SLICE + DNS)
    first.cli("apply", "-f", target / "blue.yaml", "--yes", "--wait", "--key", admin / "ci.key")
    clusters.eventually(lambda: settled(peers), stored.DEADLINE, "both peers hold everything", 0.2)

    first.cli("sign", "-f", "-", "--key", admin / "ci.key", "--out", target / "qos.signed.yaml",
              stdin=SLICE + DNS + QOS)
    first.cli("backup", target / "eu-1.backup")
    (target / "expected.json").write_text(json.dumps(description(peers), indent=1, sort_keys=True) + "\n")
    for peer in peers:
        peer.kill(signal.SIGTERM)
        shutil.copytree(peer.directory / "data", target / peer.name, ignore=OF_A_RUNNING_PEER)
        shutil.copy(peer.directory / "services.yaml", target / f"{peer.name}.services.yaml")
    shutil.copytree(admin, target / "admin")
    context = target / "admin" / "config.yaml"
    context.write_text(context.read_text().replace(f"{admin}/", ""))


def record_secrets(lab: clusters.Lab, target: pathlib.Path) -> None:
    """Adds an unused join token and a key with a passphrase. The recorded stores know neither."""
    copy = stored.Copy(lab, target, age=60)
    peer = copy.peer("eu-1")
    peer.start()
    peer.wait_joined(stored.DEADLINE)
    copy.cli(peer, "token", "create", "--cluster", "ap-1", "--out", target / "ap-1.token")
    copy.cli(peer, "key", "new", "--out", target / "admin" / "locked.key")


def main(commit: str) -> None:
    target = stored.RELEASES / commit / "stored"
    target.mkdir(parents=True)
    for record in (record_fleet, record_secrets):
        with contextlib.closing(clusters.Lab()) as lab:
            record(lab, target)


if __name__ == "__main__":
    main(*sys.argv[1:])
