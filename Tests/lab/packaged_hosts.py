"""Hosts with the Debian package, each with its own /etc, /run, /var/lib and home. A script replaces systemd."""

import contextlib
import os
import pty
import re
import signal
import socket
import struct
import subprocess
import sys
import threading

from . import clusters, namespaces, needs
from .clusters import eventually

GATEWAY = "192.0.2.1"
OUTSIDE_NAME, OUTSIDE_ADDRESS = "www.example.org", "192.0.2.99"
NAME = "web.shop.svc.slice.local"
CURL = f"curl -fsS -m 5 http://{NAME}:8080/"
PASSPHRASE = "only for this test"
SYSTEMCTL = """#!/bin/bash
runs() { [ -e /run/peer.pid ] && grep -qs '^State:.[^Z]' /proc/$(< /run/peer.pid)/status; }
if [[ $1 != start ]] && runs; then kill $(< /run/peer.pid); while runs; do sleep 0.05; done; rm /run/peer.pid; fi
if [[ $1 != stop ]] && ! runs; then
  mkdir -p /run/starling /var/lib/starling && chmod 700 /var/lib/starling
  setsid starlingd --config /etc/starling/starlingd.yaml &>> /run/peer.log < /dev/null &
  echo $! > /run/peer.pid
fi
"""


class Host:
    def __init__(self, lan: "LAN", name: str, number: int) -> None:
        self.lab, self.name, self.address = lan.lab, name, f"192.0.2.{number}"
        self.root = self.lab.directory / name
        for directory in ("run", "var/lib", "root", "www"):
            (self.root / directory).mkdir(parents=True)
        subprocess.run(["cp", "-a", "/etc", self.root], check=True)
        subprocess.run(["rm", "-rf", "resolv.conf", "hosts", "netns", "starling"], cwd=self.root / "etc", check=True)
        self.resolv_conf = self.root / "etc/resolv.conf"
        self.resolv_conf.write_text(f"# From DHCP.\nnameserver {GATEWAY}\n")
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        (self.root / "etc/nsswitch.conf").write_text("hosts: files dns\n")
        (self.root / "www/index.html").write_text(name)
        self.node = self.lab.namespace(name)
        namespaces.connect(lan.router, f"to-{name}", self.node, "eth0")
        lan.router.ip(f"link set to-{name} master br0")
        self.node.ip(f"addr add {self.address}/24 dev eth0", f"route add default via {GATEWAY}")

    def command(self, line: str) -> list[str]:
        mounts = "".join(f"mount -n --bind {self.root}/{path} /{path}; " for path in ("etc", "var/lib", "run"))
        path = f"{self.lab.directory}/bin:{clusters.binaries()}:/usr/sbin:/usr/bin"
        return list(self.node.command([
            "unshare", "--uts", "env", "-i", f"HOME={self.root}/root", f"PATH={path}", "NO_COLOR=1",
            "bash", "-ec", f"{mounts}hostname {self.name}; cd; {line}"]))

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.command(line), stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
            timeout=120 * clusters.PATIENCE)

    def run(self, line: str, status: int = 0) -> str:
        """Returns the standard output and then the standard error."""
        done = self.attempt(line)
        assert done.returncode == status, (line, done.returncode, done.stdout, done.stderr)
        return done.stdout + done.stderr

    def typed(self, line: str) -> tuple[str, list[str]]:
        """Runs a command in a terminal, and returns its output and its prompts, which it answers."""
        ours, theirs = pty.openpty()
        process = subprocess.Popen(
            ["setsid", "--ctty", "--wait", *self.command(line)], stdin=theirs, stdout=theirs, stderr=theirs)
        self.lab.processes.append(process)
        os.close(theirs)
        output, prompts, seen = "", [], 0
        with contextlib.suppress(OSError):
            while read := os.read(ours, 65536):
                output += read.decode()
                if prompt := re.search(r"(?i)[^\n]*(passphrase[^\n]*: |again: |\[y/n\] )$", output[seen:]):
                    prompts.append(prompt[0])
                    seen = len(output)
                    os.write(ours, b"y\n" if "[y/" in prompt[0].lower() else f"{PASSPHRASE}\n".encode())
        os.close(ours)
        assert process.wait() == 0, output
        return output, prompts

    def invite(self, other: "Host") -> str:
        done = self.attempt(f"starling invite {other.name}")
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def serve(self, port: int = 8080, address: str = "127.0.0.1") -> subprocess.Popen[bytes]:
        """Starts a web server that answers with the host's name."""
        server: subprocess.Popen[bytes] = self.lab.spawn(self.node, [
            sys.executable, "-m", "http.server", "--bind", address, "--directory", self.root / "www", str(port)])
        eventually(lambda: self.node.call(socket.create_connection, (address, port), 1), 20, "the server").close()
        return server

    def state(self) -> str:
        """What a user could find changed."""
        return self.run(
            "ip -o link | cut -d: -f2; ip rule; ip route show table all | grep -v fe80; nft list ruleset; ss -Hltun; "
            "sysctl -a -r 'forward|route_localnet|rp_filter'; cat /etc/resolv.conf; "
            "find /etc/starling /var/lib/starling ~ -type f 2> /dev/null || true")


class LAN:
    """A network whose router is also its DNS server, and knows one name."""

    def __init__(self) -> None:
        needs.mounts()
        needs.programs("curl")
        self.lab = clusters.Lab()
        assert self.lab.wan
        self.router: namespaces.Namespace = self.lab.wan
        self.hosts: list[Host] = []
        self.router.ip(f"addr add {GATEWAY}/24 dev br0")
        script = self.lab.directory / "bin/systemctl"
        script.parent.mkdir()
        script.write_text(SYSTEMCTL)
        script.chmod(0o755)
        self.datagrams = self.router.call(socket.socket, socket.AF_INET, socket.SOCK_DGRAM)
        self.datagrams.bind((GATEWAY, 53))
        self.streams = self.router.call(socket.create_server, (GATEWAY, 53))
        for serve in (self._serve_datagrams, self._serve_streams):
            threading.Thread(target=serve, daemon=True).start()

    def host(self, name: str) -> Host:
        self.hosts.append(Host(self, name, 10 + len(self.hosts)))
        return self.hosts[-1]

    def pair(self) -> tuple[Host, Host]:
        """Returns an admin's host that exports a web server, and a host that calls it."""
        eu, us = self.host("eu-1"), self.host("us-1")
        eu.serve()
        eu.run("starling up --no-passphrase && starling export shop/web --port 8080")
        us.run(f"starling up {eu.invite(us)}")
        return eu, us

    def close(self) -> None:
        for host in self.hosts:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                os.kill(int((host.root / "run/peer.pid").read_text()), signal.SIGKILL)
        for server in (self.datagrams, self.streams):
            with contextlib.suppress(OSError):
                server.shutdown(socket.SHUT_RDWR)
            server.close()
        self.lab.close()

    def _serve_datagrams(self) -> None:
        with contextlib.suppress(OSError):
            while (received := self.datagrams.recvfrom(512))[0]:
                self.datagrams.sendto(_answer(received[0]), received[1])

    def _serve_streams(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                with self.streams.accept()[0] as client, client.makefile("rb") as reader:
                    while length := reader.read(2):
                        answer = _answer(reader.read(int.from_bytes(length, "big")))
                        client.sendall(struct.pack(">H", len(answer)) + answer)


def _answer(query: bytes) -> bytes:
    question = query[12:query.index(b"\0", 12) + 5]
    is_known = question[:-5] == b"".join(bytes([len(part)]) + part.encode() for part in OUTSIDE_NAME.split("."))
    has_record = is_known and question[-4:-2] == b"\0\1"
    record = struct.pack(">HHHIH", 0xc00c, 1, 1, 1, 4) + socket.inet_aton(OUTSIDE_ADDRESS) if has_record else b""
    return query[:2] + struct.pack(">5H", 0x8180 if is_known else 0x8183, 1, has_record, 0, 0) + question + record
