"""Who may export what: the slice says it, every cluster keeps to it, and the exporter learns why."""

import json
import sys
import unittest

import pytest

from lab import clusters, demo
from lab.member_key import MemberKey, block, write

RULES = {"rules": [{"services": ["shop/web"], "clusters": ["b"]}], "servicesPerCluster": 2}


class Exports(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab()
        self.addCleanup(self.lab.close)
        story = demo.Demo(self.lab, lambda text: None)
        story.form_cluster_set()
        self.a, self.b, self.c = self.lab.clusters.values()
        path = self.lab.directory / "blue.yaml"
        path.write_text(demo.manifest(story.names))
        self.a.cli("apply", "-f", path, "--wait", "--yes")

    def limit(self):
        manifest = json.loads(self.a.cli("get", "slice", demo.SLICE, "-o", "json"))
        manifest["spec"]["exports"] = RULES
        path = self.lab.directory / "limited.yaml"
        path.write_text(json.dumps(manifest))
        self.a.cli("apply", "-f", path, "--wait", "--yes")

    def answers(self):
        return len(self.a.resolve("shop", demo.NAME)[1])

    def exporters(self, cluster):
        found = cluster.api("/v1/services")
        return {service["name"]: [exporter["cluster"] for exporter in service["exporters"]]
                for service in found}

    def test_only_permitted_clusters_export(self):
        self.c.export("shop", "web", 8080, ["192.168.7.4"], demo.SLICE)
        clusters.eventually(
            lambda: self.exporters(self.a) == {"web": ["b", "c"]}, 10, "two exporters")
        self.limit()
        clusters.eventually(lambda: self.exporters(self.a) == {"web": ["b"]}, 10, "one exporter")
        reason = "slice blue allows only b to export shop/web"
        service, = self.c.api("/v1/services")
        self.assertIn(reason, [condition["message"] for condition in service["conditions"]])
        self.assertEqual(service["allowedExporters"], ["b"])
        text = self.c.cli("explain", demo.NAME, check=False).stdout
        self.assertIn(reason, text)
        log = (self.c.directory / "starlingd.log").read_text()
        self.assertIn(reason, log)

    def test_a_hostile_export_takes_neither_names_nor_traffic(self):
        honest = clusters.eventually(lambda: self.b.resolve("shop", demo.NAME)[1], 30, "the name")
        evil = MemberKey.admitted("evil", self.b)
        self.b.cli("slice", "join", demo.SLICE, "evil", "--namespace", "shop", "--yes")
        path = f"slice/{demo.SLICE}/export/evil/shop/web"
        export = {"type": "Headless", "created": 1, "affinity": "remote", "ports": [{"name": "x", "port": 8080}],
                  "aliases": ["login.example.com", "store"]}
        writes = [write(path, export), write(f"{path}/0", {"endpoints": [{"address": "192.0.2.99"}]})]
        self.b.api("/v1/changesets", block(1, evil.changeset(writes, scope=f"slice/{demo.SLICE}")))
        clusters.eventually(lambda: self.b.resolve("shop", "store.slice.local")[1], 30, "its permitted alias")
        self.assertEqual(self.b.resolve("shop", "login.example.com")[0], "REFUSED")
        self.assertEqual(self.b.resolve("shop", demo.NAME)[1], honest)
        clusters.eventually(lambda: self.exporters(self.b) == {"web": ["b", "evil"]}, 30, "both exports")
        service, = self.b.api("/v1/services")
        self.assertEqual((service["type"], service["ports"][0]["name"]), ("ClusterSetIP", "http"))
        self.assertEqual(service["exporters"][1]["endpoints"], [], "an address outside of its block")

    @pytest.mark.full
    def test_a_cluster_exports_as_many_services_as_the_slice_allows(self):
        self.limit()
        for name in ("one", "two", "three"):
            self.c.export("shop", name, 80, ["192.168.7.4"], demo.SLICE)
            clusters.eventually(
                lambda name=name: any(name in line["name"] for line in self.c.api("/v1/services")),
                10, f"{name} is known")
        clusters.eventually(
            lambda: self.exporters(self.a) == {"one": ["c"], "two": ["c"], "web": ["b"]}, 10,
            "the oldest two")
        table = self.c.cli("get", "services")
        self.assertRegex(table, r"three .*not exported")


if __name__ == "__main__":
    sys.exit(unittest.main())
