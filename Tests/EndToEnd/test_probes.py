"""`explain`, `verify` and `benchmark` send real packets; `gather` leaves secrets out."""

import json
import tarfile

import pytest

from lab import clusters, demo, fleet


class Probes(fleet.FleetCase):
    def expect(self, done, status, text):
        self.assertEqual(done.returncode, status, done)
        self.assertIn(text, done.stdout)

    @pytest.mark.full
    def test_explain_succeeds_only_with_a_packet_that_came_back(self):
        self.form()
        line = f"starling explain {demo.NAME}"
        self.expect(self.in_workload(line), 0, "the service answered this host")
        self.expect(self.shell(self.lab.wan, line), 0, "the service answered the peer's host")
        self.expect(self.shell(self.lab.wan, line + " --from 10.100.0.2"), 7, "does not have that address")
        self.expect(self.in_workload(line + " --from 10.100.1.2", "other"), 1, "not a workload")
        self.expect(self.in_workload(line, server="10.100.0.2"), 1, 'breaks at "the DNS server answers')
        self.expect(self.in_workload("starling explain web.shop.example.org"), 1, "no zone")
        self.assertEqual(self.a.api(f"/v1/explain?name={demo.NAME}")["result"], "degraded")
        self.block(self.b, "tcp dport 8080 drop", "forward")
        self.expect(self.in_workload(line), 1, "no answer")
        self.block(self.b, "drop", "forward")
        self.expect(self.in_workload(line), 1, "FirewallDropsForwarding in b")

    def test_verify_finds_what_the_tunnels_probes_do_not(self):
        self.form()
        results = json.loads(self.a.cli("verify", "-o", "json"))
        self.assertEqual(len(results), 3 + 6 * 5)
        self.block(self.c, "iifname sl-blue meta length > 1000 drop", "prerouting")
        done = self.a.cli("verify", "-o", "json", check=False)
        failed = {(one["from"], one["to"], one["check"]) for one in json.loads(done.stdout) if one["outcome"] == "failed"}
        self.assertEqual((done.returncode, failed), (1, {("a", "blue/c", "mtu"), ("b", "blue/c", "mtu")}))

    @pytest.mark.full
    def test_benchmark_and_top_agree_with_the_slices_rate(self):
        self.form()
        host, address, _ = self.b.workloads["shop"]
        self.lab.spawn(host, [clusters.binaries() / "starling", "probe", "serve", ":7000"])
        self.b.export("shop", "echo", 7000, [address], demo.SLICE)
        self.b.services["services"][-1]["ports"].append({"name": "udp", "port": 7000, "protocol": "UDP"})
        self.b.write_services()
        self.a.cli("apply", "-f", "-", "--wait", stdin=demo.manifest("abc") + "  qos: {ceilingKbps: 20000}\n")
        target = "echo.shop.svc.slice.local:7000"
        results = json.loads(self.in_workload(f"starling probe echo {target}").stdout)
        self.assertEqual([one["outcome"] for one in results], ["passed"] * 4, results)
        self.expect(self.in_workload(f"starling benchmark latency --rounds 1 --to {target}"), 0, "median")
        top = self.lab.directory / "top.json"
        done = self.in_workload(f"starling top -o json >{top} & starling benchmark throughput --to {target} -o json; wait")
        self.assertTrue(0 < json.loads(done.stdout)[0]["figures"]["megabitsPerSecond"] <= 20, done)
        first = json.loads(top.read_text())[0]
        self.assertEqual((first["service"], first["cluster"]), ("blue/shop/echo", "b"))
        self.assertGreater(first["receivedBitsPerSecond"], first["sentBitsPerSecond"])

    def test_the_archive_has_no_secret(self):
        self.form()
        token = self.a.cli("token", "create", "--cluster", "d").strip()
        self.a.cli("drain", "c", "--yes", "-m", f"http://user:hunter2@proxy {token[:80]}")
        path = self.lab.directory / "support.tar"
        self.assertEqual(self.shell(self.a.node, f"starling gather --out {path}; tar -tf {path}").returncode, 0)
        with tarfile.open(path) as archive:
            files = {entry.name.split("/", 1)[1]: archive.extractfile(entry).read().decode() for entry in archive}
        self.assertEqual(json.loads(files["peer/doctor.json"])["answered"], 3)
        self.assertIn("sl-blue", files["host/nftables.txt"])
        self.assertIn("(removed)@proxy", str(json.loads(files["peer/log.json"])))
        for secret in (token[20:80], "hunter2", "PRIVATE KEY", "privateKey"):
            self.assertNotIn(secret, "".join(files.values()))
