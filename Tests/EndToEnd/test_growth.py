"""Nothing stays of what is gone, quotas have gauges and findings, and a full cluster recovers."""

import json
import time

import pytest

from lab.clusters import eventually
from lab.internet import Internet
from lab.member_key import MemberKey, RootKey, block, number
from lab.site_mesh import SiteMesh


@pytest.fixture
def mesh():
    with SiteMesh() as mesh:
        mesh.start(2)
        mesh.grow(1)
        yield mesh


def findings(site):
    report = json.loads(site.cli("doctor", "-o", "json", check=False).stdout)
    return {(one["code"], one["object"]): one for one in report["findings"]}


def exported(site):
    return {service["name"] for service in site.api("/v1/services") if service["exporters"]}


def grant(site, key, capability, fields, message=""):
    """The root signs a grant with fields that `starling grant` does not set."""
    signed = RootKey(site.lab.directory / "admin" / "root.key", site).changeset(
        grant=block(1, key) + block(2, capability.encode()) + fields, message=message)
    site.api("/v1/changesets", block(1, signed))


def test_gauges_and_findings_follow_the_state(mesh):
    a, b = mesh.sites
    mesh.change(exports={"servicesPerCluster": 5})
    for name in ("one", "two", "three"):
        a.offer(name)
    b.wait_for_answer("three.shop.svc.slice.local")
    labels = 'quota="exports",holder="slice/blue"'
    eventually(lambda: a.metric("starling_quota_used", labels) == 4, 10, "the gauge of exports")
    assert a.metric("starling_quota_limit", labels) == 5

    before = a.metric("starling_state_changesets")
    grant(a, b"k" * 32, "slice:*", number(3, int(time.time() * 1000) - 1), "@signer/k grant")
    assert a.metric("starling_state_changesets") == before + 1
    found = findings(a)
    assert found["QuotaNearlyFull", "slice/blue/exports"]["cluster"] == a.name
    commands = [one["command"] for (code, _), one in found.items() if code == "SignerExpired"]
    assert commands == ["starling revoke signer/k"]

    eventually(lambda: "starling_service_sent_bytes_total{" in a.metrics(), 10, "the series of a service with traffic")
    a.unexport("shop", "three")
    eventually(lambda: 'service="three"' not in a.metrics(), 30, "the end of its series")


@pytest.mark.slow
def test_a_full_cluster_withdraws_exports_and_recovers(mesh):
    a, b = mesh.sites
    quota = number(1, 100_000) + number(2, 300 << 10) + number(3, 6_000)
    grant(a, MemberKey.stolen(a).public, f"own:{a.name}", block(5, quota))
    first = a.services["services"][0]

    def offer(names):
        a.services["services"] = [first, *(first | {"name": name} for name in names)]
        a.write_services()

    many = [f"preview-{index}" for index in range(150)]
    offer(many)
    full = ("QuotaFull", f"cluster/{a.name}/memory")
    assert eventually(lambda: findings(b).get(full), 30, "the finding", 1)["severity"] == "error"
    assert 10 < len(exported(b)) < len(many)

    offer([*many[:5], "new"])
    wanted = {a.name, b.name, "new", *many[:5]}
    eventually(lambda: exported(b) == wanted, 150, "the wanted exports alone", 1)
    eventually(lambda: not any(code.startswith("Quota") for code, _ in findings(b)), 150, "the end of the findings", 5)
    assert exported(b) == wanted
    assert b.request("new.shop.svc.slice.local")


def test_the_name_server_closes_the_socket_of_an_address_that_is_gone():
    with Internet() as net:
        site = net.site("a")
        site.settings["standalone"] = {"dns": {"listen": ["0.0.0.0:53"], "clients": "all"}}
        site.node.ip("addr add 192.0.2.7/32 dev eth0")
        net.join()

        def sockets():
            return site.node.check(["ss", "--udp", "--listening", "--numeric"])

        eventually(lambda: "192.0.2.7:53 " in sockets(), 20, "a socket for the address")
        site.node.ip("addr del 192.0.2.7/32 dev eth0")
        eventually(lambda: "192.0.2.7:53 " not in sockets(), 20, "the end of that socket")
        assert f"{site.address}:53 " in sockets()
