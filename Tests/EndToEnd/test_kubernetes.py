"""Two clusters with real API servers, and peers that have the rights of deploy/kubernetes there."""

import json
import sys
import unittest

import pytest

from lab.clusters import eventually
from lab.kubernetes_api import kubeconfigs
from lab.kubernetes_lab import NAMESPACE, SLICE, KubernetesLab, export_batches
from lab.member_key import MemberKey


@pytest.mark.usefixtures("api_servers")
class Kubernetes(unittest.TestCase):
    def setUp(self):
        if len(kubeconfigs()) < 2:
            self.skipTest("STARLING_TEST_KUBECONFIGS does not name two API servers")
        self.lab = KubernetesLab(kubeconfigs()[:2], installed=True)
        self.addCleanup(self.lab.close)
        self.a, self.b = self.lab.form()

    def imported(self, name):
        """Addresses of an import in the first cluster, once it can be used."""
        found = self.a.kube.get("ServiceImport", NAMESPACE, name)
        ready = found and any(
            condition["type"] == "Ready" and condition["status"] == "True"
            for condition in found.get("status", {}).get("conditions", []))
        slices = ready and self.a.kube.list(
            "EndpointSlice", NAMESPACE, f"multicluster.kubernetes.io/service-name={name}")
        return found["spec"].get("ips") if slices else None

    def test_many_exports_of_one_cluster_stop_no_other(self):
        self.b.service("early", ["10.0.0.4"])
        self.b.export_service("early")
        eventually(lambda: self.imported("early"), 30, "an import")
        evil = MemberKey.admitted("evil", self.a)
        self.a.cli("slice", "join", SLICE, "evil", "--namespace", NAMESPACE, "--yes")
        manifest = json.loads(self.a.cli("get", "slice", SLICE, "-o", "json"))
        manifest["spec"]["exports"] = {"servicesPerCluster": 40}
        path = self.lab.directory / "limited.yaml"
        path.write_text(json.dumps(manifest))
        self.a.cli("apply", "-f", path, "--yes")
        for batch in export_batches(evil, "evil", self.a, 600):
            self.a.api("/v1/changesets", batch)
        self.b.service("web", ["10.0.0.5"])
        self.b.export_service("web")
        eventually(lambda: self.imported("web"), 30, "an import of another cluster meanwhile")
        self.a.kube.apply("Service", "default", "own", spec={"ports": [{"port": 80}]})
        self.assertTrue(self.a.kube.get("Service", "default", "own")["spec"]["clusterIP"])

        def derived():
            made = self.a.kube.list("Service", NAMESPACE, "app.kubernetes.io/managed-by=starling")
            return len(made)
        eventually(lambda: derived() == 42, 120, "as many imports as the slice allows", 1)
        services = self.a.api("/v1/slices/" + SLICE)["problems"]
        self.assertIn("ExportLimit", " ".join(problem["message"] for problem in services))


if __name__ == "__main__":
    sys.exit(unittest.main())
