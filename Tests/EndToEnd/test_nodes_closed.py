"""Nodes and gateway Pods fail closed: whatever stops or vanishes, no packet for a slice leaves outside of a tunnel,
and no closed port answers. Every host here has a default route, which would take such a packet."""

import json
import os
import subprocess
import unittest.mock

import pytest

import test_nodes
from lab import clusters, nft_releases, node_lab
from lab.clusters import eventually
from lab.leaks import LeakWatch

V4, V6 = node_lab.V4, node_lab.V6
FLAGS = {V4: "-4", V6: "-6"}


class Case(test_nodes.NodeCase):
    families = (V4, V6)

    def build(self, overlay="service"):
        self.a, self.b, both = self.sides(overlay)
        self.node, self.gateway = self.a.nodes[0], self.a.gateways[0]
        self.client = self.node.pod("client", "shop")
        self.web = self.b.nodes[0].pod("web", "shop", export=77)
        self.serve(self.web, "b-web")
        for place in (self.node.host, self.gateway):
            for family in self.families:
                place.ip(f"neigh add {family.underlay(1)} lladdr 02:00:00:00:00:99 dev eth0")
                place.ip(f"route add default via {family.underlay(1)}")
        self.tunnels = node_lab.start_tunnels(self.lab, both)

    def start(self):
        self.a.start()
        self.b.start()
        self.works()

    def works(self):
        for family in self.families:
            self.reaches(self.client, family.at("b", 77), "b-web")

    def status(self):
        return node_lab.status(self.lab, "a-node0")

    def stop(self, process):
        process.kill()
        process.wait()

    def start_agent(self):
        self.node.agent = self.a.agent(self.node.host, "node0")


class Leaks(Case):
    def watch(self):
        links = [(self.node.host, "eth0"), (self.gateway, "eth0"), (self.gateway, "wan0")]
        self.leaks = LeakWatch(
            self.client, [family.at("b", 77) for family in self.families], [V4.cidr, V6.cidr], links)
        self.addCleanup(self.leaks.close)

    def closed(self, when):
        self.assertEqual(self.leaks.take(), [], when)

    def test_while_each_process_is_killed_and_restarted(self):
        self.build()
        self.watch()
        targets = {family.at("b", 77) for family in self.families}
        eventually(lambda: {leak.split()[-1] for leak in self.leaks.take()} == targets, 30, "the watch sees leaks")
        self.start()
        self.leaks.take()
        for kill in ("terminate", "kill"):
            for process in (self.node.agent, self.a.gateway_agents[0], self.tunnels["a", "0"]):
                getattr(process, kill)()
                process.wait()
                self.closed(f"after {kill} of {process.args}")
            self.tunnels["a", "0"] = self.lab.spawn(self.gateway, self.tunnels["a", "0"].args[4:])
            self.closed("while the gateway starts")
            self.a.gateway_agents[0] = self.a.agent(self.gateway, "gw0")
            self.start_agent()
            self.works()
            self.closed("while the agents start")

    @pytest.mark.full
    def test_when_others_delete_things_while_the_agent_is_away(self):
        self.build()
        self.start()
        self.watch()
        both = "ip -4 {0}; ip -6 {0}".format
        for damage in (
                "ip link del starling0", "ip link set starling0 down", "nft flush ruleset",
                "nft flush ruleset; ip link del starling0", both("route flush table all proto 83"),
                both("rule del table 7901") + "; ip link del starling0",
                f"ip -n {self.node.agent_namespace} link del sx-{V4.slice}"):
            self.stop(self.node.agent)
            self.node.host.check(["sh", "-ec", damage])
            self.closed(damage)
            self.start_agent()
            self.works()
            self.closed(f"the repair of: {damage}")
        self.stop(self.a.gateway_agents[0])
        self.stop(self.tunnels["a", "0"])
        self.gateway.check(["nft", "delete table inet starling"])
        self.closed("a gateway without its device and its filter")
        self.gateway.check(["sh", "-ec", "nft flush ruleset; " + both("route flush type blackhole")])
        self.closed("a gateway without any rules and routes")

    @pytest.mark.full
    def test_beside_the_rules_and_routes_of_others(self):
        self.build()
        host = self.node.host
        for family, flag in FLAGS.items():
            host.ip(f"{flag} route add default via {family.underlay(1)} table 2")
            # As the Amazon VPC CNI has it for Pods with security groups, and as earlier releases left it.
            host.ip(f"{flag} rule add from {family.pod(0, 2)} lookup 2 priority 10")
            host.ip(f"{flag} rule add to {family.cidr} lookup main priority 83 protocol 83")
        self.start()
        rules = ["sh", "-c", "ip rule; ip -6 rule"]
        eventually(lambda: "lookup main proto 83" not in host.check(rules), 30, "the old rules are gone")
        self.watch()
        for family, flag in FLAGS.items():
            host.ip(f"{flag} route add {family.blocks['b']} via {family.underlay(1)}")
        self.closed("beside a longer route")
        self.works()
        self.stop(self.node.agent)
        for flag in FLAGS.values():
            # Without a priority it comes first.
            host.ip(f"{flag} rule add iif pod2 lookup 2")
        self.closed("beside a rule that comes first")
        self.start_agent()
        self.works()
        eventually(lambda: "another program has added a route" in self.status()["problem"], 30, "the report")
        self.closed("after the agent's start")

    def test_a_slice_that_is_not_served(self):
        self.build("pod")
        self.a.write()
        command = self.a.command(self.node.host, "node0", "--cni-conf", str(self.lab.directory / "nothing"))
        self.lab.processes.append(subprocess.Popen(command))
        eventually(lambda: len(self.status()["unserved"]) == 2, 30, "the report")
        self.watch()
        self.closed("without the plugin")
        self.assertNotIn("starling0", self.node.host.check(["ip", "link"]))


class Ports(Case):
    def test_after_a_flush_nothing_passes_the_agents_namespace(self):
        self.build("pod")
        self.start()
        node = self.b.nodes[0]
        address = self.add(self.b, node, self.web, "web")
        self.reaches(self.client, address, "b-web")
        node.settings["access"] = {}
        self.b.write()
        eventually(lambda: self.fails(self.client, address), 30, "the access filter refuses", 0.1)
        self.stop(node.agent)
        node.inside("nft", "flush", "ruleset")
        self.refused(self.client, address)

    def test_a_gateways_own_ports_are_closed(self):
        self.build()
        self.serve(self.gateway, "metrics")
        self.start()
        self.reaches(self.node.host, V4.underlay(2), "metrics")
        for family in self.families:
            for sender in (self.client, self.web):
                self.assertRaises(ConnectionRefusedError, self.get, sender, family.at("a", 1), timeout=10)


@pytest.mark.full
class Neighbours(Case):
    def test_a_program_of_the_node_with_the_address_of_another_device(self):
        """With IPVS, or with the default route on a second device."""
        self.build()
        host = self.node.host
        for family, other in ((V4, "10.96.0.7"), (V6, "fd96::7")):
            host.ip(f"addr add {other} dev lo")
            host.check(["nft", f"""table {family.table} proxy {{ chain out {{ type nat hook output priority -100;
                {family.table} daddr {other} dnat to {family.at("b", 77)}; }}; }}"""])
        self.start()
        self.refused(host, "10.96.0.7")
        for family in self.families:
            self.node.sources[family].append(family.underlay(11))
        self.a.write()
        for other in ("10.96.0.7", "fd96::7"):
            self.reaches(host, other, "b-web")

    def test_a_node_that_forwards_on_its_plugins_devices_only(self):
        self.families = (V4,)
        self.build()
        host = self.node.host
        host.check(["sysctl", "-qw", "net.ipv4.ip_forward=0", "net.ipv4.conf.pod2.forwarding=1"])

        def settings():
            listed = host.check(["sysctl", "-a", "-r", r"net\.ipv[46]\..*forward"]).splitlines()
            return [line for line in listed if ".starling0." not in line]
        before = settings()
        self.start()
        self.assertEqual(settings(), before)

    def test_the_last_slice_takes_everything_along(self):
        self.build()
        host = self.node.host

        def state():
            listed = host.check(["sh", "-c", "ip -o link; nft list ruleset; for f in -4 -6; do "
                                 "ip $f rule; ip $f route show table all | grep -v -e fe80 -e ^local; done"])
            return listed, os.path.exists(f"/run/netns/{self.node.agent_namespace}")
        before = eventually(lambda: "NO-CARRIER" not in state()[0] and state(), 30, "all links are up")
        self.start()
        for _ in range(2):
            self.a.families = ()
            self.a.write()
            eventually(lambda: state() == before, 30, "the node is as before", 0.1)
            self.a.families = self.families
            self.a.write()
            self.works()

    def test_a_deleted_namespace_comes_back(self):
        self.build()
        self.start()
        subprocess.run(["ip", "netns", "del", self.node.agent_namespace], check=True)
        eventually(lambda: self.hops(self.node, V4), 30, "the agent has a new one", 0.1)
        self.works()

    def test_a_program_that_dies_is_named_and_removal_goes_on(self):
        self.build()
        for name in ("nft", "ip"):
            (self.lab.directory / name).mkdir()
            (self.lab.directory / name / name).write_text("#!/bin/sh\nkill -SEGV $$\n")
            (self.lab.directory / name / name).chmod(0o755)
        self.a.write()
        with first_on_path(self.lab.directory / "nft"):
            self.start_agent()
        eventually(lambda: self.status()["problem"] == "nft -f -: killed by signal 11", 30, "the report")
        self.stop(self.node.agent)
        with first_on_path(self.lab.directory / "ip"):
            done = subprocess.run(self.a.command(self.node.host, "node0", "--remove"), capture_output=True, text=True)
        self.assertEqual(done.returncode, 1)
        self.assertIn("ip link del starling0: killed by signal 11", done.stderr)
        self.assertNotIn("starling", self.node.host.check(["nft", "list", "tables"]))


def first_on_path(folder):
    return unittest.mock.patch.dict(os.environ, PATH=f"{folder}:{os.environ['PATH']}")


@unittest.skipUnless(nft_releases.mirror(), "it needs a mirror of Debian")
@pytest.mark.full
class OtherReleasesOfNft(Case):
    def readable(self, nft):
        listed = self.node.host.check([str(nft), "list", "table", "inet", "starling-node"])
        self.assertIn(f'ip daddr {V4.cidr} oifname != "starling0" drop', listed)
        self.assertIn(f"snat ip to {V4.underlay(11)}", listed)
        # As an admin saves and restores a ruleset.
        self.node.host.check([str(nft), "--check", listed])

    def test_the_nodes_nft_is_newer_than_the_agents(self):
        self.build()
        nft = nft_releases.folder(nft_releases.NEWER) / "nft"
        self.node.host.check([str(nft), """table inet firewall {
            set friends { type ipv4_addr; elements = { 192.0.2.7 }; }
            chain input { type filter hook input priority 0;
                ct state vmap { established : accept, new : accept }; }; }"""])
        self.start()
        self.readable(nft)
        self.node.remove()
        self.assertNotIn("starling", self.node.host.check([str(nft), "list", "ruleset"]))

    @pytest.mark.slow
    def test_the_oldest_nft_on_the_node_and_in_the_agent(self):
        self.build("pod")
        folder = nft_releases.folder(nft_releases.OLDEST)
        self.b.nodes[1].endpoints[V4].append({
            "address": V4.at("b", 78), "target": V4.pod(1, 2),
            "ports": [{"transport": "UDP", "port": 5353, "servicePort": 53}]})
        self.b.nodes[1].settings["access"] = {"groups": {"_all": [V4.pod(1, 2)]}}
        with first_on_path(folder):
            self.start()
        status = self.lab.directory / "b-node1.json.status"
        report = clusters.eventually(lambda: json.loads(status.read_text()), 30, "the report")
        self.assertEqual(report["problem"], "")
        self.readable(folder / "nft")
