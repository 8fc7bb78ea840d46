"""`starling up`, `invite` and `down` on hosts with the package, and those hosts' DNS."""

import contextlib
import re

import pytest

from lab import dns
from lab.clusters import eventually
from lab.packaged_hosts import CURL, LAN, NAME, OUTSIDE_ADDRESS, OUTSIDE_NAME, PASSPHRASE

pytestmark = pytest.mark.full


@pytest.fixture
def lan():
    with contextlib.closing(LAN()) as made:
        yield made


def test_the_example_of_the_help_works_and_a_third_host_takes_over(lan):
    hosts = eu, us, ap = [lan.host(name) for name in ("eu-1", "us-1", "ap-1")]
    before = us.state()
    server = eu.serve()
    example = re.findall(r"^  (\S+)# (.*)", eu.run("starling --help"), re.M)
    assert sum(line.count("starling ") for _, line in example) == 4
    output, asked = "", []
    for name, line in example:
        token = re.search(r"starling up (\S{99,})", output)
        host, = (one for one in hosts if one.name == name)
        output, prompts = host.typed(line.replace("INVITATION", token[1] if token else ""))
        asked.append(len(prompts))
    # A new passphrase is typed twice.
    assert (asked, output.endswith("eu-1")) == ([2, 1, 0], True), output

    admin = f"export STARLING_PASSPHRASE='{PASSPHRASE}'; "
    ap.serve()
    ap.run(f"starling up {eu.attempt(admin + 'starling invite ap-1').stdout.strip()}")
    ap.run("starling export shop/web --port 8080")
    eventually(lambda: "ap-1" in us.run("starling get services"), 20, "the second exporter")
    assert "no findings" in us.run("starling doctor")
    server.kill()
    assert [us.run(CURL) for _ in range(5)] == ["ap-1"] * 5

    advice = us.run("starling down --yes")
    assert us.state() == before
    eu.run(admin + re.search(r"^  (starling .*)", advice, re.M)[1] + " --yes")
    assert "us-1" not in eu.run("starling get slice default -o yaml")
    us.run(f"starling up {eu.attempt(admin + 'starling invite us-1').stdout.strip()}")
    assert us.run(CURL) == "ap-1"


def test_down_with_a_key_leaves_the_clusterset_and_keeps_the_key(lan):
    eu, us = lan.pair()
    keys = {path: path.read_bytes() for path in (eu.root / "root").rglob("*.key")}
    assert "remove eu-1" in eu.run("starling down --plan") and "--yes" in eu.run("starling down", 2)
    assert us.run(CURL) == "eu-1"
    output = eu.run("starling down --yes")
    assert "still list" not in output
    assert keys and {path: path.read_bytes() for path in keys} == keys
    assert "eu-1" not in us.run("starling get slice default -o yaml; starling get services; starling get clusters")
    assert "down already" in eu.run("starling down")
    assert "has other clusters (us-1)" in eu.run("starling up", 1)
    pin = re.search(r"^  (starling .*(--peer .*))", output, re.M)
    eu.run(pin[1])
    eu.run(f"starling invite eu-1 {pin[2]} | starling up - && starling export shop/web --port 8080")
    eventually(lambda: us.attempt(CURL).stdout == "eu-1", 20, "the export of the host that has returned")


def test_the_last_host_ends_its_clusterset_and_begins_another(lan):
    """The same ClusterSet would begin without its revocations."""
    host, seen = lan.host("eu-1"), set()
    for _ in range(3):
        host.run("starling up --no-passphrase")
        seen.add(host.run("starling status -o jsonpath={.clusterSet.id}"))
        assert "end the ClusterSet" in host.run("starling down --plan")
        host.run("starling down --yes")
    assert len(seen) == len(list((host.root / "root").rglob("root.key"))) == 3


def test_outside_names_resolve_for_every_client_also_while_the_peer_is_stopped(lan):
    host = lan.host("eu-1")
    host.resolv_conf.write_text(host.resolv_conf.read_text() + "options rotate ndots:2\n")
    before = host.resolv_conf.read_text()
    host.serve()
    host.run("starling up --no-passphrase && starling export shop/web --port 8080")
    # Like c-ares and dig, this client takes the first server's answer as final.
    assert host.node.call(dns.query, "127.0.0.1", OUTSIDE_NAME) == ("NOERROR", [OUTSIDE_ADDRESS])
    assert host.node.call(dns.query, "127.0.0.1", "absent.example.org") == ("NXDOMAIN", [])
    (host.root / "etc/first").write_text("nameserver 127.0.0.1\noptions use-vc\n")
    assert OUTSIDE_ADDRESS in host.run(f"mount -n --bind /etc/first /etc/resolv.conf; getent ahostsv4 {OUTSIDE_NAME}")
    host.run(f"for _ in $(seq 30); do getent ahostsv4 {NAME}; done")

    host.run(f"starling up --dns-listen 127.0.0.1:53 --dns-listen {host.address}:53")
    assert lan.router.call(dns.query, host.address, OUTSIDE_NAME) == ("REFUSED", []), "it is not an open resolver"

    edited = host.resolv_conf.read_text()
    host.resolv_conf.write_text(edited + "options rotate\n")
    eventually(lambda: "rotate" in host.attempt("starling doctor").stdout, 30, "doctor names the option")
    host.resolv_conf.write_text(before)
    eventually(lambda: "ResolverNotForwarding" in host.attempt("starling doctor").stdout, 30, "doctor sees DHCP's work")
    assert "starling up --resolver" in host.run("starling explain shop/web", 1)
    host.run("starling up")
    assert host.resolv_conf.read_text() == edited
    host.run("systemctl stop starlingd")
    assert OUTSIDE_ADDRESS in host.run(f"timeout 2 getent ahostsv4 {OUTSIDE_NAME}")
    host.run("starling down --yes")
    assert host.resolv_conf.read_text() == before
