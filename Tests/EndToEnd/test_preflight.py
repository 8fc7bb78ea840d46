"""What `starling install` finds out about a cluster before it changes anything, at a real API server."""

import contextlib
import json
import subprocess
import uuid

import pytest
import yaml

from lab import advice, clusters
from lab.clusters import eventually
from lab.installed import HOME
from lab.kube.traits import COREFILE, Forbidden, Traits, Webhook

KINDS = ("namespaces,crds,clusterroles,validatingadmissionpolicies,configmaps,services,endpointslices,pods,"
         "deployments,statefulsets,daemonsets")
REGISTRY, MIRROR = "registry.example.org/", "mirror.example.org/"
ADMISSION = "admissionregistration.k8s.io/v1"
# What the cluster's webhooks do at the moment, by the kind of the object.
HOOKS = {}


def admit(request, _):
    HOOKS.get(request["kind"]["kind"], lambda _: None)(request["object"])


pytestmark = [pytest.mark.slow, pytest.mark.clusters(Traits("a", nodes=0, webhooks=[
    Webhook("services.example.org", "services", admit), Webhook("pods.example.org", "pods", admit),
    Webhook("deployments.example.org", "deployments", admit, group="apps")]))]


def made(version, kind, name, namespace=None, **members):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **members}


class Site:
    """A cluster that has all that the installer asks for."""

    def __init__(self, cluster, folder, stack):
        self.cluster, self.kubectl, self._stack = cluster, cluster.kubectl, stack
        self.words = ["install", "--context", "a", "--config", str(folder / "config.yaml"), "--no-passphrase"]
        self.node = uuid.uuid4().hex
        self.add(made("v1", "Node", self.node),
                 made("v1", "ConfigMap", "coredns", "kube-system", data={"Corefile": COREFILE}))

    def add(self, *objects):
        """The objects stay until the test ends."""
        self.cluster.apply(*objects)
        text = "\n".join(map(json.dumps, objects))
        self._stack.callback(self.kubectl, "delete", "--ignore-not-found", "--wait=false", "-f", "-", text=text)

    def report(self, **status):
        """No kubelet renews the status, and Kubernetes believes it for less than a minute."""
        beat = f"{uuid.uuid4().int % 8000 + 2000}-01-01T00:00:00Z"
        status["conditions"] = [{"type": "Ready", "status": "True", "lastHeartbeatTime": beat}]
        self.kubectl("patch", "node", self.node, "--subresource=status", "-p", json.dumps({"status": status}))

    def plan(self, *words):
        """The objects of a dry run by kind and name, and the lines of progress."""
        self.report()
        done = subprocess.run([clusters.binaries() / "starling", *self.words, "--registry", REGISTRY[:-1], "--dry-run",
                               *words], capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(done.stderr)
        return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(done.stdout)}, done.stderr

    def refusal(self, *words, status=1):
        before = self.names()
        self.report()
        output = advice.starling(*self.words, *words, status=status)
        assert self.names() <= before
        return output

    def names(self):
        return set(self.kubectl("get", KINDS, "-A", "-o", "name").split())

    def forbid(self, name, condition):
        """Adds a policy that refuses some Pods, and waits until it is enforced."""
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
        self.add(
            made(ADMISSION, "ValidatingAdmissionPolicy", name, spec={
                "matchConstraints": {"resourceRules": [rule]},
                "validations": [{"expression": f"request.name != '{name}' && !({condition})", "message": name}]}),
            made(ADMISSION, "ValidatingAdmissionPolicyBinding", name,
                 spec={"policyName": name, "validationActions": ["Deny"]}))
        eventually(lambda: not self.admits(name), 60, "the policy is enforced", 0.2)

    def admits(self, name):
        try:
            return bool(self.kubectl("run", name, "--image=none", "--dry-run=server"))
        except RuntimeError:
            return False


@pytest.fixture
def site(lab, tmp_path):
    with contextlib.ExitStack() as stack:
        stack.callback(HOOKS.clear)
        yield Site(lab.clusters["a"], tmp_path, stack)


@pytest.fixture
def forbid(site):
    names = []

    def add(condition):
        names.append(f"policy-{uuid.uuid4().hex}")
        site.forbid(names[-1], condition)
    yield add
    for name in names:
        site.kubectl("delete", "validatingadmissionpolicybinding", name)
        eventually(lambda name=name: site.admits(name), 60, "the policy has ended", 0.2)


def options(objects):
    return objects["ConfigMap", "starling-peer"]["data"]


def variable(objects, policy, name):
    variables = objects["ValidatingAdmissionPolicy", policy]["spec"]["variables"]
    return next(one["expression"] for one in variables if one["name"] == name)


def workload(kind, name, app, config_map):
    labels = {"k8s-app": app}
    pod = {"containers": [{"name": "dns", "image": "none"}], "nodeSelector": {"none": "none"},
           "volumes": [{"name": "config", "configMap": {"name": config_map}}]}
    return made("apps/v1", kind, name, "kube-system", spec={
        "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}})


def test_the_peer_may_edit_the_config_maps_that_the_dns_mounts(site):
    names = ["nodelocaldns", "rke2-coredns-rke2-coredns"]
    site.add(*(made("v1", "ConfigMap", name, "kube-system", data={"Corefile": COREFILE}) for name in [*names, "other"]),
             workload("DaemonSet", "cache", "node-local-dns", names[0]),
             workload("DaemonSet", "servers", "kube-dns", names[1]))
    objects, _ = site.plan()
    assert options(objects)["STARLING_KUBERNETES_DNS_CONFIG_MAPS"] == ",".join(names)
    granted = objects["Role", "starling-dns"]["rules"][1]["resourceNames"]
    assert granted == ["coredns", "coredns-custom", "kube-dns", "node-local-dns", *names]
    assert "no ConfigMap kube-system/missing" in site.refusal("--dns-config-map", "missing")
    assert "edits no Corefile" in site.refusal("--dns-config-map", "other", "--dns", "none", status=2)


def test_the_agent_mounts_the_cni_folders_of_the_platform(site):
    site.kubectl("label", "node", site.node, "cloud.google.com/gke-nodepool=default")
    pod = site.plan("--cni-conf-dir", "/etc/cni/other.d")[0]["DaemonSet", "starling-node"]["spec"]["template"]["spec"]
    folders = {"conf": "/etc/cni/other.d", "bin": "/home/kubernetes/bin"}
    agent = pod["containers"][0]
    assert agent["command"] == ["starling-node", "--cni-conf", folders["conf"], "--cni-bin", folders["bin"]]
    assert {one["name"]: one["mountPath"] for one in agent["volumeMounts"] if one["name"] in folders} == folders
    assert {one["name"]: one["hostPath"]["path"] for one in pod["volumes"] if one["name"] in folders} == folders
    assert "cannot be a CNI directory" in site.refusal("--cni-bin-dir", "bin", status=2)


def test_pods_run_on_linux_alone_and_can_write_their_node_folders_under_selinux(site):
    pods = [one["spec"]["template"]["spec"] for one in site.plan()[0].values() if "template" in one.get("spec", {})]
    assert [pod["nodeSelector"] for pod in pods] == [{"kubernetes.io/os": "linux"}] * 3
    writers = [container["securityContext"] for pod in pods for container in pod["containers"]
               if {mount["name"] for mount in container.get("volumeMounts", [])}
               & {volume["name"] for volume in pod.get("volumes", []) if "hostPath" in volume}]
    assert writers and all(one.get("privileged") or one["seLinuxOptions"] == {"type": "spc_t"} for one in writers)


def test_a_default_class_without_its_driver_gives_no_volumes(site):
    disks = made("storage.k8s.io/v1", "StorageClass", "gp2", provisioner="kubernetes.io/aws-ebs")
    disks["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    site.add(disks)
    objects, progress = site.plan()
    assert "volumeClaimTemplates" not in objects["StatefulSet", "starling"]["spec"] and "ebs.csi.aws.com" in progress
    assert "needs the CSI driver ebs.csi.aws.com" in site.refusal("--storage-class", "gp2")
    site.add(made("storage.k8s.io/v1", "CSIDriver", "ebs.csi.aws.com", spec={}))
    assert "volumeClaimTemplates" in site.plan()[0]["StatefulSet", "starling"]["spec"]


def test_a_cluster_of_fargate_nodes_is_refused(site):
    site.kubectl("label", "node", site.node, "eks.amazonaws.com/compute-type=fargate")
    assert "Add a group of Linux machines" in site.refusal()


def test_a_cluster_that_refuses_the_agents_gets_the_path_of_gateways(site, forbid):
    forbid("object.spec.?hostNetwork.orValue(false)")
    objects, progress = site.plan()
    assert options(objects)["STARLING_KUBERNETES_DATA_PATH"] == "gateways" and "node agents are refused" in progress
    assert ("DaemonSet", "starling-node") not in objects
    assert "Or give --data-path gateways" in site.refusal("--data-path", "nodes")


def test_a_rule_for_the_default_namespace_refuses_nothing(site, forbid):
    forbid("request.namespace == 'default'")
    assert ("DaemonSet", "starling-node") in site.plan()[0]


def test_the_policies_allow_what_webhooks_do(site):
    def annotate(service):
        service["metadata"]["annotations"] = {"example.org/owner": "platform"}

    def rewrite(deployment):
        template = deployment["spec"]["template"]
        template["metadata"]["labels"]["example.org/cost"] = "1"
        for container in template["spec"]["containers"]:
            container["image"] = container["image"].replace(REGISTRY, MIRROR)
    HOOKS.update(Service=annotate, Deployment=rewrite)
    objects, _ = site.plan("--allow-annotation", "example.org/team")
    assert json.loads(variable(objects, "starling-peer-services", "allowedKeys")) == [
        "cloud.google.com/neg", "example.org/owner", "example.org/team"]
    assert json.loads(variable(objects, "starling-peer-gateways", "allowedKeys")) == [
        "example.org/cost", "example.org/team"]
    assert REGISTRY not in json.dumps(list(objects.values()))
    assert variable(objects, "starling-peer-gateways", "nodeImage").startswith(f"'{MIRROR}starling-node:")


def test_a_cluster_that_refuses_privileged_pods_is_refused_until_it_exempts_the_namespace(site):
    """The last test, because the namespace stays."""
    def restrict(pod):
        # Init containers count too, as in the Pod Security Standards ("Privileged Containers").
        containers = pod["spec"]["containers"] + pod["spec"].get("initContainers", [])
        is_privileged = any(one.get("securityContext", {}).get("privileged") for one in containers)
        if is_privileged and pod["metadata"]["namespace"] != HOME:
            raise Forbidden("no privileged containers")
    HOOKS.update(Pod=restrict)
    refusal = site.refusal()
    assert "no privileged containers" in refusal and "create that namespace" in refusal
    site.kubectl("create", "namespace", HOME)
    assert ("DaemonSet", "starling-node") in site.plan()[0]
