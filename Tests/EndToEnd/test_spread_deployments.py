"""A spread does not stand in the way of rollouts, undo, autoscalers or Helm, and moves Pods only to where they run."""

import json
import subprocess
import time

import pytest

from lab import spread_apps
from lab.clusters import eventually
from lab.kube.manifests import manifest
from lab.spread_apps import CONSENT, WAIT_SECONDS, app, autoscaler, limit_pods

OLD_FIRST = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
NEW_FIRST = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
FLAWS = {
    "image": {"container": {"image": "missing", "imagePullPolicy": "Never"}},
    "secret": {"container": {"envFrom": [{"secretRef": {"name": "missing"}}]}},
    "config": {"container": {"volumeMounts": [{"name": "data", "mountPath": "/data"}]},
               "pod": {"volumes": [{"name": "data", "configMap": {"name": "missing"}}]}},
    "claim": {"pod": {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "missing"}}]}},
    "crash": {"container": {"command": ["sleep", "1"]}},
    "unready": {"container": {"readinessProbe": {"tcpSocket": {"port": 9}}}},
    "refused": {"pod": {"serviceAccountName": "missing"}}}


@pytest.fixture
def apps(with_starling):
    with spread_apps.opened(with_starling) as opened:
        yield opened


def rolled_out(site, name="web"):
    site.kubectl("rollout", "status", f"deployment/{name}", f"--timeout={WAIT_SECONDS}s")


@pytest.mark.slow
@pytest.mark.parametrize("strategy", [OLD_FIRST, NEW_FIRST, {"type": "Recreate"}],
                         ids=["old_first", "new_first", "recreate"])
def test_a_full_cluster_rolls_out(apps, strategy):
    limit_pods(apps.home, 2)
    limit_pods(apps.plain, 1 + (strategy == NEW_FIRST))
    sites = [apps.plain, *apps.sites]
    for version in "12":
        for site in sites:
            site.apply(app("web", version, strategy=strategy))
        for site in sites:
            rolled_out(site)
        if version == "1":
            apps.spread({"web": 4})
        apps.wait_for(apps.counts, web="2/4 2/2")
        assert {pod["metadata"]["labels"]["version"] for site in sites for pod in site.items("pods")} == {version}


@pytest.mark.slow
def test_a_share_that_cannot_start_moves_and_returns(apps):
    apps.home.apply(*(app(name, **flaw) for name, flaw in FLAWS.items()), app("control"))
    apps.standby.apply(*(app(name, replicas=0) for name in [*FLAWS, "control"]))
    rolled_out(apps.home, "control")
    apps.spread(dict.fromkeys([*FLAWS, "control"], 1) | {"secret": 2})
    apps.wait_for(apps.counts, **dict.fromkeys(FLAWS, "0/1 1/1") | {"secret": "0/2 2/2", "control": "1/1 0/0"})
    apps.wait_for(apps.states, **dict.fromkeys(FLAWS, "Ready PodsFailing Scaling"))
    apps.wait_for_finding(apps.standby, "SpreadLimited", "its Pods do not start")
    apps.home.apply(manifest("v1", "Secret", {"name": "missing"}))
    apps.wait_for(apps.counts, secret="2/2 0/0")


@pytest.mark.slow
def test_a_version_that_fails_everywhere_moves_nowhere_and_is_undone(apps):
    flaws = {"unready": FLAWS["unready"], "unfit": {"pod": {"nodeSelector": {"missing": "label"}}}}
    apps.home.apply(*(app(name, strategy=OLD_FIRST) for name in flaws))
    apps.standby.apply(*(app(name, strategy=OLD_FIRST, replicas=0) for name in flaws))
    apps.spread(dict.fromkeys(flaws, 3))
    apps.wait_for(apps.counts, **dict.fromkeys(flaws, "3/3 0/0"))
    for name, flaw in flaws.items():
        apps.standby.apply(app(name, "2", strategy=OLD_FIRST, replicas=0, **flaw))
        apps.home.apply(app(name, "2", strategy=OLD_FIRST, **flaw))
    # The strategy gives up one Pod, and the standby tries one.
    stalled = dict.fromkeys(flaws, "2/3 0/1")
    apps.wait_for(apps.counts, **stalled)
    apps.wait_for(apps.states, unready="PodsFailing PodsFailing PodsFailing", unfit="PodsFailing PodsFailing Full")
    apps.wait_for_finding(apps.home, "SpreadShort", "its Pods do not start")
    for _ in range(8):
        time.sleep(3)
        assert apps.counts() == stalled
    for site in apps.sites:
        site.kubectl("rollout", "undo", "deployment", *flaws)
    apps.wait_for(apps.counts, **dict.fromkeys(flaws, "3/3 0/0"))


@pytest.mark.slow
@pytest.mark.parametrize("cure", ["1", "3"], ids=["undo", "next_version"])
def test_a_failed_pod_in_the_last_place_does_not_stop_its_cure(apps, cure):
    def versions():
        return sorted(pod["metadata"]["labels"]["version"] for pod in apps.home.items("pods"))
    apps.apply(app("web", strategy=NEW_FIRST))
    apps.spread({"web": 3})
    apps.wait_for(apps.counts, web="3/3 0/0")
    apps.home.apply(app("web", "2", strategy=NEW_FIRST, **FLAWS["unready"]))
    eventually(lambda: versions() == [*"1112"], WAIT_SECONDS, "a Pod of the bad version", 1)
    limit_pods(apps.home, 3)
    apps.home.kubectl("delete", "pod", apps.home.items("pods", "-lversion=1")[0]["metadata"]["name"])
    assert versions() == [*"112"]
    apps.home.apply(app("web", cure, strategy=NEW_FIRST))
    rolled_out(apps.home)
    apps.wait_for(apps.counts, web="3/3 0/0")
    assert versions() == [cure] * 3


@pytest.mark.slow
def test_a_standby_takes_over_whenever_its_autoscaler_came(apps):
    names = ["early", "late", "deleted", "paused", "owned"]
    apps.apply(*map(app, names))
    apps.standby.apply(autoscaler("early"), autoscaler("deleted"))
    apps.spread(dict.fromkeys(names, 1))
    apps.wait_for(apps.counts, **dict.fromkeys(["late", "paused", "owned"], "1/1 0/0"))
    uid = apps.standby.kubectl("create", "configmap", "owner", "-o", "jsonpath={.metadata.uid}")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid, "controller": True}
    apps.standby.apply(autoscaler("late"), autoscaler("owned", ownerReferences=[owner]))
    apps.standby.kubectl("delete", "hpa/deleted")
    apps.standby.kubectl("rollout", "pause", "deployment/paused")
    apps.wait_for(apps.states, late="Ready Scaling Scaling", owned="Ready Scaling HPAManaged")
    apps.wait_for_finding(apps.home, "SpreadLimited", "belongs to another controller")
    limit_pods(apps.home, 0)
    apps.home.kubectl("delete", "pods", "--all", "--wait=false")
    apps.spread(dict.fromkeys(names, 2))
    apps.wait_for(apps.counts, **dict.fromkeys(names, "0/2 2/2") | {"owned": "0/2 0/0"})
    # A second write hands the count to the HPA that was off.
    apps.wait_for(lambda: {one["metadata"]["name"]: one["spec"]["minReplicas"] for one in apps.standby.items("hpa")},
                  early=2, late=2, owned=1)


@pytest.mark.slow
def test_an_undo_keeps_the_label_and_a_lost_annotation_is_reported(apps):
    verbs = ["label", "annotate"]
    apps.standby.apply(*(app(verb, replicas=0) for verb in verbs))
    for verb in verbs:
        for version in "12":
            apps.home.apply(app(verb, version) | {"metadata": {"name": verb}})
            rolled_out(apps.home, verb)
        apps.home.kubectl(verb, "deployment", verb, *map("=".join, CONSENT.items()))
    apps.spread(dict.fromkeys(verbs, 1))
    apps.wait_for(apps.states, **dict.fromkeys(verbs, "Ready Scaling Scaling"))
    apps.home.kubectl("rollout", "undo", "deployment", *verbs)
    apps.spread(dict.fromkeys(verbs, 2))
    apps.wait_for(apps.counts, label="2/2 0/0", annotate="1/1 1/1")
    apps.wait_for_finding(apps.home, "SpreadLimited", "label --overwrite deployment annotate")


@pytest.mark.slow
def test_a_share_of_0_behind_a_node_port_is_reported(apps):
    kinds = {"public": "NodePort", "inner": "ClusterIP"}
    for name, kind in kinds.items():
        apps.apply(app(name), manifest("v1", "Service", {"name": name}, spec={
            "type": kind, "selector": {"app": name}, "ports": [{"port": 80}]}))
    apps.spread(dict.fromkeys(kinds, 1), shrinkAfter="1h")
    apps.wait_for_finding(apps.standby, "SpreadEmptiesService", "the Service public")
    assert "inner" not in apps.findings(apps.standby, "SpreadEmptiesService")
    apps.spread(dict.fromkeys(kinds, 2), perCluster={"min": 1})
    eventually(lambda: not apps.findings(apps.standby, "SpreadEmptiesService"), WAIT_SECONDS, "the cure works", 3)


@pytest.mark.slow
def test_helm_names_the_cure_for_a_chart_with_replicas(apps, tmp_path):
    def helm(deployment):
        (tmp_path / "templates" / "web.yaml").write_text(json.dumps(deployment, indent=1))
        return subprocess.run(["helm", "--kube-context", apps.home.context, "-n", apps.name, "upgrade", "--install",
                               "web", tmp_path], capture_output=True, text=True)
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
    assert helm(app("web", replicas=1)).returncode == 0
    apps.spread({"web": 2})
    apps.wait_for(apps.counts, web="2/2")
    assert "a spread sets replicas: leave it out of the chart" in helm(app("web", "2", replicas=1)).stderr
    assert helm(app("web", "2")).returncode == 0
    rolled_out(apps.home)
    assert apps.counts() == {"web": "2/2"}
