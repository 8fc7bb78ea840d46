"""The server and the client of `twins.py`. It runs in Pods as `python3 -c`, with the modules of python3-minimal.

    serve PLACE                    answers each line and each datagram at port 8080 with PLACE/HOSTNAME
    call MODE,LABEL,HOST,PORT ...  prints a Python list for each call, until its input ends

Mode `new` connects for each call, and `kept` keeps its connection until that fails. `query` has a UDP socket for each
call, and `udp` keeps its socket."""

import contextlib
import os
import socket
import struct
import sys
import threading
import time

PORT, PATIENCE_SECONDS, PAUSE_SECONDS = 8080, 3, 0.15
# tcpi_total_retrans of struct tcp_info, in the kernel's include/uapi/linux/tcp.h.
REPEATS = struct.Struct("100xI")


def serve(place: str) -> None:
    """Process 1 ignores SIGTERM (pid_namespaces(7)), so a deleted Pod serves for its whole grace period."""
    name = f"{place}/{socket.gethostname()}".encode()
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind(("", PORT))

    def answer_datagrams() -> None:
        while True:
            with contextlib.suppress(OSError):
                datagrams.sendto(name, datagrams.recvfrom(64)[1])

    def answer_lines(link: socket.socket) -> None:
        with link, contextlib.suppress(OSError):
            while link.recv(64):
                link.sendall(name)

    threading.Thread(target=answer_datagrams).start()
    listener = socket.create_server(("", PORT))
    while True:
        threading.Thread(target=answer_lines, args=[listener.accept()[0]]).start()


class Flow:
    def __init__(self, description: str) -> None:
        self._mode, self._label, host, port = description.split(",")
        self._is_single = self._mode in ("new", "query")
        self._address = socket.getaddrinfo(host.encode(), int(port), socket.AF_INET)[0][4]

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(PAUSE_SECONDS):
            if self._is_single:
                threading.Thread(target=self._session, args=[stop]).start()
            else:
                self._session(stop)

    def _session(self, stop: threading.Event) -> None:
        is_udp, previous, counted = self._mode in ("udp", "query"), "", 0
        with socket.socket(type=socket.SOCK_DGRAM if is_udp else socket.SOCK_STREAM) as link:
            link.settimeout(PATIENCE_SECONDS)
            while True:
                began, answer = time.time(), ""
                try:
                    if not previous:
                        link.connect(self._address)
                    link.send(b"\n")
                    answer = link.recv(256).decode()
                    error = "closed" if not answer else "moved" if previous not in ("", answer) else ""
                except OSError as failure:
                    error = type(failure).__name__
                repeats = 0 if is_udp else REPEATS.unpack(
                    link.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, REPEATS.size))[0]
                line = [self._mode, self._label, began, time.time() - began, answer, error, repeats - counted,
                        link.getsockname()[1]]
                os.write(1, f"{line}\n".encode())
                previous, counted = answer, repeats
                if self._is_single or (error and not is_udp) or stop.wait(PAUSE_SECONDS):
                    return


def call(*descriptions: str) -> None:
    stop = threading.Event()
    for flow in list(map(Flow, descriptions)):
        threading.Thread(target=flow.run, args=[stop]).start()
    sys.stdin.read()
    stop.set()


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(sys.argv[2])
    else:
        call(*sys.argv[2:])
