"""Case S9: one ready Pod is left, and other clusters take over."""

import json
import subprocess
import time
import unittest

import pytest

from lab import clusters, demo, installed
from lab.fleet import FleetCase
from lab.installed import NAMESPACE, contexts, kubectl


class Names(FleetCase):
    def test_names_follow_the_capacity(self):
        self.form()
        # No server listens at these addresses.
        self.change(traffic={"skipProbes": ["shop/api"]})
        for cluster in (self.a, self.b, self.c):
            cluster.export("shop", "api", 80, [f"10.100.0.{10 + number}" for number in range(4)], demo.SLICE)

        def serves(count, text):
            clusters.eventually(
                lambda: len(self.a.resolve("shop", "api.shop.svc.slice.local")[1]) == count
                and text in self.a.cli("get", "services", "-o", "wide"), 20, text, 0.1)
        serves(4, "a 100% (local)")
        for endpoint in self.a.services["services"][0]["endpoints"][1:]:
            endpoint["ready"] = False
        self.a.write_services()
        serves(3, "a 33% (local, 1 ready, usually 4); b 33% (spillover to remote); c 33%")
        for name in "ac":
            self.a.cli("label", name, "region=eu")
        self.change(traffic={"skipProbes": ["shop/api"], "policies": [{"services": ["shop/api"]}]})
        serves(3, "c 67% (spillover to region)")


@pytest.mark.slow
@pytest.mark.destructive
@pytest.mark.usefixtures("with_starling")
class Pods(unittest.TestCase):
    """Both clusters export the Pods of `installed.deploy` as `api`. The slice lacks `traffic.followReplicas`."""

    @classmethod
    def setUpClass(cls):
        cls.near, cls.far = contexts()[:2]
        manifest = json.loads(subprocess.check_output([clusters.binaries() / "starling", "get", "slice", "default", "-o", "json"]))
        del manifest["spec"]["traffic"]
        subprocess.run([clusters.binaries() / "starling", "apply", "-f", "-", "--wait"], input=json.dumps(manifest), text=True, check=True)
        installed.deploy([cls.near, cls.far])
        ports = [{"name": name.lower(), "protocol": name, "port": 80, "targetPort": 8080} for name in ("TCP", "UDP")]
        for context in (cls.near, cls.far):
            cls.scale(context, 4)
            installed.apply(context, [
                ("v1", "Service", {"name": "api"}, {"selector": {"app": "web"}, "ports": ports}),
                ("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": "api"}, {})])
        clusters.eventually(lambda: len(cls.imported("api", "status.clusters[*].cluster").split()) == 2, 60, "both exports", 1)

    @classmethod
    def imported(cls, name, path):
        return kubectl(cls.near, "-n", NAMESPACE, "get", "serviceimport", name, "--ignore-not-found", "-o", f"jsonpath={{.{path}}}")

    @staticmethod
    def scale(context, count):
        kubectl(context, "-n", NAMESPACE, "scale", "deployment/web", f"--replicas={count}", "--output=name")
        kubectl(context, "-n", NAMESPACE, "rollout", "status", "deployment/web", "--timeout=120s")

    def connect(self, name):
        """The error, or an empty text."""
        program = f"import socket; socket.create_connection((b'{name}', 80), 5)"
        return subprocess.run(installed.client(self.near, program), input="", capture_output=True, text=True).stderr

    def test_local_pods_fall_from_four_to_one_and_return(self):
        """Prints the delays, which count from the command and from the readiness of the last Pod."""
        remote = kubectl(self.far, "-n", NAMESPACE, "get", "pods", "-o", "jsonpath={.items[*].metadata.name}").split()
        name = f"api.{NAMESPACE}.svc.clusterset.local"
        clusters.eventually(lambda: not self.connect(name), 60, "a first request", 1)
        client = subprocess.Popen(
            installed.client(self.near, installed.PROGRAM, "sample", name), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        client.stdout.readline()
        fell = time.time()
        self.scale(self.near, 1)
        client.stdout.readline()
        rising = time.time()
        self.scale(self.near, 4)
        rose = time.time()
        rows = [line.split(" ", 2) for line in client.communicate("")[0].splitlines()]
        for transport in ("TCP", "UDP"):
            samples = [(float(row[1]), row[2]) for row in rows if row[0] == transport]
            abroad = [began for began, answer in samples if answer in remote]
            failed = [answer for _, answer in samples if not answer.startswith("web-")]
            short = [answer in remote for began, answer in samples if abroad[0] <= began < rising]
            print(f"{transport}: {len(failed)} of {len(samples)} failed; remote after {abroad[0] - fell:.2f} s with "
                  f"{100 * sum(short) // len(short)} %; local alone after {abroad[-1] - rose:.2f} s", flush=True)
            self.assertEqual(failed, [])
            self.assertGreater(abroad[0], fell)
            self.assertLess(abroad[-1], samples[-100][0])

    def test_the_backend_of_a_route_answers(self):
        """Resolves a route's backendRef to a ServiceImport as Gateway API implementations do (GEP-1748)."""
        derived = self.imported("web-1", r"metadata.annotations.multicluster\.kubernetes\.io/derived-service")
        self.assertEqual(self.connect(f"{derived}.{NAMESPACE}.svc.cluster.local"), "")

    def test_rules_decide_and_count(self):
        def starling(*words, text=None):
            return subprocess.run(
                [clusters.binaries() / "starling", *words], input=text, stdout=subprocess.PIPE, text=True, check=True).stdout

        def apply(**source):
            rules = [{"name": "web", "from": {"cluster": "*", **source}, "to": {"service": f"{NAMESPACE}/*", "ports": [80]}}]
            manifest = json.loads(starling("get", "slice", "default", "-o", "json"))
            manifest["spec"]["access"] = {"rules": rules} if source else {"mode": "Disabled"}
            starling("apply", "-f", "-", "--yes", "--wait", text=json.dumps(manifest))
        self.addCleanup(apply)
        apply(service=f"{NAMESPACE}/api")
        self.assertIn("ConnectionRefusedError", self.connect(installed.name(1)))
        clusters.eventually(lambda: f"{NAMESPACE}/web-1" in starling("access"), 60, "the refusal is listed", 2)
        apply(namespace=NAMESPACE)
        with installed.Load([self.near, self.far], "a restart under access rules") as load:
            kubectl(self.far, "-n", NAMESPACE, "rollout", "restart", "deployment/web")
            self.scale(self.far, 4)
        load.assert_no_loss()
        self.assertRegex(starling("access"), r"default +web ")
