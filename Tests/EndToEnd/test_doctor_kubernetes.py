"""Diagnosis on real clusters."""

import json
import os
import subprocess
import tarfile
import tempfile
import unittest

import pytest

from lab import clusters
from lab.installed import HOME, NAMESPACE, contexts, deploy, kubectl, name, starling


@pytest.mark.slow
@pytest.mark.clusters()
@pytest.mark.usefixtures("with_starling")
class Kubernetes(unittest.TestCase):
    """Faults are in the first cluster, and the second one's peer is asked."""

    @classmethod
    def setUpClass(cls):
        cls.first, cls.second = contexts()[:2]
        deploy(contexts()[:2])

    def kubectl(self, line):
        return kubectl(self.first, *line.split())

    def expect(self, code):
        """Waits for a finding, or with `None` until all are gone."""
        def match():
            command = [clusters.binaries() / "starling", "doctor", "--context", self.second, "-o", "json"]
            findings = json.loads(subprocess.run(command, capture_output=True).stdout)["findings"]
            found = [one for one in findings if one["code"] == code]
            if not found and (code or findings):
                raise RuntimeError(findings)
            return found or [None]
        return clusters.eventually(match, 100, code, 1)[0]

    def cure(self, code, repair=None):
        """Types the finding's command, or runs kubectl with `repair`."""
        try:
            command = self.expect(code)["command"]
        finally:
            if repair:
                self.kubectl(repair)
        if not repair:
            with tempfile.NamedTemporaryFile("w", buffering=1) as file:
                file.write(self.kubectl("config view --flatten --minify"))
                environment = dict(os.environ, KUBECONFIG=file.name, PATH=f"{clusters.binaries()}:{os.environ['PATH']}")
                subprocess.run(command, shell=True, env=environment, check=True)
        self.expect(None)

    def test_a_missing_label(self):
        self.kubectl(f"label namespace {NAMESPACE} starling.dev/slice-")
        self.cure("NamespaceUnlabelled")

    def test_missing_rights(self):
        self.kubectl("delete clusterrolebinding starling")
        self.cure("RightsMissing")

    def test_a_missing_crd(self):
        self.kubectl("delete crd clusterpeers.starling.dev")
        self.cure("CRDMissing")

    def test_the_clusters_dns_is_down(self):
        self.kubectl("-n kube-system scale deployment coredns --replicas 0")
        self.cure("ClusterDNSNotForwarding", "-n kube-system scale deployment coredns --replicas 1")

    def test_nodes_without_an_agent(self):
        patch = f'-n {HOME} patch daemonset starling-node -p {{"spec":{{"template":{{"spec":{{"nodeSelector":{{"pool":%s}}}}}}}}}}'
        self.kubectl(patch % '"none"')
        self.cure("NodeAgentMissing", patch % "null")

    def test_a_quota_refuses_an_import(self):
        self.kubectl(f"-n {NAMESPACE} create quota full --hard count/endpointslices.discovery.k8s.io=0")
        self.kubectl(f"-n {NAMESPACE} wait quota/full --for jsonpath={{.status.used.*}}")
        self.kubectl(f"-n {NAMESPACE} delete endpointslices -l app.kubernetes.io/managed-by=starling")
        self.cure("ObjectRefused", f"-n {NAMESPACE} delete quota full")

    def test_traffic(self):
        deploy(contexts()[:2])
        pod = self.kubectl(f"-n {NAMESPACE} get pod -l app=client -o jsonpath={{.items[0].metadata.name}}")
        self.assertEqual(starling("explain", name(1), "--context", self.first), 7)
        self.assertEqual(starling("explain", name(1), "--context", self.first, "--from", f"{NAMESPACE}/{pod}"), 0)
        both = ["--context", self.first, "--context", self.second]
        self.assertEqual(starling("verify", *both), 0)
        self.assertEqual(starling("benchmark", "throughput", "--rounds=1", "-n", NAMESPACE, *both), 0)
        clusters.eventually(lambda: "starling-probe" not in self.kubectl("get ns,pods,svc -A -o name"), 60, "nothing is left", 1)

    def test_the_archive_has_logs(self):
        with tempfile.TemporaryDirectory() as folder:
            self.assertEqual(starling("gather", "--context", self.first, "--out", f"{folder}/a.tar"), 0)
            with tarfile.open(f"{folder}/a.tar") as archive:
                self.assertIn(b"starting", archive.extractfile("starling-support/pods/starling-0.peer.log").read())
