"""The memory of one real peer in a slice of 100 clusters with 1,000 services. The others sign their state and do not run."""

import base64
import ipaddress
import json
import os
import pathlib
import re

from lab import clusters, demo
from lab.member_key import MemberKey, block, encode, write


def record(fields, **raw):
    """Encodes a map with fields of bytes beside the others."""
    values = {name: encode(value) for name, value in fields.items()} | {name: block(4, value) for name, value in raw.items()}
    return block(6, b"".join(block(1, block(1, name.encode()) + block(2, values[name])) for name in sorted(values)))


def publish(peer, key, member, authority, options):
    addresses = ipaddress.ip_network(member["blockCIDR"])
    gateway = record({"endpoints": [f"198.51.100.{1 + member['block'] % 250}:7900"], "block": member["block"]}, key=os.urandom(32))
    writes = [write(f"slice/{demo.SLICE}/gateway/{key.name}", gateway)]
    for number in range(-(-options.services // (options.clusters - 1))):
        path = f"slice/{demo.SLICE}/export/{key.name}/shop/{key.name}-{number}"
        endpoints = [{"address": str(addresses[20 + 10 * number + index]), "node": f"node-{index}"} for index in range(10)]
        writes += [write(path, {"ports": [{"name": "http", "port": 80}]}), write(f"{path}/0", {"endpoints": endpoints})]
    info = write(f"cluster/{key.name}/info", record({"peers": []}, ca=authority))
    peer.api("/v1/changesets", block(1, key.changeset([info])) + block(1, key.changeset(writes, scope=f"slice/{demo.SLICE}")))


def main(options):
    with clusters.Lab() as lab:
        story = demo.Demo(lab, lambda text: None)
        story.names = ["a"]
        story.join_all()
        peer = lab.clusters["a"]
        keys = {f"c{number}": MemberKey.admitted(f"c{number}", peer) for number in range(1, options.clusters)}
        peer.cli("apply", "-f", "-", "--yes", stdin=json.dumps({
            "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": demo.SLICE},
            "spec": {"cidr": "10.16.0.0/12", "maxClusters": options.clusters, "dns": {"keepLast": True},
                     "members": [{"cluster": name, "namespaces": ["shop"]} for name in ["a", *keys]]}}))
        text = (peer.directory / "data" / "ca.pem").read_text()
        authority = base64.b64decode(re.search(r"BEGIN CERTIFICATE-----([^-]+)", text)[1])
        for member in peer.api(f"/v1/slices/{demo.SLICE}")["members"][1:]:
            publish(peer, keys[member["cluster"]], member, authority, options)
        clusters.eventually(
            lambda: all(peer.resolve("shop", f"{name}-0.shop.svc.slice.local")[1] for name in keys), 120, "all names", 0.5)
        services = peer.api("/v1/services")
        status = pathlib.Path(f"/proc/{peer.process.pid}/status").read_text()
        return {
            "services": len(services), "endpoints": sum(len(service["answers"]) for service in services),
            "tunnels": len(peer.api("/v1/tunnels")),
            "peak_resident_megabytes": round(int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024 / 1e6)}
