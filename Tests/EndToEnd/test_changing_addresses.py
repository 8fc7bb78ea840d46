"""Hosts whose addresses change, come late, have DNS names, or are of one IP family alone."""

import signal
import subprocess

import pytest

from lab import api_front, clusters, internet
from lab.clusters import eventually
from lab.internet import WAIT_SECONDS

pytestmark = pytest.mark.full


@pytest.fixture
def net():
    with internet.Internet() as made:
        yield made


def wait_for_addresses(site, *addresses):
    eventually(lambda: site.api("/v1/status")["addresses"] == [f"{address}:7946" for address in addresses],
               WAIT_SECONDS, f"{site.name} publishes {addresses}", 0.1)


def wait_for_direct_tunnel(site, other):
    def is_direct():
        tunnel = site.tunnel(other)
        # The other site may call from a spare port.
        address = tunnel.get("endpoint", "").rpartition(":")[0]
        if (tunnel.get("state"), address, tunnel.get("relay")) != ("established", other.uplink.address, None):
            raise ValueError(tunnel)
        return True
    eventually(is_direct, WAIT_SECONDS, f"{site.name} has a tunnel to {other.uplink.address}", 0.1)


def ask_api(net, host, address, **variables):
    """Runs `starling context pin`, which reads the peer's API over TCP."""
    net.cli("context", "set", "--peer", f"https://{address}:7443")
    environment = {name: value for name, value in net.environment.items() if not name.upper().endswith("_PROXY")}
    return subprocess.run(host.command([str(clusters.binaries() / "starling"), "context", "pin"]),
                          env=environment | variables, capture_output=True, text=True, check=False)


def test_a_site_behind_nat_follows_a_renumbered_one(net):
    stable, moving, hidden = net.site("a"), net.site("b"), net.site("c", net.router("office"))
    moving.address = "172.20.0.1"
    moving.node.ip(f"addr add {moving.address}/32 dev lo")
    moving.offer()
    net.form()
    hidden.wait_for_answer()
    moving.uplink.renumber()
    wait_for_addresses(moving, moving.uplink.address, moving.address)
    wait_for_direct_tunnel(hidden, moving)
    eventually(lambda: [member["addresses"][0] for member in hidden.api("/v1/members") if member["cluster"] == "b"]
               == [f"{moving.uplink.address}:7946"], WAIT_SECONDS, "c knows the new address of gossip", 0.1)
    stable.kill()
    hidden.wait_for_answer()


def test_a_renumbered_site_calls_one_that_was_stopped_meanwhile(net):
    moving, resting = net.site("a"), net.site("b")
    net.form()
    resting.kill(signal.SIGTERM)
    moving.uplink.renumber()
    wait_for_addresses(moving, moving.uplink.address)
    resting.start()
    eventually(lambda: {member["state"] for member in resting.api("/v1/members")} == {"alive"}, WAIT_SECONDS,
               "b hears a", 0.1)


def test_addresses_that_come_late_and_go(net):
    late = net.site("a", families=())
    net.join()
    assert late.api("/v1/status")["addresses"] == []
    assert "no address besides loopback" in late.cli("token", "create", "--cluster", "b", check=False).stderr
    late.uplink.add_ipv4()
    wait_for_addresses(late, late.uplink.address)

    # The kernel derives a privacy address from each of these.
    late.node.check(["sysctl", "-qw", "net.ipv6.conf.eth0.use_tempaddr=2", "net.ipv6.conf.eth0.accept_dad=0"])
    template = "addr replace {}/64 dev eth0 mngtmpaddr valid_lft 3600 preferred_lft {}"
    late.node.ip(template.format("2001:db8:1::a", 1800))
    assert "temporary" in late.node.check(["ip", "-6", "addr", "show", "dev", "eth0"])
    wait_for_addresses(late, late.uplink.address, "[2001:db8:1::a]")
    late.node.ip(template.format("2001:db8:9::b", 1800))
    late.node.ip(template.format("2001:db8:1::a", 0))
    late.node.ip("-4 addr flush dev eth0")
    wait_for_addresses(late, "[2001:db8:9::b]")


def test_gateways_follow_dynamic_dns(net):
    # `ip netns exec` gives each process mounts of its own. $2 is the peer's configuration file.
    net.wrapper = ["sh", "-c", 'mount --bind "$(dirname "$2")/hosts" /etc/hosts && exec "$0" "$@"']
    net.gateway_processes = {"a": 1}
    sites = []
    for name in "ab":
        router = net.router(f"{name}-router")
        sites.append(net.site(name, router))
        router.forward_ports(sites[-1])
        sites[-1].settings = {"advertise": [f"{name}.example.org:7946"]}
    a, b = sites
    b.settings["gateway"] = {"advertise": ["gateway.b.example.org:7900"]}

    def update_names():
        """A site's own names lead to loopback, as Debian's host name does. So only the caller finds the address."""
        for site, other in (sites, sites[::-1]):
            (site.directory / "hosts").write_text("".join(
                f"{address} {named.name}.example.org gateway.{named.name}.example.org\n"
                for address, named in (("127.0.1.1", site), (other.uplink.address, other))))

    update_names()
    b.offer()
    a.settings["gateway"] = {"planFile": [str(a.plan_files[0])], "listen": "0.0.0.0:7900"}
    net.form()
    a.wait_for_answer()

    # As after an upgrade: the gateway process still has the socket of the earlier default.
    a.kill(signal.SIGTERM)
    del a.settings["gateway"]["listen"]
    a.start()
    a.wait_for_answer()
    for site in sites:
        site.uplink.renumber()
    update_names()
    wait_for_direct_tunnel(a, b)
    a.wait_for_answer()
    assert "restart this process" not in (a.directory / "gateway.log").read_text()


def test_hosts_with_only_ipv6_need_no_option(net):
    a, b = (net.site(name, families=(6,)) for name in "ab")
    # The route never chooses a deprecated address, so only answers leave from it.
    second = "2001:db8:1::99"
    a.node.ip(f"addr add {second}/64 dev eth0 nodad preferred_lft 0")
    a.settings = {"advertise": [f"[{second}]:7946"]}
    internet.add_filter(net.core, f"ip6 saddr {second} udp sport 7946 counter")
    # A peer sends to the address that it heard last. If a spoke first, b would never ask the second one.
    internet.add_filter(net.core, f"ip6 saddr {a.address} udp sport 7946 drop")
    b.offer()
    net.form(cidr="fd11::/48")
    a.wait_for_answer(kind="AAAA")
    wait_for_addresses(b, f"[{b.address}]")
    eventually(lambda: "packets 0 " not in net.core.check(["nft", "list", "table", "inet", "test"]),
               WAIT_SECONDS, "gossip answers from the address that was asked", 0.1)
    done = ask_api(net, net.core, f"[{b.address}]")
    assert done.returncode == 0, done.stderr


def test_the_api_of_a_host_without_ipv6_directly_and_through_a_proxy(net):
    site = net.site("a")
    site.node.check(["sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1"])
    net.join()
    wait_for_addresses(site, site.address)
    eventually(lambda: ask_api(net, net.core, site.address).returncode == 0, WAIT_SECONDS, "the API answers", 0.1)
    proxy = net.core.call(api_front.Proxy, (site.address, 7443))
    try:
        url = f"http://ana:secret@127.0.0.1:{proxy.port}"
        # No route leads to this address, so only the proxy finds the peer.
        done = ask_api(net, net.core, "192.0.2.7", HTTPS_PROXY=url)
        assert done.returncode == 0, done.stderr
        assert set(proxy.requests) == {("192.0.2.7:7443", "ana:secret")}
        proxy.requests.clear()
        assert ask_api(net, net.core, site.address, HTTPS_PROXY=url, NO_PROXY="203.0.113.0/24").returncode == 0
        assert not proxy.requests
        refused = url.replace("secret", "wrong")
        assert ask_api(net, net.core, site.address, HTTPS_PROXY=refused).returncode == 0
        done = ask_api(net, net.core, "192.0.2.7", HTTPS_PROXY=refused)
        assert done.returncode != 0
        assert f"through the proxy http://127.0.0.1:{proxy.port}" in done.stderr
        assert "wrong" not in done.stderr
    finally:
        proxy.close()
