"""Hosts that have no key of the ClusterSet and reach a peer's ports."""

import contextlib
import random
import socket
import ssl
import struct
import subprocess
import threading
import time

from .member_key import block, write


def forged(cluster_set, count, signatures):
    """A batch of changesets by keys that do not exist, each with this many signatures that do not fit."""
    batch, rng = b"", random.Random(count)
    for number in range(count):
        body = b"\x08\x01" + block(2, cluster_set) + block(4, rng.randbytes(32)) + block(
            5, rng.randbytes(32)) + b"\x30\x01" + block(7, write("cluster/x/y")) + block(
            11, str(number).encode())
        endorsement = block(2, block(2, rng.randbytes(63) + b"\0"))
        batch += block(1, block(1, body) + endorsement * signatures)
    return batch


def introduction(batch):
    """The frame with which a peer shows changesets that admit it."""
    return block(1, block(29, batch))


class Stranger:
    """TLS connections with a certificate that any client can make, from addresses of its own."""

    def __init__(self, directory, port):
        self.port = port
        self.certificate = directory / "stranger.pem"
        key = directory / "stranger.key"
        subprocess.run([
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-nodes", "-keyout", str(key), "-out", str(self.certificate), "-days", "2", "-subj",
            "/CN=stranger"], check=True, capture_output=True)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname = False
        self.context.verify_mode = ssl.CERT_NONE
        self.context.load_cert_chain(self.certificate, key)
        self.context.set_alpn_protocols(["starling/1"])

    def connect(self, host):
        """TCP alone, from 127.0.0.`host`."""
        return socket.create_connection(
            ("127.0.0.1", self.port), timeout=5, source_address=(f"127.0.0.{host}", 0))

    def send(self, host, frame, times=1):
        with self.context.wrap_socket(self.connect(host)) as stream:
            stream.settimeout(5)
            for _ in range(times):
                stream.sendall(struct.pack(">IB", len(frame), 0) + frame)
            # Until the peer answers or closes, or for a moment.
            stream.settimeout(0.2)
            with contextlib.suppress(TimeoutError):
                stream.recv(1 << 16)


@contextlib.contextmanager
def flood(work, hosts):
    """Runs `work(host)` again and again, in a thread for each host."""
    stopping = threading.Event()

    def run(host):
        while not stopping.is_set():
            try:
                work(host)
            except OSError:
                time.sleep(0.01)
    threads = [threading.Thread(target=run, args=(host,), daemon=True) for host in hosts]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stopping.set()
        for thread in threads:
            thread.join(20)
