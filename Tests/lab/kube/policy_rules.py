"""Turns NetworkPolicies into the nftables rules of one node, for IPv4.

The rules are those of k8s.io/api/networking/v1/types.go. Only forwarded packets are filtered, so a Pod and its own node
always reach each other. Where the API leaves a choice: addresses and ports count after a Service's translation, no
selector matches a Pod in the node's network, open connections go on, and ICMP needs a rule without ports."""

import dataclasses
from collections.abc import Iterable, Iterator, Mapping, Sequence

from .traits import JSON

TABLE = "table ip network-policies"
NO_RULES = f"{TABLE}\ndelete {TABLE}\n"


@dataclasses.dataclass(frozen=True)
class Pod:
    namespace: str
    node: str
    address: str
    labels: Mapping[str, str]
    ports: Sequence[JSON] = ()


def running(pods: Iterable[JSON]) -> list[Pod]:
    """Those that have an address of their own."""
    return [Pod(pod["metadata"]["namespace"], pod["spec"].get("nodeName", ""), pod["status"]["podIP"],
                pod["metadata"].get("labels", {}),
                [port for container in pod["spec"]["containers"] for port in container.get("ports", [])])
            for pod in pods if "." in pod["status"].get("podIP", "") and not pod["spec"].get("hostNetwork")
            and pod["status"].get("phase") not in ("Succeeded", "Failed")]


def selects(selector: JSON, labels: Mapping[str, str]) -> bool:
    def holds(term: JSON) -> bool:
        exists, is_listed = term["key"] in labels, labels.get(term["key"]) in term.get("values", [])
        return {"In": is_listed, "NotIn": not is_listed, "Exists": exists, "DoesNotExist": not exists}[term["operator"]]
    return (all(labels.get(key) == value for key, value in selector.get("matchLabels", {}).items())
            and all(map(holds, selector.get("matchExpressions", []))))


@dataclasses.dataclass(frozen=True)
class Rules:
    policies: Sequence[JSON]
    """As the API server returns them, which fills in `policyTypes` and `protocol`."""
    pods: Sequence[Pod]
    namespaces: Mapping[str, Mapping[str, str]]
    """The labels of each."""

    def script(self, node: str) -> str:
        """Replaces the node's rules at once. A packet has to pass the chains of both directions."""
        text = ""
        for direction in ("Egress", "Ingress"):
            if lines := [line for pod in self.pods if pod.node == node for line in self._of_pod(pod, direction)]:
                text += "\n".join([f"chain Pod{direction} {{", "type filter hook forward priority filter;",
                                   "ct state established,related accept", *lines, "}\n"])
        return NO_RULES + (f"{TABLE} {{\n{text}}}\n" if text else "")

    def _of_pod(self, pod: Pod, direction: str) -> list[str]:
        specs = [policy["spec"] for policy in self.policies
                 if policy["metadata"]["namespace"] == pod.namespace and direction in policy["spec"]["policyTypes"]
                 and selects(policy["spec"].get("podSelector", {}), pod.labels)]
        own, other, peers = ("daddr", "saddr", "from") if direction == "Ingress" else ("saddr", "daddr", "to")
        allowed = [f"{peer} {port}".strip() for spec in specs for rule in spec.get(direction.lower(), [])
                   for peer in self._peers(rule.get(peers, []), other, pod.namespace)
                   for port in _ports(rule.get("ports", []), [pod] if direction == "Ingress" else self.pods)]
        if not specs or "" in allowed:
            return []
        return [*(f"ip {own} {pod.address} {match} accept" for match in [f"ip {other} {pod.address}", *allowed]),
                f"ip {own} {pod.address} counter drop"]

    def _peers(self, peers: Sequence[JSON], field: str, home: str) -> Iterator[str]:
        if not peers:
            yield ""
        for peer in peers:
            if block := peer.get("ipBlock"):
                if ":" not in block["cidr"]:
                    yield " ".join([f"ip {field} {block['cidr']}",
                                    *(f"ip {field} != {hole}" for hole in block.get("except", []))])
                continue
            spaces = [home] if "namespaceSelector" not in peer else [
                name for name, labels in self.namespaces.items() if selects(peer["namespaceSelector"], labels)]
            if addresses := {pod.address for pod in self.pods
                             if pod.namespace in spaces and selects(peer.get("podSelector", {}), pod.labels)}:
                yield f"ip {field} {{ {', '.join(sorted(addresses))} }}"


def _ports(ports: Sequence[JSON], servers: Sequence[Pod]) -> Iterator[str]:
    """A name stands for the number that the receiving Pod gives it."""
    if not ports:
        yield ""
    for entry in ports:
        protocol, port = entry["protocol"].lower(), entry.get("port")
        if port is None:
            yield f"meta l4proto {protocol}"
        elif isinstance(port, int):
            yield f"{protocol} dport {port}" + (f"-{entry['endPort']}" if entry.get("endPort", port) > port else "")
        else:
            yield from (f"ip daddr {pod.address} {protocol} dport {own['containerPort']}"
                        for pod in servers for own in pod.ports
                        if (own.get("name"), own["protocol"]) == (port, entry["protocol"]))
