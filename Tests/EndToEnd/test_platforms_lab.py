"""Without Starling, the lab's profiles refuse what their platforms refuse. Else an install on them proves nothing."""

import json

import pytest

from lab.clusters import eventually
from lab.kube import images, network, platforms, providers
from lab.kube.shell import LabError
from lab.kube.traits import Traits

pytestmark = pytest.mark.slow

WAIT_SECONDS = 180
PLAIN = Traits("plain")
ECHO = """import socket
s = socket.socket(type=socket.SOCK_DGRAM)
s.bind(("", 7000))
while True:
    client = s.recvfrom(99)[1]
    s.sendto(f"{socket.gethostname()} {client[0]}".encode(), client)
"""
ASK = """import socket, sys
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(3)
s.sendto(b"?", (sys.argv[1].encode(), int(sys.argv[2])))
print(s.recv(99).decode())
"""


def pod(name, port="echo", container=None, **spec):
    """It answers datagrams with its name and the address that it saw."""
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": "echo"}}, "spec": {
        "terminationGracePeriodSeconds": 0, **spec, "containers": [{
            "name": "echo", "image": images.TOOLBOX, "command": ["python3", "-c", ECHO],
            "resources": {"requests": {"cpu": "50m"}},
            "ports": [{"name": port, "containerPort": 7000, "protocol": "UDP"}], **(container or {})}]}}


def start(cluster, *pods):
    cluster.apply(*pods)
    cluster.kubectl("wait", "pods", "--all", "--for=condition=Ready", f"--timeout={WAIT_SECONDS}s")


def expose(cluster, name, *ports, annotations=None, **spec):
    """A port is a protocol, a number and the name of its target."""
    cluster.apply({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "annotations": annotations or {}},
        "spec": {"type": "LoadBalancer", "selector": {"app": "echo"}, **spec, "ports": [
            {"name": f"{protocol.lower()}-{port}", "protocol": protocol, "port": port, "targetPort": target}
            for protocol, port, target in ports or [("UDP", 7000, "echo")]]}})


def get(cluster, *words):
    return json.loads(cluster.kubectl("get", *words, "-o", "json"))


def ingress(cluster, service):
    return get(cluster, "service", service)["status"]["loadBalancer"].get("ingress", [])


def address(cluster, service):
    entry, *_ = eventually(lambda: ingress(cluster, service), WAIT_SECONDS, f"{service} has an address", 0.5)
    return entry.get("hostname") or entry["ip"]


def ask(cluster, host, port=7000, source="echo"):
    return cluster.kubectl("exec", source, "--", "python3", "-c", ASK, host, port).split()


def answer(cluster, host, port=7000):
    return eventually(lambda: ask(cluster, host, port), WAIT_SECONDS, f"an answer from {host}", 0.5)


def wait_for_warning(cluster, service, text):
    selector = f"--field-selector=type=Warning,involvedObject.name={service}"
    eventually(lambda: text in cluster.kubectl("get", "events", selector), WAIT_SECONDS, f"the Event {text}", 0.5)


def test_gke(start_lab):
    plain, gke = start_lab(PLAIN, platforms.GKE).clusters.values()
    with pytest.raises(LabError, match="insufficient quota to match these scopes"):
        gke.apply(pod("critical", priorityClassName="system-node-critical"))
    with pytest.raises(LabError, match="Read-only file system"):
        gke.nodes[0].run("mkdir", "-p", "/opt/cni/bin")
    assert "-gke." in get(gke, "node", "gke-1")["status"]["nodeInfo"]["kubeletVersion"]

    expose(gke, "mixed", ("UDP", 7000, "echo"), ("TCP", 7000, 7000))
    wait_for_warning(gke, "mixed", "mixed protocol is not supported")
    mixed = get(gke, "service", "mixed")
    assert [one["type"] for one in mixed["status"]["conditions"]] == ["LoadBalancerPortsError"]
    assert not ingress(gke, "mixed") and "cloud.google.com/neg" in mixed["metadata"]["annotations"]

    start(plain, pod("echo"))
    start(gke, pod("echo", "first"), pod("second", "second"))
    expose(gke, "shared", ("UDP", 7000, "first"), ("UDP", 7001, "second"))
    assert [answer(plain, address(gke, "shared"), port)[0] for port in (7000, 7001)] == ["echo", "second"]
    with pytest.raises(LabError, match="timed out"):
        ask(plain, gke.nodes[0].address, get(gke, "service", "shared")["spec"]["ports"][0]["nodePort"])
    expose(plain, "echo", externalTrafficPolicy="Local")
    assert answer(gke, address(plain, "echo"))[1] == network.nat_address(gke.nodes[0].place[0])


def test_eks(start_lab):
    plain, eks, managed = start_lab(PLAIN, platforms.EKS, platforms.EKS_WITH_CONTROLLER).clusters.values()
    for cluster in (plain, eks, managed):
        start(cluster, pod("echo"))
    expose(eks, "classic")
    wait_for_warning(eks, "classic", "Protocol UDP not supported")
    expose(eks, "network", annotations={f"{providers.AWS}type": "nlb"})
    assert address(eks, "network").endswith(providers.AWS_DOMAIN)
    assert answer(plain, address(eks, "network"))[0] == "echo"

    expose(managed, "inner")
    expose(managed, "outer", annotations={f"{providers.AWS}scheme": "internet-facing"})
    assert answer(plain, address(managed, "outer"))[0] == answer(managed, address(managed, "inner"))[0] == "echo"
    with pytest.raises(LabError, match="timed out"):
        ask(plain, address(managed, "inner"))


def test_k3s(start_lab):
    plain, k3s = start_lab(PLAIN, platforms.K3S).clusters.values()
    expose(k3s, "first", externalTrafficPolicy="Local")
    expose(k3s, "later", ("UDP", 7001, "echo"))
    assert address(k3s, "later") == k3s.nodes[0].address and not ingress(k3s, "first")
    start(plain, pod("echo"))
    start(k3s, pod("echo"))
    assert answer(plain, address(k3s, "first"))[0] == "echo"

    before = get(k3s, "-n", "kube-system", "configmap/coredns")["data"]
    k3s.kubectl("-n", "kube-system", "patch", "configmap/coredns", "-p", json.dumps({"data": {"Corefile": ""}}))
    eventually(lambda: get(k3s, "-n", "kube-system", "configmap/coredns")["data"] == before, WAIT_SECONDS,
               "the Corefile is restored", 0.5)


ARCHIVE = "/opt/lab/images/pause.tar"


def node_info(cluster):
    return get(cluster, "node", cluster.nodes[0].name)["status"]["nodeInfo"]


def propagating_pod():
    return pod("mounts", volumes=[{"name": "netns", "hostPath": {"path": "/run/netns", "type": "DirectoryOrCreate"}}],
               container={"securityContext": {"privileged": True}, "volumeMounts": [
                   {"name": "netns", "mountPath": "/run/netns", "mountPropagation": "Bidirectional"}]})


def test_k3d(start_lab):
    k3d, = start_lab(platforms.K3D).clusters.values()
    node = k3d.nodes[0]
    with pytest.raises(LabError, match="No help topic for 'ctr'"):
        node.run("k3s", "ctr", "-n", "k8s.io", "images", "import", ARCHIVE)
    assert images.PAUSE in node.run(
        "ctr", "--address", "/run/k3s/containerd/containerd.sock", "-n", "k8s.io", "images", "import", ARCHIVE)
    assert "-A KUBE-SERVICES" in node.run("iptables-save")
    start(k3d, propagating_pod())


def test_minikube(start_lab):
    minikube, = start_lab(platforms.MINIKUBE).clusters.values()
    node = minikube.nodes[0]
    assert node_info(minikube)["containerRuntimeVersion"].startswith("docker://")
    with pytest.raises(LabError, match="/run/containerd/containerd.sock"):
        node.run("ctr", "--connect-timeout=1s", "-n", "k8s.io", "images", "import", ARCHIVE)
    assert images.PAUSE in node.run("sh", "-c", f"docker load <{ARCHIVE}")
    start(minikube, propagating_pod())
    source = get(minikube, "pod", "mounts")["status"]["podIP"]
    rules = node.run("iptables-save")
    assert f"-A POSTROUTING -s {source}/32" in rules and "-A KUBE-SERVICES" in rules


def test_docker_desktop(start_lab):
    desktop, = start_lab(platforms.DOCKER_DESKTOP).clusters.values()
    assert node_info(desktop)["osImage"] == "Docker Desktop"
    start(desktop, pod("echo"))
    expose(desktop, "echo")
    assert address(desktop, "echo") == "localhost"
    # The API server takes this Pod, so no dry run shows the fault.
    desktop.apply(propagating_pod())
    wait_for_warning(desktop, "mounts", "is not a shared mount")
    assert get(desktop, "pod", "mounts")["status"]["phase"] == "Pending"


def test_openshift(start_lab):
    cluster, = start_lab(platforms.OPENSHIFT).clusters.values()
    cluster.kubectl("create", "rolebinding", "editor", "--clusterrole=edit", "--user=editor")

    def create(one):
        return cluster.kubectl("--as=editor", "create", "-f", "-", text=json.dumps(one))
    eventually(lambda: create(pod("echo")), WAIT_SECONDS, "the editor has its role", 0.5)
    assert get(cluster, "pod", "echo")["metadata"]["annotations"]["openshift.io/scc"] == "restricted-v2"
    for refused in (pod("fixed", securityContext={"runAsUser": 65532}), pod("host", hostNetwork=True)):
        with pytest.raises(LabError, match="unable to validate against any security context constraint"):
            create(refused)

    # The node has a route to this Pod's second address, and other Pods do not use it.
    start(cluster, pod("far", container={"securityContext": {"privileged": True}}))
    far = get(cluster, "pod", "far")["status"]["podIP"]
    cluster.kubectl("exec", "far", "--", "ip", "address", "add", "198.51.100.1/32", "dev", "eth0")
    cluster.nodes[0].run("ip", "route", "add", "198.51.100.1", "via", far)
    assert answer(cluster, far)[0] == "far"
    with pytest.raises(LabError, match="timed out"):
        ask(cluster, "198.51.100.1")


def test_talos(start_lab):
    talos, = start_lab(platforms.TALOS).clusters.values()
    with pytest.raises(LabError, match='violates PodSecurity "baseline'):
        talos.apply(pod("host", hostNetwork=True))
    start(talos, pod("echo"))
    assert get(talos, "pod", "echo")["spec"]["nodeName"] == "talos-2"
    assert get(talos, "node", "talos-2")["status"]["nodeInfo"]["osImage"].startswith("Talos")
