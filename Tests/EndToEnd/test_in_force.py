"""`apply --wait` ends when the change works everywhere, and says where it does not."""

import json
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest

import pytest

from lab import clusters, demo


class InForce(unittest.TestCase):
    @pytest.mark.full
    def test_the_first_request_after_the_wait_succeeds(self):
        for _ in range(3):
            with clusters.Lab() as lab:
                story = demo.Demo(lab, lambda text: None)
                story.form_cluster_set()
                path = lab.directory / "blue.yaml"
                path.write_text(demo.manifest(story.names))
                a, b, _ = lab.clusters.values()
                clusters.eventually(lambda: b.fetch("shop", "http://127.0.0.1:8080/"), 30, "the server listens")
                text = a.cli("apply", "-f", path, "--wait", "--yes")
                self.assertRegex(
                    text, r"stored in 3/3 clusters after [^,]+, in force in 3/3 after ")
                code, addresses = a.resolve("shop", demo.NAME)
                self.assertEqual(code, "NOERROR")
                status, _ = a.fetch("shop", f"http://{addresses[0]}:8080/", timeout=20)
                self.assertEqual(status, 200)
                counters = a.workloads["shop"][0].check(["nstat", "-asz", "TcpExtTCPSynRetrans"])
                self.assertRegex(counters, r"SynRetrans +0 ", "the first packet was lost")

    def test_the_wait_ends_after_gateway_processes_run_the_new_plan(self):
        with clusters.Lab(gateway_processes=dict.fromkeys("abc", 1)) as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            story.push_slice()
            path = lab.directory / "blue.yaml"
            for members in ("ab", "abc", "ac"):
                path.write_text(demo.manifest(members))
                lab.clusters["a"].cli("apply", "-f", path, "--wait", "--yes")
                status = json.loads((lab.clusters["a"].directory / "gateway.json.status").read_text())
                self.assertEqual({tunnel["cluster"] for tunnel in status["tunnels"]}, set(members[1:]))

    @pytest.mark.full
    def test_a_dead_member_is_named(self):
        with clusters.Lab() as lab:
            demo.Demo(lab, lambda text: None).form_cluster_set()
            a, path = lab.clusters["a"], lab.directory / "blue.yaml"
            lab.clusters["c"].kill()
            clusters.eventually(lambda: a.api("/v1/status")["clusters"]["dead"] == 1, 60, "c is dead", 0.1)
            path.write_text(demo.manifest(["a", "b"]))
            a.cli("apply", "-f", path, "--wait", "--yes")
            path.write_text(demo.manifest(["a", "b", "c"]))
            # The second command changes nothing.
            for command in (["apply", "-f", path], ["apply", "-f", path], ["delete", "slice", "blue", "--force"]):
                done = a.cli(*command, "--wait", "--wait-timeout", "3s", "--yes", check=False)
                self.assertEqual(done.returncode, 4, done)
                self.assertIn("not stored yet in: c", done.stderr)

    def test_a_cluster_without_its_tunnel_is_named(self):
        with clusters.Lab() as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            port = lab.clusters["b"].gateway_port
            lab.clusters["b"].node.check(["nft", (
                "add table inet blocked;"
                "add chain inet blocked in { type filter hook input priority -10; };"
                f"add rule inet blocked in udp dport {port} drop;"
                f"add rule inet blocked in udp sport {port} drop")])
            path = lab.directory / "blue.yaml"
            path.write_text(demo.manifest(story.names))
            done = lab.clusters["a"].cli(
                "apply", "-f", path, "--wait", "--wait-timeout", "4s", "--yes", "-o", "json",
                check=False)
            self.assertEqual(done.returncode, 4, done.stderr)
            out = json.loads(done.stdout)
            self.assertEqual((out["confirmed"], out["missing"]), (3, []))
            self.assertIn("b", out["inForce"]["missing"])
            self.assertIn("not in force yet in", done.stderr)

    def assert_not_in_force(self, lab, text, name):
        """Applies a manifest that the cluster `name` cannot serve."""
        path = lab.directory / "blue.yaml"
        path.write_text(text)
        done = lab.clusters["a"].cli(
            "apply", "-f", path, "--wait", "--wait-timeout", "5s", "--yes", "-o", "json", check=False)
        self.assertEqual(done.returncode, 4, done.stderr)
        self.assertIn(name, json.loads(done.stdout)["inForce"]["missing"])
        clusters.eventually(lambda: "quarantined" in lab.clusters[name].cli("log"), 30, "the log marks it", 0.2)

    @pytest.mark.full
    def test_rules_that_the_kernel_does_not_load_are_not_in_force(self):
        tools = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (tools / "nft").write_text(
            f'#!/bin/sh\nif [ -e {tools}/full ] && [ "$1" = -f ]; then cat >/dev/null; echo no memory >&2; exit 1; fi\n'
            f'if [ -e {tools}/broken ]; then cat >/dev/null; echo broken >&2; exit 1; fi\n'
            f'exec {shutil.which("nft")} "$@"\n')
        (tools / "nft").chmod(0o755)
        with clusters.Lab(wrapper=["env", f"PATH={tools}:{os.environ['PATH']}"]) as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            story.push_slice()
            (tools / "full").touch()
            self.assert_not_in_force(lab, demo.manifest("abc") + "  access: {mode: Enforce, rules: []}\n", "b")
            (tools / "full").unlink()
            clusters.eventually(lambda: "quarantined" not in lab.clusters["b"].cli("log"), 30, "it recovers", 0.2)
            # If every call fails, the checks of single slices fail too. No slice is to blame.
            (tools / "broken").touch()
            self.assert_not_in_force(lab, demo.manifest("abc") + "  access: {mode: DryRun, rules: []}\n", "b")
            # The mark moves on when a change replaces the marked one.
            rule = "{name: web, from: {cluster: a}, to: {service: shop/web}}"
            self.assert_not_in_force(lab, demo.manifest("abc") + f"  access: {{mode: DryRun, rules: [{rule}]}}\n", "b")
            self.assertIn("is not served", lab.clusters["b"].cli("status", check=False).stdout)
            (tools / "broken").unlink()
            clusters.eventually(lambda: "quarantined" not in lab.clusters["b"].cli("log"), 30, "it recovers again", 0.2)

    @pytest.mark.full
    def test_a_cluster_whose_gateway_does_not_start_is_named_also_after_a_restart(self):
        with clusters.Lab() as lab:
            demo.Demo(lab, lambda text: None).form_cluster_set()
            b = lab.clusters["b"]
            b.kill(signal.SIGTERM)
            lab.spawn(b.node, [sys.executable, "-c", (
                "import socket, time; s = socket.socket(type=socket.SOCK_DGRAM);"
                f"s.bind(('{b.address}', {b.gateway_port})); time.sleep(600)")])
            clusters.eventually(lambda: f":{b.gateway_port}" in b.node.check(["ss", "-uln"]), 30, "the port is taken")
            for _ in range(2):
                b.start()
                b.wait_joined()
                self.assert_not_in_force(lab, demo.manifest("abc"), "b")
                b.kill(signal.SIGTERM)


if __name__ == "__main__":
    sys.exit(unittest.main())
