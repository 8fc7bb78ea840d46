"""The networks around the gateways of a `PodPath`. Call one before its programs start.

The lab's veth links pass buffers of 64 kB whole, and its gateways own their devices. In a cluster neither holds."""

from lab import clusters, namespaces, node_lab, pod_network
from lab.pod_path import EXPORT, PodPath

V4 = node_lab.V4
TUNNEL = f"sl-{V4.slice}"


def wire(lab: PodPath, port: str, machine: namespaces.Namespace) -> None:
    """Makes a link to the network between the clusters carry single packets. Its driver joins what it may."""
    assert lab.wan
    lab.wan.check(["ethtool", "-K", port, "tso", "off", "tx-udp-segmentation", "off", "tx-gso-list", "off"])
    machine.check(["ethtool", "-K", "wan0", "gro", "on"])


def gateways_in_pods(lab: PodPath, has_vxlan: bool) -> None:
    """Puts each gateway in a Pod of the second node, behind that node's NAT and a `wire`."""
    for name, side in lab.sides.items():
        pod_network.move_gateway(side, has_vxlan)
        gateway, node, outer = side.gateways[0], side.nodes[1].host, side.outside(0)
        gateway.ip(f"link set wan0 netns {node.name}")
        node.ip("link set wan0 up", f"addr add {side.outside(6)}/24 dev wan0", "route add default dev wan0")
        # The Pod keeps its outer address. So the node's NAT changes nothing, but does all of its work.
        namespaces.connect(node, "outer", gateway, "wan0")
        node.ip(f"route add {outer} dev outer")
        gateway.ip(f"addr add {outer}/24 dev wan0")
        node.check(["sysctl", "-qw", *(setting for link in ("outer", "wan0") for setting in (
            f"net.ipv4.conf.{link}.proxy_arp=1", f"net.ipv4.neigh.{link}.proxy_delay=0"))])
        node.check(["nft", "table ip port { chain inward { type nat hook prerouting priority dstnat; "
                           f"ip daddr {outer} dnat to {outer}; }}; }}"])
        wire(lab, f"to-{name}0", node)


def await_shortcuts(lab: PodPath) -> None:
    """Waits until the nodes send to the address of their gateway's node, which they first have to probe."""
    for side in lab.sides.values():
        clusters.eventually(lambda side=side: pod_network.next_hop(side) == side.nodes[1].underlay, 30, "the shortcut")


def through_devices(lab: PodPath) -> str:
    """Starts the agents once another program has made the tunnel devices. Returns the server's address."""
    for name, side in lab.sides.items():
        gateway = side.gateways[0]
        clusters.eventually(lambda gateway=gateway: TUNNEL in gateway.check(["ip", "link"]), 10, "the tunnel device")
        gateway.ip(f"addr replace {V4.at(name, 1)}/32 dev {TUNNEL}", f"link set {TUNNEL} mtu 1420 up")
        side.start()
    return str(V4.at("b", EXPORT))


def without_tunnel(lab: PodPath) -> str:
    """The same six hops and rules, with a veth pair in place of the tunnel. Returns the server's address."""
    a, b = (side.gateways[0] for side in lab.sides.values())
    namespaces.connect(a, TUNNEL, b, TUNNEL)
    target = through_devices(lab)
    for gateway, other in ((a, "b"), (b, "a")):
        gateway.ip(f"route add {V4.cidr} via {V4.at(other, 1)} dev {TUNNEL} onlink")
    return target
