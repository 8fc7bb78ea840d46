"""A front on loopback that makes a real API server slow and unreliable. Clients act as the user of its kubeconfig."""

import contextlib
import http.client
import io
import json
import pathlib
import re
import socket
import threading
import time

from .api_front import Listener, certificate, copy, read, relay, server_tls
from .kubernetes_api import Kubeconfig

LOST = 0
"""Instead of a status: the server carries the request out, and the connection ends before the answer."""


class SlowFront(Listener):
    def __init__(self, server: Kubeconfig, folder: pathlib.Path) -> None:
        self.write_seconds = 0.0
        self.faults: dict[str, int] = {}
        """The status for the next request whose first line matches the pattern. A fault that was used is removed."""
        self.most_writes = 0
        """The highest number of writes that were delayed at once."""
        self._server, self._writes, self._lock = server, 0, threading.Lock()
        certificate(folder, "ca")
        certificate(folder, "front", "ca", "IP:127.0.0.1")
        super().__init__(server_tls(folder, "front"))
        config = json.loads(server.text)
        config["clusters"][0]["cluster"] = {
            "server": f"https://127.0.0.1:{self.port}", "certificate-authority": str(folder / "ca.crt")}
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.write_text(json.dumps(config))

    def serve(self, client: socket.socket) -> None:
        plain = socket.create_connection((self._server.host, self._server.port))
        with self._server.context.wrap_socket(plain, server_hostname=self._server.host) as server:
            while self._pass_request(client, server):
                pass

    def _pass_request(self, client: socket.socket, server: socket.socket) -> bool:
        """Returns whether the connection takes another request."""
        head = b""
        while not head.endswith(b"\r\n\r\n"):
            head += read(client, 1)
        line, _, rest = head.partition(b"\r\n")
        headers = http.client.parse_headers(io.BytesIO(rest))
        request = head + read(client, int(headers.get("Content-Length", 0)))
        if "Upgrade" in headers:
            server.sendall(request)
            # The first read also takes the session tickets of TLS, after which `relay` would wait for data.
            copy(server, client)
            relay({client: lambda: copy(client, server), server: lambda: copy(server, client)})
            return False
        if not line.startswith(b"GET"):
            self._delay()
        fault = self._take_fault(line.decode())
        if fault:
            client.sendall(f"HTTP/1.1 {fault} -\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n".encode())
            return True
        server.sendall(request)
        with contextlib.closing(http.client.HTTPResponse(server)) as answer:
            answer.begin()
            body = answer.read()
        if fault == LOST:
            return False
        client.sendall(f"HTTP/1.1 {answer.status} -\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
        return True

    def _delay(self) -> None:
        with self._lock:
            self._writes += 1
            self.most_writes = max(self.most_writes, self._writes)
        time.sleep(self.write_seconds)
        with self._lock:
            self._writes -= 1

    def _take_fault(self, line: str) -> int | None:
        with self._lock:
            pattern = next((pattern for pattern in self.faults if re.match(pattern, line)), "")
            return self.faults.pop(pattern, None)
