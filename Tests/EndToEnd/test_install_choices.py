"""The flags of `starling install` for load balancers, and what it does when a cluster holds it up."""

import json
import os
import subprocess

import pytest
import yaml

from lab import clusters
from lab.installed import HOME
from lab.kube.platforms import GKE
from lab.kube.traits import Traits


def starling(*words):
    done = subprocess.run([clusters.binaries() / "starling", *words], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True)
    print(f"$ starling {' '.join(words)}\n{done.stderr}")
    return done


def install(*flags):
    return starling("install", "--context=eu", "--registry", os.environ["STARLING_TEST_REGISTRY"], *flags)


def by_name(objects):
    return {one["metadata"]["name"]: one for one in objects if one["kind"] == "Service"}


def services(cluster):
    return by_name(json.loads(cluster.kubectl("-n", HOME, "get", "services", "-o", "json"))["items"])


def choices(service):
    annotations = {key: value for key, value in service["metadata"].get("annotations", {}).items() if "/" not in key}
    return service["spec"]["type"], {port["protocol"] for port in service["spec"]["ports"]}, annotations


@pytest.fixture
def no_context(tmp_path, monkeypatch):
    monkeypatch.setenv("STARLING_CONFIG", str(tmp_path / "config.yaml"))


@pytest.mark.parametrize(("flags", "said"), [
    ("--service-type ClusterIP", "takes LoadBalancer or NodePort"),
    ("--gateway-type none", "takes LoadBalancer or NodePort"),
    ("--peer-protocols udp", "takes both or tcp"),
    ("--data-path pods", "takes nodes or gateways"),
    ("--service-annotation key", "takes KEY=VALUE"),
    ("--gateway-annotation a/b/c=1", "takes KEY=VALUE"),
    ("--gateway-annotation a=1 --gateway-type NodePort", "needs a load balancer"),
    ("--load-balancer-class a:b", "takes an optional DNS name"),
    ("--load-balancer-class a --service-type NodePort", "needs a load balancer"),
    ("--registry https://r.example.org", "without a scheme"),
    ("--registry r.example.org/", "without a slash"),
    ("--tag a/b", "the tag alone"),
    ("--cni-bin-dir bin", "absolute path"),
    ("--allow-annotation a=1", "without a value")])
def test_a_wrong_value_is_refused_with_its_flag(no_context, flags, said):
    done = starling("install", "--dry-run", *flags.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert flags.split()[0] in done.stderr and said in " ".join(done.stderr.split())


def test_a_dry_run_shows_the_flags(no_context):
    flags = ("--peer-protocols tcp --gateway-type LoadBalancer --service-annotation a=1 --gateway-annotation b=2 "
             "--load-balancer-class example.org/lb --data-path gateways")
    objects = list(yaml.safe_load_all(starling("install", "--dry-run", *flags.split()).stdout))
    peers, gateways = (by_name(objects)[name] for name in ("starling", "starling-gateways"))
    assert choices(peers) == ("LoadBalancer", {"TCP"}, {"a": "1"})
    assert choices(gateways) == ("LoadBalancer", {"UDP"}, {"a": "1", "b": "2"})
    assert peers["spec"]["loadBalancerClass"] == gateways["spec"]["loadBalancerClass"] == "example.org/lb"
    assert "DaemonSet" not in {one["kind"] for one in objects}


@pytest.mark.slow
def test_without_the_cni_plugin_agents_mount_no_cni_directory_and_overlay_pod_is_refused(start_lab):
    eu = start_lab(Traits("eu")).clusters["eu"]

    def mounts_cni():
        found = eu.kubectl("-n", HOME, "get", "pods", "-l", "app.kubernetes.io/name=starling-node", "-o", "json")
        pod, = json.loads(found)["items"]
        return any(volume["name"] in ("conf", "bin") for volume in pod["spec"]["volumes"])

    def plan():
        manifest = {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "linked"}, "spec": {
            "cidr": "10.77.0.0/16", "overlay": "pod", "members": [{"cluster": "eu", "namespaces": ["linked"]}]}}
        return subprocess.run([clusters.binaries() / "starling", "plan", "--context=eu", "-f", "-"],
                              input=json.dumps(manifest), capture_output=True, text=True)
    assert install("--no-cni-plugin").returncode == 0
    assert install().returncode == 0 and not mounts_cni()
    clusters.eventually(lambda: "without the CNI plugin" in plan().stderr, 30, "plan refuses overlay pod", 1)
    assert install("--cni-plugin").returncode == 0 and mounts_cni()
    clusters.eventually(lambda: plan().returncode == 0, 30, "plan accepts overlay pod", 1)


@pytest.mark.slow
def test_choices_last_until_a_flag_changes_them(start_lab):
    eu = start_lab(Traits("eu")).clusters["eu"]
    assert install("--peer-protocols=tcp", "--service-annotation=a=1", "--gateway-annotation=b=2").returncode == 0
    first = services(eu)
    assert choices(first["starling"]) == ("LoadBalancer", {"TCP"}, {"a": "1"})
    assert choices(first["starling-gateways"]) == ("LoadBalancer", {"UDP"}, {"a": "1", "b": "2"})

    def assert_kept(expected):
        now = services(eu)
        for name in ("starling", "starling-gateways"):
            assert (choices(now[name]), now[name]["spec"]) == (choices(expected[name]), expected[name]["spec"])
    peer = ["-n", HOME, "get", "pod/starling-0", "-o", "jsonpath={.metadata.uid}"]
    uid = eu.kubectl(*peer)
    assert install().returncode == 0 and eu.kubectl(*peer) == uid
    assert_kept(first)
    assert starling("upgrade", "--context=eu", "--tag", os.environ["STARLING_TEST_TAG"]).returncode == 0
    assert_kept(first)

    assert install("--peer-protocols=both", "--service-annotation=a-", "--service-annotation=c=3").returncode == 0
    second = services(eu)
    assert choices(second["starling"]) == ("LoadBalancer", {"TCP", "UDP"}, {"c": "3"})
    assert len({port["nodePort"] for port in second["starling"]["spec"]["ports"]}) == 1
    assert starling("upgrade", "--context=eu", "--rollback").returncode == 0
    assert_kept(second)

    refused = install("--load-balancer-class=example.org/lb")
    assert refused.returncode == 1 and "cannot change its load balancer class" in refused.stderr
    assert install("--service-type=NodePort", "--gateway-type=NodePort").returncode == 0
    assert choices(services(eu)["starling"]) == ("NodePort", {"TCP", "UDP"}, {"c": "3"})
    eu.kubectl("-n", HOME, "wait", "--for=delete", "service/starling-gateways", "--timeout=120s")


@pytest.mark.slow
def test_install_names_a_quota_that_refuses_its_pods_and_restores_them_afterwards(start_lab):
    eu = start_lab(Traits("eu")).clusters["eu"]
    assert install().returncode == 0
    workloads = ["statefulset/starling", "deployment/starling-names"]
    eu.kubectl("-n", HOME, "scale", *workloads, "--replicas=0")
    eu.kubectl("-n", HOME, "wait", "--for=delete", "pod/starling-0", "--timeout=120s")
    eu.kubectl("-n", HOME, "create", "quota", "team", "--hard=pods=0")
    refused = install()
    assert refused.returncode == 1 and "FailedCreate" in refused.stderr and "exceeded quota: team" in refused.stderr

    eu.kubectl("-n", HOME, "delete", "quota", "team")
    assert install().returncode == 0
    eu.kubectl("-n", HOME, "wait", *workloads, "--for=jsonpath={.status.readyReplicas}=1", "--timeout=120s")


@pytest.mark.slow
def test_install_ends_when_its_gateways_are_refused(start_lab):
    """The quota has room for a peer, the standby name server and a node agent."""
    eu = start_lab(Traits("eu"), Traits("us")).clusters["eu"]
    eu.kubectl("create", "namespace", HOME)
    eu.kubectl("-n", HOME, "create", "quota", "team", "--hard=pods=3")
    refused = install("--context=us")
    assert refused.returncode == 1
    assert "error: eu: ReplicaSet starling-gateway-" in refused.stderr and "exceeded quota: team" in refused.stderr


@pytest.mark.slow
def test_peers_use_tcp_if_an_unknown_load_balancer_refuses_two_protocols(start_lab):
    eu = start_lab(Traits("eu", balancer=GKE.balancer)).clusters["eu"]
    assert install().returncode == 0
    assert choices(services(eu)["starling"]) == ("LoadBalancer", {"TCP"}, {})
    assert services(eu)["starling"]["status"]["loadBalancer"]["ingress"]
