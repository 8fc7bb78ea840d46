"""The controllers for Services of type LoadBalancer: one has addresses of its own, and that of k3s uses the nodes."""

import dataclasses
import datetime
import time

from . import network
from .client import Client
from .manifests import manifest
from .node import Node
from .traits import JSON, Balancer, Offer, Refusal

# AWS publishes a name while its load balancer is still being made (v2toStatus in kubernetes/cloud-provider-aws).
PROVISIONING_SECONDS = 5


def _path(service: JSON) -> str:
    return f"api/v1/namespaces/{service['metadata']['namespace']}/services/{service['metadata']['name']}"


def _ingress(service: JSON) -> list[JSON]:
    return list(service["status"].get("loadBalancer", {}).get("ingress", []))


def _now() -> str:
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


class Controller:
    def __init__(self, nodes: list[Node], client: Client) -> None:
        self._nodes, self._client = {node.name: node for node in nodes}, client
        self._selects_types = not client.call("GET", "version")["gitVersion"].startswith("v1.30.")

    def _services(self) -> list[JSON]:
        # Kubernetes 1.30 has no field selector for the type.
        if self._selects_types:
            return self._client.items("api/v1/services?fieldSelector=spec.type%3DLoadBalancer")
        return [one for one in self._client.items("api/v1/services") if one["spec"]["type"] == "LoadBalancer"]

    def _nodes_with(self, condition: str, service: JSON) -> list[str]:
        """The addresses of the running nodes that get the Service's traffic, by a condition of their endpoints."""
        if service["spec"]["externalTrafficPolicy"] == "Cluster":
            return [node.address for node in self._nodes.values() if node.is_on]
        metadata = service["metadata"]
        slices = self._client.items(f"apis/discovery.k8s.io/v1/namespaces/{metadata['namespace']}/endpointslices"
                                    f"?labelSelector=kubernetes.io/service-name%3D{metadata['name']}")
        return [node.address for one in slices for endpoint in one.get("endpoints") or []
                if (node := self._nodes.get(endpoint.get("nodeName"))) and node.is_on
                and endpoint["conditions"].get(condition)]

    def _set_status(self, service: JSON, **status: object) -> None:
        self._client.patch(f"{_path(service)}/status", {"status": status})

    def _warn(self, service: JSON, reason: str, message: str) -> None:
        about = {key: service["metadata"][key] for key in ("namespace", "name", "uid")}
        self._client.call("POST", f"api/v1/namespaces/{about['namespace']}/events", manifest(
            "v1", "Event", {"generateName": f"{about['name']}."}, type="Warning", reason=reason, message=message,
            involvedObject={"apiVersion": "v1", "kind": "Service", **about}, count=1,
            source={"component": "service-controller"}, firstTimestamp=_now(), lastTimestamp=_now()))


@dataclasses.dataclass(frozen=True)
class _Named:
    """A load balancer whose Service shows only its host name."""

    address: str
    created: float


class Addresses(Controller):
    """Gives each Service an address, which leads to one node. kube-proxy does the rest.

    The status is the record of an address, so a test can change it there."""

    def __init__(self, balancer: Balancer, nodes: list[Node], client: Client) -> None:
        super().__init__(nodes, client)
        self._decide, self._wires, self._cluster = balancer.decide, nodes[0].wires, nodes[0].place[0]
        self._named: dict[str, _Named] = {}
        self._refused: dict[str, Refusal] = {}
        self._targets: dict[str, str] = {}
        self._routes: dict[str, str] = {}
        self._rules = network.BalancerRules()

    def reconcile(self) -> None:
        services = self._services()
        targets, routes, names, rules = {}, {}, {}, network.BalancerRules()
        used = {entry.get("ip") for service in services for entry in _ingress(service)}
        used |= {named.address for named in self._named.values()}
        free = (address for address in network.balancer_addresses(self._cluster) if address not in used)
        for service in services:
            uid, offer = service["metadata"]["uid"], self._decide(service)
            if isinstance(offer, Refusal) and self._refused.get(uid) != offer:
                self._refuse(service, offer)
                self._refused[uid] = offer
            if not isinstance(offer, Offer):
                continue
            if offer.is_on_localhost:
                if not _ingress(service):
                    self._set_status(service, loadBalancer={"ingress": [{"hostname": "localhost"}]})
                continue
            if offer.domain:
                name = f"a{uid[:8]}.{offer.domain}"
                if name not in self._named:
                    self._named[name] = _Named(next(free), time.monotonic())
                entry, address = {"hostname": name}, self._named[name].address
                if time.monotonic() > self._named[name].created + PROVISIONING_SECONDS:
                    names[name] = address
            else:
                address = next((one["ip"] for one in _ingress(service)), None) or next(free)
                entry = {"ip": address}
            if not _ingress(service):
                self._set_status(service, loadBalancer={"ingress": [entry]}, conditions=None)
            nodes = self._nodes_with("ready", service) or self._nodes_with("serving", service)
            if not nodes:
                continue
            targets[address] = node = self._targets[address] if self._targets.get(address) in nodes else nodes[0]
            if offer.domain:
                # kube-proxy has no rule for a host name, so the packets go to the node ports.
                rules.translations += [(address, port["protocol"].lower(), port["port"], node, port["nodePort"])
                                       for port in service["spec"]["ports"] if port.get("nodePort")
                                       and (port["protocol"], port["port"]) not in offer.ignored_ports]
            else:
                routes[address] = node
            rules.internal += [address] if offer.is_internal else []
            rules.proxies += [address] if offer.is_proxy else []
        self._install(routes, rules)
        self._wires.names.publish(self._cluster, names)
        self._targets = targets

    def _install(self, routes: dict[str, str], rules: network.BalancerRules) -> None:
        if rules != self._rules:
            self._wires.set_balancer_rules(self._cluster, rules)
            self._rules = rules
        changes = [f"route del {address}" for address in self._routes.keys() - routes.keys()]
        changes += [f"route replace {address} via {node}" for address, node in routes.items() - self._routes.items()]
        if changes:
            self._wires.ip(*changes)
        self._routes = routes

    def _refuse(self, service: JSON, refusal: Refusal) -> None:
        if refusal.ports_error:
            reason = "LoadBalancerMixedProtocolNotSupported"
            self._warn(service, reason, refusal.ports_error)
            self._set_status(service, conditions=[{
                "type": "LoadBalancerPortsError", "status": "True", "reason": reason, "message": refusal.ports_error,
                "lastTransitionTime": _now()}])
        # controllers/service/controller.go in kubernetes/cloud-provider reports the provider's error.
        self._warn(service, "SyncLoadBalancerFailed",
                   f"Error syncing load balancer: failed to ensure load balancer: {refusal.error}")


class ServiceLB(Controller):
    """Lists the addresses of nodes, as getStatus in pkg/cloudprovider/servicelb.go of k3s-io/k3s does.

    kube-proxy then serves the Service's ports at those addresses."""

    def reconcile(self) -> None:
        taken: set[tuple[str, int]] = set()
        for service in sorted(self._services(), key=lambda one: one["metadata"]["creationTimestamp"]):
            # Its Pods need these host ports, so the Pods of a later Service with one of them never start.
            ports = {(port["protocol"], port["port"]) for port in service["spec"]["ports"]}
            addresses = [] if ports & taken else sorted(set(self._nodes_with("ready", service)))
            taken |= ports
            if addresses != [entry["ip"] for entry in _ingress(service)]:
                self._set_status(service, loadBalancer={"ingress": [{"ip": address} for address in addresses]})
                if not addresses:
                    self._warn(service, "UnAvailableLoadBalancer", "no available nodes for LoadBalancer")
