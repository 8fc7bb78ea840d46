"""An admission webhook hangs for 30 s, the longest that Kubernetes allows, at the EndpointSlices of some imports."""

import json
import subprocess
import time

import pytest

from lab import twins
from lab.clusters import binaries, eventually
from lab.kube.manifests import manifest
from lab.kube.traits import Traits, Webhook

LABEL = "multicluster.kubernetes.io/service-name"
# As many as the peer writes at once.
HELD = [f"held-{number}" for number in range(4)]
HOOK = Webhook("hangs.example.org", "endpointslices", lambda *_: time.sleep(3600), group="discovery.k8s.io",
               condition=f"object.metadata.?labels[?'{LABEL}'].orValue('') in {HELD}")

pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("eu", webhooks=[HOOK]), Traits("us"))]


def export(site, name):
    site.apply(manifest("v1", "Service", {"name": name},
                        spec={"selector": {"app": "server"}, "ports": [{"port": 80, "targetPort": 8080}]}),
               manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name}))


def is_imported(site, name):
    return any(one["endpoints"] for one in site.items("endpointslices", "-l", f"{LABEL}={name}"))


def test_doctor_names_it_other_imports_go_on_and_an_ignored_one_only_delays(with_starling, namespace):
    here, there = (twins.Site(context, namespace) for context in with_starling)
    there.apply(twins.server("there"))
    there.settle()
    for name in HELD:
        export(there, name)

    def have_all_failed():
        done = subprocess.run([binaries() / "starling", "doctor", "--context", here.context, "-o", "json"],
                              capture_output=True, text=True)
        return sum(one["code"] == "ObjectRefused" and HOOK.name in one["message"]
                   for one in json.loads(done.stdout)["findings"]) == len(HELD)
    eventually(have_all_failed, 120, "doctor names the webhook for each import", 2)

    # If all four writes hung again, one of these would wait for most of 30 s.
    for name in ("first", "second", "third"):
        export(there, name)
        eventually(lambda name=name: is_imported(here, name), 15, f"the {name} other import", 0.5)
    assert not any(is_imported(here, name) for name in HELD)

    ignore = [{"op": "replace", "path": "/webhooks/0/failurePolicy", "value": "Ignore"}]
    here.kubectl("patch", f"mutatingwebhookconfiguration/{HOOK.name}", "--type=json", "-p", json.dumps(ignore))
    eventually(lambda: all(is_imported(here, name) for name in HELD), 240, "the imports that the webhook delays", 2)
