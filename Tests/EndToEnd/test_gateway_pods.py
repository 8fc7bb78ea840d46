"""Gateways in Pods, on nodes that masquerade and whose network cards finish checksums, with real packets."""

import concurrent.futures
import json
import os
import socket
import threading
import time
import unittest.mock

import pytest

from lab import clusters, node_lab, pod_network, wire
from lab.clusters import eventually
from test_node_networks import Case
from test_nodes import V4, V6

pytestmark = pytest.mark.full


class PodCase(Case):
    def move_gateways(self, has_vxlan):
        for side in (self.a, self.b):
            pod_network.move_gateway(side, has_vxlan)
        # Not in b: its packets keep their unfinished checksums, as those of a Pod on its gateway's node do.
        pod_network.verify_checksums(self.a)
        self.host, self.pod = self.a.nodes[1], self.a.gateway_pods[0]["underlay"]

    def assert_streams_pass(self):
        with wire.Echo(self.server, 80), self.client.call(socket.create_connection, (self.address, 80), 10) as link:
            for size in (1, 1_000, 50_000):
                link.sendall(data := os.urandom(size))
                with link.makefile("rb") as answer:
                    self.assertEqual(answer.read(size), data)


class Checksums(PodCase):
    def test_connections_pass_a_routed_pod_network(self):
        self.move_gateways(has_vxlan=False)
        pod_network.masquerade_nodes(self.a)
        self.start()
        self.assert_streams_pass()

    def test_connections_pass_a_pod_network_with_vxlan(self):
        self.move_gateways(has_vxlan=True)
        for side in (self.a, self.b):
            del side.gateway_pods[0]["node"]
        self.start()
        self.assert_streams_pass()


class ChecksumsIPv6(Checksums):
    families, underlay = (V6,), V6


class Shortcuts(PodCase):
    def sends_to(self, address):
        eventually(lambda: pod_network.next_hop(self.a) == address, 30, f"VXLAN packets to {address}", 0.05)

    def assert_no_request_is_lost(self, change):
        done = threading.Event()

        def ask():
            answers = []
            while not done.wait(0.005):
                answers.append(pool.submit(wire.ask, self.client, self.address, 80, timeout=5 * clusters.PATIENCE))
            return {answer.exception() or answer.result() for answer in answers}
        with wire.Echo(self.server, 80), concurrent.futures.ThreadPoolExecutor(400) as pool:
            asking = pool.submit(ask)
            try:
                time.sleep(0.3)
                change()
                time.sleep(0.3)
            finally:
                done.set()
            self.assertEqual(asking.result(), {b"hello"})

    def test_a_stream_skips_the_plugins_tunnel_while_the_gateways_node_forwards_it(self):
        def wrapped():
            return json.loads(self.node.host.check(["ip", "-j", "-s", "link", "show", "flannel.1"]))[0]["stats64"]["tx"]

        def roll_back():
            self.host.agent.kill()
            self.host.host.check(["nft", "flush chain inet starling-node shortcuts"])
            self.sends_to(self.pod)
        self.move_gateways(has_vxlan=True)
        self.start()
        self.sends_to(self.host.underlay)
        before = wrapped()["bytes"]
        self.assert_streams_pass()
        self.assertLess(wrapped()["bytes"] - before, 10_000)

        self.assert_no_request_is_lost(roll_back)
        self.assert_streams_pass()
        self.assertGreater(wrapped()["bytes"] - before, 50_000)
        self.a.agent(self.host.host, "node1")
        self.assert_no_request_is_lost(lambda: self.sends_to(self.host.underlay))

    def test_a_firewall_on_the_gateways_node_keeps_the_stream_in_the_tunnel(self):
        self.move_gateways(has_vxlan=True)
        self.host.host.check(["nft", "table inet zone { chain forward { type filter hook forward priority 0; "
                                     "iifname eth0 udp dport 7901 counter drop; }; }"])
        self.start()
        eventually(lambda: "packets 0 " not in self.host.host.check(["nft", "list table inet zone"]), 30, "a probe")
        self.assert_streams_pass()
        self.assertEqual(pod_network.next_hop(self.a), self.pod)

    def test_a_pod_cannot_take_the_shortcut_under_its_nodes_address(self):
        self.move_gateways(has_vxlan=True)
        self.assert_only_the_node_reaches_the_gateway(self.client, self.a.gateways[0])

    def assert_only_the_node_reaches_the_gateway(self, other, gateway):
        gateway.check(["nft", "table inet watch { chain in { type filter hook input priority -10; "
                              "udp dport 7901 udp length 99 counter; }; }"])
        self.start()
        self.sends_to(self.host.underlay)
        frame = (bytes(8) + b"\x02\x53" + socket.inet_aton(self.pod)).ljust(99 - 8, b"\0")
        for sender in (other, self.node.host):
            wire.send(sender, self.host.underlay, 7901, b"\0")
            wire.send(sender, self.host.underlay, 7901, frame)
        eventually(lambda: "packets 0 " not in gateway.check(["nft", "list table inet watch"]), 10, "a packet")
        self.assertIn("packets 1 ", gateway.check(["nft", "list table inet watch"]))

    def test_a_host_that_the_nodes_firewall_keeps_from_its_vxlan_port_cannot_take_the_shortcut(self):
        self.move_gateways(has_vxlan=True)
        stranger, gateway = self.lab.namespace("stranger"), self.a.gateways[0]
        self.a.attach(stranger, 99, "eth0")
        self.host.host.check(["nft", "table inet zone { chain in { type filter hook input priority 0; "
                                     f"ip saddr {V4.underlay(99)} udp dport 7901 drop; }}; }}"])
        self.assert_only_the_node_reaches_the_gateway(stranger, gateway)

    def start_with_checksums(self):
        """Releases before 0.4.0 made such devices. Returns a function that says whether the node still has it."""
        def has_checksums():
            found = json.loads(self.node.inside("ip", "-j", "-d", "link", "show", device) or "[]")
            return not found or found[0]["linkinfo"]["info_data"].get("udp_csum", True)
        self.start()
        links = json.loads(self.node.inside("ip", "-j", "link", "show", "type", "vxlan"))
        device, = (one["ifname"] for one in links if one)
        self.node.agent.kill()
        hardware = "02:53:" + socket.inet_aton(self.node.underlay).hex(":")
        self.node.inside("ip", "link", "del", device)
        self.node.host.ip(f"link add {device} netns {self.node.agent_namespace} up mtu 1420 address {hardware} "
                          f"type vxlan id {self.a.network} local {self.node.underlay} dstport 7901 nolearning")
        self.a.agent(self.node.host, "node0")
        with wire.Echo(self.server, 80):
            eventually(lambda: wire.answers(self.client, self.address, 80), 30, "an answer", 0.1)
        return has_checksums

    def test_a_device_with_checksums_is_replaced_if_the_node_masquerades(self):
        pod_network.move_gateway(self.a, has_vxlan=False)
        pod_network.masquerade_nodes(self.a)
        has_checksums = self.start_with_checksums()
        self.assert_no_request_is_lost(lambda: eventually(lambda: not has_checksums(), 30, "a new device", 0.05))

    def test_a_device_with_checksums_stays_on_other_nodes(self):
        pod_network.move_gateway(self.a, has_vxlan=False)
        has_checksums = self.start_with_checksums()
        time.sleep(6)
        self.assertTrue(has_checksums())


class ShortcutsOfAnIPv6Slice(PodCase):
    families = (V6, V4)

    def test_the_probe_passes(self):
        self.move_gateways(has_vxlan=True)
        self.start()
        eventually(lambda: pod_network.next_hop(self.a) == self.host.underlay, 30, "the shortcut")
        self.assert_streams_pass()


class GROForwarding(PodCase):
    def is_on(self, node):
        return "rx-udp-gro-forwarding: on" in node.host.check(["ethtool", "-k", "eth0"])

    def reported(self, name):
        return node_lab.status(self.lab, f"a-{name}").get("groDevices")

    def restart(self, node, is_allowed):
        node.agent.kill()
        node.agent.wait()
        (self.lab.directory / f"a-node{node.number}.json.status").unlink(missing_ok=True)
        with unittest.mock.patch.dict(os.environ, STARLING_UDP_GRO_FORWARDING=str(is_allowed).lower()):
            node.agent = self.a.agent(node.host, f"node{node.number}")
        eventually(lambda: self.gateways(f"node{node.number}")["way"], 30, "the agent")

    def test_the_setting_is_reported_and_changed_only_with_the_option_and_only_beside_a_gateway(self):
        self.move_gateways(has_vxlan=False)
        for node in self.a.nodes:
            node.host.check(["ethtool", "-K", "eth0", "gro", "on"])
        self.start()
        eventually(lambda: self.reported("node1") == ["eth0"], 30, "the report")
        self.assertEqual((self.reported("node0"), self.is_on(self.host)), (None, False))
        for node in self.a.nodes:
            self.restart(node, is_allowed=True)
        self.assertEqual([self.is_on(node) for node in self.a.nodes], [False, True])
        self.assertIsNone(self.reported("node1"))
        self.assert_streams_pass()

        self.restart(self.host, is_allowed=False)
        self.assertFalse(self.is_on(self.host))
        self.restart(self.host, is_allowed=True)
        self.host.remove()
        self.assertFalse(self.is_on(self.host))

    def test_an_admins_own_setting_stays(self):
        self.move_gateways(has_vxlan=False)
        self.host.host.check(["ethtool", "-K", "eth0", "gro", "on", "rx-udp-gro-forwarding", "on"])
        self.start()
        self.restart(self.host, is_allowed=True)
        self.host.remove()
        self.assertTrue(self.is_on(self.host))
