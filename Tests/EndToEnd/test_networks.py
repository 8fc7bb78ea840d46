"""Tunnels between real peers behind NATs, on slow lines, and through routers that mishandle packets."""

import concurrent.futures
import json
import socket
import time

import pytest

from lab import internet
from lab.clusters import eventually
from lab.internet import PORT, WAIT_SECONDS, add_filter, exchange, remove_filters

LARGE = 100_000


@pytest.fixture
def net():
    with internet.Internet() as made:
        yield made


def way(site, other):
    tunnel = site.tunnel(other)
    if tunnel.get("state") != "established":
        return None
    return f"relay {tunnel['relay']}" if tunnel.get("relay") else ("tcp" if "streamBytes" in tunnel else "udp")


def wait_for_way(site, other, wanted, meanwhile=lambda: None):
    def found():
        meanwhile()
        return way(site, other) == wanted
    try:
        eventually(found, 2 * WAIT_SECONDS, f"the way from {site.name} to {other.name} is {wanted}", 0.05)
    except TimeoutError as error:
        raise AssertionError(f"{error}\n{site.tunnel(other)}\n{other.tunnel(site)}") from None


def between(*addresses):
    both = "{ " + ", ".join(addresses) + " }"
    return f"ip saddr {both} ip daddr {both}"


def masqueraded(net):
    """Returns a reachable site, two behind routers, and the routers."""
    routers = [net.router("r1"), net.router("r2")]
    a, b, c = net.site("a"), net.site("b", routers[0]), net.site("c", routers[1])
    c.offer()
    return a, b, c, routers


def test_sites_behind_masquerading_go_direct_and_keep_their_connections(net):
    a, b, c, _ = masqueraded(net)
    add_filter(net.core, between(b.uplink.address, c.uplink.address) + " drop")
    net.form()
    b.wait_for_answer()
    wait_for_way(b, c, "relay a")
    with b.connect(timeout=WAIT_SECONDS) as connection:
        remove_filters(net.core)
        for site, other in ((b, c), (c, b)):
            wait_for_way(site, other, "udp", lambda: exchange(connection))
        assert b.tunnel(c)["endpoint"].startswith(f"{c.uplink.address}:")
        a.kill()
        exchange(connection, LARGE)


@pytest.mark.full
def test_routers_without_a_firewall_are_punched_too(net):
    """Such a router tracks a hello that comes too early, and then gives its own site another port."""
    _, b, c, routers = masqueraded(net)
    for router in routers:
        router.node.check(["nft", "flush chain ip router own"])
    net.form()
    wait_for_way(b, c, "udp")
    b.wait_for_answer(size=LARGE)


@pytest.mark.slow
def test_two_routers_without_a_firewall_are_punched_too(net):
    net.site("a")
    sites = []
    for name in "bc":
        outer = net.router(f"{name}-outer")
        outer.node.check(["nft", "flush chain ip router own"])
        sites.append(net.site(name, internet.InnerRouter(net, f"{name}-inner", outer)))
    b, c = sites
    c.offer()
    net.form()
    b.wait_for_answer()
    assert way(b, c) == "relay a"
    wait_for_way(b, c, "udp")
    b.wait_for_answer(size=LARGE)


@pytest.mark.slow
def test_offices_behind_nats_that_change_ports_meet_at_a_distant_site(net):
    net.site("a", delay=0.03)
    here, there = ([net.site(f"{name}{number}", router) for number in range(4)]
                   for name, router in (("b", net.router("r1", True)), ("c", net.router("r2", True))))
    there[0].offer()
    net.form()
    for site in here:
        site.wait_for_answer()
        wait_for_way(site, there[0], "relay a")
    wait_for_way(there[1], there[0], "udp")


@pytest.mark.full
def test_a_flow_that_a_router_mishandles_is_left_for_another_port(net):
    """Whatever began in the last seconds stays broken, as on a router that forwarded before its NAT was ready."""
    a, b = net.site("a"), net.site("b", router := net.router("r"))
    a.offer()
    net.form()
    b.wait_for_answer()
    router.node.check(["nft", """table ip stuck {
        set ports { type inet_service; flags dynamic; }
        chain learn { type filter hook forward priority 0; udp dport 7900 add @ports { udp sport }; }
        chain lose { type filter hook forward priority 1; iifname lan udp sport @ports drop; }
    }"""])
    eventually(lambda: "," in router.node.check(["nft", "list set ip stuck ports"]), WAIT_SECONDS,
               "a second port is stuck too", 0.1)
    eventually(lambda: way(b, a) is None, WAIT_SECONDS, "the tunnel is down", 0.1)
    router.node.check(["nft", "flush chain ip stuck learn"])
    b.wait_for_answer(size=LARGE)
    assert not eventually(lambda: b.tunnel(a).get("observed"), WAIT_SECONDS, "a tells", 0.1).endswith(":7900")


@pytest.mark.parametrize("other", ["tcp", "relay c"])
@pytest.mark.full
def test_a_path_that_drops_large_datagrams_is_left_and_taken_again(net, other):
    a, b = net.site("a"), net.site("b")
    if other == "tcp":
        b.settings["gateway"] = {"streamListen": "0.0.0.0:7901"}
    else:
        net.site("c")
    b.offer()
    net.form()
    a.wait_for_answer(size=LARGE)
    with a.connect(timeout=WAIT_SECONDS) as connection:
        add_filter(net.core, between(a.address, b.address) + " udp length > 900 drop")
        wait_for_way(a, b, other, lambda: exchange(connection, LARGE))
        remove_filters(net.core)
        wait_for_way(a, b, "udp", lambda: exchange(connection, LARGE))


@pytest.mark.full
def test_ipv6_packets_cross_a_path_that_is_too_narrow_for_them(net):
    a, b = net.site("a", families=(4, 6)), net.site("b", families=(4, 6))
    add_filter(net.core, "udp dport 7900 udp length > 700 drop")
    add_filter(net.core, "udp sport 7900 udp length > 700 drop")
    for site in (a, b):
        site.address = site.uplink.address6
        site.services["workloads"][0]["addresses"] = [site.address]
    b.offer()
    net.form(cidr="fd11::/48")
    a.wait_for_answer(size=LARGE, kind="AAAA")
    # The halves of a packet fit the path, so answers can arrive before the search has ended.
    eventually(lambda: a.tunnel(b)["pathSize"] < 700, WAIT_SECONDS, "the search finds the size of the path", 0.1)

    def echoes():
        with a.node.call(socket.socket, socket.AF_INET6, socket.SOCK_DGRAM) as client:
            client.settimeout(1)
            client.sendto(bytes(1_200), (a.lookup(kind="AAAA"), PORT))
            return len(client.recv(2_000)) == 1_200
    eventually(echoes, WAIT_SECONDS, "a large datagram comes back", 0.1)


def blocked_ports(site):
    findings = json.loads(site.cli("doctor", "-o", "json", check=False).stdout)["findings"]
    return [(one["code"], one["cluster"]) for one in findings if one["code"].endswith("Blocked")]


@pytest.mark.slow
def test_doctor_blames_no_firewall_for_two_sites_behind_one_router(net):
    a, router = net.site("a"), net.router("r")
    b, c = net.site("b", router), net.site("c", router)
    c.offer()
    net.form()
    wait_for_way(b, c, "udp")
    a.wait_for_answer()
    assert blocked_ports(a) == []
    add_filter(c.node, "tcp dport 7946 ct state new drop", "input")
    assert blocked_ports(a) == [("GossipTCPBlocked", "c")]


@pytest.mark.slow
def test_doctor_blames_no_firewall_for_a_slow_line(net):
    a, b = net.site("a"), net.site("b", delay=0.85)
    b.offer()
    net.form()
    eventually(lambda: a.request(timeout=10), WAIT_SECONDS, "an answer")
    assert blocked_ports(a) == []


@pytest.mark.full
def test_a_slow_line_is_not_refused(net):
    a, b = net.site("a"), net.site("b", delay=0.03)
    b.offer()
    net.form()
    a.wait_for_answer()
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        requests = []
        before = a.log_tail(10_000).count("tunnel down")

        def is_down():
            requests.append(pool.submit(a.request, timeout=WAIT_SECONDS))
            # The tunnel is up again at the first late answer, so a look at its state could miss the moment.
            return a.log_tail(10_000).count("tunnel down") > before
        b.uplink.line.delay = 1.25
        eventually(is_down, WAIT_SECONDS, "the tunnel counts as down", 0.1)
        for _ in range(15):
            is_down()
            time.sleep(0.1)
        b.uplink.line.delay = 0.03
        assert all(request.result() for request in requests)


@pytest.mark.parametrize("listen", ["0.0.0.0:7900", "[::]:7900"])
@pytest.mark.full
def test_a_gateway_answers_from_the_address_that_was_asked(net, listen):
    a, b = net.site("a"), net.site("b", net.router("r"))
    second = f"203.0.113.{a.uplink.first + 5}"
    a.node.ip(f"addr add {second}/29 dev eth0")
    a.settings["gateway"] = {"listen": listen, "advertise": [f"{second}:7900"]}
    a.offer()
    net.form()
    b.wait_for_answer(size=LARGE)
    assert b.tunnel(a)["endpoint"] == f"{second}:7900"
