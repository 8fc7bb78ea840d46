"""On Debian's own kernel, with systemd and cgroups of version 2: the package, node agents, and a node of the lab."""

import json
import shlex

import pytest

from artifacts import debian, images, ipsec_mb
from lab import clusters, needs
from lab.clusters import eventually
from lab.kube import images as lab_images
from lab.kube import programs
from lab.vm import guest as vm
from lab.vm import lab_node

pytestmark = pytest.mark.slow

TOOLS = ["curl", "iputils-ping", "openssl", "procps", "python3", "python3-pytest"]
# The package's peer runs in the guest's own network, and the other in a namespace of its name.
HOST, OTHER = "us-1", "eu-1"
ADDRESSES = {HOST: "192.0.2.2", OTHER: "192.0.2.1"}
INSIDE = {HOST: "", OTHER: f"ip netns exec {OTHER}"}
NETWORK = ("ip -br link; ip rule; ip -6 rule; ip -4 route show table all; ip -6 route show table all type unreachable; "
           "nft list ruleset")
# The usual time limits are for real processors.
ANSWER, WAIT = "--request-timeout 5m", "--wait-timeout 5m"
CONFIG = "/etc/starling/starlingd.yaml"
# linux/capability.h
NET_BIND_SERVICE, NET_ADMIN, NET_RAW = 1 << 10, 1 << 12, 1 << 13


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """A folder that the guest can read."""
    return tmp_path_factory.mktemp("guest")


@pytest.fixture(scope="module")
def booted(files):
    needs.programs("dpkg-query")
    # Without a network, apt needs them in place.
    of_package = [*images.libraries(clusters.binaries() / "starling"), *debian.TOOLS, *ipsec_mb.packages()]
    with vm.booted([*TOOLS, *of_package], [programs.ROOT, clusters.binaries(), files]) as guest:
        assert guest.run("cat /proc/1/comm; stat -f -c %T /sys/fs/cgroup").split() == ["systemd", "cgroup2fs"]
        assert " Debian " in guest.run("uname -v")
        assert guest.run("ls /sys/class/net") == "lo"
        yield guest


@pytest.fixture
def guest(booted):
    yield booted
    booted.run("journalctl --no-hostname | grep -v ' qemu-ga\\[' | tail -n 100")


def python(*words):
    """The command that runs Python in the guest, with the lab and the programs under test."""
    return shlex.join([
        "env", f"--chdir={programs.ROOT}/Tests/EndToEnd", f"PYTHONPATH={programs.ROOT}/Tests",
        f"STARLING_BIN={clusters.binaries()}", "python3", *words])


@pytest.fixture
def package(files, monkeypatch):
    needs.programs("clang", "swiftc", "nm", "strip")
    needs.success("read licenses", "dpkg-query", "--status", "icu-devtools", "libyaml-0-2")
    # dpkg-deb(1). To pack and unpack a program of the quick build takes minutes.
    monkeypatch.setenv("DPKG_DEB_COMPRESSOR_TYPE", "none")
    return debian.build(files, "amd64", images.version(), "A <a@example.org>", 0)


@pytest.fixture
def sites(guest):
    """A link between both sites, and in each a web server with a file of many packets."""
    guest.run(f"ip netns add {OTHER}; ip link add eth0 type veth peer name eth0 netns {OTHER}")
    for site, address in ADDRESSES.items():
        guest.run(f"{INSIDE[site]} ip -batch -", f"link set lo up\nlink set eth0 up\naddr add {address}/24 dev eth0\n")
        guest.run(f"mkdir /srv/{site}; head -c 1M /dev/urandom >/srv/{site}/file")
        guest.run(f"systemd-run --unit=web-{site} {INSIDE[site]} python3 -m http.server --directory /srv/{site} 8080")
    yield
    guest.attempt(f"systemctl stop 'web-*' 'peer-*' 'starlingd*'; ip link del eth0; ip netns del {OTHER}")


def configure(guest, site, folder):
    address = ADDRESSES[site]
    guest.write(f"{folder}/services.yaml", {
        "workloads": [{"namespace": "shop", "addresses": [address]}],
        "services": [{"namespace": "shop", "name": site, "ports": [{"port": 8080}],
                      "endpoints": [{"address": address}], "export": {"slice": "blue"}}]})
    guest.write(f"{folder}/starlingd.yaml", {"platform": "standalone", "standalone": {
        "services": f"{folder}/services.yaml", "dns": {"listen": ["127.0.0.1:53"], "clients": "all"}}})


def fetches(guest, client, server, host=None):
    url = f"http://{host or f'{server}.shop.svc.slice.local'}:8080/file"
    return guest.attempt(f"{INSIDE[client]} curl -fsS --max-time 60 {url} | cmp - /srv/{server}/file").status == 0


def wait(check, what):
    return eventually(check, vm.LIMIT_SECONDS, what, 2)


def wait_for_requests(guest):
    """After the first answer every request has to pass."""
    for client, server in ((HOST, OTHER), (OTHER, HOST)):
        wait(lambda: fetches(guest, client, server), f"a first request from {client} by name")  # noqa: B023
        assert all(fetches(guest, client, server) for _ in range(3))


def unit(guest, name):
    return guest.run(f"systemctl show starlingd --value --property={name}")


def doctor(guest):
    """Its exit status, and the code and the cluster of each finding.

    Tests wait for the right answer: a peer has under 5 s for its report, which an emulated one can miss."""
    done = guest.attempt(f"starling doctor -o json {ANSWER}")
    return done.status, {(finding["code"], finding["cluster"]) for finding in json.loads(done.output)["findings"]}


def test_the_package_from_install_to_purge(package, guest, sites):
    """As in docs/start/two-hosts.md, but the admin works on the host."""
    wait(lambda: fetches(guest, HOST, OTHER, ADDRESSES[OTHER]) and fetches(guest, OTHER, HOST, ADDRESSES[HOST]),
         "both servers answer at their own addresses")
    before = guest.run(NETWORK)
    guest.run(f"apt-get install -y {shlex.quote(str(package))}")
    assert (unit(guest, "UnitFileState"), unit(guest, "ActiveState")) == ("enabled", "inactive")

    guest.run(f"starling init --name prod --no-passphrase; starling token create --cluster {HOST} --out /root/token")
    guest.run(f"starling setup --namespace shop {ANSWER}")
    assert "permission denied" in guest.attempt("setpriv --reuid=65534 --clear-groups starling status 2>&1").output
    process = unit(guest, "MainPID")
    status = dict(line.split(":\t", 1) for line in guest.run(f"cat /proc/{process}/status").splitlines())
    assert "0" not in status["Uid"].split()
    assert int(status["CapEff"], 16) == int(status["CapBnd"], 16) == NET_BIND_SERVICE | NET_ADMIN | NET_RAW
    # 2 is a filter of system calls (proc(5)).
    assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2")

    guest.run(f"starling join @/root/token --no-wait {ANSWER}")
    key = json.loads(guest.run(f"starling status -o json {ANSWER}"))["key"]
    guest.run(f"starling admit {HOST} {key} --yes --out - {ANSWER} | starling push - {ANSWER}")
    configure(guest, OTHER, "/srv/peer")
    # ip-netns(8) puts this file in the place of /etc/resolv.conf.
    guest.write(f"/etc/netns/{OTHER}/resolv.conf", "nameserver 127.0.0.1\n")
    guest.run(f"systemd-run --unit=peer-{OTHER} {INSIDE[OTHER]} {shlex.quote(str(clusters.binaries() / 'starlingd'))} "
              "--config /srv/peer/starlingd.yaml --data-dir /srv/peer/data")
    at_other = "--peer unix:///srv/peer/data/api.sock"
    wait(lambda: guest.run(f"starling status {at_other}"), "the other peer answers")
    guest.run(f"starling token create --cluster {OTHER} {ANSWER} | starling join - {at_other} {ANSWER} {WAIT}")
    guest.run(f"starling apply -f - --wait --yes {ANSWER} {WAIT}", json.dumps({
        "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "blue"},
        "spec": {"cidr": "10.11.0.0/16",
                 "members": [{"cluster": site, "namespaces": ["shop"]} for site in ADDRESSES]}}))

    guest.run(f"starling export shop/{HOST} --port 8080 {ANSWER}")
    guest.write("/etc/starling/services.yaml", {"services": [{
        "namespace": "shop", "name": "filed", "ports": [{"port": 8080}],
        "endpoints": [{"address": ADDRESSES[HOST]}], "export": {"slice": "blue"}}]})
    wait(lambda: fetches(guest, OTHER, HOST, "filed.shop.svc.slice.local"), "the export of the services file")

    guest.write("/etc/resolv.conf", "nameserver 127.0.0.2\n")
    assert not fetches(guest, HOST, OTHER)
    wait(lambda: doctor(guest)[1] == {("ResolverNotForwarding", HOST)}, "doctor names the resolver, and nothing else")
    guest.run(f"starling setup --resolver {ANSWER}")
    wait_for_requests(guest)
    wait(lambda: doctor(guest) == (0, set()), "doctor finds nothing")
    assert unit(guest, "MainPID") == process

    guest.run(f"cp {CONFIG} /root/good.yaml; echo 'listen: nowhere' >> {CONFIG}")
    refused = guest.attempt("DPKG_MAINTSCRIPT_PACKAGE=starling /var/lib/dpkg/info/starling.postinst configure 2>&1")
    assert refused.status == 1 and f"{CONFIG}:" in refused.output and unit(guest, "MainPID") == process
    guest.run("systemctl stop starlingd")
    assert guest.attempt("systemctl start starlingd").status != 0
    wait(lambda: unit(guest, "ActiveState") == "failed", "the service does not start again and again")
    guest.run(f"install -m 0600 /root/good.yaml {CONFIG}; systemctl restart starlingd")
    restarted = unit(guest, "MainPID")
    wait_for_requests(guest)
    wait(lambda: doctor(guest) == (0, set()), "doctor finds nothing after the restart")
    assert json.loads(guest.run(f"starling status -o json {ANSWER}"))["key"] == key
    assert unit(guest, "MainPID") == restarted != process
    assert guest.run(NETWORK) != before

    guest.run("apt-get purge -y starling")
    assert (unit(guest, "LoadState"), unit(guest, "ActiveState")) == ("not-found", "inactive")
    assert guest.attempt(f"pgrep --list-full --uid {status['Uid'].split()[0]}").status == 1
    assert guest.run("ss --no-header --listening --tcp --udp --numeric 'sport != 8080'") == ""
    assert guest.run(NETWORK) == before
    assert guest.run("cat /etc/resolv.conf") == "nameserver 127.0.0.2"
    assert guest.run("find /etc /run /usr/bin /usr/lib/systemd /usr/share/doc /var/lib -name '*starling*'") == ""
    assert not fetches(guest, HOST, OTHER)
    assert fetches(guest, HOST, OTHER, ADDRESSES[OTHER])


@pytest.mark.parametrize("name", ["test_overlay_service", "test_overlay_pod"])
def test_node_agents_carry_traffic(guest, name):
    """Runs a test of test_nodes.py, with the deadlines that it has under a sanitizer."""
    program = "import unittest; from lab import clusters; clusters.PATIENCE = 10; unittest.main('test_nodes')"
    done = guest.attempt(python("-c", program, f"Nodes.{name}"))
    # After a test that was skipped, the last line says more.
    assert (done.status, done.errors.splitlines()[-1]) == (0, "OK"), done.errors
    assert "Ran 1 test " in done.errors


def test_a_node_of_the_lab_limits_the_memory_of_a_pod(guest):
    with needs.download("Kubernetes"):
        lab_images.archives()
        programs.servers()
        programs.debian()
    guest.run("modprobe br_netfilter")
    seen = json.loads(guest.run(python("-m", lab_node.__name__)))
    limit = lab_node.LIMIT_MIB << 20
    assert seen == {
        "obstacles": [], "output": {"modest": [str(limit), "filled"], "greedy": [str(limit)]}, "wasKilled": True,
        "podLimit": 2 * limit, "ended": [], "cgroupsLeft": []}
