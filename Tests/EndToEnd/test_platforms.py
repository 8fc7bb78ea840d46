"""`starling install` on the lab's profiles of platforms, with no flag but --context and --registry."""

import dataclasses
import json
import os
import subprocess

import pytest

from lab import clusters, guides, installed, isolation
from lab.clusters import eventually
from lab.installed import HOME, NAMESPACE
from lab.kube import network
from lab.kube.leftovers import traces, wait_until_as_before
from lab.kube.manifests import custom_type, manifest
from lab.kube.platforms import EKS, EKS_AUTO_MODE, GKE, K3D, K3S, MINIKUBE, OPENSHIFT, PROFILES, RKE2, TALOS
from lab.kube.traits import Balancer, Refusal, Traits
from lab.shared_install import output
from lab.workloads import CLIENTS, PEERS, SERVERS, Workloads

PLAIN = Traits("plain")
WAIT_SECONDS = 300
GET = ("import socket, sys; s = socket.create_connection((sys.argv[1].encode(), 80), 5); "
       "s.sendall(b'GET / HTTP/1.0\\r\\n\\r\\n'); print(s.makefile().read())")


def starling(*words):
    done = subprocess.run([clusters.binaries() / "starling", *words], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    print(f"$ starling {' '.join(words)}\n{done.stdout}")
    return done.returncode, " ".join(done.stdout.split())


def install(*contexts, flags=()):
    return starling("install", *(f"--context={context}" for context in contexts),
                    "--registry", os.environ["STARLING_TEST_REGISTRY"], *flags)


def get(cluster, *words):
    return json.loads(cluster.kubectl("get", *words, "-o", "json"))


def assert_requests_arrive(lab):
    """A client in each cluster gets its answer from a server in each other one."""
    members = list(lab.clusters.values())
    for index, far in enumerate(members):
        for near in members[:index] + members[index + 1:]:
            client = Workloads(near).wait_until_ready(CLIENTS, 1)[0]
            words = ["-n", NAMESPACE, "exec", client.name, "--", "python3", "-c", GET, installed.name(index)]
            answer = eventually(lambda near=near, words=words: near.kubectl(*words).split(), WAIT_SECONDS,
                                f"an answer from {far.name} in {near.name}", 1)
            assert answer[-1] in [pod.name for pod in Workloads(far).pods(SERVERS)]


def assert_isolation_lets_requests_pass(lab):
    isolated = json.loads(output("get", "slice", "default", "-o", "json"))
    isolated["spec"]["isolation"] = {"enabled": True, "ports": [8080]}
    output("apply", "-f", "-", "--yes", text=json.dumps(isolated))
    for name in lab.clusters:
        isolation.wait_until_enclosed(name, NAMESPACE, "ds/client")
    assert_requests_arrive(lab)


def choices(cluster):
    """What the install chose, as docs/reference/platforms.md has it."""
    options = get(cluster, "-n", HOME, "configmap/starling-peer")["data"]
    services = {one["metadata"]["name"]: one for one in get(cluster, "-n", HOME, "services")["items"]}

    def is_balanced(name):
        return name in services and bool(services[name]["status"]["loadBalancer"].get("ingress"))
    facts = {
        "balanced peers": is_balanced("starling"), "balanced gateways": is_balanced("starling-gateways"),
        "TCP only": {port["protocol"] for port in services["starling"]["spec"]["ports"]} == {"TCP"},
        "volumes": get(cluster, "-n", HOME, "persistentvolumeclaims")["items"],
        "no agents": not get(cluster, "-n", HOME, "daemonsets")["items"]}
    return {f"DNS {options['STARLING_KUBERNETES_DNS_ADAPTER']}", *(name for name, holds in facts.items() if holds)}


CLOUD = {"balanced peers", "balanced gateways"}
CHOICES = {
    "plain": {*CLOUD, "volumes", "DNS coredns"},
    "kind": {"volumes", "DNS coredns"},
    "k3s": {"balanced peers", "volumes", "DNS coredns-custom"},
    "k3d": {"balanced peers", "volumes", "DNS coredns-custom"},
    "minikube": {"volumes", "DNS coredns"},
    "docker-desktop": {"no agents", "volumes", "DNS coredns"},
    "rke2": {"DNS coredns"},
    "eks": {*CLOUD, "TCP only", "DNS coredns"},
    "eks-controller": {*CLOUD, "TCP only", "DNS coredns"},
    "eks-auto": {*CLOUD, "TCP only", "DNS none"},
    "gke": {*CLOUD, "TCP only", "volumes", "DNS kube-dns"},
    "aks": {*CLOUD, "volumes", "DNS coredns-custom"},
    "openshift": {"no agents", "DNS none"},
    "talos": {"DNS coredns"},
    "cilium": {"DNS coredns"}}


def beside_plain(*profiles):
    return pytest.param([PLAIN, *profiles], id="-".join(profile.name for profile in profiles))


@pytest.mark.slow
@pytest.mark.parametrize("described", [
    beside_plain(GKE, K3S), beside_plain(K3D, MINIKUBE),
    *(beside_plain(one) for one in PROFILES.values() if one not in (GKE, K3S, K3D, MINIKUBE, EKS_AUTO_MODE)),
    # Neither reaches a node of the other, and no third cluster could relay.
    pytest.param([EKS, GKE], id="two-private-clouds")])
def test_install_request_doctor_uninstall(start_lab, described):
    lab = start_lab(*described)
    before = {name: traces(cluster) for name, cluster in lab.clusters.items()}
    assert install(*lab.clusters)[0] == 0
    assert {name: choices(cluster) for name, cluster in lab.clusters.items()} == {
        name: CHOICES[name] for name in lab.clusters}

    installed.deploy(list(lab.clusters))
    assert_requests_arrive(lab)
    installed.assert_doctor_stays_clean(described[-1].name)
    for one in described:
        found = {network["status"]["translation"] for network in get(lab.clusters[one.name], "nodenetworks")["items"]}
        expected = "BeforeAgent" if one.cni.translates_first else "AfterAgent"
        assert found - {"Unknown"} == (set() if "no agents" in CHOICES[one.name] else {expected}), one.name
    assert_isolation_lets_requests_pass(lab)

    for name in (one.name for one in described if one is not PLAIN):
        lab.clusters[name].kubectl("-n", NAMESPACE, "delete", "serviceexports", "--all")
        assert starling("uninstall", "--context", name, "--yes")[0] == 0
        wait_until_as_before(lab.clusters[name], before[name])


def pod_policy(expression, message):
    group, name = "admissionregistration.k8s.io/v1", {"name": "pods"}
    return [
        manifest(group, "ValidatingAdmissionPolicy", name, spec={
            "matchConstraints": {"resourceRules": [
                {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}]},
            "validations": [{"expression": expression, "message": message}]}),
        manifest(group, "ValidatingAdmissionPolicyBinding", name,
                 spec={"policyName": "pods", "validationActions": ["Deny"]})]


NO_HOST_NETWORK = pod_policy("!object.spec.?hostNetwork.orValue(false)", "the host network is forbidden here")
NO_PRIVILEGES = pod_policy(
    "[object.spec.containers, object.spec.?initContainers.orValue([])]"
    ".all(list, list.all(c, !c.?securityContext.?privileged.orValue(false)))",
    "privileged containers are forbidden here")


def with_objects(profile, *objects):
    return dataclasses.replace(profile, objects=[*profile.objects, *objects])


@pytest.mark.slow
@pytest.mark.parametrize(("profile", "flags", "reason", "way_out"), [
    pytest.param(dataclasses.replace(GKE, name="gk3-autopilot"), [], "Autopilot", "Standard", id="autopilot"),
    pytest.param(with_objects(GKE, custom_type("serviceexports.net.gke.io", "ServiceExport", scope="Namespaced")), [],
                 "multi-cluster Services", "--dns none", id="another-implementation"),
    pytest.param(with_objects(K3S, *NO_PRIVILEGES), [], "privileged containers are forbidden here", "Exempt",
                 id="a-policy"),
    pytest.param(OPENSHIFT, ["--data-path", "nodes"], "OVN-Kubernetes", "routingViaHost", id="routes-under-ovn")])
def test_a_platform_that_cannot_work_is_refused_before_anything_changes(start_lab, profile, flags, reason, way_out):
    lab = start_lab(PLAIN, profile)
    before = [traces(cluster) for cluster in lab.clusters.values()]
    status, said = install(*lab.clusters, flags=flags)
    assert status == 1 and reason in said and way_out in said
    assert [traces(cluster) for cluster in lab.clusters.values()] == before


@pytest.mark.slow
def test_where_agents_are_forbidden_the_gateways_serve_and_an_upgrade_keeps_all_choices(start_lab):
    lab = start_lab(dataclasses.replace(PLAIN, is_private=True), with_objects(GKE, *NO_HOST_NETWORK))
    gke = lab.clusters["gke"]
    assert install(*lab.clusters)[0] == 0
    installed.deploy(list(lab.clusters))
    assert choices(gke) == CHOICES["gke"] | {"no agents"}
    assert starling("upgrade", "--context=gke", "--tag", os.environ["STARLING_TEST_TAG"])[0] == 0
    assert choices(gke) == CHOICES["gke"] | {"no agents"}
    assert_requests_arrive(lab)
    installed.assert_doctor_stays_clean("gke")


@pytest.mark.slow
def test_doctor_names_a_reverse_zone_that_openshift_lacks(start_lab):
    via_host = dataclasses.replace(OPENSHIFT, cni=dataclasses.replace(OPENSHIFT.cni, bypasses_node=False))
    cluster = start_lab(via_host).clusters["openshift"]
    gateway = {"gatewayConfig": {"routingViaHost": True, "ipForwarding": "Global"}}
    cluster.kubectl("patch", "networks.operator.openshift.io/cluster", "--type=merge", "-p",
                    json.dumps({"spec": {"defaultNetwork": {"ovnKubernetesConfig": gateway}}}))

    def is_reported():
        return "ReverseZoneMissing" in starling("doctor", "--context=openshift")[1]
    assert install("openshift")[0] == 0
    # As for a slice that the cluster has joined since.
    cluster.kubectl("patch", "dnses.operator.openshift.io/default", "--type=json", "-p", json.dumps([
        {"op": "replace", "path": "/spec/servers/0/zones", "value": ["clusterset.local", "slice.local"]}]))
    eventually(is_reported, WAIT_SECONDS, "the finding", 2)
    assert install("openshift")[0] == 0
    eventually(lambda: starling("doctor", "--context=openshift")[0] == 0, WAIT_SECONDS, "no finding", 2)


@pytest.mark.slow
def test_images_from_a_folder_reach_rke2_and_not_talos(start_lab):
    folder = start_lab(RKE2, TALOS).archives
    status, said = starling("install", "--context=talos", "--from", str(folder))
    assert status == 1 and "no shell" in said and "--registry" in said
    assert starling("install", "--context=rke2", "--from", str(folder))[0] == 0


@pytest.mark.slow
def test_the_page_for_laptops_with_images_from_a_folder(start_lab):
    lab = start_lab(K3D, MINIKUBE)
    environment = dict(os.environ, EU=K3D.name, US=MINIKUBE.name, IMAGES=str(lab.archives))
    print(guides.run("set -v\n" + guides.script("docs/start/laptop.md"), environment, timeout=1200))


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_an_import_that_fails_before_it_has_read_the_archive_shows_its_error(start_lab):
    """The time limit is below the 600 s that an import may take."""
    full = dataclasses.replace(MINIKUBE, scripts={"docker": "echo no space left on device >&2; exit 1"})
    status, said = starling("install", "--context=minikube", "--from", str(start_lab(full).archives))
    assert status == 1 and "no space left on device" in said


@pytest.mark.slow
def test_a_refused_load_balancer_ends_the_wait_and_the_next_install_goes_on(start_lab):
    start_lab(GKE)
    status, said = install("gke", flags=["--peer-protocols", "both"])
    assert status == 1 and "LoadBalancer with multiple protocols are not supported" in said
    assert "--peer-protocols tcp" in said
    assert install("gke", flags=["--peer-protocols", "tcp"])[0] == 0


@pytest.mark.slow
def test_a_wait_in_vain_shows_the_event_while_it_lasts(start_lab):
    """This refusal could end, so the install waits. It goes on when the cloud has addresses again."""
    refusals = [Refusal("the quota of addresses is exceeded")]
    start_lab(dataclasses.replace(GKE, balancer=Balancer(
        lambda service: refusals[0] if refusals else GKE.balancer.decide(service))))
    command = [clusters.binaries() / "starling", "install", "--context=gke",
               "--registry", os.environ["STARLING_TEST_REGISTRY"]]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        for line in process.stdout:
            print(line, end="")
            if "SyncLoadBalancerFailed" in line and "the quota of addresses is exceeded" in line:
                refusals.clear()
    assert (refusals, process.returncode) == ([], 0)


def wait_until_known_at(viewer, cluster, addresses):
    """Waits until the peers of `viewer` know those of `cluster` at these addresses only."""
    def are_known():
        members = json.loads(viewer.kubectl(
            "-n", HOME, "exec", "starling-0", "--", "starling", "get", "members", "-o", "json"))
        known = {address for member in members if member["cluster"] == cluster.name for address in member["addresses"]}
        if known != {f"{address}:7946" for address in addresses}:
            raise ValueError(known)
        return True
    eventually(are_known, WAIT_SECONDS, f"{viewer.name} knows {cluster.name} at {addresses}", 1)


@pytest.mark.slow
def test_the_addresses_follow_their_services(start_lab):
    """Both clusters are private, so after the change only the new addresses lead anywhere."""
    lab = start_lab(dataclasses.replace(PLAIN, is_private=True), GKE)
    plain, gke = lab.clusters.values()
    assert install(*lab.clusters)[0] == 0
    installed.deploy(list(lab.clusters))
    peers = [Workloads(cluster).pods(PEERS) for cluster in (plain, gke)]
    for cluster, viewer in ((gke, plain), (plain, gke)):
        new = network.balancer_addresses(cluster.control_plane.place[0])[100:102]
        for service, address in zip(("starling", "starling-gateways"), new, strict=True):
            cluster.kubectl("-n", HOME, "patch", "service", service, "--subresource=status", "--type=merge", "-p",
                            json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}))
        wait_until_known_at(viewer, cluster, new[:1])
    assert_requests_arrive(lab)
    installed.assert_doctor_stays_clean("gke")
    assert [Workloads(cluster).pods(PEERS) for cluster in (plain, gke)] == peers


@pytest.mark.slow
def test_on_k3s_the_address_follows_the_peers_node(start_lab):
    lab = start_lab(PLAIN, dataclasses.replace(K3S, nodes=2, storage=None))
    plain, k3s = lab.clusters.values()
    workloads, (first, second) = Workloads(k3s), k3s.nodes
    assert install(*lab.clusters)[0] == 0
    wait_until_known_at(plain, k3s, [first.address, second.address])
    with workloads.cordoned(second):
        workloads.delete(PEERS, *(pod for pod in workloads.pods(PEERS) if pod.node == second.name))
        wait_until_known_at(plain, k3s, [first.address])
