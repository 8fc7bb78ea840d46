"""`starling import` with folders and with files that name no namespace."""

import os
import subprocess

from lab import clusters

SLICE = """kind: SliceConfig
metadata: {name: red}
spec: {clusters: [eu-1], rotationInterval: "30", namespaceIsolationProfile: {isolationEnabled: yes}}
"""
EXPORT = """kind: ServiceExportConfig
metadata: {name: ledger}
spec: {sliceName: red, sourceCluster: eu-1, serviceNamespace: pay, serviceName: ledger}
"""


def convert(home, *arguments, stdin=""):
    return subprocess.run(
        [clusters.binaries() / "starling", "import", *arguments], input=stdin, capture_output=True, text=True,
        env={"PATH": os.environ["PATH"], "HOME": str(home)}, timeout=60, check=False)


def test_a_folder_is_read_and_other_files_are_named(tmp_path):
    (tmp_path / "red.yaml").write_text(SLICE)
    (tmp_path / "ledger.yml").write_text(EXPORT)
    (tmp_path / "green.yaml.txt").write_text(SLICE)
    done = convert(tmp_path, "kubeslice", "-f", tmp_path, "--strict")
    assert done.returncode == 0, done.stderr
    assert "enabled: true" in done.stdout and "interval: " in done.stdout
    for words in ("1 slices, 1 exports", "green.yaml.txt", "10.1.0.0/16 was chosen"):
        assert words in done.stderr


def test_exports_of_other_clusters_are_counted(tmp_path):
    done = convert(tmp_path, "kubeslice", "-f", "-", "--exports", "--cluster", "eu1", stdin=EXPORT)
    assert (done.returncode, done.stdout.strip()) == (0, "")
    assert "leaves out 1 exports of eu-1" in done.stderr


def test_an_export_gets_no_namespace_that_its_service_lacks(tmp_path):
    service = 'kind: Service\nmetadata: {name: web, annotations: {service.cilium.io/global: "true"}}\n'
    done = convert(tmp_path, "cilium", "-f", "-", "--strict", stdin=service)
    assert done.returncode == 0, done.stderr
    assert "name: web" in done.stdout and "namespace" not in done.stdout
    assert "kubectl -n" in done.stderr
