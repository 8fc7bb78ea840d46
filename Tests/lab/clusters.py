"""Clusters of the lab: a node each (a namespace, or loopback ports), a real starlingd on it."""

import http.client
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import time
import urllib.parse

from . import dns, namespaces

SLICE_ZONE = "svc.slice.local"

# Sanitizers make processes slower.
PATIENCE = 10 if os.environ.get("STARLING_SANITIZE") else 1
# Seconds between two looks of `eventually`.
SHORTEST_PAUSE = 0.005
_longest_pause = 0.25
# Above those that Linux gives to outgoing connections by default (ip_local_port_range in ip-sysctl.rst).
LOOPBACK_PORTS = range(61_000, 65_536)


def binaries():
    """The folder of starlingd and starling: STARLING_BIN, or the release build."""
    folder = os.environ.get("STARLING_BIN")
    if not folder:
        folder = pathlib.Path(__file__).resolve().parents[2] / ".build" / "release"
    return pathlib.Path(folder).resolve()


def poll_precisely():
    """For a program that measures how long its waits take: from now on `eventually` does not back off."""
    global _longest_pause
    _longest_pause = SHORTEST_PAUSE


def eventually(check, timeout, what, interval=None):
    """Polls until `check` gives something true, and gives that; raises with `what` at the deadline.

    Without a fixed `interval` each pause is a quarter of the wait so far, from 5 to 250 ms."""
    timeout *= PATIENCE
    began = time.monotonic()
    problem = ""
    while True:
        try:
            found = check()
            if found:
                return found
        except (OSError, RuntimeError, ValueError, http.client.HTTPException) as error:
            problem = f" ({error})"
        waited = time.monotonic() - began
        if waited > timeout:
            raise TimeoutError(f"not within {timeout} s: {what}{problem}")
        time.sleep(min(max(waited / 4, SHORTEST_PAUSE), _longest_pause) if interval is None else interval)


SLICE_RANGES = ("10.11.", "fd11:")


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout=10):
        super().__init__("localhost", timeout=timeout * PATIENCE)
        self.path = str(path)

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Cluster:
    """One cluster: node namespace, workloads behind it, its peer."""

    def __init__(self, lab, name, index):
        self.lab = lab
        self.name = name
        self.index = index
        self.directory = lab.directory / name
        self.directory.mkdir(parents=True)
        self.process = None
        self.services = {"services": [], "workloads": []}
        self.workloads = {}
        self.extra_address = None
        self.gateways = {}
        self.outages = {}
        # Of the daemon, beside what `configuration` gives.
        self.settings = {}
        if lab.isolated:
            self.address = f"192.0.2.{index + 10}"
            self.node = lab.namespace(name)
            namespaces.connect(lab.wan, f"to-{name}", self.node, "eth0")
            lab.wan.ip(f"link set to-{name} master br0")
            self.node.ip(f"addr add {self.address}/24 dev eth0")
            self.gossip_port = 7946
            self.gateway_port = 7900
        else:
            self.address = "127.0.0.1"
            self.node = None
            self.gossip_port = lab.port()
            self.gateway_port = lab.port()

    # What stands on the node.

    def workload(self, namespace, number=2):
        """A workload namespace behind the node; all clusters use the same pod range on purpose."""
        host = self.lab.namespace(f"{self.name}-{namespace}")
        bridge_side = f"{namespace[:10]}{number}"
        namespaces.connect(self.node, bridge_side, host, "eth0")
        subnet = f"10.100.{len(self.workloads)}"
        self.node.ip(f"addr add {subnet}.1/24 dev {bridge_side}")
        host.ip(f"addr add {subnet}.{number}/24 dev eth0", f"route add default via {subnet}.1")
        address = f"{subnet}.{number}"
        self.workloads[namespace] = (host, address, f"{subnet}.1")
        self.services["workloads"].append({"namespace": namespace, "addresses": [address]})
        self.write_services()
        return host, address

    def export(self, namespace, name, port, addresses, slice_name, protocol="TCP"):
        self.services["services"].append({
            "namespace": namespace, "name": name,
            "ports": [{"name": "http", "port": port, "protocol": protocol}],
            "endpoints": [{"address": address} for address in addresses],
            "export": {"slice": slice_name}})
        self.write_services()

    def unexport(self, namespace, name):
        self.services["services"] = [
            service for service in self.services["services"]
            if (service["namespace"], service["name"]) != (namespace, name)]
        self.write_services()

    def write_services(self):
        # JSON is YAML; the rename makes the change atomic for who watches the file.
        temporary = self.directory / "services.yaml.new"
        temporary.write_text(json.dumps(self.services, indent=1))
        temporary.rename(self.directory / "services.yaml")

    # Its peer.

    @property
    def socket(self):
        return self.directory / "data" / "api.sock"

    def configuration(self):
        out = {
            "dataDir": str(self.directory / "data"),
            "cluster": self.name,
            "listen": f"{self.address}:{self.gossip_port}",
            "advertise": [
                f"{self.address}:{self.gossip_port}",
                *([self.extra_address] if self.extra_address else [])],
            "api": {"listen": ""},
            "metrics": {"listen": ""},
            "log": {"level": os.environ.get("STARLING_LAB_LOG", "info")},
        }
        if self.node:
            listeners = [f"{gateway}:53" for _, _, gateway in self.workloads.values()]
            out["platform"] = "standalone"
            out["standalone"] = {
                "services": str(self.directory / "services.yaml"),
                "dns": {"listen": listeners or ["127.0.0.1:53"]},
            }
            out["gateway"] = {
                "listen": f"{self.address}:{self.gateway_port}",
                "advertise": [f"{self.address}:{self.gateway_port}"],
            }
            if self.plan_files:
                out["gateway"]["planFile"] = [str(path) for path in self.plan_files]
        for name, value in self.settings.items():
            out[name] = {**out.get(name, {}), **value} if isinstance(value, dict) else value
        return out

    def start(self, token=None):
        """Starts the peer; with a token it asks to join."""
        config = self.configuration()
        if token:
            path = self.directory / "token"
            path.write_text(token)
            path.chmod(0o600)
            config["joinTokenFile"] = str(path)
        path = self.directory / "starlingd.yaml"
        path.write_text(json.dumps(config, indent=1))
        self.write_services()
        clock = self.lab.clocks.get(self.name)
        wrapper = [*self.lab.wrapper, *(clock.wrapper if clock else [])]
        command = [*wrapper, str(binaries() / "starlingd"), "--config", str(path)]
        if self.node:
            command = self.node.command(command)
        log = open(self.directory / "starlingd.log", "ab")
        self.process = subprocess.Popen(command, stdout=log, stderr=log)
        log.close()
        self.lab.processes.append(self.process)
        for number in range(len(self.plan_files)):
            if number not in self.gateways:
                self.start_gateway(number)

    @property
    def plan_files(self):
        """Of each gateway that is a process of its own."""
        count = self.lab.gateway_processes.get(self.name, 0) if self.node else 0
        return [self.directory / f"gateway{number or ''}.json" for number in range(count)]

    def start_gateway(self, number=0):
        with open(self.directory / f"gateway{number or ''}.log", "ab") as log:
            self.gateways[number] = subprocess.Popen(
                self.node.command([
                    str(binaries() / "starling-gateway"), "--wait", "--plan",
                    str(self.plan_files[number])]), stdout=log, stderr=log)
        self.lab.processes.append(self.gateways[number])

    def kill_gateway(self, number, kind=signal.SIGKILL):
        self.gateways[number].send_signal(kind)
        self.gateways[number].wait(timeout=20)

    def wait_joined(self, timeout=20):
        def joined():
            if self.process.poll() is not None:
                raise AssertionError(f"{self.name}: starlingd ended: {self.log_tail()}")
            status = self.api("/v1/status")
            phase = status["phase"]
            if phase == "waiting":  # No other peer can admit the first one.
                self.cli("admit", self.name, "--yes")
            if phase != "joined":
                raise RuntimeError(f"it is {phase}: {status.get('detail')}")
            return True
        try:
            eventually(joined, timeout, f"{self.name} joined")
        except TimeoutError as error:
            raise TimeoutError(f"{error}; the end of its log: {self.log_tail()}") from None

    def log_tail(self, lines=5):
        path = self.directory / "starlingd.log"
        text = path.read_text(errors="replace").splitlines()[-lines:] if path.exists() else []
        return " | ".join(text)

    def kill(self, kind=signal.SIGKILL):
        # `ip netns exec` replaces itself by the daemon, so this is the daemon's own pid.
        self.process.send_signal(kind)
        self.process.wait(timeout=20)

    def api(self, path, body=None):
        connection = UnixConnection(self.socket)
        try:
            if body is None:
                connection.request("GET", path)
            else:
                connection.request(
                    "POST", path, body, {"Content-Type": "application/x-protobuf"})
            answer = connection.getresponse()
            text = answer.read()
            if answer.status >= 300:
                raise RuntimeError(f"{path}: {answer.status} {text.decode(errors='replace')}")
            return json.loads(text)
        finally:
            connection.close()

    def metrics(self) -> str:
        """The text of a scrape."""
        connection = UnixConnection(self.socket)
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
        connection.close()
        return text

    def metric(self, name, labels=".*"):
        """The sum of a metric over its labels, or over those that match."""
        text = self.metrics()
        values = re.findall(rf"^{name}(?:{{{labels}}})? ([0-9.e+]+)$", text, re.MULTILINE)
        return sum(float(value) for value in values)

    def cli(self, *arguments, **options):
        return self.lab.cli(*arguments, "--peer", f"unix://{self.socket}", **options)

    # What a workload sees.

    def resolve(self, namespace, name, kind="A"):
        """(response code, addresses) as a workload of that namespace gets them."""
        host, _, server = self.workloads[namespace]
        return host.call(dns.query, server, name, kind)

    def fetch(self, namespace, url, timeout=5):
        host, _, _ = self.workloads[namespace]
        has_failed = True
        try:
            answer = host.call(_fetch, url, timeout)
            has_failed = False
            return answer
        finally:
            self._outage(namespace).note(has_failed and urllib.parse.urlsplit(url).hostname.startswith(SLICE_RANGES))

    def _outage(self, namespace):
        from . import outage
        if namespace not in self.outages:
            self.outages[namespace] = outage.Outage(
                lambda: outage.doctor(f"--peer=unix://{self.socket}", environment=self.lab.environment))
        return self.outages[namespace]


def _fetch(url, timeout):
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.hostname, parts.port or 80, timeout=timeout)
    try:
        connection.request("GET", parts.path or "/")
        answer = connection.getresponse()
        return answer.status, answer.read().decode(errors="replace")
    finally:
        connection.close()


class Lab:
    """Everything that a run makes, and the one place that takes it away again."""

    def __init__(self, isolated=True, keep=False, gateway_processes=None, wrapper=()):
        if isolated:
            namespaces.require()
        # By cluster, how many gateways are processes of their own; none: one inside the peer.
        self.gateway_processes = gateway_processes or {}
        # In front of each daemon's command.
        self.wrapper = list(wrapper)
        self.isolated = isolated
        self.keep = keep
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="starling-lab-"))
        self.prefix = f"st{os.getpid()}"
        self.processes = []
        self.namespaces = []
        self.port_claims = []
        self.clusters = {}
        # By cluster, a `clock.Clock`; none: the machine's.
        self.clocks = {}
        self.passphrase = self.directory / "passphrase"
        self.passphrase.write_text("a passphrase of the lab\n")
        self.passphrase.chmod(0o600)
        self.wan = None
        if isolated:
            self.wan = self.namespace("wan")
            # Without its own, a bridge takes the lowest address of its ports, and each new port can outdate ARP caches.
            self.wan.ip("link add br0 address 02:00:00:00:00:01 type bridge")
            self.wan.ip("link set br0 up")

    def __enter__(self):
        for kind in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(kind, _interrupt)
        return self

    def __exit__(self, *_):
        if not self.keep:
            self.close()

    def close(self):
        for process in self.processes:
            if process.poll() is None:
                process.kill()
        for process in self.processes:
            process.wait()
        for namespace in reversed(self.namespaces):
            namespace.delete()
        for claim in self.port_claims:
            claim.close()
        subprocess.run(["rm", "-rf", str(self.directory)], check=False)
        for cluster in self.clusters.values():
            for outage in getattr(cluster, "outages", {}).values():
                outage.check()

    def namespace(self, name):
        made = namespaces.Namespace(f"{self.prefix}-{name}")
        self.namespaces.append(made)
        return made

    def port(self):
        """A free port for UDP and TCP on loopback. No other lab gets it, also while its peer is down."""
        for number in LOOPBACK_PORTS:
            claim = socket.socket(socket.AF_UNIX)
            with socket.socket() as stream, socket.socket(type=socket.SOCK_DGRAM) as datagram:
                try:
                    claim.bind(f"\0starling-lab-port-{number}")
                    stream.bind(("127.0.0.1", number))
                    datagram.bind(("127.0.0.1", number))
                except OSError:
                    claim.close()
                    continue
            self.port_claims.append(claim)
            return number
        raise RuntimeError("no free port on loopback")

    def cluster(self, name):
        made = Cluster(self, name, len(self.clusters))
        self.clusters[name] = made
        return made

    def spawn(self, namespace, command):
        process = subprocess.Popen(
            namespace.command(command), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.processes.append(process)
        return process

    @property
    def environment(self):
        """Of the admin's shell."""
        return dict(
            os.environ, STARLING_CONFIG=str(self.directory / "admin" / "config.yaml"),
            STARLING_PASSPHRASE_FILE=str(self.passphrase), NO_COLOR="1")

    def init(self, name):
        """Makes a ClusterSet whose keys have no passphrase: unlocking one costs more than the rest of a command."""
        self.cli("init", "--name", name, "--out", self.directory / "admin", "--no-passphrase")

    def cli(self, *arguments, check=True, stdin=None, clock=None, timeout=360):
        """Runs `starling`; its standard output, or the whole result where `check` is off.

        After `timeout` seconds it raises `subprocess.TimeoutExpired`, which also ends an `eventually`."""
        done = subprocess.run(
            [*(clock.wrapper if clock else []), str(binaries() / "starling"), *map(str, arguments)], capture_output=True, text=True,
            env=self.environment, input=stdin, timeout=timeout * PATIENCE)
        if check and done.returncode != 0:
            raise RuntimeError(
                f"starling {' '.join(map(str, arguments))}: exit {done.returncode}: "
                f"{done.stderr.strip() or done.stdout.strip()}")
        return done.stdout if check else done


def _interrupt(number, _):
    raise SystemExit(128 + number)
