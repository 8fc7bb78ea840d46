"""`doctor` names the cause of a fault in a user's objects, and the finding ends with its cure.

The faults are in the first cluster, and the second one's peer is asked."""

import json
import subprocess

import pytest

from lab import clusters, twins
from lab.kube.manifests import manifest

SERVICE = manifest("v1", "Service", {"name": "web"}, spec={"ports": [{"port": 80}]})
EXPORT = manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": "web"})


def doctor(context):
    command = [clusters.binaries() / "starling", "doctor", "--context", context, "-o", "json"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.stdout, done
    return json.loads(done.stdout)["findings"]


@pytest.fixture
def site(with_starling, namespace):
    return twins.Site(with_starling[0], namespace)


@pytest.fixture
def expect(with_starling, namespace):
    """Waits until the findings about the namespace have exactly these codes, and returns them in that order."""
    def wait(*codes):
        def match():
            findings = doctor(with_starling[1])
            found = {one["code"]: one for one in findings if namespace in one["object"].split("/")}
            if set(found) != set(codes):
                raise RuntimeError(findings)
            return [found[code] for code in codes] or True
        return clusters.eventually(match, 60, f"the findings {codes}", 1)
    return wait


def test_a_warning_of_the_operator_is_a_finding_while_it_holds(site, expect):
    site.apply(SERVICE)
    site.kubectl("annotate", "service/web", "starling.dev/span=yes")
    [found] = expect("NotSpanning")
    assert (found["severity"], found["object"]) == ("warning", f"service/{site.namespace}/web")
    site.kubectl("annotate", "service/web", "starling.dev/span-")
    expect()


def test_the_cure_of_an_export_names_what_is_missing(site, expect):
    site.apply(EXPORT)
    assert expect("ExportRefused")[0]["advice"].startswith("Create the Service")
    site.apply(SERVICE)
    expect("NoReadyEndpoints")
    site.kubectl("label", "--overwrite", "namespace", site.namespace, "starling.dev/slice=gone")
    assert expect("SliceMissing", "ExportRefused")[0]["command"] == ""


def test_the_label_of_a_namespace_of_flux_belongs_in_git(site, expect):
    def deploy(**labels):
        metadata = {"name": site.namespace, "labels": {"kustomize.toolkit.fluxcd.io/name": "apps", **labels}}
        site.kubectl("apply", "--server-side", "--field-manager=kustomize-controller",
                     objects=[manifest("v1", "Namespace", metadata)])

    deploy()
    site.apply(SERVICE, EXPORT)
    site.kubectl("label", "namespace", site.namespace, "starling.dev/slice-")
    [found] = expect("NamespaceUnlabelled")
    assert "in Git: Flux" in found["advice"] and not found["command"]
    site.kubectl("label", "namespace", site.namespace, "starling.dev/slice=default")
    expect("LabelNotInGit", "NoReadyEndpoints")
    deploy(**{"starling.dev/slice": "default"})
    expect("NoReadyEndpoints")
