"""A host probes what it exports. The clients are in a; b and c serve `api`."""

import http.server
import json
import select
import socket
import threading

import pytest

from lab import clusters, demo, wire
from lab.fleet import FleetCase
from lab.host_failures import PORT, Client, Server


class Probes(FleetCase):
    def findings(self, cluster):
        report = json.loads(self.shell(self.a.node, "starling doctor -o json || true").stdout)
        return {one["code"] for one in report["findings"] if one.get("cluster") == cluster}

    def health(self, text):
        clusters.eventually(lambda: text in self.a.cli("describe", "service", "shop/api"), 30, text, 0.2)

    def test_a_crashed_server_loses_its_traffic_and_gets_it_back(self):
        self.form()
        first, second = Server(self.lab, self.b), Server(self.lab, self.c)
        with Client(self.a) as client:
            client.wait_for("b", "c")
            first.wait_until_probed()
            first.crash()
            client.wait_for("c")
            self.health("(failing)")
            self.assertEqual(self.a.metric("starling_import_endpoints_failing"), 1)
            first.start()
            client.wait_for("b", "c")

            # A firewall that stops only the probes cannot empty the service.
            begin = len(client.calls)
            for server in (first, second):
                server.host.check(["nft", "add table inet wall;"
                                   "add chain inet wall in { type filter hook input priority 0; };"
                                   f"add rule inet wall in tcp dport {PORT} tcp sport >= 61440 drop"])
            clusters.eventually(lambda: self.a.cli("describe", "service", "shop/api").count("(failing)") == 2, 30,
                                "both fail their probes", 0.2)
            client.wait_for("b", "c")
            self.assertEqual([one for one in client.calls[begin:] if one.error], [])
            self.assertIn("ProbeFailing", self.findings("b"))

            self.change(traffic={"skipProbes": ["shop/api"]})
            clusters.eventually(lambda: "ProbeFailing" not in self.findings("b"), 30, "no probe fails", 0.5)

    @pytest.mark.full
    def test_the_application_sees_no_probe(self):
        self.form()
        host, address, _ = self.b.workloads["shop"]
        with wire.open_socket(host, address, socket.SOCK_STREAM) as listener:
            listener.bind((address, PORT))
            listener.listen()
            self.b.export("shop", "api", PORT, [address], demo.SLICE)
            self.assertEqual(select.select([listener], [], [], 5)[0], [])
        # Only a port that has answered can fail.
        self.health("(failing)")

    def test_an_http_check_finds_a_server_that_listens_and_does_not_work(self):
        self.form()
        Server(self.lab, self.c)
        status = [200]

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(status[0] if self.path == "/healthz" else 200)
                self.end_headers()
                self.wfile.write(b"b")

            def log_message(self, *_):
                pass

        host, address, _ = self.b.workloads["shop"]
        server = host.call(http.server.ThreadingHTTPServer, (address, PORT), Handler)
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.b.export("shop", "api", PORT, [address], demo.SLICE)
        self.b.services["services"][-1]["check"] = {"http": "/healthz"}
        self.b.write_services()
        with Client(self.a) as client:
            client.wait_for("b", "c")
            status[0] = 503
            client.wait_for("c")
            self.assertEqual(self.findings("b"), {"CheckFailing"})
            status[0] = 200
            client.wait_for("b", "c")
