"""Puts the gateway of a `NodeCluster` in a Pod of its second node. Call it before the agents start."""

import json

from . import namespaces
from .node_lab import NodeCluster

# Behind a VXLAN over IPv4, and over IPv6.
POD_MTU = {32: 1450, 128: 1430}
GATEWAY = 200


def move_gateway(side: NodeCluster, has_vxlan: bool) -> None:
    """The node masquerades the Pod's packets to other nodes. With `has_vxlan`, the Pod network is as flannel's."""
    family, gateway, (caller, node) = side.underlay, side.gateways[0], side.nodes
    address, router, bits = family.pod(1, GATEWAY), family.pod(1, 1), family.bits
    gateway.ip("link del eth0")
    namespaces.connect(node.host, "gateway", gateway, "eth0")
    node.host.ip(f"addr add {router}/{bits} dev gateway{family.suffix}", f"route add {address} dev gateway")
    gateway.ip(f"addr add {address}/{bits} dev eth0{family.suffix}", f"route add {router} dev eth0",
               f"route add default via {router}", f"link set eth0 mtu {POD_MTU[bits] if has_vxlan else 1500}")
    side.gateway_pods[0] = {"underlay": address, "node": node.underlay}
    if has_vxlan:
        add_vxlan(side)
    else:
        caller.host.ip(f"route add {address} via {node.underlay}")


def masquerade_nodes(side: NodeCluster) -> None:
    """Flannel masquerades a node's packets for the Pods of other nodes, with each backend (its `MasqRules`)."""
    ip, pods = side.underlay.table, side.underlay.pod_range
    side.nodes[0].host.check(["nft", f"add rule {ip} main post {ip} saddr != {pods} {ip} daddr "
                                     f"{side.underlay.pod(1, GATEWAY)} masquerade fully-random"])


def add_vxlan(side: NodeCluster) -> None:
    """Only the packets for a Pod take the tunnel."""
    family = side.underlay
    masquerade_nodes(side)
    for own, other in (side.nodes, side.nodes[::-1]):
        here, there = (family.pod(node.number, 250) for node in (own, other))
        own.host.ip(f"link add flannel.1 up address 02:00:00:00:00:0{own.number} mtu {POD_MTU[family.bits]} "
                    f"type vxlan id 1 local {own.underlay} remote {other.underlay} dstport 8472 nolearning",
                    f"addr add {here}/{family.bits} dev flannel.1{family.suffix}",
                    f"neigh add {there} lladdr 02:00:00:00:00:0{other.number} dev flannel.1",
                    f"route add {there} dev flannel.1")
    side.nodes[0].host.ip(f"route replace {family.pod(1, GATEWAY)} via {family.pod(1, 250)} dev flannel.1")


def next_hop(side: NodeCluster) -> str | None:
    """Where the first node sends its VXLAN packets for the gateway."""
    entries = json.loads(side.nodes[0].inside("bridge", "-j", "fdb", "show") or "[]")
    return next((one["dst"] for one in entries if one["mac"].endswith(f":01:{GATEWAY:x}")), None)


def verify_checksums(side: NodeCluster) -> None:
    """A veth pair passes unfinished checksums, which no receiver verifies. A network card finishes them."""
    for node in side.nodes:
        node.host.check(["ethtool", "-K", "eth0", "tx", "off"])
