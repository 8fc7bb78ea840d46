"""With the settings of each platform, the chart renders the objects of `starling install`."""

import json
import subprocess

import pytest

from lab import needs
from lab.kube import programs
from lab.shared_install import output
from test_chart import CHART, NAMESPACE, by_name

AWS = {"service.beta.kubernetes.io/aws-load-balancer-type": "nlb"}
K3S = "/var/lib/rancher/k3s"
BALANCED = {"gateways": {"service": {"type": "LoadBalancer"}}}
NO_VOLUME = {"peer": {"storage": {"enabled": False}}}

# The flags that spell out what `install` detects on a platform, and the values that say the same.
PROFILES = {
    "kind, minikube": ("--service-type=NodePort", {"peer": {"service": {"type": "NodePort"}}}),
    "k3s, k3d": (
        f"--cni-conf-dir={K3S}/agent/etc/cni/net.d --cni-bin-dir={K3S}/data/cni",
        {"nodeAgent": {"cni": {"confFolder": f"{K3S}/agent/etc/cni/net.d", "binFolder": f"{K3S}/data/cni"}}}),
    "rke2": ("--no-volume --dns-config-map=rke2-coredns", NO_VOLUME | {"dns": {"configMaps": ["rke2-coredns"]}}),
    "eks": (
        "--no-volume --peer-protocols=tcp --load-balancer-class=example.org/nlb --service-annotation={}={}".format(
            *next(iter(AWS.items()))),
        {"peer": {"storage": {"enabled": False},
                  "service": {"protocols": "tcp", "annotations": AWS, "loadBalancerClass": "example.org/nlb"}},
         "gateways": {"service": {"type": "LoadBalancer", "annotations": AWS,
                                  "loadBalancerClass": "example.org/nlb"}}}),
    "gke": (
        "--peer-protocols=tcp --gateway-type=LoadBalancer --cni-bin-dir=/home/kubernetes/bin",
        BALANCED | {"peer": {"service": {"protocols": "tcp"}},
                    "nodeAgent": {"cni": {"binFolder": "/home/kubernetes/bin"}}}),
    "aks": ("--gateway-type=LoadBalancer --storage-class=managed",
            BALANCED | {"peer": {"storage": {"className": "managed"}}}),
    "openshift": ("--no-volume --data-path=gateways", NO_VOLUME | {"dataPath": "gateways"}),
    "docker-desktop": ("--data-path=gateways", {"dataPath": "gateways"}),
    "talos, cilium": ("--no-volume", NO_VOLUME),
    "GRO forwarding": ("--udp-gro-forwarding", {"nodeAgent": {"udpGROForwarding": True}}),
    "no CNI plugin": ("--no-cni-plugin", {"nodeAgent": {"cni": {"enabled": False}}}),
    "a registry and webhooks": (
        "--registry=r.example.org/team --tag=7 --allow-annotation=example.org/cost",
        {"image": {"repository": "r.example.org/team/starling", "tag": "7"},
         "nodeImage": {"repository": "r.example.org/team/starling-node", "tag": "7"},
         "allowedAnnotations": ["example.org/cost"]}),
}
# The chart puts these into the peers' environment, and `install` into their ConfigMap.
OPTIONS = {"STARLING_KUBERNETES_DATA_PATH", "STARLING_KUBERNETES_DNS_CONFIG_MAPS"}


@pytest.mark.parametrize("profile", PROFILES)
def test_the_chart_renders_what_install_renders(profile):
    flags, values = PROFILES[profile]
    with needs.download("Helm"):
        helm = programs.clients() / "helm"
    chart = by_name(subprocess.check_output(
        [helm, "template", "starling", CHART, "--namespace", NAMESPACE, "--include-crds", "--values=-"],
        input=json.dumps(values | {"mcsTypes": False}), text=True))
    peer, = chart["StatefulSet", NAMESPACE, "starling"]["spec"]["template"]["spec"]["containers"]
    peer["env"] = [entry for entry in peer["env"] if entry["name"] not in OPTIONS]

    ours = by_name(output("install", "--dry-run", *flags.split()))
    del ours["Namespace", None, NAMESPACE]
    assert chart == ours
