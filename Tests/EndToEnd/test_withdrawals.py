"""A connection to a withdrawn endpoint goes on or is reset, with real packets. It never hangs."""

import socket

import pytest

import test_footprint
import test_nodes
from lab import node_lab, wire
from lab.clusters import eventually

sites = test_footprint.sites


def connect(host, address, port=80):
    eventually(lambda: wire.answers(host, address, port), 30, f"an echo at {address}")
    link = wire.open_socket(host, address, socket.SOCK_STREAM)
    link.settimeout(15)
    link.connect((address, port))
    assert goes_on(link)
    return link


def goes_on(link):
    try:
        # A reset that came since the last call shows here.
        link.send(b"?")
        return link.recv(1) == b"?"
    except ConnectionResetError:
        return False
    except TimeoutError:
        pytest.fail("the connection hangs")


class Nodes(test_nodes.NodeCase):
    overlay = "service"

    def test_only_the_connections_of_a_withdrawn_address_are_reset(self):
        a, b, both = self.sides(self.overlay)
        at, endpoints = self.family.at, b.nodes[0].endpoints[self.family]
        far, near = a.nodes[0].pod("far", "shop", export=77), b.nodes[1].pod("near", "shop")
        kept, gone = (b.nodes[0].pod(f"web{last}", "shop", export=last) for last in (77, 78))
        for endpoint in endpoints:
            endpoint["source"] = True
        for pod in (far, kept, gone):
            self.addCleanup(wire.Echo(pod, 80).close)
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        controls, withdrawn = ([self.enterContext(connect(*call)) for call in (
            (far, at("b", last)), (near, at("b", last)), (pod, at("a", 77)))] for pod, last in ((kept, 77), (gone, 78)))

        endpoints.pop()
        b.write()
        for link in withdrawn:
            eventually(lambda link=link: not goes_on(link), 30, "a reset", 0.1)
        assert all(map(goes_on, controls))

        # The agent repairs a route, and until then the connection waits.
        b.gateways[0].ip(f"route del {at('b', 77)}/{self.family.bits}")
        assert goes_on(controls[0])


@pytest.mark.slow
class NodesIPv6(Nodes):
    families = (node_lab.V6,)
    overlay = "pod"


@pytest.mark.full
def test_on_a_host_a_connection_outlives_the_export_and_is_reset_with_the_last_guest(sites):
    sites.join()
    sites.apply()
    call = sites.a.guest, sites.works(), test_footprint.EXPORTED
    with connect(*call) as link:
        sites.b.unexport("shop", "web")
        eventually(lambda: not wire.answers(*call), 60, "the end of the address", 0.5)
        assert goes_on(link)
        sites.b.services["workloads"].clear()
        sites.b.write_services()
        eventually(lambda: not goes_on(link), 30, "a reset", 0.1)
