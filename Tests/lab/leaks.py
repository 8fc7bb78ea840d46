"""Packets for slices, and a watch on the links where none of them may appear outside of a tunnel."""

import contextlib
import ipaddress
import socket
import threading
import time
from collections.abc import Sequence

from .clusters import eventually
from .namespaces import Namespace

ETH_P_ALL = 3
# By EtherType: where the source and the destination are in a frame.
ADDRESSES = {b"\x08\x00": (slice(26, 30), slice(30, 34)), b"\x86\xdd": (slice(22, 38), slice(38, 54))}


class LeakWatch:
    """Sends datagrams from a namespace, each of a new flow, and notes frames whose outer header has a slice address."""

    def __init__(self, sender: Namespace, targets: Sequence[str], ranges: Sequence[str],
                 links: Sequence[tuple[Namespace, str]]) -> None:
        self._targets = targets
        self._ranges = [ipaddress.ip_network(text) for text in ranges]
        self._wires = {f"{place.name} {device}": place.call(self._wire, device) for place, device in links}
        self._seen: set[str] = set()
        self._rounds = 0
        self._stop = threading.Event()
        self._thread = threading.Thread(target=sender.call, args=(self._run,))
        self._thread.start()

    @staticmethod
    def _wire(device: str) -> socket.socket:
        wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        wire.bind((device, 0))
        wire.setblocking(False)
        return wire

    def _run(self) -> None:
        while not self._stop.is_set():
            for target in self._targets:
                family = socket.AF_INET6 if ":" in target else socket.AF_INET
                with socket.socket(family, socket.SOCK_DGRAM) as flow, contextlib.suppress(OSError):
                    flow.sendto(b"secret", (target, 80))
            time.sleep(0.005)
            for name, wire in self._wires.items():
                with contextlib.suppress(BlockingIOError):
                    while True:
                        self._read(name, wire.recv(128))
            self._rounds += 1

    def _read(self, link: str, frame: bytes) -> None:
        addresses = [ipaddress.ip_address(frame[part]) for part in ADDRESSES.get(frame[12:14], ())]
        if any(address in network for address in addresses for network in self._ranges):
            self._seen.add(f"{link}: {addresses[0]} > {addresses[1]}")

    def take(self) -> list[str]:
        """Waits for 20 more packets to each target, and returns the leaks since the last call."""
        goal = self._rounds + 20
        eventually(lambda: self._rounds > goal, 30, "packets are sent")
        seen, self._seen = self._seen, set()
        return sorted(seen)

    def close(self) -> None:
        self._stop.set()
        self._thread.join()
        for wire in self._wires.values():
            wire.close()
