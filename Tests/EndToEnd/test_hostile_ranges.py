"""Overlay none: three sites on one LAN, of which one declares the ranges of another as its own."""

import contextlib
import json

import pytest

from lab import clusters

DEADLINE = 60
LAN = "192.0.2.0/24"
MANIFEST = """
apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: blue}
spec:
  overlay: none
  members:
    - {cluster: a, namespaces: [shop]}
    - {cluster: b, namespaces: [shop]}
    - {cluster: c, namespaces: [shop]}
"""
RANGES = {
    "a": {"nodes": [LAN], "services": ["10.96.0.0/16"]},
    "b": {"nodes": [LAN], "pods": ["10.2.0.0/16"]},
    "c": {"nodes": [LAN], "pods": ["10.0.0.0/8"]}}


@pytest.fixture(scope="module")
def sites():
    with contextlib.closing(clusters.Lab()) as lab:
        lab.init("test")
        for name, ranges in RANGES.items():
            site = lab.cluster(name)
            site.workload("shop")
            site.settings["ranges"] = ranges
            seed = ["--seed", f"{lab.clusters['a'].address}:7946"] if name != "a" else []
            site.start(lab.cli("token", "create", "--cluster", name, *seed).strip())
            site.wait_joined(DEADLINE)
        lab.clusters["a"].cli("apply", "-f", "-", "--yes", "--wait", stdin=MANIFEST)
        yield lab.clusters.values()


def expect(client, service, addresses):
    def match():
        found = client.resolve("shop", f"{service}.shop.{clusters.SLICE_ZONE}")[1]
        if sorted(found) != sorted(addresses):
            raise RuntimeError(found)
        return True
    clusters.eventually(match, DEADLINE, f"{service} has its addresses at {client.name}", 0.2)


def test_a_member_leads_nobody_into_another_cluster(sites):
    a, _, c = sites
    # The Services of a, its workload, its host, a Pod of b; then two addresses of c itself.
    c.export("shop", "trap", 443, ["10.96.0.1", "10.100.0.2", a.address, "10.2.0.5", "10.3.0.1", c.address], "blue")
    expect(a, "trap", ["10.3.0.1", c.address])
    findings = json.loads(a.cli("doctor", "-o", "json", check=False).stdout)["findings"]
    assert [each["message"] for each in findings if (each["code"], each["cluster"]) == ("EndpointOverlap", "a")] == [
        "a does not use 4 of 6 endpoints of c: 10.2.0.5 is in the pod range 10.2.0.0/16 of b"]


def test_a_later_claim_takes_no_export_away_also_after_a_restart(sites):
    a, b, c = sites
    c.export("shop", "web", 80, ["10.3.0.2"], "blue")
    b.export("shop", "other", 80, ["10.2.0.1", "10.3.0.9", b.address], "blue")
    expect(a, "web", ["10.3.0.2"])
    b.kill()
    b.settings["ranges"] = {"nodes": [LAN], "pods": ["10.2.0.0/16", "10.3.0.0/16"]}
    b.start()
    clusters.eventually(
        lambda: "cluster/a/claims" in str(c.api("/v1/registers?scope=clusterset&prefix=cluster/a")), DEADLINE,
        "a has seen the claim", 0.2)
    a.kill()
    a.start()
    expect(a, "web", ["10.3.0.2"])
    expect(a, "other", ["10.2.0.1", b.address])
