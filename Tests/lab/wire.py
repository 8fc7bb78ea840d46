"""Traffic between network namespaces, and a watch on the link that carries it."""

import contextlib
import ipaddress
import select
import socket
import threading
from typing import Self

from .clusters import eventually
from .namespaces import Namespace

# What `Talk` says, and no outer link may carry.
SECRET = b"the number of a card"
KINDS = (socket.SOCK_STREAM, socket.SOCK_DGRAM)


def open_socket(host: Namespace, address: str, kind: int) -> socket.socket:
    made: socket.socket = host.call(socket.socket, socket.AF_INET6 if ":" in address else socket.AF_INET, kind)
    return made


def send(host: Namespace, address: str, port: int, text: bytes) -> None:
    with open_socket(host, address, socket.SOCK_DGRAM) as sender, contextlib.suppress(OSError):
        sender.sendto(text, (address, port))


def ask(host: Namespace, address: str, port: int, kind: int = socket.SOCK_STREAM, timeout: float = 1) -> bytes:
    with open_socket(host, address, kind) as client:
        client.settimeout(timeout)
        client.connect((address, port))
        client.send(b"hello")
        return client.recv(100)


def answers(host: Namespace, address: str, port: int, kind: int = socket.SOCK_STREAM, timeout: float = 1) -> bool:
    try:
        return ask(host, address, port, kind, timeout) == b"hello"
    except OSError:
        return False


class Worker:
    """Repeats `step` in a thread, until it is closed."""

    def __init__(self, sockets: list[socket.socket]) -> None:
        self.sockets = sockets
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def step(self) -> None:
        raise NotImplementedError

    def run(self) -> None:
        while not self.ended.is_set():
            self.step()

    def close(self) -> None:
        self.ended.set()
        self.thread.join()
        for each in self.sockets:
            each.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Echo(Worker):
    """Returns what comes to a port, over TCP and UDP, in both families."""

    def __init__(self, host: Namespace, port: int) -> None:
        self.listener, self.datagrams = (open_socket(host, "::", kind) for kind in KINDS)
        # Connections that an earlier echo closed first keep the port until their TIME_WAIT ends (socket(7)).
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        for each in (self.listener, self.datagrams):
            each.bind(("::", port))
        self.listener.listen()
        super().__init__([self.listener, self.datagrams])

    def step(self) -> None:
        for ready in select.select(self.sockets, [], [], 0.05)[0]:
            if ready is self.listener:
                self.sockets.append(ready.accept()[0])
            elif ready is self.datagrams:
                ready.sendto(*ready.recvfrom(2048))
            else:
                with contextlib.suppress(OSError):
                    if ready.send(ready.recv(2048)):
                        continue
                self.sockets.remove(ready)
                ready.close()


class Talk(Worker):
    """Sends `SECRET` to an echo without a rest: on one connection, and in datagrams."""

    def __init__(self, host: Namespace, address: str, port: int) -> None:
        self.target = (address, port)
        self.stream, self.datagrams = (open_socket(host, address, kind) for kind in KINDS)
        self.stream.settimeout(10)
        self.stream.connect(self.target)
        self.sent = self.received = 0
        self.problem: OSError | None = None
        super().__init__([self.stream, self.datagrams])

    def step(self) -> None:
        with contextlib.suppress(OSError):
            self.datagrams.sendto(SECRET, self.target)
        try:
            self.sent += self.stream.send(SECRET)
            if select.select([self.stream], [], [], 0)[0]:
                self.received += len(self.stream.recv(1 << 16))
        except OSError as error:
            self.problem = self.problem or error
        self.ended.wait(0.01)

    def goes_on(self, when: str) -> None:
        """Waits until the connection has returned something that was sent from now on."""
        sent = self.sent + len(SECRET)
        eventually(lambda: self.problem or self.received > sent, 60, f"the connection goes on {when}")
        assert not self.problem, f"the connection ended {when}: {self.problem}"


class Tap(Worker):
    """Collects the frames on a device that contain a text, or that are for an address in a range of IPv4."""

    def __init__(self, host: Namespace, device: str, text: bytes, destinations: str | None = None) -> None:
        every_protocol = 3
        self.text, self.range = text, ipaddress.ip_network(destinations) if destinations else None
        self.seen: list[bytes] = []
        raw: socket.socket = host.call(socket.socket, socket.AF_PACKET, socket.SOCK_RAW)
        raw.bind((device, every_protocol))
        super().__init__([raw])

    def step(self) -> None:
        for ready in select.select(self.sockets, [], [], 0.05)[0]:
            frame = ready.recv(1 << 16)
            is_inner = self.range and frame[12:14] == b"\x08\x00" and ipaddress.ip_address(frame[30:34]) in self.range
            if is_inner or self.text in frame:
                self.seen.append(frame)
