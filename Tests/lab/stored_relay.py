"""A way to an API server for a peer whose clock is years off, and to which the server's certificate is not valid."""

import asyncio
import base64
import concurrent.futures
import contextlib
import json
import ssl
import subprocess
import threading
import time

from . import clock, clusters
from .kubernetes_api import Kubeconfig

YEAR_2000 = 946_684_800


class Relay:
    """Listens on loopback with a certificate for the whole century. `kubeconfig` leads through it."""

    def __init__(self, lab: clusters.Lab, server: Kubeconfig) -> None:
        self._server = server
        self._open: list[asyncio.StreamWriter] = []
        certificate, key = lab.directory / "relay.crt", lab.directory / "relay.key"
        subprocess.run([
            *clock.Clock(lab, "relay", YEAR_2000 - int(time.time())).wrapper, "openssl", "req", "-config", "/dev/null",
            "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "36500",
            "-subj", "/CN=relay", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:TRUE",
            "-keyout", key, "-out", certificate], capture_output=True, check=True)
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=certificate)
        context.load_cert_chain(certificate, key)
        config = json.loads(server.text)
        public, private = (base64.b64encode(path.read_bytes()).decode() for path in (certificate, key))
        if "client-certificate-data" in config["users"][0]["user"]:
            # The relay lends the admin's certificate, so it serves only who has the new kubeconfig.
            context.verify_mode = ssl.CERT_REQUIRED
            config["users"][0]["user"] = {"client-certificate-data": public, "client-key-data": private}
        port: concurrent.futures.Future[int] = concurrent.futures.Future()
        self._closed: concurrent.futures.Future[None] = concurrent.futures.Future()
        self._thread = threading.Thread(target=asyncio.run, args=[self._serve(context, port)], daemon=True)
        self._thread.start()
        config["clusters"][0]["cluster"] = {
            "server": f"https://127.0.0.1:{port.result(60)}", "certificate-authority-data": public}
        self.kubeconfig = lab.directory / "relay.kubeconfig"
        self.kubeconfig.touch(mode=0o600)
        self.kubeconfig.write_text(json.dumps(config))

    def close(self) -> None:
        """Ends all connections, as an outage of the API server does."""
        if not self._closed.done():
            self._closed.set_result(None)
        self._thread.join()

    async def _serve(self, context: ssl.SSLContext, port: concurrent.futures.Future[int]) -> None:
        listener = await asyncio.start_server(self._connect, "127.0.0.1", 0, ssl=context)
        port.set_result(listener.sockets[0].getsockname()[1])
        await asyncio.wrap_future(self._closed)
        listener.close()
        for writer in self._open:
            # A TLS transport that was closed twice raises here (Python 3.11, asyncio/sslproto.py).
            if not writer.is_closing():
                writer.transport.abort()

    async def _connect(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(client):
            answers, server = await asyncio.open_connection(
                self._server.host, self._server.port, ssl=self._server.context)
            await asyncio.gather(self._carry(requests, server), self._carry(answers, client))

    async def _carry(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        self._open.append(sink)
        with contextlib.suppress(OSError), contextlib.closing(sink):
            while data := await source.read(65536):
                sink.write(data)
                await sink.drain()
        self._open.remove(sink)
