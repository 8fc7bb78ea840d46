"""IPv6 as the second family of a cluster (kubernetes.io/docs/concepts/services-networking/dual-stack).

As with IPv4, all clusters use the same ranges for Pods and Services."""

import copy

from . import network
from .node import Node
from .traits import JSON

PODS, SERVICE_RANGE = "fd00:244::/56", "fd00:96::/112"


def pod_range(node: Node) -> str:
    return f"fd00:244:0:{node.number}::/64"


def with_range(configuration: JSON, node: Node) -> JSON:
    """A CNI list whose plugin host-local gives each Pod a second address."""
    changed = copy.deepcopy(configuration)
    addresses = changed["plugins"][0]["ipam"]
    addresses["ranges"].append([{"subnet": pod_range(node)}])
    addresses["routes"].append({"dst": "::/0"})
    return changed


def connect(node: Node, others: list[Node]) -> None:
    """Nodes route each other's Pods. What leaves the Pod network gets the node's address."""
    node.add_boot_steps(
        "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding", "echo 1 >/proc/sys/net/bridge/bridge-nf-call-ip6tables",
        f"ip addr add {network.node_ipv6_address(*node.place)}/64 dev eth0 nodad",
        f"ip route add ::/0 via {network.router_ipv6_address(node.place[0])}",
        *(f"ip route add {pod_range(other)} via {network.node_ipv6_address(*other.place)}" for other in others),
        f"""nft 'table ip6 pods {{
            chain out {{
                type nat hook postrouting priority srcnat + 5;
                oifname eth0 ip6 saddr {pod_range(node)} ip6 daddr != {PODS} masquerade
            }}
        }}'""")
