"""A host that does other work: what a slice changes there, and what stays closed while things fail."""

import errno
import json
import os
import signal
import socket
import struct
import subprocess
import time

import pytest

from lab import clusters, demo, footprint, namespaces, nft_releases, wire
from lab.clusters import eventually

RANGE, RANGE6 = "10.11.0.0/16", "fd11::/64"
EXPORTED, PRIVATE = 8080, 9090


class Sites:
    """Hosts a and b with a default route, each with a guest. The guest of b exports an echo."""

    def __init__(self, lab):
        self.lab = lab
        lab.wan.ip("addr add 192.0.2.1/24 dev br0")
        lab.wan.ip("addr add 2001:db8::1/64 dev br0 nodad")
        lab.init("sites")
        self.a, self.b = lab.cluster("a"), lab.cluster("b")
        for site in (self.a, self.b):
            site.node.ip("route add default via 192.0.2.1")
            site.guest, site.guest_address = site.workload("shop")
        self.servers = [wire.Echo(self.b.guest, EXPORTED)]
        self.b.export("shop", "web", EXPORTED, [self.b.guest_address], demo.SLICE)

    def join(self):
        seeds = []
        for site in (self.a, self.b):
            site.start(self.lab.cli("token", "create", "--cluster", site.name, *seeds).strip())
            site.wait_joined()
            seeds = ["--peer", f"unix://{self.a.socket}"]

    def apply(self, more=""):
        self.a.cli("apply", "-f", "-", "--wait", "--yes", stdin=demo.manifest(["a", "b"]) + more)

    def service(self, kind="A"):
        address, = eventually(lambda: self.a.resolve("shop", demo.NAME, kind)[1], 20, "the name resolves")
        return address

    def works(self, kind="A"):
        address = self.service(kind)
        eventually(lambda: wire.answers(self.a.guest, address, EXPORTED), 20, "traffic")
        return address

    def serve(self, host, port):
        self.servers.append(wire.Echo(host, port))

    def remove(self, site, *flags):
        return subprocess.run(site.node.command([
            clusters.binaries() / "starlingd", "--config", site.directory / "starlingd.yaml", "--remove", *flags]),
            capture_output=True, text=True, timeout=60)


@pytest.fixture
def sites(request):
    lab = clusters.Lab(gateway_processes=getattr(request, "param", None))
    request.addfinalizer(lab.close)
    made = Sites(lab)
    yield made
    for server in made.servers:
        server.close()


def state(site):
    # A new link takes a moment to have its IPv6 address and routes.
    eventually(lambda: not site.node.check(["ip", "-6", "address", "show", "tentative"]), 10, "no new address", 0.1)
    return footprint.take(lambda command: site.node.check(["sh", "-c", command]))


def is_restored(site, before):
    left = set()

    def compare():
        left.clear()
        left.update(footprint.changed(before, state(site)))
        return not left
    try:
        eventually(compare, 20, "the host is as it was", 0.2)
    except TimeoutError:
        pytest.fail(f"left on {site.name}: {sorted(left)}")


def advertise(lab):
    """Sends a router advertisement (RFC 4861 section 4.2) with the prefix 2001:db8::/64."""
    def send():
        with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
            sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
            prefix = struct.pack("!BBBBIII", 3, 4, 64, 0xC0, 3600, 3600, 0)
            prefix += socket.inet_pton(socket.AF_INET6, "2001:db8::")
            message = struct.pack("!BBHBBHII", 134, 0, 0, 0, 0, 1800, 0, 0) + prefix
            return sender.sendto(message, ("ff02::1", 0, 0, socket.if_nametoindex("br0")))
    return lab.wan.call(send)


def has_advertised_route(site):
    return "proto ra" in site.node.check(["ip", "-6", "route", "show", "default"])


def test_a_host_gets_only_what_the_page_lists_and_gets_rid_of_it(sites):
    a, b = sites.a, sites.b
    # The programs of a run on the host itself.
    a.services["workloads"] = [{"namespace": "shop", "addresses": [a.address]}]
    a.settings["standalone"] = {"dns": {"listen": ["10.100.0.1:53"], "clients": "all"}}
    b.node.check(["nft", "add table inet other; add chain inet other input { type filter hook input priority 0; }"])
    eventually(lambda: advertise(sites.lab) and has_advertised_route(a) and has_advertised_route(b), 10, "IPv6", 0.2)
    before = {site: state(site) for site in (a, b)}
    sites.join()
    assert [footprint.changed(before[site], state(site)) for site in (a, b)] == [set(), set()]

    sites.apply()
    address = sites.service()
    eventually(lambda: wire.answers(a.node, address, EXPORTED), 20, "traffic")
    for site, settings in ((a, set()), (b, {"net.ipv4.conf.shop2.forwarding"})):
        during = state(site)
        assert footprint.unlisted(before[site], during, "On a host") == set()
        assert {name for name in footprint.changed(before[site], during) if name.startswith("net.")} == settings
    assert during["net.ipv4.conf.sl-blue.forwarding"] == "1"
    assert state(a)["net.ipv4.conf.sl-blue.forwarding"] == "0"

    # A crash, and the package's removal.
    refused = sites.remove(b)
    assert (refused.returncode, "another daemon" in refused.stderr) == (69, True), refused
    elsewhere = ("--data-dir", sites.lab.directory / "nowhere")
    assert sites.remove(b, *elsewhere).returncode == 69
    b.kill()
    assert "net.ipv4.conf.shop2.forwarding" in sites.remove(b, *elsewhere).stdout
    is_restored(b, before[b])
    assert sites.remove(b).stdout == "nothing to undo\n"
    b.start()
    eventually(lambda: wire.answers(a.node, address, EXPORTED), 20, "traffic after the next start")

    # The slice is deleted while b is down, and a firewall that was saved before is loaded.
    saved = sites.lab.directory / "nftables.conf"
    saved.write_text("flush ruleset\n" + b.node.check(["nft", "list", "ruleset"]))
    b.kill()
    a.cli("delete", "slice", demo.SLICE, "--yes", "--force")
    b.start()
    for site in (a, b):
        is_restored(site, before[site])
        assert not (site.directory / "data" / "host.json").exists()
    b.node.check(["nft", "-f", str(saved)])
    is_restored(b, before[b])


@pytest.mark.parametrize("is_old", [False, True], ids=["this machine", "as Debian 11"])
@pytest.mark.full
def test_forwarding_opens_nothing_else(sites, is_old):
    """The neighbours of b have routes through it: one on its outer link, one on the link of its guests."""
    a, b, lab = sites.a, sites.b, sites.lab
    if is_old:
        # Its nft, and no switch for IPv6 on single links.
        path = f"{nft_releases.folder(nft_releases.OLDEST)}:" if nft_releases.mirror() else ""
        lab.wrapper = ["env", f"PATH={path}{os.environ['PATH']}", "sh", "-c",
                       'mount --bind /dev/null /proc/sys/net/ipv6/conf/all/force_forwarding; exec "$@"', "sh"]
    for site in (a, b):
        site.node.ip("addr add fd64::1/64 dev shop2 nodad")
        site.guest.ip("addr add fd64::2/64 dev eth0 nodad")
        site.guest.ip("route add default via fd64::1")
        site.services["workloads"][0]["addresses"].append("fd64::2")
    b.services["services"][0]["endpoints"].append({"address": "fd64::2"})
    b.node.ip("addr add 2001:db8::b/64 dev eth0 nodad")
    lab.wan.ip(f"route add 10.100.0.0/24 via {b.address}")
    lab.wan.ip("route add fd64::/64 via 2001:db8::b")
    eventually(lambda: advertise(lab) and has_advertised_route(b), 10, "IPv6", 0.2)
    before = state(b)
    sites.join()
    sites.apply(f"  ipv6Cidr: {RANGE6}\n")

    def crossings():
        """Datagrams that b forwards between its outer link and its guest."""
        with wire.Tap(b.guest, "eth0", b"inwards") as inner, wire.Tap(lab.wan, "br0", b"outwards") as outer:
            for _ in range(5):
                for host, targets, text in ((lab.wan, (b.guest_address, "fd64::2"), b"inwards"),
                                            (b.guest, ("192.0.2.1", "2001:db8::1"), b"outwards")):
                    for target in targets:
                        wire.send(host, target, PRIVATE, text)
                time.sleep(0.03)
        return len(inner.seen), len(outer.seen)

    for stop in (signal.SIGKILL, signal.SIGTERM):
        sites.works(), sites.works("AAAA")
        assert has_advertised_route(b)
        assert footprint.unlisted(before, state(b), "On a host") == set()
        assert crossings() == (0, 0)
        b.kill(stop)
        assert crossings() == (0, 0)
        if stop == signal.SIGTERM:
            assert not {name for name in footprint.changed(before, state(b)) if name.startswith("net.")}
        b.start()
    sites.works(), sites.works("AAAA")
    b.node.ip("-6 route del default")
    eventually(lambda: advertise(lab) and has_advertised_route(b), 10, "b still hears its router", 0.2)

    # A program that makes the host a router gets what it asks for, and keeps it.
    b.node.check(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
    eventually(lambda: min(crossings()) >= 10, 20, "b forwards for others")
    b.kill(signal.SIGTERM)
    assert min(crossings()) >= 10


@pytest.mark.parametrize("sites", [None, {"a": 1, "b": 1}], ids=["in peers", "gateway processes"], indirect=True)
@pytest.mark.full
def test_no_packet_leaves_outside_a_tunnel(sites):
    a, b = sites.a, sites.b
    for site in (a, b):
        # As beside Docker: only the guards stand between a guest and the default route.
        site.node.check(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
    sites.join()
    sites.apply()
    address = sites.works()

    def restart(site, kind):
        site.kill(kind)
        time.sleep(0.3)
        site.start()

    def restart_gateway(site, kind):
        site.kill_gateway(0, kind)
        time.sleep(0.3)
        site.start_gateway()

    def flush_while_down(site):
        site.kill()
        site.node.check(["nft", "flush ruleset"])
        time.sleep(0.3)
        site.start()

    def divert(site, route):
        site.node.ip(f"route add {route} via 192.0.2.1")
        time.sleep(0.3)
        site.node.ip(f"route del {route}")

    def add_rule(site, rule):
        site.node.ip("route replace default via 192.0.2.1 table 7")
        site.node.ip(f"rule add from {site.guest_address} {rule} lookup 7")

    events = [(action, site, kind) for action in [restart] + [restart_gateway] * len(a.plan_files)
              for site, kind in ((a, signal.SIGTERM), (a, signal.SIGKILL), (b, signal.SIGTERM), (b, signal.SIGKILL))]
    if not a.plan_files:
        events += [(flush_while_down, b), (divert, a, address), (add_rule, a, ""), (add_rule, b, "priority 10"),
                   (restart, a, signal.SIGKILL)]
    with wire.Tap(sites.lab.wan, "br0", wire.SECRET, RANGE) as outer, wire.Talk(a.guest, address, EXPORTED) as talk:
        for action, *arguments in events:
            action(*arguments)
            talk.goes_on(f"after {action.__name__} {arguments[0].name} {arguments[1:]}")
            assert outer.seen == [], (action.__name__, arguments[0].name, arguments[1:])
            arguments[0].wait_joined()
        # The tap does see such packets.
        wire.send(a.node, "192.0.2.1", PRIVATE, wire.SECRET)
        eventually(lambda: outer.seen, 30, "the tap works")


@pytest.mark.parametrize("sites", [{"b": 1}], ids=["gateway process"], indirect=True)
def test_a_port_that_is_not_exported_never_answers(sites):
    a, b = sites.a, sites.b
    sites.serve(b.node, PRIVATE)
    sites.serve(b.guest, PRIVATE)
    b.export("shop", "echo", EXPORTED, [b.guest_address], demo.SLICE, protocol="UDP")
    sites.join()
    sites.apply()
    service = sites.works()
    gateway = json.loads(b.node.check(["ip", "-j", "-4", "address", "show", "sl-blue"]))[0]["addr_info"][0]["local"]
    assert wire.answers(b.node, gateway, PRIVATE, timeout=10)
    assert wire.answers(b.node, gateway, PRIVATE, socket.SOCK_DGRAM, timeout=10)
    # The programs of a host still get their answers, in both protocols.
    echo, = eventually(lambda: a.resolve("shop", "echo.shop.svc.slice.local")[1], 20, "the name resolves")
    eventually(lambda: wire.answers(a.node, echo, EXPORTED, socket.SOCK_DGRAM), 20, "UDP from the host")
    assert wire.answers(a.node, service, EXPORTED, timeout=10)

    def is_closed():
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            assert not wire.answers(a.guest, service, PRIVATE, kind)
            with pytest.raises(OSError) as refusal:
                wire.ask(a.guest, gateway, PRIVATE, kind, timeout=10)
            assert refusal.value.errno == errno.ECONNREFUSED
    is_closed()
    # No peer is there to prepare the gateway's new link, or to put the rules back.
    b.kill()
    b.kill_gateway(0)
    b.start_gateway()
    eventually(lambda: wire.answers(a.guest, service, EXPORTED), 20, "traffic without the peer")
    b.node.check(["nft", "flush ruleset"])
    is_closed()
    b.start()
    is_closed()
    sites.works()


@pytest.mark.full
def test_addresses_and_links_that_come_late(sites):
    a, b = sites.a, sites.b
    b.settings["gateway"] = {"listen": "192.0.2.99:7900", "advertise": ["192.0.2.99:7900"]}
    a.services["workloads"].append({"namespace": "shop", "addresses": ["172.17.0.2"]})
    sites.join()
    assert "gateway not started" in b.log_tail(50)
    b.node.ip("addr add 192.0.2.99/24 dev eth0")
    eventually(lambda: "gateway started" in b.log_tail(50), 20, "the gateway starts", 0.1)
    sites.apply()
    address = sites.works()

    # Two containers on a bridge, of which one is in the slice.
    a.node.ip("link add bridge0 up type bridge")
    a.node.ip("addr add 172.17.0.1/16 dev bridge0")
    member, other = sites.lab.namespace("member"), sites.lab.namespace("other")
    for number, host in ((2, member), (3, other)):
        namespaces.connect(a.node, f"port{number}", host, "eth0")
        a.node.ip(f"link set port{number} master bridge0")
        host.ip(f"addr add 172.17.0.{number}/16 dev eth0")
        host.ip("route add default via 172.17.0.1")
    sites.serve(other, PRIVATE)
    eventually(lambda: wire.answers(member, address, EXPORTED), 20, "traffic from the bridge")
    assert wire.answers(member, "172.17.0.3", PRIVATE, timeout=10)
    assert not wire.answers(other, address, EXPORTED)
    assert state(a)["net.ipv4.conf.eth0.forwarding"] == "0"


@pytest.mark.full
def test_a_range_that_is_the_hosts_own_network_is_left_alone(sites):
    a = sites.a
    sites.join()
    sites.apply()
    sites.works()
    sites.lab.wan.ip("addr add 10.11.200.1/24 dev br0")
    sites.serve(sites.lab.wan, PRIVATE)
    a.node.ip("addr add 10.11.200.2/24 dev eth0")
    eventually(lambda: wire.answers(a.node, "10.11.200.1", PRIVATE), 20, "the neighbour answers")
    # With a router in it the slice is not served, and then its names would lead into that network.
    a.node.ip("route replace default via 10.11.200.1")
    eventually(lambda: "sl-blue" not in a.node.check(["ip", "link"]), 20, "the slice's link goes", 0.1)
    eventually(lambda: not a.resolve("shop", demo.NAME)[1], 20, "no address for the name", 0.1)
    assert wire.answers(a.node, "10.11.200.1", PRIVATE, timeout=10)
    a.node.ip("route replace default via 192.0.2.1")
    sites.works()


@pytest.mark.parametrize("sites", [None, {"a": 2, "b": 1}], ids=["in peers", "gateway processes"], indirect=True)
@pytest.mark.full
def test_a_removed_ipv6_range_leaves_the_host_and_its_names(sites):
    a, b = sites.a, sites.b
    b.services["services"][0]["endpoints"].append({"address": "fd64::2"})
    sites.join()
    sites.apply(f"  ipv6Cidr: {RANGE6}\n")
    sites.service("AAAA")

    def has_range(site):
        return "fd11:" in site.node.check(["sh", "-c", "ip -6 address; ip -6 route show table all"])
    eventually(lambda: has_range(a) and has_range(b), 20, "IPv6 on the devices", 0.1)
    address = sites.works()
    with wire.Talk(a.guest, address, EXPORTED) as talk:
        sites.apply()
        eventually(lambda: not has_range(a) and not has_range(b), 20, "the range is gone", 0.1)
        talk.goes_on("without IPv6")
    eventually(lambda: not a.resolve("shop", demo.NAME, "AAAA")[1], 20, "no AAAA record")
    assert a.resolve("shop", demo.NAME)[1] == [address]
    assert "fd64::2 is not in the IP family" in b.cli("get", "services", "-o", "json")


def test_a_name_server_on_all_addresses(sites):
    a = sites.a
    a.node.ip("addr add 2001:db8::a/64 dev eth0 nodad")
    a.settings["standalone"] = {"dns": {"listen": ["0.0.0.0:53", "[::]:53", f"{a.address}:53"], "clients": "all"}}
    sites.join()
    for address in (a.address, "2001:db8::a"):
        with wire.open_socket(sites.lab.wan, address, socket.SOCK_STREAM) as stream:
            stream.settimeout(10)
            stream.connect((address, 53))
            family, kind = (socket.AF_INET6, 28) if ":" in address else (socket.AF_INET, 1)
            query = struct.pack("!6H", 7, 0, 1, 0, 0, 0) + b"\2ns\3dns\5slice\5local\0" + struct.pack("!HH", kind, 1)
            stream.sendall(struct.pack("!H", len(query)) + query)
            assert stream.recv(512).endswith(socket.inet_pton(family, address))
    assert a.resolve("shop", "ns.dns.slice.local") == ("NOERROR", [a.workloads["shop"][2]])


@pytest.mark.full
def test_a_slice_may_not_overlap_a_route_at_the_end_of_a_long_table(sites):
    sites.a.node.ip("addr add 2001:db8::a/64 dev eth0 nodad")
    for number in range(100, 200):
        sites.a.node.ip(f"route add 2001:db8:{number}::/48 via 2001:db8::1")
    sites.a.node.ip("route add fd77::/48 via 2001:db8::1")
    sites.join()
    manifest = demo.manifest(["a", "b"]).replace(RANGE, "fd77::/48")
    eventually(lambda: "overlaps fd77::/48" in sites.a.cli("plan", "-f", "-", stdin=manifest, check=False).stderr,
               30, "the range is refused", 0.5)
