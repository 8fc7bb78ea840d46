"""Confirmations and doctor's questions pass through a member if two sites have no direct way."""

import json

import pytest

from lab import internet
from lab.clusters import eventually

pytestmark = pytest.mark.full

WAIT = internet.WAIT_SECONDS


@pytest.fixture
def net():
    with internet.Internet() as lab:
        yield lab


def member(site, other):
    return next(one for one in site.api("/v1/members") if one["cluster"] == other.name)


def relays(site, other, relay):
    eventually(lambda: member(site, other).get("relay") == relay, WAIT,
               f"{site.name} reaches {other.name} through {relay}", 0.2)


def report(site):
    return json.loads(site.cli("doctor", "-o", "json", check=False).stdout)


def all_answer(site):
    found = report(site)
    return found["answered"] == found["peers"] == 3 and "PeerUnreachable" not in json.dumps(found)


def test_an_admin_works_at_one_of_two_sites_behind_nat(net):
    a = net.site("a")
    b, c = net.site("b", net.router("rb")), net.site("c", net.router("rc", changes_ports=True))
    c.offer()
    net.form()
    b.wait_for_answer()
    relays(b, c, "a")

    net.apply("--wait", "--wait-timeout", f"{WAIT}s", at=b, dns={"ttl": "3s"})
    assert c.api("/v1/slices")[0]["spec"]["dns"]["ttl"] == "3s"
    eventually(lambda: all_answer(b), WAIT, "all peers answer the doctor at b", 1)
    assert "relay" not in member(a, c)
    assert member(a, c)["heardAt"].startswith(c.uplink.address + ":")


def test_doctor_reaches_a_site_whose_router_has_a_new_address(net):
    a, b = net.site("a"), net.site("b", net.router("office"))
    net.form()
    eventually(lambda: report(a)["answered"] == 2, WAIT, "b answers the doctor at a", 1)
    b.uplink.renumber()
    eventually(lambda: member(a, b)["heardAt"].startswith(b.uplink.address + ":"), WAIT, "a hears b again", 0.1)
    assert report(a)["answered"] == 2
    assert report(b)["answered"] == 2


def test_a_cut_between_two_sites_is_bridged_until_it_heals(net):
    _, b, c = (net.site(name) for name in "abc")
    net.form()
    eventually(lambda: "heardAt" in member(b, c), WAIT, "b hears c", 0.2)
    for source, target in ((b, c), (c, b)):
        internet.add_filter(net.core, f"ip saddr {source.address} ip daddr {target.address} drop")

    net.apply("--wait", "--wait-timeout", f"{WAIT}s", at=b, dns={"ttl": "3s"})
    relays(b, c, "a")
    eventually(lambda: all_answer(b), WAIT, "all peers answer the doctor at b", 1)
    internet.remove_filters(net.core)
    relays(b, c, None)


def test_a_wait_names_the_clusters_that_are_down(net):
    a, _, c = (net.site(name) for name in "abc")
    net.join()
    eventually(lambda: a.api("/v1/status")["clusters"]["alive"] == 3, WAIT, "all are alive", 0.2)
    c.kill()
    eventually(lambda: member(a, c)["state"] in ("dead", "left"), WAIT, "c is down", 0.2)

    manifest = {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "red"},
                "spec": {"cidr": "10.12.0.0/16", "members": [{"cluster": "a", "namespaces": ["shop"]}]}}
    applied = a.cli("apply", "-f", "-", "--yes", "--wait", "--wait-timeout", f"{WAIT}s",
                    stdin=json.dumps(manifest), check=False)
    assert applied.returncode == 0, applied.stderr
    assert "clusters that are down: c" in applied.stderr

    rotated = a.cli("root", "rotate", "--yes", "--wait", "--wait-timeout", "2s", check=False)
    assert rotated.returncode != 0
    assert "/3 clusters" in rotated.stdout
    assert "c" in rotated.stderr.split("not stored yet in: ")[1].splitlines()[0].split(", ")
