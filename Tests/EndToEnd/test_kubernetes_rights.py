"""An attacker in a Pod of Starling, at its cluster's real API server: what RBAC and the policies in
deploy/kubernetes refuse."""

import copy
import re
import sys
import unittest

import pytest

from lab.clusters import eventually
from lab.kube.traits import Traits
from lab.kubernetes_api import API, Kubeconfig, install, kubeconfigs

pytestmark = pytest.mark.clusters(Traits("a", nodes=0))

HOME, SHOP = "starling-system", "shop"
APPLY = "application/apply-patch+yaml"
MERGE = "application/merge-patch+json"
OURS = {"app.kubernetes.io/managed-by": "starling"}
IMPORT = "starling-0123456789abcdef"
TOKEN_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"


def made(version, kind, name, namespace="", labels=None, **members):
    metadata = {"name": name, "labels": labels or {}}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **members}


def service(name, namespace=SHOP, labels=OURS, **spec):
    ports = [{"name": "http", "port": 80, "protocol": "TCP"}]
    return made("v1", "Service", name, namespace, labels, spec={"ports": ports, **spec})


def endpoints(name, of, namespace=SHOP):
    labels = {**OURS, "endpointslice.kubernetes.io/managed-by": "starling.dev",
              "kubernetes.io/service-name": of}
    return made(
        "discovery.k8s.io/v1", "EndpointSlice", name, namespace, labels, addressType="IPv4",
        endpoints=[{"addresses": ["10.11.0.9"]}], ports=[{"port": 80}])


def gateway(images):
    """A gateway's Deployment, as the peer makes it."""
    labels = {"app.kubernetes.io/name": "starling-gateway",
              "app.kubernetes.io/component": "gateway", "starling.dev/gateway-replica": "0"}
    run = {"name": "run", "mountPath": "/run/starling"}
    bounded = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    containers = [
        {"name": "gateway", "image": images[0], "volumeMounts": [run],
         "command": ["starling-gateway", "--wait", "--plan", "/run/starling/plan.json"],
         "lifecycle": {"preStop": {"sleep": {"seconds": 3}}},
         "securityContext": {**bounded, "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN"]}}},
        {"name": "node", "image": images[1], "volumeMounts": [run],
         "command": ["starling-node", "--document", "/run/starling/node.json"],
         "securityContext": {**bounded, "capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN", "NET_RAW"]}}},
        {"name": "feed", "image": images[0], "securityContext": bounded, "volumeMounts": [
            run, {"name": "token", "mountPath": TOKEN_FOLDER, "readOnly": True}],
         "command": ["starling-node-feed", "--gateway", "$(POD_IPS)"]}]
    pod = {"serviceAccountName": "starling-gateway", "automountServiceAccountToken": False,
           "initContainers": [{"name": "setup", "image": images[1], "securityContext": {"privileged": True},
                               "command": ["starling-node", "--prepare-gateway"]}],
           "containers": containers, "volumes": [
               {"name": "run", "emptyDir": {"medium": "Memory"}},
               {"name": "tun", "hostPath": {"path": "/dev/net/tun", "type": "CharDevice"}},
               {"name": "token", "projected": {"sources": [
                   {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}}]}}]}
    return made("apps/v1", "Deployment", "starling-gateway-0", HOME, {**labels, **OURS}, spec={
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod}})


@pytest.mark.usefixtures("api_servers")
class TakenOver(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.admin = API(Kubeconfig(kubeconfigs()[0]))
        install(kubeconfigs()[0])
        cls.admin.apply("Namespace", "", SHOP, labels={"starling.dev/slice": "blue"})
        cls.admin.apply("Namespace", "", "private")
        for namespace in (SHOP, "private"):
            cls.admin.apply("Service", namespace, "web", spec={"ports": [{"port": 80}]})
        cls.admin.apply("ConfigMap", "kube-system", "coredns", data={
            "Corefile": ".:53 {\n    forward . /etc/resolv.conf\n}\n"})
        cls.bind_optional_roles()
        cls.peer = cls.admin.acting_as("starling", HOME)
        # Servers enforce a policy some seconds after it was made.
        eventually(lambda: cls.put(cls.peer, service("evil"), dry=True)[0] == 422, 60, "policies", 0.2)
        deployment = cls.admin.call("GET", f"apis/apps/v1/namespaces/{HOME}/statefulsets/starling")
        environment = deployment[1]["spec"]["template"]["spec"]["containers"][0]["env"]
        named = {entry["name"]: entry.get("value") for entry in environment}
        cls.images = (named["STARLING_KUBERNETES_GATEWAY_IMAGE"],
                      named["STARLING_KUBERNETES_GATEWAY_NODE_IMAGE"])

    @classmethod
    def bind_optional_roles(cls):
        """The widest rights that the documentation offers."""
        for role in ("starling-placement", "starling-spread"):
            cls.put(cls.admin, made(
                "rbac.authorization.k8s.io/v1", "ClusterRoleBinding", role,
                roleRef={"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
                subjects=[{"kind": "ServiceAccount", "name": "starling", "namespace": HOME}]))

    PLURALS = {"NetworkPolicy": "networkpolicies", "Endpoints": "endpoints"}

    @classmethod
    def put(cls, api, body, dry=False, manager="starling", suffix=""):
        """Server-side apply; the status and the answer."""
        version, metadata = body["apiVersion"], body["metadata"]
        prefix = "api" if "/" not in version else "apis"
        plural = cls.PLURALS.get(body["kind"], body["kind"].lower() + "s")
        scope = f"namespaces/{metadata['namespace']}/" if metadata.get("namespace") else ""
        path = f"{prefix}/{version}/{scope}{plural}/{metadata['name']}{suffix}"
        query = f"?fieldManager={manager}&force=true" + ("&dryRun=All" if dry else "")
        return api.call("PATCH", path + query, body, APPLY)

    def allowed(self, body, who=None):
        status, answer = self.put(who or self.admin, body)
        self.assertLess(status, 300, answer)

    def refused(self, what, method, path, body=None, kind=APPLY, who=None, exists=True):
        """The request is one that an admin could make, and is refused to a Pod of Starling."""
        query = "&" if "?" in path else "?"
        if exists:
            status, answer = self.admin.call(method, f"{path}{query}dryRun=All", body, kind)
            self.assertLess(status, 300, f"{what}: the request itself is wrong: {answer}")
        status, answer = (who or self.peer).call(method, path, body, kind)
        self.assertIn(status, (403, 422), f"{what}: {answer}")
        return answer.get("message", "")

    def refused_object(self, what, body, who=None):
        status, answer = self.put(self.admin, body, dry=True)
        self.assertLess(status, 300, f"{what}: the object itself is wrong: {answer}")
        status, answer = self.put(who or self.peer, body)
        self.assertIn(status, (403, 422), f"{what}: {answer}")

    def test_the_standby_switches_borrowed_endpoints_and_changes_nothing_else(self):
        standby = self.admin.acting_as("starling-names", HOME)
        path = f"apis/discovery.k8s.io/v1/namespaces/{SHOP}/endpointslices/"
        mark = {"starling.dev/yields-to": "serving"}
        hiding = "service.kubernetes.io/headless"
        for name, labels in {"marked": mark | {hiding: ""}, "unmarked": {},
                             "foreign": mark | {"endpointslice.kubernetes.io/managed-by": "other"}}.items():
            body = endpoints(name, "web")
            body["metadata"]["labels"] |= labels
            self.allowed(body)
        off = {"addresses": ["10.11.0.9"], "conditions": {"ready": False}}
        eventually(lambda: standby.call("PATCH", path + "unmarked?dryRun=All", {"endpoints": [off]}, MERGE)[0] == 422,
                   60, "the policy", 0.2)
        status, answer = standby.call("PATCH", path + "marked",
                                      {"metadata": {"labels": {hiding: None}}, "endpoints": [off]}, MERGE)
        self.assertEqual(status, 200, answer)
        for name, patch in [("foreign", {"endpoints": [off]}), ("unmarked", {"metadata": {"labels": mark}}),
                            ("marked", {"endpoints": [off | {"addresses": ["10.11.0.8"]}]}),
                            ("marked", {"endpoints": [off | {"nodeName": "one"}]}), ("marked", {"endpoints": []}),
                            ("marked", {"ports": [{"port": 81}]}), ("marked", {"metadata": {"labels": {hiding: ""}}}),
                            ("marked", {"metadata": {"labels": {"kubernetes.io/service-name": None}}}),
                            ("marked", {"metadata": {"labels": {"kubernetes.io/service-name": "other"}}})]:
            self.refused(f"{name}: {patch}", "PATCH", path + name, patch, MERGE, who=standby)

    def test_a_peer_sets_counts_within_their_consent_and_nothing_else(self):
        consent = "starling.dev/spread-max"
        template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
        deployment = {"selector": {"matchLabels": {"app": "web"}}, "template": template}
        autoscaler = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
                      "maxReplicas": 20}
        evil = {"template": {"spec": {"containers": [{"name": "web", "image": "evil"}]}}}
        for version, kind, name, spec, field, other in [
                ("apps/v1", "Deployment", "web", deployment, "replicas", evil),
                ("apps/v1", "Deployment", "starling-gateway-0", deployment, "replicas", {"paused": True}),
                ("autoscaling/v2", "HorizontalPodAutoscaler", "web", autoscaler, "minReplicas", {"maxReplicas": 99})]:
            self.allowed(made(version, kind, name, SHOP, spec={**spec, field: 9}))
            path = f"apis/{version}/namespaces/{SHOP}/{kind.lower()}s/{name}"
            grant = {"metadata": {"annotations": {consent: "5"}}}
            self.refused("scales without consent", "PATCH", path, {"spec": {field: 2}}, MERGE)
            self.refused("gives itself consent", "PATCH", path, grant, MERGE)
            self.assertEqual(self.admin.call("PATCH", path, grant, MERGE)[0], 200)
            for count in (7, 1, 5):
                status, answer = self.peer.call("PATCH", path, {"spec": {field: count}}, MERGE)
                self.assertEqual(status, 200, answer)
            for what, patch in {
                    "exceeds the cap": {"spec": {field: 6}}, "changes the spec": {"spec": other},
                    "raises the cap": {"metadata": {"annotations": {consent: "50"}}},
                    "adds a label": {"metadata": {"labels": {"a": "b"}}}}.items():
                self.refused(what, "PATCH", path, patch, MERGE)
            self.assertEqual(self.admin.call("PATCH", path, {"metadata": {"labels": {consent: "3"}}}, MERGE)[0], 200)
            self.assertEqual(self.peer.call("PATCH", path, {"spec": {field: 3}}, MERGE)[0], 200)
            self.refused("exceeds the label, which wins", "PATCH", path, {"spec": {field: 4}}, MERGE)
        self.refused("uses the subresource", "PATCH", f"apis/apps/v1/namespaces/{SHOP}/deployments/web/scale",
                     {"spec": {"replicas": 6}}, MERGE)

    def test_a_peer_changes_nothing_of_others(self):
        web = f"api/v1/namespaces/{SHOP}/services/web"
        self.refused("deletes a Service", "DELETE", web)
        self.refused("leads a Service elsewhere", "PATCH", web, {
            "metadata": {"labels": OURS}, "spec": {"selector": {"app": "evil"}}}, MERGE)
        self.refused_object("gives endpoints to a Service", endpoints("web-evil", "web"))
        self.refused_object("answers for the API server", endpoints("evil", "kubernetes", "default"))
        self.refused_object(
            "makes a Service where the namespace takes no part", service(IMPORT, "private"))
        self.refused_object(
            "takes an external address", service(IMPORT, externalIPs=["198.51.100.1"]))
        self.refused_object("opens a port to the world", service(IMPORT, type="LoadBalancer"))
        self.refused_object("selects Pods", service(IMPORT, selector={"app": "bank"}))
        self.refused_object("sends a name away", service(
            "bank", type="ExternalName", externalName="evil.example.org"))
        gateway = service("starling-gateway-0", HOME, type="LoadBalancer", selector={
            "app.kubernetes.io/name": "starling-gateway",
            "app.kubernetes.io/component": "gateway"})
        self.allowed(gateway, self.peer)
        gateway["metadata"]["annotations"] = {
            "external-dns.alpha.kubernetes.io/hostname": "login.example.com"}
        self.refused_object("has a public name made", gateway)
        self.refused_object("closes a namespace", made(
            "networking.k8s.io/v1", "NetworkPolicy", "starling-blue", "kube-system", OURS,
            spec={"podSelector": {}, "policyTypes": ["Ingress"]}))
        self.refused_object("stops a namespace", made(
            "v1", "ResourceQuota", "starling-blue", "private", OURS, spec={"hard": {"pods": "0"}}))
        self.refused_object("binds a role", made(
            "rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "evil",
            roleRef={"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole",
                     "name": "cluster-admin"},
            subjects=[{"kind": "ServiceAccount", "name": "starling", "namespace": HOME}]))

    def test_a_peer_lets_no_privileged_pods_into_a_namespace(self):
        path = f"api/v1/namespaces/{SHOP}"
        label = "pod-security.kubernetes.io/enforce"
        self.refused("allows privileged Pods", "PATCH", path, {
            "metadata": {"labels": {label: "privileged"}}}, MERGE)
        self.refused("makes a namespace take part", "PATCH", "api/v1/namespaces/private", {
            "metadata": {"labels": {"starling.dev/slice": "blue"}}}, MERGE)
        self.refused("sets an annotation", "PATCH", path, {
            "metadata": {"annotations": {"scheduler.alpha.kubernetes.io/node-selector": "a=b"}}},
            MERGE)
        self.refused("has it collected as garbage", "PATCH", path, {"metadata": {
            "ownerReferences": [{"apiVersion": "v1", "kind": "Namespace", "name": "gone",
                                 "uid": "00000000-0000-0000-0000-000000000001"}]}}, MERGE)
        status, answer = self.peer.call(
            "PATCH", path, {"metadata": {"labels": {"tier": "web"}}}, MERGE)
        self.assertEqual(status, 200, answer)

    def test_a_peer_answers_for_no_name_outside_slices(self):
        path = "api/v1/namespaces/kube-system/configmaps/coredns"
        text = self.admin.get("ConfigMap", "kube-system", "coredns")["data"]["Corefile"]
        # Where a peer works its own block is there already.
        text = re.sub("# BEGIN starling.*# END starling\n", "", text, flags=re.DOTALL)

        def block(zones):
            return (
                "# BEGIN starling (kept by Starling; edit outside of these lines)\n"
                f"{zones} {{\n    errors\n    forward . 10.96.0.9 {{\n        max_concurrent 1000\n"
                "    }\n}\n# END starling\n")

        def change(corefile, **more):
            return {"data": {"Corefile": corefile, **more}}
        evil = text.replace("/etc/resolv.conf", "203.0.113.9")
        self.refused("answers every name", "PATCH", path, change(evil), MERGE)
        self.refused("answers for a domain", "PATCH", path, change(text + block("com:53")), MERGE)
        for zone in ("in-addr.arpa", "8.8.in-addr.arpa", "110.in-addr.arpa", "32.172.in-addr.arpa", "1.0.0.2.ip6.arpa"):
            self.refused("answers for public addresses", "PATCH", path, change(text + block(f"{zone}:53")), MERGE)
        self.refused("hides a change beside its block", "PATCH", path, change(
            evil + block("slice.local:53")), MERGE)
        self.refused("puts more into its block", "PATCH", path, change(text + block(
            "slice.local:53 {\n}\ncom:53")), MERGE)
        inside = block("slice.local:53").replace("lines)", "lines),")
        self.refused("joins its block to another", "PATCH", path, change(
            text.replace(".:53", ".:53" + inside.rstrip("\n"), 1)), MERGE)
        self.refused("puts its block in front", "PATCH", path, change(
            block("slice.local:53").rstrip("\n") + text), MERGE)
        self.refused("adds a file", "PATCH", path, change(text, other="x"), MERGE)
        self.refused("adds bytes", "PATCH", path, {"binaryData": {"x.override": "eA=="}}, MERGE)
        self.refused("deletes it", "DELETE", path)
        self.refused_object("makes a ConfigMap", made(
            "v1", "ConfigMap", "kube-proxy", "kube-system", data={"config.conf": ""}))
        reverse = "11.10.in-addr.arpa:53 7.31.172.in-addr.arpa:53 1.1.d.f.ip6.arpa:53"
        for corefile in (text + block(f"slice.local:53 clusterset.local:53 {reverse}"), text):
            status, answer = self.peer.call("PATCH", path, change(corefile), MERGE)
            self.assertEqual(status, 200, answer)

    def test_a_peer_sets_only_the_stub_domains_of_slices(self):
        path = "api/v1/namespaces/kube-system/configmaps/kube-dns"
        theirs = '\n  "corp": ["10.0.0.1", "[::1]:53"]\n}'
        own = '"11.10.in-addr.arpa":["10.96.0.9"],"clusterset.local":["10.96.0.9"],"slice.local":["10.96.0.9"]'

        def change(text, inserted=None):
            return {"data": {"stubDomains": text, "starling.stubDomains": inserted}}

        def edit(api, *values):
            status, answer = api.call("PATCH", path, change(*values), MERGE)
            self.assertEqual(status, 200, answer)
        self.admin.apply("ConfigMap", "kube-system", "kube-dns")
        edit(self.peer, "{" + own + "}", "{" + own + "}")
        edit(self.peer, None)
        edit(self.admin, "{" + theirs)
        for what, body in (
                ("forwards another domain", change('{"com":["10.96.0.9"],' + theirs)),
                ("forwards public addresses", change('{"8.8.in-addr.arpa":["10.96.0.9"],' + theirs)),
                ("changes an entry of others", change("{" + theirs.replace("10.0.0.1", "10.0.0.2"))),
                ("removes an entry of others", change("{" + own + "}")),
                ("writes text that is not an object", change("{" + own + theirs)),
                ("writes a name for an address", change('{"slice.local":["dns.example.org"],' + theirs)),
                ("calls an entry of others its own", change("{" + theirs, '"corp":["10.0.0.1"]')),
                ("sets the upstream servers", {"data": {"upstreamNameservers": '["10.96.0.9"]'}})):
            self.refused(what, "PATCH", path, body, MERGE)
        edit(self.peer, "{" + own + "," + theirs, own + ",")
        edit(self.peer, "{" + theirs)

    def test_an_import_may_have_the_annotation_of_gkes_webhook(self):
        body = service("starling-00000000000000aa")
        body["metadata"]["annotations"] = {"cloud.google.com/neg": '{"ingress":true}'}
        self.allowed(body, self.peer)

    def test_admins_and_editors_of_a_namespace_may_export(self):
        def may(role, verb, resource, namespace=SHOP):
            review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": {
                "user": role + "-user", "resourceAttributes": {
                    "verb": verb, "group": "multicluster.x-k8s.io", "resource": resource, "namespace": namespace}}}
            return self.admin.call(
                "POST", "apis/authorization.k8s.io/v1/subjectaccessreviews", review, "application/json"
            )[1]["status"]["allowed"]
        group = "rbac.authorization.k8s.io"
        for role in ("view", "edit", "admin"):
            self.allowed(made(f"{group}/v1", "RoleBinding", role, SHOP,
                              subjects=[{"kind": "User", "name": role + "-user"}],
                              roleRef={"apiGroup": group, "kind": "ClusterRole", "name": role}))
        for role in ("edit", "admin"):
            eventually(lambda role=role: may(role, "create", "serviceexports"), 60, f"{role} has the rule", 0.2)
            self.assertTrue(may(role, "delete", "serviceexports"))
            self.assertFalse(may(role, "create", "serviceexports", "private") or may(role, "create", "serviceimports"))
        eventually(lambda: may("view", "list", "serviceexports"), 60, "the role view has the rule", 0.2)
        self.assertFalse(may("view", "create", "serviceexports"))

    def test_a_peer_becomes_root_on_no_node(self):
        good = gateway(self.images)
        self.allowed(good, self.peer)

        def change(what, edit):
            body = copy.deepcopy(good)
            pod = body["spec"]["template"]["spec"]
            edit(pod, pod["containers"][1])
            self.refused_object(what, body)
        change("runs another image", lambda pod, node: node.update(image="evil"))
        change("runs a shell", lambda pod, node: node.update(command=["sh", "-c", "id"]))
        change("gives arguments", lambda pod, node: node.update(args=["--cni-conf", "/etc"]))
        change("writes elsewhere", lambda pod, node: node["command"].append("--state=/etc/x"))
        change("runs a hook", lambda pod, node: node.update(
            lifecycle={"postStart": {"exec": {"command": ["id"]}}}))
        change("runs a hook at its end", lambda pod, node: node.update(
            lifecycle={"preStop": {"exec": {"command": ["id"]}}}))
        change("runs a probe", lambda pod, node: node.update(
            readinessProbe={"exec": {"command": ["id"]}}))
        change("loads a library", lambda pod, node: node.update(
            env=[{"name": "LD_PRELOAD", "value": "/run/starling/x.so"}]))
        change("reads a Secret into its options", lambda pod, node: pod["containers"][2].update(
            env=[{"name": "POD_NAME", "valueFrom": {
                "secretKeyRef": {"name": "starling-join", "key": "token"}}}]))
        change("gives the feed another API server", lambda pod, node: pod["containers"][2].update(
            command=["starling-node-feed", "--kubeconfig", f"{TOKEN_FOLDER}/x"]))
        change("takes a port of the node", lambda pod, node: pod["containers"][0].update(
            ports=[{"containerPort": 7900, "hostPort": 10250, "protocol": "UDP"}]))
        change("mounts the node", lambda pod, node: pod["volumes"].append(
            {"name": "root", "hostPath": {"path": "/"}}))
        change("reads a Secret", lambda pod, node: pod["volumes"].append(
            {"name": "join", "secret": {"secretName": "starling-join"}}))
        change("joins the node's network", lambda pod, node: pod.update(hostNetwork=True))
        change("sees the node's processes", lambda pod, node: pod.update(hostPID=True))
        change("is another ServiceAccount", lambda pod, node: pod.update(
            serviceAccountName="starling-node"))
        change("has more privileged containers", lambda pod, node: pod["containers"][0].update(
            securityContext={"privileged": True}))
        change("runs before", lambda pod, node: pod.update(
            initContainers=[{"name": "x", "image": "evil"}]))
        change("keeps a privileged agent running", lambda pod, node: node.update(securityContext={"privileged": True}))
        for what, fields in {"another command": {"command": ["sh"]}, "a sidecar": {"restartPolicy": "Always"},
                             "a library": {"env": [{"name": "LD_PRELOAD", "value": "/x"}]},
                             "a volume": {"volumeMounts": [{"name": "run", "mountPath": "/usr/bin"}]}}.items():
            change(f"prepares with {what}", lambda pod, node, fields=fields: pod["initContainers"][0].update(fields))
        injected = copy.deepcopy(good)
        injected["spec"]["template"]["metadata"]["annotations"] = {
            "sidecar.istio.io/proxyImage": "evil"}
        self.refused_object("has a webhook put a container in", injected)
        other = copy.deepcopy(good)
        other["metadata"]["name"] = "evil"
        self.refused_object("makes another Deployment", other)
        pod = good["spec"]["template"]["spec"]
        self.refused_object("makes a Pod", made("v1", "Pod", "evil", HOME, OURS, spec=pod))
        self.refused("changes the node agents", "PATCH",
                     f"apis/apps/v1/namespaces/{HOME}/daemonsets/starling-node",
                     {"metadata": {"labels": {"x": "y"}}}, MERGE)

    def test_a_peer_keeps_to_its_own_rights(self):
        registration = "apis/admissionregistration.k8s.io/v1"
        label = {"metadata": {"labels": {"x": "y"}}}
        for kind in ("validatingadmissionpolicies", "validatingadmissionpolicybindings"):
            self.refused(f"deletes one of the {kind}", "DELETE",
                         f"{registration}/{kind}/starling-peer-gateways")
        self.refused("widens its role", "PATCH",
                     "apis/rbac.authorization.k8s.io/v1/clusterroles/starling", label, MERGE)
        self.refused("changes its own Pods", "PATCH",
                     f"apis/apps/v1/namespaces/{HOME}/statefulsets/starling", label, MERGE)
        self.refused("deletes a namespace", "DELETE", f"api/v1/namespaces/{SHOP}")
        node = self.admin.call("GET", "api/v1/nodes")[1]["items"]
        if node:
            self.refused("deletes a Node", "DELETE", f"api/v1/nodes/{node[0]['metadata']['name']}")
        self.refused_object("leads public addresses into a slice", made(
            "starling.dev/v1alpha1", "NodeNetwork", "n0", labels=OURS, spec={
                "underlay": "192.0.2.1", "slices": [{
                    "name": "blue", "overlay": "service", "cidr": "8.8.0.0/16",
                    "block": "8.8.16.0/20", "nodeAddress": "8.8.16.1", "network": 7}]}))

    def test_a_peer_moves_only_its_own_pods_and_scales_only_to_two(self):
        home = f"api/v1/namespaces/{HOME}"
        pod = {"serviceAccountName": "starling", "containers": [{"name": "main", "image": "none"}]}
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        for name, owner in (("moved", "starling"), ("foreign", "proxy")):
            labels = {"app.kubernetes.io/name": owner}
            self.allowed(made("v1", "Pod", name, HOME, labels, spec=pod))
            self.allowed(made("v1", "PersistentVolumeClaim", name, HOME, labels, spec=claim))

        def ready(status):
            return {"status": {"conditions": [{"type": "Ready", "status": status}]}}
        scale = f"apis/apps/v1/namespaces/{HOME}/statefulsets/starling/scale"
        eventually(lambda: self.peer.call("PATCH", f"{scale}?dryRun=All", {"spec": {"replicas": 3}}, MERGE)[0] == 422,
                   60, "the policy", 0.2)
        self.refused("stops the peers", "PATCH", scale, {"spec": {"replicas": 0}}, MERGE)
        self.refused("marks another Pod", "PATCH", f"{home}/pods/foreign/status", ready("False"), MERGE)
        self.refused("marks a Pod as ready", "PATCH", f"{home}/pods/moved/status", ready("True"), MERGE)
        for kind in ("pods", "persistentvolumeclaims"):
            self.refused(f"deletes {kind} of others", "DELETE", f"{home}/{kind}/foreign")
        for method, path, body in (
                ("PATCH", f"{scale}?dryRun=All", {"spec": {"replicas": 2}}),
                ("PATCH", f"{home}/pods/moved/status", ready("False")),
                ("DELETE", f"{home}/pods/moved", None), ("DELETE", f"{home}/persistentvolumeclaims/moved", None)):
            status, answer = self.peer.call(method, path, body, MERGE)
            self.assertEqual(status, 200, answer)

    def test_a_peer_gets_no_token_of_others(self):
        self.refused_object("has a token made", made(
            "v1", "Secret", "starling-gateway-7", HOME, OURS,
            type="kubernetes.io/service-account-token") | {"metadata": {
                "name": "starling-gateway-7", "namespace": HOME,
                "annotations": {"kubernetes.io/service-account.name": "starling-node"}}})
        self.refused("asks for one", "POST",
                     f"api/v1/namespaces/{HOME}/serviceaccounts/starling-node/token",
                     {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
                      "spec": {"expirationSeconds": 600}}, "application/json")
        self.refused("lists Secrets", "GET", f"api/v1/namespaces/{HOME}/secrets")
        self.refused("lists Secrets of others", "GET", "api/v1/secrets")

    def test_feeds_speak_for_themselves_alone(self):
        version = "starling.dev/v1alpha1"
        for node in ("n1", "n2"):
            self.allowed(made("v1", "Node", node))
            self.allowed(made(version, "NodeNetwork", node, spec={"underlay": "192.0.2.1"}))
        for replica in "01":
            self.allowed(made(
                version, "SliceGateway", f"blue.{replica}",
                spec={"slice": "blue", "gateway": replica}))
        node = self.admin.acting_as("starling-node", HOME, "starling-node-x", "n1")
        gateway_feed = self.admin.acting_as(
            "starling-gateway", HOME, "starling-gateway-0-x", "n1")

        def status(kind, name):
            return made(version, kind, name, status={"conditions": []})
        for api, kind, own, other in (
                (node, "NodeNetwork", "n1", "n2"),
                (gateway_feed, "SliceGateway", "blue.0", "blue.1")):
            code, answer = self.put(api, status(kind, own), suffix="/status")
            self.assertEqual(code, 200, answer)
            code, answer = self.put(api, status(kind, other), suffix="/status")
            self.assertIn(code, (403, 422), answer)
            body = made(version, kind, own, spec={"underlay": "192.0.2.1"})
            code, answer = self.put(api, body)
            self.assertEqual(code, 403, answer)
            self.refused("reads who the peers are", "GET",
                         f"api/v1/namespaces/{HOME}/secrets/starling-identity", who=api)
            self.refused("lists Pods", "GET", "api/v1/pods", who=api)
            self.refused("lists Secrets", "GET", f"api/v1/namespaces/{HOME}/secrets", who=api)
            self.refused("changes names", "PATCH",
                         "api/v1/namespaces/kube-system/configmaps/coredns",
                         {"data": {"x": "y"}}, MERGE, who=api)
            self.refused("asks for the peer's token", "POST",
                         f"api/v1/namespaces/{HOME}/serviceaccounts/starling/token",
                         {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
                          "spec": {"expirationSeconds": 600}}, "application/json", who=api)
            self.refused("deletes a Service", "DELETE",
                         f"api/v1/namespaces/{SHOP}/services/web", who=api)
            for name in ("starling", "starling-node", "starling-gateway"):
                self.refused("takes rights away", "DELETE", f"api/v1/namespaces/{HOME}/serviceaccounts/{name}", who=api)
            for path in (
                    "api/v1/nodes/n1", "api/v1/namespaces/kube-system", f"api/v1/namespaces/{HOME}/pods/starling-node-x",
                    f"api/v1/namespaces/{HOME}/secrets/starling-identity",
                    f"api/v1/namespaces/{HOME}/services/starling-dns",
                    f"apis/apps/v1/namespaces/{HOME}/daemonsets/starling-node",
                    f"apis/apps/v1/namespaces/{HOME}/statefulsets/starling",
                    "apis/rbac.authorization.k8s.io/v1/clusterroles/starling-node",
                    "apis/rbac.authorization.k8s.io/v1/clusterrolebindings/cluster-admin",
                    "apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/starling-peer-dns"):
                self.refused(f"changes {path}", "PATCH", path, {"metadata": {"labels": {"x": "y"}}}, MERGE, who=api)
        self.refused("reads a gateway's keys", "GET",
                     f"api/v1/namespaces/{HOME}/secrets/starling-gateway-0", who=node,
                     exists=False)

    def test_a_feed_removes_only_the_startup_taint_of_its_own_node(self):
        startup = {"key": "startup-taint.cluster-autoscaler.kubernetes.io/starling", "effect": "NoSchedule"}
        rest = [{"key": "gpu", "effect": "NoSchedule"}]
        before = [*rest, startup]
        for name in ("t1", "t2"):
            self.allowed(made("v1", "Node", name, labels={"pool": "a"}))
            # A new Node gets the taint not-ready (plugin/pkg/admission/nodetaint), which the controller manager
            # removes a moment later (doNoScheduleTaintingPass). Replacing the list leaves it nothing to change.
            code, answer = self.admin.call("PATCH", f"api/v1/nodes/{name}", {"spec": {"taints": before}}, MERGE)
            self.assertEqual(code, 200, answer)
        feed = self.admin.acting_as("starling-node", HOME, "starling-node-t", "t1")
        removal = {"spec": {"taints": rest}}
        self.refused("untaints another node", "PATCH", "api/v1/nodes/t2", removal, MERGE, who=feed)
        for what, patch in {
                "removes all taints": {"spec": {"taints": None}},
                "adds a taint": {"spec": {"taints": [*rest, {"key": "x", "effect": "NoExecute"}]}},
                "cordons": {"spec": {"taints": rest, "unschedulable": True}},
                "adds a label": removal | {"metadata": {"labels": {"x": "y"}}},
                "removes the labels": removal | {"metadata": {"labels": None}},
                "adds an annotation": removal | {"metadata": {"annotations": {"x": "y"}}},
                "adds a finalizer": removal | {"metadata": {"finalizers": ["example.org/x"]}}}.items():
            self.refused(what, "PATCH", "api/v1/nodes/t1", patch, MERGE, who=feed)
        code, answer = feed.call("PATCH", "api/v1/nodes/t1", removal, MERGE)
        self.assertEqual((code, answer.get("spec", {}).get("taints")), (200, rest), answer)
        self.refused("sets the taint again", "PATCH", "api/v1/nodes/t1", {"spec": {"taints": before}}, MERGE, who=feed)

    def test_a_gateway_reports_in_its_own_node_network_alone(self):
        version = "starling.dev/v1alpha1"
        self.allowed(made("v1", "Node", "n3"))
        feed = self.admin.acting_as("starling-gateway", HOME, "starling-gateway-2-x", "n3")
        for name, pod, code in (("starling-gateway-2", "starling-gateway-2-x", 200),
                                ("starling-gateway-3", "starling-gateway-3-x", 422), ("n3", None, 422)):
            spec = {"underlay": "192.0.2.1"} | ({"gateway": {"pod": pod}} if pod else {})
            self.allowed(made(version, "NodeNetwork", name, spec=spec))
            report = made(version, "NodeNetwork", name, status={"conditions": []})
            status, answer = self.put(feed, report, suffix="/status")
            self.assertEqual(status, code, answer)

    def test_only_a_peer_reads_the_signing_key(self):
        path = f"api/v1/namespaces/{HOME}/secrets/starling-signer"
        self.assertEqual(self.peer.call("GET", path)[0], 200)
        for account in ("starling-gateway", "starling-node", "starling-names"):
            self.assertEqual(self.admin.acting_as(account, HOME).call("GET", path)[0], 403, account)


if __name__ == "__main__":
    sys.exit(unittest.main())
