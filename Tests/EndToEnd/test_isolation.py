"""Isolated slices and users' NetworkPolicies on real clusters, under the lab's enforcer."""

import contextlib
import json
import os

import pytest

from lab import installed, twins
from lab.clusters import eventually
from lab.installed import HOME
from lab.isolation import SILENCE, call, policy, wait_until_enclosed
from lab.kube.manifests import manifest
from lab.shared_install import output, pods

WAIT_SECONDS = 180
# Every user can write there, and OpenShift gives Pods another than root.
READY = "/dev/shm/ready"


def server(name, app):
    """A Pod that answers with its name at 8080. It is a client too."""
    pod = twins.client(name)
    pod["metadata"]["labels"] = {"app": app}
    pod["spec"]["containers"][0] |= {
        "command": ["python3", "-c", installed.PROGRAM.replace("/tmp/listening", READY), "serve"],
        "readinessProbe": {"exec": {"command": ["cat", READY]}, "periodSeconds": 2, "timeoutSeconds": 10}}
    return pod


def service(name, app):
    return manifest("v1", "Service", {"name": name},
                    spec={"selector": {"app": app}, "ports": [{"port": 80, "targetPort": 8080}]})


def export(name):
    return manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name})


class Slice:
    """A slice with a namespace of its name. Cluster n exports `web-n`, and has an outsider in `default`."""

    def __init__(self, contexts, overlay, cidr):
        self.name = f"walled-{os.urandom(3).hex()}"
        self.sites = [twins.Site(context, self.name) for context in contexts]
        self.spec = {"overlay": overlay, "members": [{"cluster": one, "namespaces": [self.name]} for one in contexts],
                     **({"cidr": cidr} if cidr else {})}
        self.calls = [(index, f"web-{1 - index}.{self.name}.svc.clusterset.local") for index in (0, 1)]

    def apply(self, **more):
        version = json.loads(output("get", "slice", "default", "-o", "json"))["apiVersion"]
        output("apply", "-f", "-", "--yes", "--wait",
               text=json.dumps(manifest(version, "Slice", {"name": self.name}, spec=self.spec | more)))

    def call(self, index, host, **options):
        return call(self.sites[index].context, self.name, f"web-{index}", host, **options)

    def call_from_outside(self, index, **options):
        return call(self.sites[index].context, "default", self.name, f"web-{index}.{self.name}", **options)

    def wait_for_answers(self):
        for index, host in self.calls:
            eventually(lambda index=index, host=host: self.call(index, host, seconds=2) == f"web-{1 - index}",
                       WAIT_SECONDS, f"an answer of {host}", 0.5)

    def assert_isolation_keeps_only_others_out(self):
        self.wait_for_answers()
        assert [self.call_from_outside(index) for index in (0, 1)] == ["web-0", "web-1"]
        self.apply(isolation={"enabled": True, "ports": [8080]})
        for index, site in enumerate(self.sites):
            wait_until_enclosed(site.context, self.name, f"web-{index}")
            assert self.call_from_outside(index, seconds=1) == SILENCE
        assert [self.call(*one) for one in self.calls] == [f"web-{1 - index}" for index, _ in self.calls]

    def warning(self, reason):
        return eventually(lambda: self.sites[0].items("events", f"--field-selector=reason={reason},type=Warning"),
                          WAIT_SECONDS, f"the Event {reason}", 0.5)[0]["message"]


@contextlib.contextmanager
def own_slice(contexts, overlay, cidr=None, before_pods=lambda name: None):
    made = Slice(contexts, overlay, cidr)
    with contextlib.ExitStack() as stack:
        for site in made.sites:
            site.apply(manifest("v1", "Namespace", {"name": made.name, "labels": {"starling.dev/slice": made.name}}))
            stack.callback(site.kubectl, "delete", "namespace", made.name, "--wait=false")
            outside = twins.Site(site.context, "default")
            outside.apply(twins.client(made.name))
            stack.callback(outside.kubectl, "delete", "pod", made.name, "--wait=false")
        made.apply()
        stack.callback(output, "delete", "slice", made.name, "--yes", "--force")
        before_pods(made.name)
        for index, site in enumerate(made.sites):
            site.start_clients(server(f"web-{index}", "web"))
            site.apply(service(f"web-{index}", "web"), export(f"web-{index}"))
            twins.Site(site.context, "default").start_clients(twins.client(made.name))
        yield made


def test_isolation_passes_the_slice_and_reports_what_it_cuts_or_opens(with_starling):
    with own_slice(with_starling, "service", "172.21.0.0/16") as walled:
        walled.wait_for_answers()
        # A client without the namespace gets this address from DNS, and calls the service's port there.
        imported = walled.sites[0].items("endpointslices", "-l", "multicluster.kubernetes.io/service-name=web-1")
        walled.calls.append((0, next(end["addresses"][0] for one in imported for end in one["endpoints"] or [])))
        walled.assert_isolation_keeps_only_others_out()

        walled.sites[0].apply(policy("own-namespace", ingress=[{"from": [{"podSelector": {}}]}]))
        walled.apply(isolation={"enabled": True, "ports": [80]})
        assert "8080/TCP" in walled.warning("PortIsolated")
        assert "starling.dev/widening=accepted" in walled.warning("PolicyWidened")


def test_no_volume_keeps_an_autoscaler_from_removing_a_node(with_starling):
    found = pods(with_starling[0], HOME, "app.kubernetes.io/component in (gateway,peer,names)")
    assert len({pod["metadata"]["labels"]["app.kubernetes.io/component"] for pod in found}) == 3
    for pod in found:
        safe = pod["metadata"].get("annotations", {}).get(
            "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes", "")
        # Without a storage class the claim is an emptyDir.
        assert {one["name"] for one in pod["spec"]["volumes"]
                if one.keys() & {"hostPath", "emptyDir", "persistentVolumeClaim"}} <= set(safe.split(","))


def test_the_install_runs_where_other_pods_are_denied(lab, with_starling, request):
    home = twins.Site(with_starling[0], HOME)
    request.addfinalizer(lambda: home.kubectl("delete", "pod", "stranger"))
    home.start_clients(twins.client("stranger"))
    wait_until_enclosed(home.context, HOME, "stranger")


@pytest.mark.slow
def test_no_call_spills_into_a_policy_that_denies_it(with_starling, namespace):
    far, near = (twins.Site(context, namespace) for context in with_starling)
    far.apply(policy("own-namespace", ingress=[{"from": [{"podSelector": {}}]}]))
    far.start_clients(server("far-0", "pay"), server("far-1", "pay"))
    near.start_clients(twins.client("client"), *(server(f"near-{number}", "pay") for number in range(4)))
    for site in (far, near):
        site.apply(service("pay", "pay"), service("twin", "pay"), export("pay"))
    eventually(lambda: [len(one.get("status", {}).get("clusters", [])) for one in near.items("serviceimports")] == [2],
               WAIT_SECONDS, "both exports", 0.5)

    def is_answered(name):
        return call(near.context, namespace, "client", name, seconds=3).startswith("near-")
    eventually(lambda: is_answered("pay") and is_answered("twin"), WAIT_SECONDS, "the first answers", 0.5)
    # These Pods go on serving, but are not ready.
    for number in range(1, 4):
        near.kubectl("exec", f"near-{number}", "--", "python3", "-c", f"import os; os.remove('{READY}')")
    for _ in range(60):
        assert is_answered("twin")
        assert is_answered("pay")
