"""Clients that anyone may be, at the network API and the health port of real peers."""

import contextlib
import http.client
import socket
import ssl
import subprocess
import threading
import unittest

import pytest

from lab import clusters, needs

LOCALHOST = "127.0.0.1"


def tls(port, source=LOCALHOST, timeout=20):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context.wrap_socket(
        socket.create_connection((LOCALHOST, port), timeout=timeout, source_address=(source, 0)))


def read_head(stream):
    head = b""
    while b"\r\n\r\n" not in head:
        part = stream.recv(65536)
        if not part:
            break
        head += part
    return head


def read_all(stream):
    return b"".join(iter(lambda: stream.recv(65536), b""))


class Listener:
    """Accepts connections on a port of its own, a thread each, until the test ends."""

    def __init__(self, test, handle):
        self.server = socket.create_server((LOCALHOST, 0))
        self.port = self.server.getsockname()[1]
        self.handle = handle
        threading.Thread(target=self.run, daemon=True).start()
        test.addCleanup(self.server.close)

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                stream, _ = self.server.accept()
                threading.Thread(target=self.one, args=(stream,), daemon=True).start()

    def one(self, stream):
        with contextlib.suppress(OSError), stream:
            self.handle(stream)


def copy(source, target):
    with contextlib.suppress(OSError):
        while part := source.recv(65536):
            target.sendall(part)
        target.shutdown(socket.SHUT_WR)


class HostileAPI(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lab = clusters.Lab(isolated=False)
        try:
            cls.lab.init("test")
            cls.a = cls.start("a")
            cls.b = cls.start("b", "--seed", f"{cls.a.address}:{cls.a.gossip_port}")
            clusters.eventually(
                lambda: cls.a.api("/v1/status")["clusters"]["alive"] == 2, 30, "a knows b")
            cls.lab.cli("context", "pin", "--peer", f"unix://{cls.a.socket}")
        except BaseException:
            cls.lab.close()
            raise

    @classmethod
    def start(cls, name, *seeds):
        peer = cls.lab.cluster(name)
        peer.api_port, peer.health_port = cls.lab.port(), cls.lab.port()
        original = peer.configuration
        peer.configuration = lambda: {
            **original(), "api": {"listen": f"{LOCALHOST}:{peer.api_port}"},
            "metrics": {"listen": f"{LOCALHOST}:{peer.health_port}"}}
        peer.start(cls.lab.cli("token", "create", "--cluster", name, *seeds).strip())
        peer.wait_joined()
        return peer

    @classmethod
    def tearDownClass(cls):
        cls.lab.close()

    def status(self, port):
        return self.lab.cli("status", "--peer", f"https://{LOCALHOST}:{port}")

    def health(self, path="/healthz"):
        connection = http.client.HTTPConnection(LOCALHOST, self.a.health_port, timeout=10)
        with contextlib.closing(connection):
            connection.request("GET", path)
            return connection.getresponse().status

    def closed(self, listener, reason):
        return self.a.metric("starling_clients_closed_total", f'listener="{listener}",reason="{reason}"')

    def test_a_peer_that_is_asked_cannot_ask_another(self):
        needs.programs("openssl")
        requests = []
        # A member has its cluster's CA, which admins trust: it can answer as any server.
        authority = self.a.directory / "data" / "ca.pem"
        leaf = self.lab.directory / "evil.pem"
        subprocess.run([
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-subj", "/CN=evil", "-days", "1", "-CA", authority, "-CAkey", authority,
            "-addext", "basicConstraints=critical,CA:FALSE", "-keyout", leaf, "-out", f"{leaf}.crt",
        ], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{leaf}.crt", leaf)

        def listen(stream):
            with context.wrap_socket(stream, server_side=True) as client:
                requests.append(read_head(client))
        evil = Listener(self, listen)
        self.lab.cli("status", "--peer", f"https://{LOCALHOST}:{evil.port}", check=False)
        self.assertTrue(requests and b"Signature-Input" in requests[0], requests)
        for peer in (self.a, self.b):
            with tls(peer.api_port) as stream:
                stream.sendall(requests[0])
                answer = read_all(stream)
            self.assertTrue(answer.startswith(b"HTTP/1.1 401 "), answer)
            self.assertIn(b'"otherPeer"', answer)
        self.assertIn("test", self.status(self.b.api_port))

    def test_a_forwarded_port_leads_to_the_peer(self):
        def forward(stream):
            with socket.create_connection((LOCALHOST, self.a.api_port)) as peer:
                threading.Thread(target=copy, args=(stream, peer), daemon=True).start()
                copy(peer, stream)
        self.assertIn("test", self.status(Listener(self, forward).port))

    def test_silent_connections_keep_nobody_out(self):
        with contextlib.ExitStack() as held:
            for number in range(300):
                for port in (self.a.health_port, self.a.api_port):
                    stream = held.enter_context(socket.create_connection((LOCALHOST, port)))
                    if number % 2:
                        stream.sendall(b"GET /healthz HTTP/1.1\r\n")
            self.assertEqual(self.health(), 200)
            self.assertEqual(self.health("/readyz"), 200)
            self.status(self.a.api_port)
            self.assertGreater(self.closed("metrics", "replaced"), 0)
            self.assertGreater(self.closed("network", "replaced"), 0)

    @pytest.mark.full
    def test_a_client_that_sends_too_much_reads_why(self):
        body = bytes(4 << 20)
        for connection in ("close", "keep-alive") * 20:
            with self.subTest(connection), tls(self.a.api_port) as stream:
                stream.sendall((
                    "POST /v1/changesets HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-protobuf\r\n"
                    f"Connection: {connection}\r\nContent-Length: {len(body)}\r\n\r\n").encode())
                stream.sendall(body)
                self.assertIn(b" 413 ", read_head(stream))

    def test_clients_that_break_off_leave_no_lines_in_the_log(self):
        log = self.a.directory / "starlingd.log"
        name, labels = "starling_api_requests_total", 'listener="network",method="POST".*status="400"'
        before, answered = log.stat().st_size, self.a.metric(name, labels)
        for number in range(40):
            with tls(self.a.api_port, f"127.0.2.{1 + number % 10}") as stream:
                stream.sendall(
                    b"POST /v1/changesets HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-protobuf"
                    b"\r\nContent-Length: 1000\r\n\r\n0123456789")
        clusters.eventually(
            lambda: self.a.metric(name, labels) >= answered + 30, 20, "the peer has noticed them")
        self.assertNotIn(b"request failed", log.read_bytes()[before:])

    @pytest.mark.full
    def test_bodies_that_never_end_take_bounded_memory(self):
        def resident():
            return self.a.metric("process_resident_memory_bytes") / (1 << 20)
        head = (
            "POST /v1/changesets HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-protobuf\r\n"
            f"Content-Length: {1 << 20}\r\n\r\n").encode()
        body = bytes((1 << 20) - 1)
        before = resident()
        with contextlib.ExitStack() as held:
            for number in range(200):
                stream = held.enter_context(tls(self.a.api_port, f"127.0.1.{1 + number % 20}"))
                with contextlib.suppress(OSError):
                    stream.sendall(head + body)
            clusters.eventually(
                lambda: self.a.metric(
                    "starling_api_refused_total", 'listener="network",reason="outOfMemory"'),
                20, "bodies are refused")
            self.assertLess(resident() - before, 128, "MiB, of 200 that were sent")
            self.status(self.a.api_port)
        clusters.eventually(
            lambda: self.a.metric("starling_stranger_bytes") == 0, 60, "the memory is free again", 0.1)


if __name__ == "__main__":
    unittest.main()
