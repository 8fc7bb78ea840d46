"""Borrowed endpoints on real clusters. `test_twins.py` has the last local Pod, and `test_gateway_path.py` runs some of
these tests without node agents."""

import pathlib
import re

import pytest
import yaml

from lab import prometheus, twin_pod, twins
from lab.clusters import eventually
from lab.kube.manifests import manifest
from lab.request_stream import WAIT_SECONDS
from lab.twin_calls import SERVICE, Calls

pytestmark = [pytest.mark.slow, pytest.mark.clusters()]

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "guides/monitoring.md"


def service(name, port=80, app="server", **spec):
    return manifest("v1", "Service", {"name": name}, spec={
        "selector": {"app": app}, "ports": [{"name": "http", "port": port, "targetPort": twin_pod.PORT}], **spec})


def export(name):
    return manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name})


def wait_for(site, kind, selector):
    return eventually(lambda: site.items(kind, selector), WAIT_SECONDS, f"{kind} {selector} in {site.context}", 0.5)


def call(request, mode, **callers):
    """Starts the callers, each a site, a Pod and the name of a Service."""
    def command(site, pod, name):
        address = wait_for(site, "services", f"--field-selector=metadata.name={name}")[0]["spec"]["clusterIP"]
        return [*site.python(pod), "-c", twins.PROGRAM, "call", f"{mode},{SERVICE},{address},80"]
    calls = Calls({name: command(*caller) for name, caller in callers.items()}, [mode])
    calls.start()
    request.addfinalizer(lambda: print(*calls.describe(one for one in calls.all if one.error), sep="\n"))
    request.addfinalizer(calls.stop)
    return calls


def test_failover_finds_a_port_by_its_name_and_serves_the_nodes_network(with_starling, namespace, request):
    here, there = (twins.Site(context, namespace) for context in with_starling)
    here.apply(service("older", type="NodePort"), service("younger"), service("same"), export("older"), export("same"))
    there.apply(twins.server("there"), service("older", 8000), service("younger", 8000), service("same"),
                export("younger"), export("same"))
    for site, name in ((there, "older"), (here, "younger")):
        wait_for(site, "serviceimports", f"--field-selector=metadata.name={name}")
        site.apply(export(name))
    here.start_clients(twins.client("member"), twins.client("host", hostNetwork=True))
    calls = call(request, "new", host=(here, "host", "same"),
                 **{name: (here, "member", name) for name in ("same", "older", "younger")})
    calls.wait_for_answers(SERVICE, "there")
    events = wait_for(here, "events", "--field-selector=reason=OutsideClientsUnserved")
    assert {one["involvedObject"]["name"] for one in events} == {"older"}


def test_a_new_selector_in_the_other_cluster_loses_no_request(with_starling, namespace, request):
    here, there = (twins.Site(context, namespace) for context in with_starling)
    apps = ("blue", "green", "red", "white")
    there.apply(*(twins.server(app, app) for app in apps), service("web", app="blue"), export("web"))
    for site in (here, there):
        site.start_clients(twins.client("member"))
    for app in apps:
        there.settle(app=app)
    calls = call(request, "new", control=(there, "member", "web"), remote=(here, "member", "web"))
    calls.wait_for_answers(SERVICE, "blue")
    first = len(calls.all)
    for app in apps[1:]:
        there.apply(service("web", app=app))
        calls.wait_for_answers(SERVICE, app, count=30)
    assert not calls.describe(one for one in calls.all[first:] if one.error)


def test_a_connection_to_a_withdrawn_pod_does_not_hang(with_starling, namespace, request):
    here, there = (twins.Site(context, namespace) for context in with_starling)
    blue = twins.server("blue")
    blue["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = {
        "exec": {"command": ["python3", "-Sc", "import os; assert not os.path.exists('/unready')"]},
        "periodSeconds": 2, "timeoutSeconds": 10, "failureThreshold": 1}
    names = ("switched", "unexported", "unready")
    there.apply(blue, twins.server("green", "green"), *map(service, names), *map(export, names))
    for site in (here, there):
        site.start_clients(twins.client("member"))
    there.settle(app="green")
    calls = call(request, "kept", local=(there, "member", "switched"),
                 **{name: (here, "member", name) for name in names})
    calls.wait_for_answers(SERVICE, "blue", count=3)
    first = len(calls.all)

    def addresses():
        return sum(endpoint["service"].startswith(f"{namespace}/") for network in there.items("nodenetworks")
                   for part in network["spec"]["slices"] for endpoint in part["endpoints"]
                   if endpoint["target"] == target and not endpoint["service"].endswith("/unready"))
    target = there.items("pods", "-lapp=server")[0]["status"]["podIP"]
    assert addresses()
    there.apply(service("switched", app="green"))
    there.kubectl("delete", "serviceexport/unexported")
    there.kubectl("exec", "deployment/server", "--", "python3", "-c", "open('/unready', 'w')")
    eventually(lambda: not addresses(), WAIT_SECONDS, "the end of the withdrawn addresses", 1)
    calls.wait_for_answers(SERVICE, "blue", count=30, clients=["local", "unready"])
    calls.stop()
    for name in ("local", *names):
        end = next((one.error for one in calls.all[first:] if one.client == name and one.error), None)
        assert end in ((None, "ConnectionResetError") if name in ("switched", "unexported") else (None,)), name


def test_with_the_relabel_rule_prometheus_finds_only_own_pods(with_starling, namespace, tmp_path):
    here, _ = sites = [twins.Site(context, namespace) for context in with_starling]
    names = ("web", "headless", "balanced")
    for site in sites:
        site.apply(twins.server(site.context), service("twin"), service("web"), service("balanced", type="NodePort"),
                   service("headless", clusterIP="None"))
    for site in sites:
        site.settle()
        site.apply(*map(export, names))
    for name in names:
        wait_for(here, "endpointslices", f"-lkubernetes.io/service-name={name},starling.dev/import")
    rule = yaml.safe_load(re.search(r"```yaml\n(relabel_configs:.*?)```", PAGE.read_text(), re.DOTALL)[1])
    # Prometheus merges targets that have the same labels.
    label = {"source_labels": ["__meta_kubernetes_service_name"], "target_label": "service"}
    jobs = {"plain": {"relabel_configs": [label]}, "ruled": {"relabel_configs": [label, *rule["relabel_configs"]]}}
    with prometheus.discovering(tmp_path, here.context, namespace, jobs) as targets:
        eventually(lambda: targets("plain", "twin") and targets("ruled", "twin"), WAIT_SECONDS, "the targets", 0.5)
        own = targets("plain", "twin")
        assert [len(targets("plain", name) - own) for name in names] == [1, 1, 0]
        assert [targets("ruled", name) for name in names] == [own] * 3
