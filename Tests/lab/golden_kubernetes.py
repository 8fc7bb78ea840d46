"""The golden scenario of the Kubernetes platform: two API servers, whose Nodes and Pods exist only as objects."""

import datetime
import json
from base64 import b64decode
from typing import Any

from . import golden
from .golden import JSON, Entries
from .kubernetes_lab import COREFILE, KubernetesCluster, KubernetesLab

HOME = "starling-system"
MCS, OURS = "apis/multicluster.x-k8s.io/v1beta1", "apis/starling.dev/v1alpha1"
# The kinds that the scenario or a peer writes, with the prefix of their paths. Events depend on timing.
PREFIXES = {
    "Namespace": "api/v1", "Node": "api/v1", "Pod": "api/v1", "ServiceAccount": "api/v1", "Service": "api/v1",
    "ConfigMap": "api/v1", "Secret": "api/v1", "ResourceQuota": "api/v1", "LimitRange": "api/v1",
    "EndpointSlice": "apis/discovery.k8s.io/v1", "NetworkPolicy": "apis/networking.k8s.io/v1",
    "Deployment": "apis/apps/v1", "PodDisruptionBudget": "apis/policy/v1", "Lease": "apis/coordination.k8s.io/v1",
    "ServiceExport": MCS, "ServiceImport": MCS,
    "NodeNetwork": OURS, "SliceGateway": OURS, "Slice": OURS, "ClusterPeer": OURS}
DIGEST = "starling.dev/applied"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
NODES = (1, 2)
ROUTES = ["services", "explain?name=web.shop.svc.slice.local"]
NAMES = [
    "web.shop.svc.clusterset.local", "web.shop.svc.slice.local", "db.shop.svc.clusterset.local",
    "db-1.b.db.shop.svc.clusterset.local", "cache.shop.svc.clusterset.local", "store.slice.local",
    "api.pay.svc.clusterset.local", "unknown.shop.svc.clusterset.local"]
BLUE: JSON = {
    "cidr": "10.11.0.0/16", "maxClusters": 4, "dns": {"clusterLocal": True},
    "traffic": {"policies": [{"services": ["shop/web"], "weights": {"a": 50, "b": 50}}]},
    "access": {"rules": [
        {"name": "web", "from": {"cluster": "*", "namespace": "shop"}, "to": {"service": "shop/web", "ports": [80]}},
        {"name": "db", "from": {"cluster": "a", "service": "shop/web"}, "to": {"service": "shop/db"}}]},
    "isolation": {"enabled": True, "allowedNamespaces": ["monitoring"]},
    "placement": {"labels": {"tier": "web"}, "quotas": {"pods": "50"}, "limits": {"max": {"memory": "1Gi"}}}}
GREEN: JSON = {"cidr": "10.12.0.0/16", "maxClusters": 4, "overlay": "pod"}
GATEWAYS: dict[str, JSON] = {"a": {"type": "LoadBalancer", "replicas": 2}, "b": {"type": "HostNetwork", "replicas": 1}}


def collection(kind: str, namespace: str = "") -> str:
    plural = "networkpolicies" if kind == "NetworkPolicy" else f"{kind.lower()}s"
    return "/".join([PREFIXES[kind], *(["namespaces", namespace] if namespace else []), plural])


def owned(value: Any, field_sets: list[JSON]) -> Any:
    """The part of a value that these `fieldsV1` of `managedFields` name, so without the API server's defaults.

    The keys' format: https://kubernetes.io/docs/reference/kubernetes-api/common-definitions/object-meta/"""
    children: dict[str, list[JSON]] = {}
    for fields in field_sets:
        for key in fields.keys() - {"."}:
            children.setdefault(key, []).append(fields[key])
    if not children:
        return value
    if isinstance(value, dict):
        return {name: owned(field, children[f"f:{name}"]) for name, field in value.items() if f"f:{name}" in children}

    def names(key: str, item: Any) -> bool:
        named = json.loads(key[2:])
        return bool(named.items() <= item.items() if key.startswith("k:") else named == item)
    return [owned(item, sets) for item in value for key, sets in children.items() if names(key, item)]


def written(item: JSON, random: dict[str, str]) -> JSON:
    """The fields of an object that a peer manages. `random` has the placeholders of ClusterIPs and uids."""
    metadata = item["metadata"]
    sets = [each["fieldsV1"] for each in metadata.get("managedFields", []) if each["manager"].startswith("starling")]
    if not sets:
        return {}
    fields: JSON = owned(item, sets)
    if item["kind"] == "Secret":
        fields["data"] = {key: json.loads(b64decode(data)) for key, data in fields["data"].items()}
    # The peer sorts these by ClusterIP.
    for rule in fields.get("spec", {}).get("egress", []):
        rule.get("to", []).sort(key=lambda to: random.get(to.get("ipBlock", {}).get("cidr", "").split("/")[0], ""))
    for part in fields.get("spec", {}).get("slices", []):
        if "revision" in part:
            part["revision"] = "<digest>"
    # The number of writes that led to this state depends on timing.
    for condition in fields.get("status", {}).get("conditions", []):
        if condition.get("observedGeneration") == metadata["generation"]:
            condition["observedGeneration"] = "<current>"
    # The digest covers all but the status. It stays in the recording unless it covers a random value.
    applied = {name: value for name, value in fields.items() if name != "status"}
    annotations = fields.get("metadata", {}).get("annotations", {})
    if DIGEST in annotations and golden.masked(applied, random) != applied:
        annotations[DIGEST] = "<digest>"
    if LAST_APPLIED in annotations:
        annotations[LAST_APPLIED] = "<manifest>"
    return fields


class Peer(KubernetesCluster):
    def configuration(self) -> JSON:
        options: JSON = super().configuration()
        options["kubernetes"]["gateway"]["replicas"] = 2
        options["kubernetes"]["dns"]["adapter"] = "coredns"
        # The recordings have the copies, which a feed of an earlier release needs.
        options["kubernetes"]["nodeCopies"] = "always"
        return options


class Site:
    """One cluster, for which the scenario also does the work of the kubelets and the load balancer."""

    def __init__(self, peer: Peer) -> None:
        self.peer = peer

    def apply(self, kind: str, namespace: str, name: str, metadata: JSON | None = None, **members: Any) -> None:
        """Server-side apply. `status` goes to its subresource."""
        head = {"apiVersion": PREFIXES[kind].split("/", 1)[1], "kind": kind}
        status = members.pop("status", None)
        parts = {"": {"metadata": {"name": name, **(metadata or {})}, **members}} if members or not status else {}
        if status:
            parts["/status"] = {"metadata": {"name": name}, "status": status}
        for suffix, body in parts.items():
            path = f"{collection(kind, namespace)}/{name}{suffix}?fieldManager=golden&force=true"
            code, answer = self.peer.kube.call("PATCH", path, head | body, "application/apply-patch+yaml")
            if code >= 300:
                raise RuntimeError(f"apply {kind} {namespace}/{name}: {code} {answer.get('message')}")

    def add_nodes(self) -> None:
        for node in NODES:
            self.apply("Node", "", f"n{node}", spec={"podCIDR": f"10.244.{node}.0/24"}, status={
                "addresses": [{"type": "InternalIP", "address": f"192.0.2.{10 * (self.peer.index + 1) + node}"}],
                "conditions": [{"type": "Ready", "status": "True"}]})
        self.renew_nodes()

    def renew_nodes(self) -> None:
        """Without these heartbeats the node controller marks the Nodes as down after 50 s."""
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        for node in NODES:
            self.apply("Lease", "kube-node-lease", f"n{node}", spec={"renewTime": now})

    def add_pod(self, namespace: str, name: str, address: str, labels: JSON | None = None) -> None:
        """A running Pod, on the node whose range has the address."""
        self.apply(
            "Pod", namespace, name, {"labels": labels or {}},
            spec={"nodeName": f"n{address.split('.')[2]}", "containers": [{"name": "main", "image": "none"}]},
            status={"phase": "Running", "podIP": address, "podIPs": [{"ip": address}],
                    "conditions": [{"type": "Ready", "status": "True"}]})

    def add_gateway_pods(self) -> None:
        """These have fixed names. The gateways' Deployments get no Pods, because their ServiceAccount is missing."""
        for replica in range(GATEWAYS[self.peer.name]["replicas"]):
            self.add_pod(HOME, f"starling-gateway-{replica}-pod", f"10.244.{replica + 1}.200", {
                "app.kubernetes.io/name": "starling-gateway", "app.kubernetes.io/component": "gateway",
                "starling.dev/gateway-replica": str(replica)})

    def add_load_balancers(self) -> None:
        for replica in range(GATEWAYS[self.peer.name]["replicas"]):
            self.apply("Service", HOME, f"starling-gateway-{replica}", status={
                "loadBalancer": {"ingress": [{"ip": f"203.0.113.{replica + 1}"}]}})

    def export(self, namespace: str, name: str, addresses: list[str], aliases: str = "", **spec: Any) -> None:
        """An exported Service with a Pod for each address."""
        for number, address in enumerate(addresses):
            self.add_pod(namespace, f"{name}-{number}", address)
        self.apply("Service", namespace, name, spec={"ports": [{"name": "main", "port": 80}], **spec})
        self.set_endpoints(namespace, name, addresses)
        annotations = {"starling.dev/aliases": aliases} if aliases else {}
        self.apply("ServiceExport", namespace, name, {"annotations": annotations})

    def set_endpoints(self, namespace: str, name: str, addresses: list[str]) -> None:
        self.apply(
            "EndpointSlice", namespace, name, {"labels": {"kubernetes.io/service-name": name}}, addressType="IPv4",
            ports=[{"name": "main", "port": 8080}], endpoints=[
                {"addresses": [address], "conditions": {"ready": True}, "hostname": f"{name}-{number}",
                 "nodeName": f"n{address.split('.')[2]}",
                 "targetRef": {"kind": "Pod", "namespace": namespace, "name": f"{name}-{number}"}}
                for number, address in enumerate(addresses)])

    def objects(self) -> JSON:
        """The cluster's objects, keyed by kind, namespace and name."""
        found = {}
        for kind in PREFIXES.keys() - {"Lease"}:
            code, answer = self.peer.kube.call("GET", collection(kind))
            if code != 200:
                raise RuntimeError(f"list {kind}: {code} {answer.get('message')}")
            for item in answer["items"]:
                path = "/".join(item["metadata"][key] for key in ("namespace", "name") if key in item["metadata"])
                found[f"{kind} {path}"] = item | {"kind": kind}
        return found

    def observe(self, routes: list[str]) -> Entries:
        """The peer's fields of all objects, its DNS answers, and its answers to these routes."""
        self.renew_nodes()
        objects = self.objects()
        random = {self.peer.address.rsplit(".", 1)[0]: "<loopback>"}
        for name, item in objects.items():
            random[item["metadata"]["uid"]] = f"<uid of {name}>"
            if item["kind"] == "Service" and item["spec"].get("clusterIP", "None") != "None":
                random[item["spec"]["clusterIP"]] = f"<ClusterIP of {item['metadata']['name']}>"
        del objects[f"Secret {HOME}/starling-identity"]
        objects.pop(f"Secret {HOME}/starling-signer", None)
        found: JSON = {name: fields for name, item in objects.items() if (fields := written(item, random))}
        found["DNS"] = golden.answers(self.peer.resolve, NAMES)
        found |= {f"GET /v1/{route}": self.peer.api(f"/v1/{route}") for route in routes}
        return {f"{self.peer.name}: {name}": golden.text(value, random) for name, value in found.items()}


class KubernetesScenario:
    """The slice `blue` has overlay `service` and most policies, and `green` has overlay `pod`."""

    def __init__(self, lab: KubernetesLab) -> None:
        self.lab = lab
        self.a, self.b = (Site(Peer(lab, name, index, lab.kubeconfigs[index])) for index, name in enumerate("ab"))

    def start(self) -> None:
        for site in (self.a, self.b):
            self.lab.clusters[site.peer.name] = site.peer
            site.peer.prepare()
            site.apply("ConfigMap", "kube-system", "coredns", data={"Corefile": COREFILE})
            site.apply("Service", HOME, "starling-dns", spec={"ports": [{"port": 53, "protocol": "UDP"}]})
            site.add_nodes()
            site.apply("Namespace", "", "pay", {"labels": {"starling.dev/slice": "green"}})
            for namespace in (HOME, "shop", "pay"):
                site.apply("ServiceAccount", namespace, "default")
            site.add_gateway_pods()
            site.add_pod("shop", "client", "10.244.1.100")
            site.add_pod("shop", "debug", "10.244.2.100", {"starling.dev/opt-out": "true"})
            site.export("shop", "web", ["10.244.1.10", "10.244.2.10"])
        self.b.export("shop", "db", ["10.244.1.20", "10.244.2.20"], clusterIP="None")
        self.b.export("shop", "cache", ["10.244.1.30"], aliases="store", sessionAffinity="ClientIP")
        self.b.export("pay", "api", ["10.244.2.40"])
        self.a.apply("ServiceExport", "shop", "missing")
        golden.join(self.lab)
        self.apply_slices("ab")
        golden.retry(self.a.add_load_balancers, "the gateways have Services")

    def withdraw(self) -> None:
        self.b.set_endpoints("shop", "web", ["10.244.1.10"])
        self.b.peer.kube.delete("ServiceExport", "shop", "cache")

    def remove_member(self) -> None:
        self.apply_slices("a")

    def apply_slices(self, members_of_blue: str) -> None:
        def members(names: str, namespace: str) -> list[JSON]:
            return [{"cluster": name, "namespaces": [namespace], "block": block, "gateway": GATEWAYS[name]}
                    for block, name in enumerate(names)]
        golden.apply_slices(
            self.a.peer, blue=BLUE | {"members": members(members_of_blue, "shop")},
            green=GREEN | {"members": members("ab", "pay")})

    def observe(self) -> Entries:
        return self.a.observe(ROUTES) | self.b.observe([])
