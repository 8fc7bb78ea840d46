"""How a cluster of the lab is built. The defaults are those of kubeadm, with a load balancer and local volumes."""

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from typing import Any

JSON = dict[str, Any]


def _addresses(subnet: str) -> JSON:
    return {"type": "host-local", "ranges": [[{"subnet": subnet}]], "routes": [{"dst": "0.0.0.0/0"}]}


def bridge(subnet: str, version: str = "1.0.0") -> dict[str, JSON]:
    """The Pods of a node share a bridge."""
    plugin = {"type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True, "ipam": _addresses(subnet)}
    return {"10-bridge.conflist": {"cniVersion": version, "name": "pods", "plugins": [plugin]}}


def ptp(subnet: str) -> dict[str, JSON]:
    """The node routes to each Pod."""
    plugin = {"type": "ptp", "ipam": _addresses(subnet)}
    return {"10-ptp.conflist": {"cniVersion": "0.3.1", "name": "pods", "plugins": [plugin]}}


@dataclasses.dataclass(frozen=True)
class Cni:
    files: Callable[[str], Mapping[str, JSON]] = bridge
    """Gives the configuration files, by name, for a node's Pod range."""
    configuration: str = "/etc/cni/net.d"
    plugins: str = "/opt/cni/bin"
    is_read_only: bool = False
    """Of the plugins' folder."""


COREFILE = """\
.:53 {
    errors
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
        ttl 30
    }
    forward . /etc/resolv.conf
    cache 30
    reload
    loadbalance
}
"""


@dataclasses.dataclass(frozen=True)
class Dns:
    """CoreDNS in kube-system. An optional ConfigMap `<name>-custom` is mounted at /etc/coredns/custom."""

    name: str = "coredns"
    """Of the Deployment and its ConfigMap."""
    service: str = "kube-dns"
    corefile: str = COREFILE


IMPORTING_DNS = Dns(corefile=COREFILE + "import /etc/coredns/custom/*.server\n")


@dataclasses.dataclass(frozen=True)
class Storage:
    """A storage class whose volumes are made when a Pod needs them."""

    name: str = "standard"
    is_default: bool = True
    is_shared: bool = False
    """Every node reaches a shared volume; otherwise a volume stays on its first node."""
    nodes: Sequence[int] = ()
    """The numbers of the nodes that have such disks; empty: all."""
    reclaim: str = "Delete"


@dataclasses.dataclass(frozen=True)
class Balancer:
    """Gives a Service an address, and routes it to a running node that has one of its endpoints."""

    accepts: Callable[[JSON], bool] = lambda service: True
    """A Service that it refuses stays without an address."""


@dataclasses.dataclass(frozen=True)
class Traits:
    name: str
    """Also the name of its context."""
    nodes: int = 1
    """The first one also runs the control plane. With 0 there is only that, and no Pod starts."""
    pod_prefix: str = "10.244"
    """Node n has PREFIX.n.0/24. By default all clusters use the same ranges."""
    cni: Cni = Cni()
    dns: Dns = Dns()
    storage: Storage | None = Storage()
    balancer: Balancer | None = Balancer()
    api_server_flags: Sequence[str] = ()
