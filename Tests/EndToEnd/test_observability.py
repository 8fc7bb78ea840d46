"""Alert rules, Grafana boards, gauges and traces."""

import email.utils
import http.server
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time
import unittest

import yaml

from lab import clusters, demo, fleet

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "observability"
RULES = yaml.safe_load((FOLDER / "alerts.yaml").read_text())["groups"][0]["rules"]
QUERIES = [
    target["expr"].replace("$__rate_interval", "1m") for path in FOLDER.glob("*.json")
    for panel in json.loads(path.read_text())["panels"] for target in panel["targets"]]

# For each alert: a series, its healthy value (_: absent), and a value that has to fire it.
FAULTS = {
    "StarlingPeerDown": ("up", 1, 0),
    "StarlingClusterDown": ('starling_cluster_up{cluster="b"}', 1, 0),
    "StarlingTunnelDown": ("starling_tunnel_up", 1, 0),
    "StarlingTunnelLossy": ("starling_tunnel_loss_ratio", 0.01, 0.2),
    "StarlingCertificateExpiring": ("starling_tunnel_certificate_expiry_timestamp_seconds", 86_400, 4_900),
    "StarlingDoctorError": ('starling_findings{code="GatewayDown",severity="error"}', "_", 1),
    "StarlingDoctorWarning": ('starling_findings{code="StorageLow",severity="warning"}', "_", 1),
    "StarlingChangeNotInForce": ("starling_change_pending_seconds", 2, 90),
    "StarlingClockOffset": ('starling_cluster_clock_offset_seconds{cluster="b"}', 0.1, -30),
    "StarlingEditConflict": ("starling_state_conflicts", 0, 1),
    "StarlingTrustAlarm": ("starling_state_alarms_total", "_", 1),
}


@unittest.skipUnless(shutil.which("promtool"), "the rules were NOT TESTED: promtool is missing")
class Rules(unittest.TestCase):
    def promtool(self, verb, document):
        with tempfile.NamedTemporaryFile("w") as file:
            yaml.safe_dump(document, file)
            file.flush()
            done = subprocess.run(["promtool", verb, "rules", file.name], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_rules_and_boards_are_valid(self):
        records = [{"record": f"panel:{number}", "expr": query} for number, query in enumerate(QUERIES)]
        self.promtool("check", {"groups": [{"name": "all", "rules": RULES + records}]})

    def test_each_fault_fires_its_alert_and_no_other(self):
        firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
        self.assertEqual({rule["alert"] for rule in RULES}, set(FAULTS))
        self.promtool("test", {"rule_files": [str(FOLDER / "alerts.yaml")], "tests": [{
            "interval": "1m",
            "input_series": [{"series": "starling_slices", "values": "1x40"}] + [
                {"series": series, "values": f"{good}x40 {bad if name == alert else good}x40"}
                for name, (series, good, bad) in FAULTS.items()],
            "promql_expr_test": [
                {"expr": firing, "eval_time": "39m", "exp_samples": []},
                {"expr": firing, "eval_time": "79m", "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1}]}],
        } for alert in FAULTS]})


class Peers(fleet.FleetCase):
    def scrape(self):
        connection = clusters.UnixConnection(self.a.socket)
        self.addCleanup(connection.close)
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()

    def wait(self, line):
        clusters.eventually(lambda: line in self.scrape().splitlines(), 40, line, 0.2)

    def test_a_peer_has_the_series_of_rules_and_boards(self):
        self.form()
        self.block(self.a, "drop", "forward")
        self.wait('starling_findings{cluster="a",code="FirewallDropsForwarding",severity="error"} 1')
        self.wait('starling_import_endpoints{slice="blue",namespace="shop",service="web",cluster="b"} 1')
        self.wait("starling_change_pending_seconds 0")
        # That counter appears with the first alarm.
        used = set(re.findall(r"starling_\w+", str([RULES, QUERIES]))) - {"starling_state_alarms_total"}
        for name in used:
            clusters.eventually(lambda name=name: f"\n{name}" in self.scrape(), 90, name, 0.5)
        self.c.kill()
        self.wait('starling_cluster_up{cluster="c"} 0')
        self.wait('starling_tunnel_up{gateway="0",slice="blue",cluster="c",replica="0"} 0')
        self.a.cli("delete", "cluster/c", "--force", "--yes")
        clusters.eventually(lambda: 'cluster="c"' not in self.scrape(), 40, "the alerts of a removed cluster end", 0.2)

    def test_a_change_is_one_trace(self):
        spans, tried, headers, not_before, early = [], {}, set(), {}, []

        class Collector(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body, = json.loads(self.rfile.read(int(self.headers["content-length"])))["resourceSpans"]
                cluster = body["resource"]["attributes"][1]["value"]["stringValue"]
                key = body["scopeSpans"][0]["spans"][0]["spanId"]
                headers.add((self.headers["authorization"], self.headers["tenant"]))
                if time.time() < not_before.get(key, 0):
                    early.append(key)
                tried[key] = tried.get(key, 0) + 1
                if tried[key] == 1:  # The first attempt gets no answer.
                    return None
                if tried[key] == 2:
                    is_date = cluster == "a"
                    not_before[key] = int(time.time()) + 2 if is_date else time.time() + 1
                    self.send_response_only({"a": 503, "b": 429}.get(cluster, 502))
                    self.send_header("retry-after", email.utils.formatdate(not_before[key], usegmt=True) if is_date else "1")
                    return self.end_headers()
                spans.extend(span | {"cluster": cluster} for span in body["scopeSpans"][0]["spans"])
                self.send_response_only(200)
                self.end_headers()
        self.lab.wan.ip("addr add 192.0.2.1/24 dev br0")
        server = self.lab.wan.call(http.server.ThreadingHTTPServer, ("192.0.2.1", 4318), Collector)
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.lab.wrapper = ["env", "STARLING_TRACES_URL=http://192.0.2.1:4318/v1/traces",
                            "OTEL_EXPORTER_OTLP_HEADERS=authorization=Bearer%20a2V5==,not a name=1, tenant = shop"]
        self.form()
        pushed = json.loads(self.b.cli("apply", "-f", "-", "-o", "json", stdin=demo.manifest("abc", "3s")))

        def trace():
            return {(span["name"], span["cluster"]): span for span in spans if span["traceId"] == pushed["results"][0]["id"][:32]}
        clusters.eventually(lambda: len(trace()) == 7, 60, "seven spans", 0.1)
        self.assertEqual((headers, early), ({("Bearer a2V5==", "shop")}, []))
        found = trace()
        root = found.pop(("apply", "b"))
        self.assertEqual({span["parentSpanId"] for span in found.values()}, {root["spanId"]})
