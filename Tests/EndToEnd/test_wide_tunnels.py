"""Lanes on their own ports, several receiving threads, and large frames, between real hosts."""

import concurrent.futures
import json
import pathlib
import socket

import pytest

from lab import internet
from lab.clusters import eventually
from lab.internet import WAIT_SECONDS, add_filter

pytestmark = pytest.mark.full


@pytest.fixture
def net():
    with internet.Internet() as made:
        yield made


def load(site):
    """Sends 16 streams at once, and checks every byte that comes back."""
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        assert all(pool.map(lambda _: site.request(size=2 << 20, timeout=WAIT_SECONDS), range(16)))


def note_data_ports(net, site):
    """Makes the router note the source ports of a site's data packets, whose first byte is 0x11."""
    net.core.check(["nft", f"""
        table inet ports {{
          set seen {{ type inet_service; flags dynamic; }}
          chain forward {{ type filter hook forward priority 0
                           ip saddr {site.address} udp dport 7900 @th,64,8 0x11 add @seen {{ udp sport }}; }}
        }}"""])
    return lambda: set(json.loads(net.core.check(["nft", "-j", "list set inet ports seen"]))
                       ["nftables"][1]["set"].get("elem", []))


def threads(site, prefix):
    return sum(path.read_text().startswith(prefix)
               for path in pathlib.Path(f"/proc/{site.process.pid}/task").glob("*/comm"))


@pytest.mark.parametrize("workers", [(1, 3), (4, 2)])
def test_load_spreads_over_ports_and_threads(net, workers):
    a, b = net.site("a"), net.site("b")
    for site, count in zip((a, b), workers, strict=True):
        site.settings["gateway"] = {"workers": count}
    b.offer()
    net.form()
    a.wait_for_answer()
    ports = note_data_ports(net, a)
    assert a.request() and ports() == {7900}
    eventually(lambda: load(a) or len(ports()) >= 5, WAIT_SECONDS, "the data leaves from several ports")
    assert (threads(a, "tunnel-rx"), threads(b, "tunnel-rx")) == workers
    tunnel = b.tunnel(a)
    assert tunnel["endpoint"] == f"{a.address}:7900" and tunnel["receivedBytes"] > 32 << 20
    assert not {"forged", "unknown_lane", "unknown_epoch"} & set(tunnel.get("drops") or {})


def test_a_firewall_that_knows_one_source_port_loses_no_data(net):
    a, b = net.site("a"), net.site("b")
    b.offer()
    net.form()
    a.wait_for_answer()
    ports = note_data_ports(net, a)
    add_filter(net.core, "udp dport 7900 udp sport != 7900 drop")
    load(a)
    load(a)
    assert ports() == {7900}


def set_mtu(net, site, mtu):
    net.core.ip(f"link set {site.uplink.device} mtu {mtu}")
    site.node.ip(f"link set eth0 mtu {mtu}")


def device_mtu(site):
    return json.loads(site.node.check(["ip", "-json", "link", "show", "sl-blue"]))[0]["mtu"]


def test_large_frames_go_where_the_path_carries_them(net):
    a, b, c, d = (net.site(name) for name in "abcd")
    for site in (a, b, d):
        set_mtu(net, site, 9_000)
    d.settings["gateway"] = {"largeFrames": "never"}
    for site in (b, c):
        site.offer(site.name)
    net.form()
    eventually(lambda: [a.tunnel(other).get("pathSize") for other in (b, c, d)] == [8_952, 1_452, 1_452]
               and device_mtu(a) == 8_920, WAIT_SECONDS, "each path has its size")
    assert (device_mtu(c), device_mtu(d)) == (1_420, 1_420)

    def segment(site):
        a.wait_for_answer(f"{site.name}.shop.svc.slice.local", size=200_000)
        with a.connect(f"{site.name}.shop.svc.slice.local", WAIT_SECONDS) as connection:
            return connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)
    assert segment(b) > 8_800 and segment(c) <= 1_380

    with a.connect("b.shop.svc.slice.local", WAIT_SECONDS) as connection:
        internet.exchange(connection, 200_000)
        add_filter(net.core, "meta l4proto udp meta length > 1500 drop")
        internet.exchange(connection, 200_000)
    eventually(lambda: device_mtu(a) == 1_420, WAIT_SECONDS, "the device follows the path")
