"""The services file of a standalone cluster, as people write it: late, empty, in pieces and with mistakes."""

import json
import subprocess
import sys
import time
import unittest

import pytest

from lab import clusters, datagram_echo, demo

WEB = {"namespace": "shop", "name": "web", "export": {"slice": demo.SLICE}}


class ServicesFile(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab()
        self.addCleanup(self.lab.close)
        self.story = demo.Demo(self.lab, lambda text: None)
        self.story.names = ["a", "b"]
        self.story.form_cluster_set()
        path = self.lab.directory / "blue.yaml"
        path.write_text(demo.manifest(self.story.names))
        self.a, self.b = self.lab.clusters.values()
        self.a.cli("apply", "-f", path, "--wait", "--yes")
        self.file = self.b.directory / "services.yaml"
        self.assertTrue(self.answers())

    def answers(self, name=demo.NAME):
        return self.a.resolve("shop", name)[1]

    def stays(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.assertTrue(self.answers(), "the service was withdrawn")
            time.sleep(0.1)

    def test_an_empty_or_missing_file_withdraws_nothing(self):
        text = self.file.read_text()
        self.file.write_text("")
        self.stays(1.5)
        # A writer that takes its time.
        with open(self.file, "w") as out:
            out.write(text[:len(text) // 2])
            out.flush()
            self.stays(0.2)
            out.write(text[len(text) // 2:])
        self.stays(1)
        self.file.unlink()
        self.stays(1)
        self.file.write_text("services: []\n")
        clusters.eventually(lambda: not self.answers(), 10, "the service is withdrawn")

    @pytest.mark.full
    def test_a_file_without_the_list_withdraws_nothing(self):
        (self.a.directory / "services.yaml").write_text("workloads:\n")
        for text in ("services:\n", "workloads: []\n", "servces: []\n"):
            self.file.write_text(text)
            self.stays(1)
        self.assertIn("services: []", json.dumps(self.b.api("/v1/status")["warnings"]))

    @pytest.mark.full
    def test_a_valid_first_half_withdraws_nothing(self):
        web, = self.b.services["services"]
        for name, prepare in (("in-place", lambda: None), ("new-file", self.file.unlink)):
            prepare()
            with open(self.file, "w") as out:
                print("services:\n-", json.dumps({**web, "name": name}), file=out, flush=True)
                self.stays(1.5)
                print("-", json.dumps(web), file=out)
            clusters.eventually(lambda: self.answers(demo.NAME.replace("web", name)), 10, "the whole file")

    @pytest.mark.full
    def test_a_file_behind_a_link_is_followed(self):
        web, = self.b.services["services"]
        target = self.file.rename(self.file.with_name("target.yaml"))
        self.file.symlink_to(target)
        for name in ("first", "second"):
            target.write_text(json.dumps({"services": [{**web, "name": name}]}))
            subprocess.run(["touch", "-c", "-m", target], check=True)
            clusters.eventually(lambda: self.answers(demo.NAME.replace("web", name)), 10, name)

    @pytest.mark.full
    def test_files_of_a_windows_editor_are_read(self):
        web, = self.b.services["services"]
        text = json.dumps({"services": [{**web, "name": "wide", "export": {**web["export"], "headless": None}}]}, indent=1)
        self.file.write_bytes(text.replace("\n", "\r\n").encode("utf-16"))
        clusters.eventually(lambda: self.answers(demo.NAME.replace("web", "wide")), 10, "the service")
        self.assertIn("export.headless: has no value", json.dumps(self.b.api("/v1/status")["warnings"]))

    @pytest.mark.full
    def test_a_restart_with_a_wrong_entry_withdraws_nothing(self):
        self.b.services["services"][0]["ports"] = [{"port": 70000}]
        self.b.write_services()
        clusters.eventually(
            lambda: "services[0].ports[0].port" in self.b.cli("explain", demo.NAME, check=False).stdout, 10,
            "explain names the entry")
        self.restart_after(lambda: None)

    @pytest.mark.full
    def test_a_restart_with_a_bad_file_withdraws_nothing(self):
        self.restart_after(lambda: self.file.write_text("services: ["))

    def test_a_restart_before_the_file_is_mounted_withdraws_nothing(self):
        self.restart_after(self.file.unlink)
        self.assertIn("is gone", json.dumps(self.b.api("/v1/status")["warnings"]))

    def restart_after(self, damage):
        def exports():
            return self.a.api(f"/v1/registers?prefix=slice/{demo.SLICE}/export/b/")["registers"]
        address, = self.answers()
        before = exports()
        self.assertTrue(before)
        self.b.kill()
        damage()
        write, self.b.write_services = self.b.write_services, lambda: None
        self.b.start()
        self.b.wait_joined()
        # The gateway died with the peer, so a may leave b out of its answers until the tunnel is back.
        self.assertEqual(clusters.eventually(
            lambda: self.a.fetch("shop", f"http://{address}:8080/", timeout=1), 10, "traffic")[0], 200)
        clusters.eventually(self.answers, 10, "the name")
        self.stays(2)
        self.assertEqual(exports(), before, "the export was written again")
        self.b.write_services = write

    def test_valid_entries_beside_a_wrong_one_are_in_force(self):
        workload = self.b.workloads["shop"][1]
        good = {**WEB, "name": "other", "ports": [{"port": 8080}],
                "endpoints": [{"address": workload}]}
        wrong = {**WEB, "ports": [{"port": 70000}], "endpoints": [{"address": workload}]}
        self.b.services["services"] = [wrong, good]
        self.b.write_services()
        other = demo.NAME.replace("web", "other")
        clusters.eventually(lambda: self.answers(other), 10, "the valid entry")
        self.assertTrue(self.answers(), "the entry with a mistake stays as it was")
        warnings = json.dumps(self.b.api("/v1/status")["warnings"])
        self.assertIn("services[0].ports[0].port", warnings)

    @pytest.mark.full
    def test_a_slice_that_does_not_exist_is_named(self):
        self.b.services["services"][0]["export"]["slice"] = "bleu"
        self.b.write_services()
        clusters.eventually(lambda: not self.answers(), 10, "the service is withdrawn")
        reason = "slice bleu does not exist; did you mean blue?"
        self.assertIn(reason, self.b.cli("explain", demo.NAME, check=False).stdout)
        self.assertIn(reason, (self.b.directory / "starlingd.log").read_text())
        self.assertIn(reason, json.dumps(self.b.api("/v1/status")["warnings"]))

    @pytest.mark.full
    def test_a_namespace_outside_of_the_slice_is_named_with_its_cure(self):
        self.b.export("other", "web", 8080, [self.b.workloads["other"][1]], demo.SLICE)
        cure = "slice join blue b --namespace shop --namespace other"
        clusters.eventually(lambda: f"starling {cure}" in json.dumps(self.b.api("/v1/status")), 10, "the cure")
        self.assertIn(cure, self.b.cli("explain", "web.other.svc.slice.local", check=False).stdout)
        self.assertIn(cure, (self.b.directory / "starlingd.log").read_text())
        self.a.cli(*cure.split(), "--yes", "--wait")
        clusters.eventually(lambda: self.answers("web.other.svc.slice.local"), 10, "the export")
        self.assertTrue(self.answers())

    def test_a_port_is_translated_to_that_of_the_endpoint(self):
        service = self.b.services["services"][0]
        service["ports"] = [
            {"name": "tcp-prometheus-servicemonitor", "port": 80, "targetPort": 8080},
            {"name": "8080", "port": 81, "targetPort": 8080}]
        self.b.write_services()
        address, = self.answers()

        def fetched(port, timeout=10):
            return self.a.fetch("shop", f"http://{address}:{port}/", timeout)[0] == 200
        clusters.eventually(lambda: fetched(80, 1), 10, "the service's port answers")
        self.assertTrue(fetched(81) and fetched(8080))

    @pytest.mark.full
    def test_datagrams_follow_an_endpoint(self):
        """The client keeps its port, and the old endpoint still answers."""
        host, old, _ = self.b.workloads["shop"]
        new = old.rsplit(".", 1)[0] + ".33"
        host.ip(f"addr add {new}/24 dev eth0")
        for address in (old, new):
            self.lab.spawn(host, [
                sys.executable, datagram_echo.__file__, address, "5353", address])

        def move(address):
            self.b.services["services"] = [{
                **WEB, "name": "dns", "ports": [{"port": 53, "targetPort": 5353, "protocol": "UDP"}],
                "endpoints": [{"address": address, "hostname": "dns-0"}]}]
            self.b.write_services()
        move(old)
        found, = clusters.eventually(
            lambda: self.answers("dns.shop.svc.slice.local"), 10, "the name")
        client = datagram_echo.Client(self.a.workloads["shop"][0], found, 53)
        clusters.eventually(lambda: client.ask() == old, 10, "an answer")
        move(new)
        clusters.eventually(lambda: client.ask() == new, 10, "an answer of the new endpoint")
        self.assertEqual(self.answers("dns.shop.svc.slice.local"), [found])


if __name__ == "__main__":
    sys.exit(unittest.main())
