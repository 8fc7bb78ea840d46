"""The everyday commands on hosts, with loopback, DNS names, prefixes and the host's namespace."""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys

import pytest
import yaml

from lab import clusters, demo, dns, namespaces, needs, reference
from lab.clusters import eventually

SERVER = [sys.executable, "-m", "http.server", "--directory", "/proc/self"]
ECHO = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 8080))
while True:
    server.sendto(*server.recvfrom(9000))
"""


@pytest.fixture(scope="module")
def sites():
    """The hosts a and b in the slice blue. Each has a container in the namespace shop, and b has its own /etc/hosts."""
    with contextlib.closing(clusters.Lab()) as lab:
        lab.init("demo")
        (lab.directory / "hosts").write_text("")
        lab.wrapper = ["sh", "-c", f'mount --bind {lab.directory}/hosts /etc/hosts && exec "$@"', "sh"]
        seeds = []
        for name in "ab":
            site = lab.cluster(name)
            site.workload("shop")
            site.settings = {"standalone": {"dns": {"listen": ["10.100.0.1:53", "127.0.0.1:53"]}}}
            site.start(lab.cli("token", "create", "--cluster", name, *seeds).strip())
            site.wait_joined()
            seeds = ["--seed", f"{site.address}:{site.gossip_port}"]
        a, b = lab.clusters.values()
        a.cli("slice", "create", "blue", "--wait")
        for port in ("8080", "8081"):
            lab.spawn(b.node, [*SERVER, "--bind", "127.0.0.1", port])
            eventually(lambda: connects(b.node, "127.0.0.1", port), 20, "the server")  # noqa: B023
        yield a, b


def connects(place, address, port, source=None):
    """True, False if it is refused, and None without an answer."""
    try:
        place.call(socket.create_connection, (address, int(port)), 1, source and (source, 0)).close()
        return True
    except TimeoutError:
        return None
    except OSError:
        return False


def guest(site):
    return site.workloads["shop"][0]


def address_of(site, name):
    return eventually(lambda: site.resolve("shop", f"{name}.shop.svc.slice.local")[1], 20, f"the name {name}")[0]


def change(site, **spec):
    manifest = yaml.safe_load(site.cli("get", "slice/blue", "-o", "yaml"))
    manifest["spec"] = {name: value for name, value in (manifest["spec"] | spec).items() if value}
    site.cli("apply", "-f", "-", "--yes", "--wait", stdin=json.dumps(manifest))


def test_a_server_on_loopback_opens_one_port_to_the_slice_and_nothing_to_the_lan(sites):
    a, b = sites
    b.lab.spawn(b.node, [sys.executable, "-c", ECHO])
    assert "web.shop.svc.slice.local" in b.cli("export", "shop/web", "--port", "80:8080", "--port", "8080/udp")
    address = address_of(a, "web")

    def echo():
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(1)
            client.connect((address, 8080))
            client.send(b"x" * 1000)
            return len(client.recv(9000))
    eventually(lambda: guest(a).call(echo), 20, "the UDP server has started")
    for client in (guest(a), a.node, guest(b), b.node):
        assert client.call(clusters._fetch, f"http://{address}/status", 5)[0] == 200
        assert client.call(echo) == 1000
    assert [connects(client, address, 8081) for client in (guest(a), a.node, guest(b))] == [False] * 3
    assert a.cli("doctor", check=False).returncode == 0

    # A neighbour sends to the export and to loopback itself, also where another program has opened that.
    lan = b.lab.namespace("lan")
    namespaces.connect(b.node, "lan", lan, "eth0")
    b.node.ip("addr add 192.168.7.1/24 dev lan")
    lan.ip("addr add 192.168.7.2/24 dev eth0")
    lan.ip("link set lo down")
    lan.check(["sysctl", "-qw", "net.ipv4.conf.eth0.route_localnet=1"])
    lan.ip("addr flush dev lo")
    lan.ip("route add default via 192.168.7.1")
    b.process.send_signal(signal.SIGSTOP)
    try:
        assert not connects(lan, address, 80) and not connects(lan, "127.0.0.1", 8080)
        b.node.check(["sysctl", "-qw", "net.ipv4.conf.lan.route_localnet=1"])
        assert connects(lan, "127.0.0.1", 8080), "the control: this neighbour can reach loopback"
        assert not connects(lan, address, 80)
        b.node.check(["sysctl", "-qw", "net.ipv4.conf.lan.route_localnet=0"])
        b.node.check(["nft", "flush ruleset"])
        assert not connects(lan, "127.0.0.1", 8080) and not connects(guest(a), address, 8081)
    finally:
        b.process.send_signal(signal.SIGCONT)

    b.kill()
    b.start()
    eventually(lambda: connects(guest(a), address, 80), 30, "the export after a restart")
    assert yaml.safe_load(b.cli("get", "host"))["services"] == yaml.safe_load(
        b.cli("unexport", "service/shop/web", "--print"))["services"]
    b.cli("unexport", "web", "-n", "shop")
    eventually(lambda: not a.resolve("shop", demo.NAME)[1], 20, "the name is gone")
    assert b.cli("unexport", "shop/web", check=False).returncode == 1


@pytest.mark.full
def test_what_commands_have_set_survives_the_loss_of_either_copy(sites):
    a, b = sites
    data, backup = b.directory / "data", b.directory / "backup.db"
    store, file = data / "state.db", data / "commanded-services.json"

    def after(event):
        b.kill(signal.SIGTERM)
        event()
        b.start()
        b.wait_joined()
        return b.cli("get", "host")

    b.cli("export", "shop/former", "--port", "8081")
    b.cli("backup", backup)
    earlier = b.cli("get", "host")
    b.cli("unexport", "shop/former")
    b.cli("export", "shop/kept", "--port", "8080")
    current = b.cli("get", "host")
    # Each loss needs the copy that the start before it has mended.
    for name, damage in {
            "no store": store.unlink,
            "half of the file": lambda: file.write_bytes(file.read_bytes()[:40]),
            "no database": lambda: store.write_bytes(b"hello"),
            "no file": file.unlink,
            "an earlier row": lambda: shutil.copy(backup, store)}.items():
        assert after(damage) == current, name
    eventually(lambda: connects(guest(a), address_of(a, "kept"), 8080), 30, "the export works")

    file.unlink()
    file.mkdir()
    assert "cannot be saved" in b.cli("unexport", "shop/kept", check=False).stderr
    assert after(file.rmdir) == current

    def mistakes():
        foreign = a.directory / "backup.db"
        a.cli("backup", foreign)
        for source, target, status, text in (
                (foreign, data, 1, f"is a backup of a, but {data} belongs to b;"),
                (f"{backup}.typo", data, 1, "cannot read the backup"),
                (backup, f"{data}.typo", 0, "has no peer's key")):
            done = b.lab.cli("restore", source, "--data-dir", target, check=False)
            assert (done.returncode, text in done.stderr) == (status, True), done.stderr

    assert after(mistakes) == current
    assert b.api("/v1/status")["cluster"] == "b"

    def restore(kept):
        done = b.lab.cli("restore", backup, "--data-dir", data, check=False)
        assert (done.returncode, f"{file}.{kept}." in done.stderr) == (0, True), done.stderr
        assert "warning" not in done.stderr

    for kept in ("replaced", "replaced-2"):
        assert after(lambda kept=kept: restore(kept)) == earlier
    eventually(lambda: connects(guest(a), address_of(a, "former"), 8081), 30, "the backup's export works")
    assert after(lambda: (data / f"{file.name}.replaced").rename(file)) == current
    b.cli("unexport", "shop/kept")


@pytest.mark.full
def test_a_database_is_followed_by_its_name_and_needs_no_route(sites):
    a, b = sites
    hosts, database = b.lab.directory / "hosts", b.lab.namespace("database")
    namespaces.connect(b.node, "vpc", database, "eth0")
    b.node.ip("addr add 10.20.0.1/16 dev vpc")
    for address, port in (("10.20.0.5", 5432), ("10.20.0.6", 5433), ("10.20.9.9", 5432)):
        database.ip(f"addr add {address}/16 dev eth0")
        b.lab.spawn(database, [*SERVER, "--bind", address, str(port)])
        eventually(lambda: connects(b.node, address, port), 20, "the database")  # noqa: B023

    def reached(client=None):
        found = a.resolve("shop", "db.shop.svc.slice.local")[1]
        return [port for port in (5432, 5433) if found and connects(client or guest(a), found[0], port)]

    def export(within):
        words = f"export shop/db --port 5432 --port 5433 --address db.example.org --within {within}".split()
        program = [*b.lab.wrapper, str(clusters.binaries() / "starling"), *words, "--peer", f"unix://{b.socket}"]
        return subprocess.run(b.node.command(program), env=b.lab.environment, capture_output=True, text=True)
    hosts.write_text("10.20.0.5 db.example.org\n")
    assert export("10.20.0.0/24").returncode == 0
    assert "resolves to 10.20.0.5, which is not in" in export("10.21.0.0/24").stderr
    eventually(lambda: reached() == [5432], 20, "the first server")
    assert reached(guest(b)) == reached(b.node) == [5432]

    hosts.write_text("10.20.0.6 db.example.org\n")
    eventually(lambda: reached() == [5433], 20, "the server that took over")

    # No name server answers in this network.
    hosts.write_text("")
    b.kill()
    b.start()
    eventually(lambda: "cannot resolve the name of an endpoint" in b.log_tail(50), 30, "a failed lookup")
    eventually(lambda: reached() == [5433], 30, "the last address, after a restart")

    hosts.write_text("10.20.9.9 db.example.org\n")
    eventually(lambda: "10.20.9.9, which is not within" in b.cli("doctor", check=False).stdout, 30, "doctor names it")
    eventually(lambda: not a.resolve("shop", "db.shop.svc.slice.local")[1], 20, "no endpoint")
    b.cli("unexport", "shop/db")


@pytest.mark.full
def test_access_rules_know_prefixes_and_the_hosts_namespace(sites):
    a, b = sites
    b.cli("export", "shop/api", "--port", "8081")
    b.cli("export", "pay/secret", "--port", "8080")
    address, name = address_of(a, "api"), "api.shop.svc.slice.local"
    containers = a.lab.namespace("containers")
    namespaces.connect(a.node, "docker0", containers, "eth0")
    a.node.ip("addr add 172.17.0.1/16 dev docker0")
    sources = listed, foreign, unlisted = "172.17.0.77", "172.17.0.9", "172.17.200.2"
    for source in sources:
        containers.ip(f"addr add {source}/16 dev eth0")
    containers.ip("route add default via 172.17.0.1")

    def callers():
        return [source for source in sources if connects(containers, address, 8081, source)]
    a.services["workloads"] += [
        {"namespace": "shop", "addresses": ["172.17.0.0/20"]}, {"namespace": "pay", "addresses": [foreign]}]
    a.write_services()
    eventually(lambda: callers() == [listed, foreign], 20, "the prefix")
    assert containers.call(dns.query, "10.100.0.1", name, "A")[1] == [address]
    for source, is_listed in ((listed, True), (unlisted, False)):
        assert (a.cli("explain", "shop/api", "--from", source, check=False).returncode != 1) == is_listed

    rule = {"name": "shop", "from": {"cluster": "a", "namespace": "shop"}, "to": {"service": "shop/api"}}
    change(a, access={"rules": [rule]})
    assert callers() == [listed] and connects(a.node, address, 8081) is False
    assert connects(containers, address, 8080, listed) is False, "the port of another service on the same loopback"
    containers.check(["ping", "-c", "1", "-W", "5", "-I", listed, address])
    assert not a.node.call(dns.query, "127.0.0.1", name, "A")[1]
    assert "starling up --namespace" in a.cli("explain", "api", check=False).stdout

    a.cli("setup", "--namespace", "shop")
    eventually(lambda: connects(a.node, address, 8081), 20, "the host's own programs")
    eventually(lambda: a.node.call(dns.query, "127.0.0.1", name, "A")[1] == [address], 20, "their names")
    a.services["workloads"][-2]["addresses"] = ["172.17.128.0/17"]
    a.write_services()
    eventually(lambda: callers() == [unlisted], 20, "another prefix")
    a.cli("setup", "--namespace", "")
    change(a, access=None)
    b.cli("unexport", "shop/api")
    b.cli("unexport", "pay/secret")


@pytest.mark.full
def test_export_warns_of_a_port_without_a_server(sites):
    _, b = sites
    program = [str(clusters.binaries() / "starling"), "export", "shop/idle", "--peer", f"unix://{b.socket}", "--port"]
    for command, is_warned in [
            (b.node.command([*program, "8099"]), True), (b.node.command([*program, "8080"]), False),
            (guest(b).command([*program, "8080"]), False)]:
        done = subprocess.run(command, env=b.lab.environment, capture_output=True, text=True, check=True)
        assert ("no server answers" in done.stderr) == is_warned, command
    b.cli("unexport", "shop/idle")


def test_printed_yaml_and_refusals_change_nothing(sites):
    a, b = sites
    before = a.cli("log"), b.cli("get", "host")
    green = a.cli("create", "slice", "green", "-n", "pay", "--dry-run=client", "-oyaml")
    assert yaml.safe_load(green)["spec"]["cidr"] != a.cli("get", "slice/blue", "-o", "jsonpath={.spec.cidr}")
    assert "slice green" in a.cli("apply", "-f", "-", "--dry-run", stdin=green)
    spread = yaml.safe_load(
        a.cli("spread", "deployment/web", "-n", "shop", "--replicas", "3", "--prefer", "cluster/b", "--print"))
    assert spread["spec"]["spread"] == [{"deployment": "shop/web", "replicas": 3, "order": ["cluster/b", "rest"]}]
    assert yaml.safe_load(a.lab.cli("export", "shop/web", "--print"))["kind"] == "ServiceExport"
    for words, status, said in [
            ("slice create blue", 1, "exists already"), ("slice create green", 2, "--namespace"),
            ("export web --port 80", 2, "NAMESPACE/NAME"), ("export shop/web", 2, "--port"),
            ("export shop/web --port 0", 2, "1 to 65535"), ("export shop/web --port 80 --slice bleu", 2, "mean blue"),
            ("export shop/db --port 80 --address db.example.org", 2, "--within"),
            ("spread shop/web", 2, "--replicas"), ("spread shop/web --replicas 2 --prefer c", 2, "not a member"),
            ("delete blue", 2, "slices, clusters, spreads."), ("get servics", 2, "did you mean service"),
            ("stauts", 2, "`starling status`"), ("logs", 2, "`starling log`"), ("token craete", 2, "token create")]:
        done = b.cli(*words.split(), check=False)
        assert (done.returncode, said in done.stderr) == (status, True), (words, done.stderr)
    assert (a.cli("log").count("\n"), b.cli("get", "host")) == (before[0].count("\n"), before[1])

    entry = b.cli("export", "shop/filed", "--port", "8080", "--print")
    b.cli("export", "shop/filed", "--port", "8081")
    (b.directory / "services.yaml").write_text(entry)
    eventually(lambda: "8080" in a.cli("get", "exports", "shop/filed"), 20, "the printed entry as the services file")
    for words in ("export shop/filed --port 81", "unexport shop/filed"):
        assert "services.yaml has the service" in b.cli(*words.split(), check=False).stderr
    b.write_services()
    eventually(lambda: "filed" not in a.cli("get", "exports"), 20, "the command's export does not come back")


@pytest.mark.full
def test_each_command_takes_a_name_as_another_prints_it(sites):
    a, b = sites
    b.cli("export", "shop/named", "--port", "8080")
    address_of(a, "named")
    for subject in ("shop/named", "service/shop/named", "named", "http://named.shop.svc.slice.local:8080/a?b"):
        assert "the service answered" in a.cli("explain", subject, check=False).stdout, subject
    for words in (
            "describe service named.shop.svc.slice.local", "explain slice blue", "explain cluster/b", "get peers",
            "slice list", "token list", "label cluster b zone=x", "label cluster/b zone=", "undrain member/b",
            "flows --once --slice slice/blue --service service/shop/named", "slice join slice/blue cluster/b",
            "spread shop/web --replicas 2 --yes", "spread spread/shop/web --min 1 --yes",
            "delete spread/shop/web --yes"):
        a.cli(*words.split())
    assert a.lab.cli("--peer", f"unix://{a.socket}", "-n", "shop", "get", "svc", "-oname") == "service/shop/named\n"
    a.cli("slice", "create", "green", "-n", "pay", "--cluster", "a")
    a.cli("delete", "-f", "-", "--force", "--yes", stdin=a.cli("get", "slice/green", "-o", "yaml"))
    assert a.cli("get", "slices", "-o", "name") == "slice/blue\n"
    b.cli("unexport", "shop/named")


@pytest.mark.full
def test_a_reader_of_the_socket_cannot_export(sites):
    needs.other_users()
    _, b = sites
    program = shutil.copy(clusters.binaries() / "starling", b.lab.directory)

    def as_other_user(*words):
        return subprocess.run(
            [program, *words, "--peer", f"unix://{b.socket}"], user=61234, group=61234, extra_groups=[],
            env={"HOME": "/nonexistent"}, capture_output=True, text=True)
    b.lab.directory.chmod(0o755)
    assert "permission denied" in as_other_user("status").stderr
    for path in (b.socket.parent, b.socket):
        os.chown(path, -1, 61234)
        path.chmod(0o770)
    assert as_other_user("status").returncode == 0
    done = as_other_user("export", "shop/secret", "--port", "8081")
    assert (done.returncode, "Only root" in done.stderr) == (1, True), done.stderr


def test_no_example_of_the_help_is_wrapped():
    root = reference.help_of("starling")["command"]
    for _, command in [([], root), *reference.leaves(root, [])]:
        lines = command.get("discussion", "").splitlines()
        assert [line for line in lines if line.startswith("  ") and len(line) > 79] == []
