"""Peers with their gateways in processes of their own: what the control plane says reaches them, and
what happens to it does not touch them."""

import shutil
import signal
import sys
import time
import unittest

import pytest

from lab import clusters, demo
from streams import Datagrams, Stream

pytestmark = pytest.mark.full

STREAM, PORT = "stream.shop.svc.slice.local", 9000


class GatewayProcesses(unittest.TestCase):
    def tunnel(self, cluster, other):
        return next(
            (t for t in cluster.api("/v1/tunnels") if t["cluster"] == other), None)

    def test_peers_restart_rotate_and_leave(self):
        with clusters.Lab(gateway_processes=dict.fromkeys("abc", 1)) as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            story.push_slice()
            a, b = lab.clusters["a"], lab.clusters["b"]
            story.call_by_name()
            self.assertTrue(story.result["http_ok"])
            b.export("shop", "numbers", PORT, [b.workloads["shop"][1]], demo.SLICE, "UDP")
            b.export("shop", "stream", PORT, [b.workloads["shop"][1]], demo.SLICE)
            address, for_datagrams = (clusters.eventually(
                lambda name=name: (found := a.resolve("shop", name))[0] == "NOERROR" and found[1], 30,
                f"{name} resolves")[0] for name in (STREAM, "numbers.shop.svc.slice.local"))
            ends = a.workloads["shop"][0], b.workloads["shop"][0]
            stream = Stream(*ends, address, PORT)
            numbers = Datagrams(*ends, for_datagrams, PORT, interval=0.02)
            try:
                self.rotate_under_a_stream(a, b, stream)
            finally:
                stream.stop()
                numbers.stop()
            self.assertIsNone(stream.problem)
            self.assertEqual(numbers.lost, 0)
            text = a.cli("status", "--tunnels", "-o", "wide")
            for word in ("established", "JITTER", "PATH", "CERTIFICATE ENDS", "EPOCH", "KEY AGE"):
                self.assertIn(word, text)
            self.remove(lab, a, b)

    def test_traffic_goes_on_while_peers_are_stopped(self):
        with clusters.Lab(gateway_processes=dict.fromkeys("abc", 1)) as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            story.push_slice()
            story.call_by_name()
            a, b = lab.clusters["a"], lab.clusters["b"]
            host, real, _ = b.workloads["shop"]
            lab.spawn(host, [sys.executable, str(demo.WEB), "8081", "not exported"])
            clusters.eventually(lambda: b.fetch("shop", f"http://{real}:8081/"), 20, "a port that is not exported")
            for cluster in (a, b):
                cluster.kill(signal.SIGTERM)
            with self.assertRaises(OSError):
                a.fetch("shop", f"http://{story.address}:8081/", timeout=1)
            for _ in range(20):
                self.assertEqual(a.fetch("shop", f"http://{story.address}:8080/")[0], 200)
                time.sleep(0.1)

    def test_a_replaced_cluster_carries_traffic_again(self):
        with clusters.Lab(gateway_processes=dict.fromkeys("abc", 1)) as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            story.push_slice()
            a, b = lab.clusters["a"], lab.clusters["b"]
            b.kill()
            b.kill_gateway(0)
            b.gateways.clear()
            b.plan_files[0].unlink()
            shutil.rmtree(b.directory / "data")
            b.start(a.cli("replace", "b", "--yes").strip())
            b.wait_joined()
            clusters.eventually(
                lambda: a.fetch("shop", f"http://{story.address}:8080/", timeout=1)[0] == 200, 60, "traffic", 0.1)
            clusters.eventually(lambda: a.api("/v1/conflicts") == [], 20, "no conflict is left")

    def test_an_old_volume_takes_nothing_away(self):
        """A volume of before the slice was made is put back while no other peer can be reached."""
        with clusters.Lab(gateway_processes=dict.fromkeys("abc", 1)) as lab:
            story = demo.Demo(lab, lambda text: None)
            story.form_cluster_set()
            a, others = lab.clusters["a"], [lab.clusters["b"], lab.clusters["c"]]
            data, old = a.directory / "data", a.directory / "old"
            a.kill(signal.SIGTERM)
            shutil.copytree(data, old, ignore=shutil.ignore_patterns("*.sock"))
            a.start()
            a.wait_joined()
            story.push_slice()
            story.call_by_name()
            url = f"http://{story.address}:8080/"
            for cluster in others:
                cluster.process.send_signal(signal.SIGSTOP)
            try:
                a.kill()
                shutil.rmtree(data)
                shutil.copytree(old, data)
                a.start()
                code = clusters.eventually(
                    lambda: a.resolve("shop", demo.NAME)[0], 20, "a's name server answers")
                self.assertEqual(code, "SERVFAIL")
                for _ in range(20):
                    self.assertEqual(a.fetch("shop", url)[0], 200)
                    time.sleep(0.1)
                # A change takes effect at once, and the slice that a does not know keeps its rules.
                path = lab.directory / "green.yaml"
                path.write_text(
                    demo.manifest("a").replace("blue", "green").replace("10.11.", "10.12.").replace("shop", "other"))
                a.cli("apply", "-f", path, "--yes")
                clusters.eventually(lambda: "sl-green" in a.node.check(["nft", "list", "ruleset"]), 20, "new rules")
                self.assertEqual(a.fetch("shop", url)[0], 200)

                def is_admitted():
                    return "elements" in a.node.check(["nft", "list set inet starling src-blue"])
                (a.directory / "services.yaml").write_text("services: []\n")
                clusters.eventually(lambda: not is_admitted(), 20, "the withdrawn workload leaves the slice")
                a.write_services()
                clusters.eventually(is_admitted, 20, "the workload is back")
            finally:
                for cluster in others:
                    cluster.process.send_signal(signal.SIGCONT)
            clusters.eventually(
                lambda: a.resolve("shop", demo.NAME)[0] == "NOERROR", 30, "a knows the slice again")
            self.assertEqual(a.fetch("shop", url)[0], 200)

    def rotate_under_a_stream(self, a, b, stream):
        """A restarted peer has no leaf any more: it issues one, and the gateways change over."""
        before = self.tunnel(b, "a")
        a.kill(signal.SIGKILL)
        count = stream.echoed
        clusters.eventually(lambda: stream.echoed > count + 200, 20, "traffic without the peer")
        a.start()
        a.wait_joined()
        after = clusters.eventually(
            lambda: (t := self.tunnel(b, "a")) and t["handshakes"] > before["handshakes"] and t, 30,
            "a new session after the rotation")
        self.assertGreater(
            after["remoteCertificateExpiresAt"], before["remoteCertificateExpiresAt"])
        count = stream.echoed
        clusters.eventually(lambda: stream.echoed > count + 200, 20, "traffic after it")
        self.assertIsNone(stream.problem)

    def remove(self, lab, a, b):
        """A member that is taken out of the slice has no session anywhere any more."""
        path = lab.directory / "without.yaml"
        path.write_text(demo.manifest(["a", "c"]))
        lab.clusters["c"].cli("apply", "-f", path, "--wait", "--yes")
        clusters.eventually(lambda: self.tunnel(a, "b") is None, 20, "a released b")
        clusters.eventually(lambda: not b.api("/v1/tunnels"), 20, "b has no tunnel left")
        self.assertIsNotNone(self.tunnel(a, "c"))


if __name__ == "__main__":
    unittest.main()
