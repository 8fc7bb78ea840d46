"""Sites of an older release and of this one share a slice, with real traffic.

STARLING_OLD_BIN names the folders of older releases' programs, separated by commas."""

import contextlib
import itertools
import json
import os
import signal
import sys
import unittest.mock

import pytest

from lab import clusters, demo, internet, namespaces, older

OLD = older.DIRECTORIES
DEADLINE = 60

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not OLD, reason="STARLING_OLD_BIN is not set: there are no older programs to mix with")]


@pytest.fixture
def hosts():
    if reason := namespaces.supported():
        pytest.skip(f"no traffic without namespaces: {reason}")
    with contextlib.closing(clusters.Lab()) as made:
        yield made


def programs(folder):
    return unittest.mock.patch.dict(os.environ, STARLING_BIN=str(folder))


def add_site(hosts, name, sponsor=None):
    """A site whose web server answers with the site's name, exported under that name."""
    site = hosts.cluster(name)
    host, address = site.workload("shop")
    hosts.spawn(host, [sys.executable, str(demo.WEB), "8080", name])
    site.export("shop", name, 8080, [address], demo.SLICE)
    site.start((sponsor or site).cli("token", "create", "--cluster", name).strip())
    site.wait_joined(DEADLINE)
    return site


def apply(site, ttl="2s"):
    """Applies the slice of all sites through one of them, and waits until all have it."""
    sites = site.lab.clusters
    site.cli("apply", "-f", "-", "--yes", "--wait", "--wait-timeout", f"{DEADLINE}s", stdin=demo.manifest(sites, ttl))
    assert {each.api("/v1/slices/blue")["spec"]["dns"]["ttl"] for each in sites.values()} == {ttl}


def addresses(client, service):
    return client.resolve("shop", f"{service}.shop.{clusters.SLICE_ZONE}")[1]


def assert_reaches(client, service, server):
    def answer():
        found = addresses(client, service)
        return found and client.fetch("shop", f"http://{found[0]}:8080/", timeout=2)
    assert clusters.eventually(answer, DEADLINE, f"{client.name} reaches {service}", 0.2) == (200, f"{server.name}\n")


def assert_all_reach_all(hosts):
    for client, server in itertools.permutations(hosts.clusters.values(), 2):
        assert_reaches(client, server.name, server)


def assert_follows_exports(client, server):
    service = f"second-{server.name}"
    server.export("shop", service, 8080, [server.workloads["shop"][1]], demo.SLICE)
    assert_reaches(client, service, server)
    server.unexport("shop", service)
    clusters.eventually(lambda: not addresses(client, service), DEADLINE, f"{service} is withdrawn", 0.2)


def assert_cli_works(site, ttl):
    def output(*words):
        return json.loads(site.cli(*words, "-o", "json"))

    names = set(site.lab.clusters)
    assert output("status")["cluster"] == site.name
    assert {member["cluster"] for member in output("members")} == names
    assert {service["name"] for service in output("get", "services")} == names
    assert {tunnel["cluster"] for tunnel in output("get", "tunnels")} == names - {site.name}
    for words in (["get", "grants"], ["describe", "slice", "blue"], ["explain", "slice/blue"], ["log"]):
        assert output(*words)
    apply(site, ttl)
    site.cli("diff", "-f", "-", stdin=site.cli("get", "slice", "blue", "-o", "yaml"))


@pytest.mark.parametrize("old", OLD or [None])
def test_old_and_new_sites_share_a_slice(hosts, old):
    with programs(old):
        hosts.cli("init", "--name", "mixed", "--out", hosts.directory / "admin")
        kept = add_site(hosts, "kept")
        upgraded = add_site(hosts, "upgraded", kept)
        apply(kept)
    assert_all_reach_all(hosts)

    upgraded.kill(signal.SIGTERM)
    upgraded.start()
    upgraded.wait_joined(DEADLINE)
    fresh = add_site(hosts, "fresh", upgraded)
    clusters.eventually(
        lambda: all(site.api("/v1/status")["clusters"]["alive"] == 3 for site in hosts.clusters.values()),
        DEADLINE, "each site hears the others", 0.2)
    apply(fresh)
    lacks_abilities = older.is_before("0.3.0", old)
    refusal = pytest.raises(RuntimeError, match="kept runs release .*, which cannot reach further blocks")
    with refusal if lacks_abilities else contextlib.nullcontext():
        fresh.cli("slice", "grow", demo.SLICE, "fresh", "--yes", "--wait")
    assert_all_reach_all(hosts)
    exchanges = {tunnel["cluster"]: tunnel["keyExchange"] for tunnel in fresh.api("/v1/tunnels")}
    assert exchanges == {"kept": "X25519", "upgraded": "X25519+ML-KEM-768"}
    assert "not in blue/kept" in fresh.cli("status")
    assert_follows_exports(kept, fresh)
    assert_follows_exports(fresh, kept)
    able = {member["cluster"] for member in fresh.api("/v1/members") if "spreads" in member["abilities"]}
    assert able == ({"upgraded", "fresh"} if lacks_abilities else {"kept", "upgraded", "fresh"})
    findings = json.loads(fresh.cli("doctor", "-o", "json", check=False).stdout)["findings"]
    assert [(finding["code"], finding["cluster"]) for finding in findings] == [("VersionSkew", "kept")]

    with programs(old):
        assert_cli_works(fresh, ttl="3s")
    assert_cli_works(kept, ttl="4s")
    assert_all_reach_all(hosts)
    assert [site.api("/v1/conflicts") for site in hosts.clusters.values()] == [[], [], []]


@pytest.mark.parametrize("old", OLD or [None])
def test_an_old_site_works_beside_resets_and_refuses_a_primary(hosts, old):
    with programs(old):
        hosts.cli("init", "--name", "mixed", "--out", hosts.directory / "admin")
        kept = add_site(hosts, "kept")
        # A peer of 0.1.0 cannot admit a cluster with a token of a later release.
        fresh = add_site(hosts, "fresh", kept)
    fresh.kill(signal.SIGTERM)
    fresh.start()
    fresh.wait_joined(DEADLINE)
    apply(fresh)
    assert_all_reach_all(hosts)
    manifest = json.loads(fresh.cli("get", "slice", "blue", "-o", "json"))
    manifest["spec"]["traffic"] = {"resetAfter": "6s"}
    fresh.cli("apply", "-f", "-", "--yes", "--wait", stdin=json.dumps(manifest))

    refused = fresh.cli("export", "shop/fresh", "--primary=fresh", "--yes", check=False)
    assert refused.returncode and "ignores traffic.primaries" in refused.stderr
    drain = fresh.cli("drain", "fresh", "--service=shop/fresh", "--over=0s", "--deadline=5s", "--yes", check=False)
    said = drain.stdout + drain.stderr
    assert not drain.returncode and "ignores the drain of a service" in said and "from kept are not known" in said
    fresh.cli("rebalance", "shop/kept", "--yes")
    assert_reaches(kept, "fresh", fresh)
    with programs(old):
        assert_cli_works(kept, ttl="3s")
    assert fresh.api("/v1/slices/blue")["spec"]["traffic"]["resetAfter"] == "6s"

    fresh.cli("undrain", "fresh", "--service=shop/fresh", "--yes", "--wait")
    assert_all_reach_all(hosts)
    findings = json.loads(fresh.cli("doctor", "-o", "json", check=False).stdout)["findings"]
    assert [(finding["code"], finding["cluster"]) for finding in findings] == [("VersionSkew", "kept")]


@pytest.mark.parametrize("kept", ["a", "b"], ids=["relay", "end"])
@pytest.mark.parametrize("old", OLD or [None])
def test_a_narrow_path_is_left_for_a_relay_beside_an_old_site(old, kept):
    if reason := namespaces.supported():
        pytest.skip(f"no traffic without namespaces: {reason}")
    with internet.Internet() as net:
        a, b, c = map(net.site, "abc")
        for site in (b, c):
            site.offer(site.name)
        with programs(old):
            net.cli("init", "--name", "mixed", "--out", net.directory / "admin")
            for site in net.clusters.values():
                site.settings = {"standalone": {"dns": {"listen": [f"{site.address}:53"]}}}
                site.start(a.cli("token", "create", "--cluster", site.name).strip())
                site.wait_joined(DEADLINE)
            net.apply()
        for site in net.clusters.values():
            if site.name != kept:
                site.kill(signal.SIGTERM)
                site.start()
                site.wait_joined(DEADLINE)

        # 0.1.0 does not notice that its own large packets are lost, so there the new site has to call first.
        is_blind = kept == "b" and older.is_before("0.2.0", old)

        def talk(relay):
            for client, server in ((c, b), (b, c)) if is_blind else ((b, c), (c, b)):
                client.request(f"{server.name}.shop.{clusters.SLICE_ZONE}", size=100_000)
            return c.tunnel(b).get("relay") == relay
        clusters.eventually(lambda: talk(None), DEADLINE, "a direct tunnel", 0.2)
        pair = f"{{ {b.address}, {c.address} }}"
        internet.add_filter(net.core, f"ip saddr {pair} ip daddr {pair} udp length > 900 drop")
        clusters.eventually(lambda: talk("a"), DEADLINE, "a relayed tunnel", 0.2)
        internet.remove_filters(net.core)
        clusters.eventually(lambda: talk(None), DEADLINE, "a direct tunnel again", 0.2)
        assert not net.clusters[kept].metric(r"starling_\w+_dropped\w*", '.*reason="malformed".*')
