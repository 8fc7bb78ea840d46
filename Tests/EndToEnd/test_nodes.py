"""Slices on nodes: two clusters with the same Pod ranges, a plugin that masquerades and enforces no
policy, node agents, VXLAN, gateways."""

import json
import pathlib
import subprocess
import sys
import unittest

import pytest

from lab import clusters, datagram_echo, node_lab

HERE = pathlib.Path(__file__).resolve().parent
WEB = pathlib.Path(node_lab.__file__).with_name("web.py")
ECHO = pathlib.Path(datagram_echo.__file__)
V4, V6 = node_lab.V4, node_lab.V6


class NodeCase(unittest.TestCase):
    """Two clusters, and what is asked of their Pods."""
    families = (V4,)
    # Between whose addresses VXLAN packets go.
    underlay = V4

    @property
    def family(self):
        return self.families[0]

    def setUp(self):
        self.lab = clusters.Lab()
        self.addCleanup(self.close)

    def close(self):
        agents = [
            f"{self.lab.prefix}-{side}-node{number}-agent" for side in "ab" for number in range(2)]
        self.lab.close()
        for name in agents:
            subprocess.run(["ip", "netns", "del", name], capture_output=True)

    def sides(self, overlay, gateways=(1, 1)):
        made = {
            name: node_lab.NodeCluster(
                self.lab, name, index, overlay, gateways[index], self.families, self.underlay)
            for index, name in enumerate("ab")}
        return made["a"], made["b"], made

    def serve(self, pod, text, port=80):
        self.lab.spawn(pod, [sys.executable, str(WEB), str(port), text])

    def get(self, pod, address, port=80, timeout=2):
        host = f"[{address}]" if ":" in address else address
        return pod.call(clusters._fetch, f"http://{host}:{port}/", timeout)[1].strip()

    def reaches(self, pod, address, text, port=80):
        clusters.eventually(
            lambda: self.get(pod, address, port) == text, 30, f"{text} at {address}", 0.1)

    def refused(self, pod, address, port=80):
        with self.assertRaises(OSError):
            self.get(pod, address, port, timeout=1)

    def fails(self, pod, address):
        try:
            self.get(pod, address, timeout=1)
            return False
        except OSError:
            return True

    def pings(self, pod, address, *more):
        return subprocess.run(
            pod.command(["ping", "-c", "1", "-W", "1", *more, address]), capture_output=True
        ).returncode == 0

    def hops(self, node, family):
        """Gateways that the agent uses."""
        routes = json.loads(node.inside(
            "ip", "-j", "-6" if family is V6 else "-4", "route", "show", family.cidr) or "[]")
        return {
            hop["gateway"] for route in routes for hop in route.get("nexthops", [route])}

    def add(self, side, node, pod, name):
        """What a runtime does for a Pod: its address in the slice."""
        config = {
            "cniVersion": "1.1.0", "name": "lab", "type": "starling-cni",
            "stateDir": str(node.folder / "state"), "agentSocket": str(node.folder / "node.sock"),
            "agentNetns": f"/run/netns/{node.agent_namespace}",
            "prevResult": {"cniVersion": "1.1.0", "interfaces": [], "ips": []}}

        def call(verb):
            return subprocess.run(
                [str(clusters.binaries() / "starling-cni")], input=json.dumps(config).encode(),
                capture_output=True, env={
                    "CNI_COMMAND": verb, "CNI_CONTAINERID": name, "CNI_IFNAME": "eth0",
                    "CNI_NETNS": f"/run/netns/{pod.name}",
                    "CNI_ARGS": f"K8S_POD_NAMESPACE=shop;K8S_POD_NAME={name}"}).stdout

        def added():
            result = json.loads(call("ADD"))
            return result.get("ips") and result
        config["prevResult"] = clusters.eventually(added, 30, f"{name} has an address", 0.1)
        self.assertEqual(call("CHECK"), b"")
        return config["prevResult"]["ips"][0]["address"].split("/")[0]


class Nodes(NodeCase):
    """The paths of packets, with each family of a slice over each family between nodes."""

    def test_overlay_service(self):
        at = self.family.at
        a, b, both = self.sides("service", gateways=(2, 1))
        client = a.nodes[0].pod("client", "shop")
        outsider = a.nodes[0].pod("outsider", "other")
        neighbour = a.nodes[1].pod("neighbour", "shop", export=77)
        same = a.nodes[0].pod("same", "shop", export=78)
        # The same real address as the client's, in the other cluster.
        web = b.nodes[0].pod("web", "shop", export=77)
        for pod, text in ((neighbour, "a-neighbour"), (same, "a-same"), (web, "b-web")):
            self.serve(pod, text)
        self.serve(web, "closed", 81)
        tunnels = node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(client, at("b", 77), "b-web")
        self.reaches(client, at("a", 77), "a-neighbour")
        self.reaches(client, at("a", 78), "a-same")
        self.refused(client, at("b", 77), 81)
        # No policy is enforced by anything else here.
        for address in (at("b", 77), at("a", 77), at("a", 78)):
            self.refused(outsider, address)
        self.assertFalse(self.pings(outsider, at("a", 1)))

        # One of two gateways dies: the agents notice and use the other.
        node = a.nodes[0]
        clusters.eventually(
            lambda: self.hops(node, self.family) == {at("a", 1), at("a", 2)}, 30, "two hops")
        tunnels["a", "0"].kill()
        clusters.eventually(
            lambda: self.hops(node, self.family) == {at("a", 2)}, 30, "the dead gateway is not a hop")
        for _ in range(5):
            self.assertEqual(self.get(client, at("b", 77), timeout=5), "b-web")

    def test_an_endpoint_outside_of_the_cluster(self):
        """It has no route to the slice, so it sees a node."""
        a, b, both = self.sides("service")
        client = a.nodes[0].pod("client", "shop")
        database = self.lab.namespace("b-db")
        b.attach(database, 99, "eth0")
        self.serve(database, "--peer", 5432)
        b.nodes[0].endpoints[self.family].append({
            "address": self.family.at("b", 77), "target": self.family.underlay(99), "outside": True,
            "ports": [{"transport": "TCP", "port": 5432}]})
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        seen = clusters.eventually(
            lambda: self.get(client, self.family.at("b", 77), 5432), 30, "an answer", 0.1)
        self.assertEqual(seen.split()[0], self.family.underlay(11))

    def test_packets_fit(self):
        """Segments are agreed upon that fit, and an oversized packet gets an ICMP error."""
        server = self.family.at("b", 77)
        a, b, both = self.sides("service")
        client = a.nodes[0].pod("client", "shop")
        web = b.nodes[0].pod("web", "shop", export=77)
        self.serve(web, "--peer")
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        answer = clusters.eventually(lambda: self.get(client, server), 30, "an answer", 0.1)
        source, size = answer.split()
        self.assertEqual(source, a.nodes[0].address(self.family))
        # Less 12 bytes for timestamps.
        self.assertEqual(int(size), 1420 - (40 if self.family is V4 else 60) - 12)
        clusters.eventually(
            lambda: self.pings(client, server, "-s", "3000"), 10, "large packets pass", 0.1)
        self.assertTrue(self.pings(client, server, "-s", "1200", "-M", "do", "-W", "10"))

    def test_overlay_pod(self):
        a, b, both = self.sides("pod")
        client = a.nodes[0].pod("client", "other")
        near = a.nodes[1].pod("near", "other")
        web = b.nodes[0].pod("web", "other")
        outsider = a.nodes[0].pod("outsider", "other")
        # Runtimes have IPv6 off in Pods of clusters without it.
        client.check(["sysctl", "-qw", "net.ipv6.conf.default.disable_ipv6=1"])
        # A process in the node's own network goes the way of overlay `service`.
        a.nodes[0].sources[self.family].append(self.family.underlay(11))
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        mine = self.add(a, a.nodes[0], client, "client")
        other = self.add(b, b.nodes[0], web, "web")
        third = self.add(a, a.nodes[1], near, "near")
        # The source survives: the server says whom it sees.
        self.serve(web, "--peer")
        self.serve(near, "--peer")
        for server in (other, third):
            answer = clusters.eventually(lambda: self.get(client, server), 30, server, 0.1)
            self.assertEqual(answer.split()[0], mine)
        self.refused(outsider, other)
        seen = clusters.eventually(
            lambda: self.get(a.nodes[0].host, other), 30, "the node itself", 0.1)
        self.assertEqual(seen.split()[0], a.nodes[0].address(self.family))
        # No Pod sends under another's address.
        false = self.family.at("a", 256 + 64 + 63)
        client.ip(f"addr add {false}/{self.family.bits} dev slice0{self.family.suffix}")
        self.assertFalse(self.pings(client, other, "-I", false))
        self.assertTrue(self.pings(client, other, "-I", mine, "-W", "10"))

    def test_nothing_is_left(self):
        a, _, _ = self.sides("service")
        node = a.nodes[0]
        node.pod("web", "shop", export=77)

        def state():
            listing = [["ip", "-o", "link"], ["ip", "-o", "addr"], ["ip", "rule"],
                       ["ip", "-6", "rule"], ["nft", "list", "ruleset"]]
            listing += [
                ["ip", f"-{number}", "route", "show", "table", "all"] for number in "46"]
            return [node.host.check(words) for words in listing]
        clusters.eventually(
            lambda: "tentative" not in "".join(state()), 30, "all addresses can be used", 0.1)
        before = state()
        a.start()
        clusters.eventually(
            lambda: f"sx-{self.family.slice}" in node.inside("ip", "route", "show", "table", "all")
            + node.inside("ip", "-6", "route", "show", "table", "all"), 30, "routes are there")
        clusters.eventually(
            lambda: self.family.cidr in "".join(state()), 30, "and the node's own")
        node.remove()
        self.assertEqual(before, state())
        self.assertNotIn(
            node.agent_namespace, subprocess.run(
                ["ip", "netns"], capture_output=True, text=True).stdout)


@pytest.mark.full
class NodesIPv6(Nodes):
    families = (V6,)


@pytest.mark.full
class NodesUnderlayIPv6(Nodes):
    underlay = V6


@pytest.mark.full
class NodesIPv6UnderlayIPv6(Nodes):
    families = (V6,)
    underlay = V6


@pytest.mark.full
class Changes(NodeCase):
    """Rules and repairs, in which the family of the slice and that between nodes do not meet."""

    def test_what_others_damage_is_repaired(self):
        at = self.family.at
        a, b, both = self.sides("service")
        node = a.nodes[0]
        client, outsider = node.pod("client", "shop"), node.pod("outsider", "other")
        self.serve(b.nodes[0].pod("web", "shop", export=77), "b-web")
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(client, at("b", 77), "b-web")

        # Another program flushes everything, and takes routes, addresses and a device away.
        node.host.check(["nft", "flush", "ruleset"])
        node.inside("nft", "flush", "ruleset")
        node.inside("ip", "link", "del", f"sx-{self.family.slice}")
        node.inside("ip", "addr", "flush", "dev", "node0")
        for number in "46":
            node.inside("ip", f"-{number}", "route", "flush", "dev", "node0")
        node.host.ip("addr flush dev starling0")
        node.host.ip("link set starling0 down")
        self.reaches(client, at("b", 77), "b-web")
        clusters.eventually(
            lambda: "policy drop" in node.inside("nft", "list", "ruleset"), 30, "rules are back")
        self.refused(outsider, at("b", 77))
        device = self.family.slice
        for namespace, damage in (
                (node.agent_namespace, f"link set sx-{device} down"),
                (a.gateways[0].name, f"link set sx-{device} down"),
                (b.gateways[0].name, f"link set sl-{device} down"),
                (b.gateways[0].name, f"addr flush dev sl-{device}"),
                (b.gateways[0].name, f"route flush dev sl-{device}"),
                (b.gateways[0].name, f"link del sl-{device}")):
            for number in "46":
                subprocess.run(["ip", "-n", namespace, f"-{number}", *damage.split()], check=False)
            self.reaches(client, at("b", 77), "b-web")
        b.gateways[0].check(["nft", "flush", "ruleset"])
        b.gateways[0].check(["sysctl", "-qw", f"{self.family.forwarding}=0"])
        self.reaches(client, at("b", 77), "b-web")

        # A namespace that leaves the slice is out at once, and so are its endpoints.
        node.sources[self.family].remove(self.family.pod(0, 2))
        a.write()
        clusters.eventually(lambda: self.fails(client, at("b", 77)), 30, "the client is out")

    def test_access_filters_know_the_links_of_pods(self):
        a, b, both = self.sides("pod")
        node, address = a.nodes[0], self.family.at("b", 77)
        pods = {name: node.pod(name, "shop") for name in ("client", "stranger")}
        real = dict(zip(("shop/client", "shop/stranger"), node.sources[self.family]))
        self.serve(b.nodes[0].pod("web", "shop", export=77), "b-web")
        node.settings["access"] = {
            "groups": {"_all": list(real.values()), "shop/client": [real["shop/client"]]}, "pods": real,
            "outbound": [{"addresses": [address, address], "permits": [{"rule": "web", "group": "shop/client"}]}]}
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        for name, pod in pods.items():
            self.add(a, node, pod, name)
        self.reaches(pods["client"], address, "b-web")
        self.assertRaises(ConnectionRefusedError, self.get, pods["stranger"], address, timeout=10)
        status = self.lab.directory / "a-node0.json.status"
        clusters.eventually(lambda: f"{real['shop/stranger']}/{address}/" in status.read_text(), 30, "the report", 0.2)
        b.nodes[0].settings["access"] = {}
        b.write()
        clusters.eventually(lambda: self.fails(pods["client"], address), 30, "the exporter refuses", 0.1)

    def test_a_rule_opens_no_other_service_of_a_linked_pod(self):
        a, b, both = self.sides("pod")
        client, server = a.nodes[0].pod("client", "shop"), b.nodes[0].pod("web", "shop", export=77)
        web, payroll = self.family.at("b", 77), self.family.at("b", 78)
        endpoints = b.nodes[0].endpoints[self.family]
        endpoints[0]["pod"] = "shop/web"
        endpoints.append(endpoints[0] | {"address": payroll, "ports": [{"transport": "TCP", "port": 81}]})
        self.serve(server, "web")
        self.serve(server, "payroll", 81)
        b.nodes[0].settings["access"] = {"inbound": [{"permits": [{"rule": "all"}]}]}
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.add(a, a.nodes[0], client, "client")
        self.add(b, b.nodes[0], server, "web")
        self.reaches(client, web, "web")
        self.reaches(client, payroll, "payroll", 81)
        self.assertRaises(ConnectionRefusedError, self.get, client, web, 81, timeout=10)

    def test_endpoints_move_and_translate_ports(self):
        at = self.family.at
        a, b, both = self.sides("service")
        client = a.nodes[0].pod("client", "shop")
        ports = [{"transport": "TCP", "port": 8080, "servicePort": 80},
                 {"transport": "UDP", "port": 5353, "servicePort": 53}]
        places = [(b.nodes[0], 2), (b.nodes[0], 3), (b.nodes[1], 2)]
        for node, number in places:
            pod = node.pod(f"web{number}", "shop")
            address = self.family.pod(node.number, number)
            self.serve(pod, address, 8080)
            self.lab.spawn(pod, [sys.executable, str(ECHO), address, "5353", address])

        def move(place):
            node, number = place
            for other in b.nodes:
                other.endpoints[self.family] = []
            target = self.family.pod(node.number, number)
            node.endpoints[self.family] = [
                {"address": at("b", 77), "target": target, "ports": ports},
                # A headless Service without ports.
                {"address": at("b", 78), "target": target, "ports": []}]
            b.write()
            return target
        target = move(places[0])
        node_lab.start_tunnels(self.lab, both)
        a.start()
        b.start()
        self.reaches(client, at("b", 77), target)
        self.reaches(client, at("b", 77), target, 8080)
        self.refused(client, at("b", 78))
        self.reaches(client, at("b", 78), target, 8080)
        datagrams = datagram_echo.Client(client, at("b", 77), 53)
        clusters.eventually(lambda: datagrams.ask() == target, 10, "a datagram's answer")

        def handles():
            items = json.loads(b.nodes[0].inside("nft", "-j", "list", "table", "inet", "starling"))["nftables"]
            return [item[kind]["handle"] for item in items for kind in ("table", "rule") if kind in item]
        before = handles()
        for place in (*places[1:], places[0]):
            target = move(place)
            clusters.eventually(lambda: datagrams.ask() == target, 10, f"{target} answers")
            if place == places[1]:
                self.assertEqual(handles(), before, "another Pod on the node changes only elements")


class ChangesIPv6(Changes):
    families = (V6,)
    underlay = V6


class Fed(NodeCase):
    """The operator takes IPv4 between nodes that have it."""

    def test_fed_by_the_operator(self):
        """The agents get what the operator plans for these clusters; its test keeps the files."""
        a, b, both = self.sides("service", gateways=(2, 1))
        client = a.nodes[0].pod("client", "shop")
        outsider = a.nodes[0].pod("outsider", "other")
        same = a.nodes[0].pod("same", "shop")
        neighbour = a.nodes[1].pod("neighbour", "shop")
        web = b.nodes[0].pod("web", "shop")
        for pod, text in ((neighbour, "a-neighbour"), (same, "a-same"), (web, "b-web")):
            self.serve(pod, text)
        node_lab.start_tunnels(self.lab, both)
        addresses = {}
        for side in (a, b):
            networks = HERE / "operator" / f"{side.name}-{self.family.slice}.json"
            side.start_fed(networks)
            for item in json.loads(networks.read_text())["items"]:
                for endpoint in item["spec"]["slices"][0]["endpoints"]:
                    addresses[side.name, endpoint["target"]] = endpoint["address"]
        pod = self.family.pod
        self.reaches(client, addresses["b", pod(0, 2)], "b-web")
        self.reaches(client, addresses["a", pod(1, 2)], "a-neighbour")
        self.reaches(client, addresses["a", pod(0, 4)], "a-same")
        for address in addresses.values():
            self.refused(outsider, address)


@pytest.mark.full
class FedIPv6(Fed):
    families = (V6,)


@pytest.mark.full
class NodesOfBothFamilies(NodeCase):
    families = (V4, V6)

    def sides_with_web(self):
        a, b, both = self.sides("service")
        client = a.nodes[0].pod("client", "shop")
        web = b.nodes[0].pod("web", "shop", export=77)
        self.serve(web, "b-web")
        node_lab.start_tunnels(self.lab, both)
        return a, b, client

    def test_pods_with_a_routing_table_of_their_own(self):
        """As on EKS; after submariner-io/submariner#3697."""
        a, b, client = self.sides_with_web()
        for node in (a.nodes[0], b.nodes[0]):
            for flag, family in (("-4", V4), ("-6", V6)):
                node.host.ip(f"{flag} route add default dev eth0 table 2")
                node.host.ip(f"{flag} rule add from {family.pod(0, 2)} lookup 2 priority 1536")
        a.start()
        b.start()
        for family in self.families:
            self.reaches(client, family.at("b", 77), "b-web")

    def test_a_firewall_that_stops_forwarding_is_named(self):
        a, b, client = self.sides_with_web()
        a.start()
        b.start()
        host, web = a.nodes[0].host, V4.at("b", 77)
        self.reaches(client, web, "b-web")

        def problem():
            return json.loads((self.lab.directory / "a-node0.json.status").read_text())["problem"]
        host.check(["nft", "add table ip other; add chain ip other c { type filter hook forward priority 0; policy drop; }"])
        text = clusters.eventually(lambda: self.fails(client, web) and problem(), 30, "the agent names the chain")
        host.check(["sh", "-ec", text.split("run there: ")[1]])
        clusters.eventually(lambda: not self.fails(client, web) and not problem(), 30, "the fix works", 0.2)

    def test_a_flow_that_began_without_rules_recovers(self):
        """A firewall's reload removes them; after tailscale/tailscale#11926."""
        a, b, client = self.sides_with_web()
        pod, target = b.nodes[1].pod("echo", "shop"), V4.pod(1, 2)
        self.lab.spawn(pod, [sys.executable, str(ECHO), target, "53", "echo"])
        b.nodes[1].endpoints[V4].append({"address": V4.at("b", 78), "target": target, "ports": []})
        a.start()
        b.start()
        self.reaches(client, V4.at("b", 77), "b-web")
        flow = datagram_echo.Client(client, V4.at("b", 78), 53)
        a.nodes[0].host.check(["nft", "delete", "table", "inet", "starling-node"])
        clusters.eventually(lambda: flow.ask() == "echo", 30, "the same socket gets an answer")

    def test_two_slices_at_once(self):
        a, b, client = self.sides_with_web()
        outsider = a.nodes[0].pod("outsider", "other")
        a.start()
        b.start()
        for family in self.families:
            self.reaches(client, family.at("b", 77), "b-web")
            self.refused(outsider, family.at("b", 77))

    def test_agents_say_how_they_fare(self):
        """In a file beside the document, for the feed."""
        a, _, _ = self.sides_with_web()
        a.start()
        node, document = a.nodes[0], self.lab.directory / "a-node0.json"
        file = document.with_name(f"{document.name}.status")

        def problem():
            return json.loads(file.read_text())["problem"]
        clusters.eventually(lambda: file.exists() and problem() == "", 20, "all is well", 0.1)
        whole = document.read_text()
        document.write_text(whole[:-9])
        clusters.eventually(
            lambda: "keeping the current network" in problem(), 20, "the document is refused", 0.1)
        document.write_text(whole)
        clusters.eventually(lambda: problem() == "", 20, "all is well again", 0.1)
        written = file.stat().st_mtime
        clusters.eventually(lambda: file.stat().st_mtime > written, 20, "it is still there")
        node.remove()
        self.assertFalse(file.exists())

    def test_no_slice_takes_the_clusters_own_traffic(self):
        """An attacker in a peer may name any range: agents serve no slice in those of the cluster."""
        a, _, _ = self.sides_with_web()
        node, pod = a.nodes[0], a.nodes[0].pod("private", "other")
        self.serve(pod, "private")
        own = [f"{V4.pod(0, 3)}/32", V4.pod_range, "192.0.2.128/25", f"{V6.pod(0, 3)}/128",
               "10.96.0.10/32"]
        a.write()
        path = self.lab.directory / "a-node0.json"
        document = json.loads(path.read_text())
        document["clusterRanges"] = ["10.96.0.0/16"]
        for number, cidr in enumerate(own):
            document["slices"].append({
                "name": f"evil-{number}", "overlay": "pod", "cidr": cidr, "block": cidr,
                "nodeAddress": cidr.split("/")[0], "network": 100 + number,
                "gateways": [{"address": cidr.split("/")[0], "underlay": V4.underlay(2)}]})
        path.write_text(json.dumps(document))
        node.agent = a.agent(node.host, "node0")
        status = path.with_name(f"{path.name}.status")
        clusters.eventually(status.exists, 20, "the agent says how it fares")
        unserved = json.loads(status.read_text())["unserved"]
        self.assertEqual(sorted(unserved), [f"evil-{number}" for number in range(len(own))])
        self.assertIn("10.96.0.0/16", unserved["evil-4"])
        routes = node.host.check(["ip", "route", "show", "dev", "starling0"])
        self.assertIn(V4.cidr, routes)
        self.assertEqual(self.get(node.host, V4.pod(0, 3)), "private")

    def test_without_ipv6(self):
        """A node without IPv6 serves slices of IPv4, and says why others are not."""
        a, b, client = self.sides_with_web()
        node = a.nodes[0]
        off = "net.ipv6.conf.all.disable_ipv6"
        node.host.check(["sysctl", "-qw", f"{off}=1"])
        a.start()
        b.start()
        self.reaches(client, V4.at("b", 77), "b-web")
        self.refused(client, V6.at("b", 77))
        log = (node.folder / "agent.log").read_text()
        self.assertIn(f"slice {V6.slice} is not served: ", log)
        self.assertIn(off, log)
        self.assertIn(off, node_lab.status(self.lab, "a-node0")["unserved"][V6.slice])
        self.assertNotIn(f"sx-{V6.slice}", node.inside("ip", "link"))
        # The agent leaves the node's own settings alone.
        self.assertEqual(node.host.check(["sysctl", "-n", off]).strip(), "1")
        # It comes back: the agent serves the slice, without a new document.
        node.host.check(["sysctl", "-qw", f"{off}=0"])
        address, gateway = V6.pod(0, 2), V6.pod(0, 1)
        node.host.ip(f"addr replace {gateway}/128 dev pod2 nodad")
        node.host.ip(f"route replace {address}/128 dev pod2")
        node.host.ip(f"addr replace {V6.underlay(11)}/64 dev eth0 nodad")
        self.reaches(client, V6.at("b", 77), "b-web")


if __name__ == "__main__":
    unittest.main()
