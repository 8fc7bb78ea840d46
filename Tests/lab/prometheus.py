"""A real Prometheus, for the targets that it finds among the EndpointSlices of a namespace. It calls none of them."""

import contextlib
import http.server
import json
import pathlib
import socket
import subprocess
import threading
import urllib.request
from collections.abc import Callable, Iterator, Mapping

from . import installed
from .kube import programs


def program() -> pathlib.Path:
    """Downloads it once. No route leads out of a lab, so call this before one starts."""
    return programs.conda("prometheus", ["prometheus=2.34.0"]) / "prometheus"


@contextlib.contextmanager
def _older_api(context: str) -> Iterator[str]:
    """Serves a cluster's lists, and silent watches. conda-forge's Prometheus asks for EndpointSlices as `v1beta1`,
    and Debian's is built without Kubernetes."""
    old, new, ended = "discovery.k8s.io/v1beta1", "discovery.k8s.io/v1", threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            if "watch=true" in self.path:
                ended.wait()
            else:
                text = installed.kubectl(context, "get", "--raw", self.path.replace(old, new))
                self.wfile.write(text.replace(new, old).encode())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            ended.set()
            server.shutdown()


@contextlib.contextmanager
def discovering(folder: pathlib.Path, context: str, namespace: str,
                jobs: Mapping[str, Mapping[str, object]]) -> Iterator[Callable[[str, str], set[str]]]:
    """Yields a function that returns the addresses that a job has for a Service. `jobs` has each job's settings."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"

    def targets(job: str, service: str) -> set[str]:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{address}/api/v1/targets", timeout=30) as answer:
            found = [one["discoveredLabels"] for one in json.load(answer)["data"]["activeTargets"]]
        return {one["__address__"] for one in found
                if (one["job"], one.get("__meta_kubernetes_service_name")) == (job, service)}

    with _older_api(context) as api:
        source = {"role": "endpointslice", "api_server": api, "namespaces": {"names": [namespace]}}
        # As its own proxy it keeps the scrapes on this machine.
        (folder / "prometheus.yml").write_text(json.dumps({"scrape_configs": [
            {"job_name": name, "kubernetes_sd_configs": [source], "proxy_url": f"http://{address}", **settings}
            for name, settings in jobs.items()]}))
        with subprocess.Popen([program(), "--log.level=warn", f"--web.listen-address={address}"],
                              cwd=folder) as process:
            try:
                yield targets
            finally:
                process.kill()
