"""Each guide for Kubernetes works after only the page that it names."""

import os
import re
import sys

import pytest

from lab import clusters, guides, installed
from lab.kube.traits import Traits
from test_guides import ON_CLUSTERS
from test_helm import balancer_address

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

FIRST = "docs/start/two-clusters.md"
NAMESPACES = ["shop", "frontend", "outside", "pay"]
# Makes the page's next edit: it replaces the fields of each section that a block of YAML has.
EDITOR = """
import pathlib, sys, yaml
edit, file = min(pathlib.Path().glob("edit-*")), pathlib.Path(sys.argv[1])
manifest = yaml.safe_load(file.read_text())
for section, fields in yaml.safe_load(edit.read_text())["spec"].items():
    manifest["spec"].setdefault(section, {}).update(fields)
file.write_text(yaml.safe_dump(manifest))
edit.unlink()
"""


def run(directory, text, **variables):
    (directory / "editor.py").write_text(EDITOR)
    environment = dict(
        os.environ, REGISTRY=os.environ["STARLING_TEST_REGISTRY"], PATH=f"{clusters.binaries()}:{os.environ['PATH']}",
        VISUAL=f"{sys.executable} editor.py", STARLING_UNATTENDED="1", **variables)
    report = "trap '[ $? = 0 ] || { starling doctor || true; starling explain shop/web --context us; }' EXIT"
    print(guides.run(f"{report}; cd {directory}; set -v\n{text}", environment, timeout=800))


def steps(page, *sections):
    return "".join(guides.script(page, section) for section in sections)


@pytest.mark.clusters(Traits("eu"), Traits("us"))
class TestOnOneInstallation:
    @pytest.fixture
    def first_page(self, bare, tmp_path):
        run(tmp_path, steps(FIRST, "1. Install", "2. Deploy an application", "3. Export the Service",
                            "4. Let it fail over") + "starling get slice default -o yaml > before.yaml")
        yield
        run(tmp_path, "starling apply -f before.yaml --yes --wait")
        for context in bare:
            installed.kubectl(context, "delete", "namespaces", *NAMESPACES, "--ignore-not-found", "--wait=false")
        for context in bare:
            installed.kubectl(context, "-n", "shop", "delete", "pods", "--all", "--grace-period=1")
        for context in bare:
            installed.kubectl(context, "wait", "namespace/shop", "--for=delete", "--timeout=2m")

    @pytest.mark.parametrize("page", ON_CLUSTERS)
    def test_a_guide(self, first_page, tmp_path, page):
        path = f"docs/guides/{page}.md"
        edits = re.findall(r"^```yaml\n(spec:.*?)^```", (guides.ROOT / path).read_text(), re.M | re.S)
        for number, text in enumerate(edits):
            (tmp_path / f"edit-{number}").write_text(text)
        run(tmp_path, guides.script(path))
        assert not list(tmp_path.glob("edit-*"))

    def test_the_guide_to_install_and_the_end_of_the_first_page(self, bare, tmp_path):
        run(tmp_path, steps("docs/guides/install.md", "Install", "Change a setting", "Uninstall"))
        run(tmp_path, guides.script(FIRST))


def test_the_guide_for_helm(start_lab, tmp_path):
    lab = start_lab(Traits("eu", nodes=2), Traits("us", nodes=2))
    (tmp_path / "deploy").symlink_to(guides.ROOT / "deploy")
    run(tmp_path, guides.script("docs/guides/helm.md"), ADDRESS=balancer_address(lab.clusters["eu"]))
