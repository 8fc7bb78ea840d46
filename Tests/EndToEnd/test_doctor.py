"""Broken set-ups: `doctor` names each, and after its cure it finds nothing."""

import json
import re
import signal
import subprocess

import pytest

from lab import clock, clusters, demo, fleet


class Doctor(fleet.FleetCase):
    def findings(self):
        done = self.a.cli("doctor", "-o", "json", check=False)
        findings = json.loads(done.stdout)["findings"]
        severities = {finding["severity"] for finding in findings}
        self.assertEqual(done.returncode, 1 if "error" in severities else 7 if severities else 0)
        return findings

    def expect(self, *wanted):
        """Waits for exactly these pairs of code and cluster, and returns their findings."""
        def match():
            findings = self.findings()
            if {(finding["code"], finding["cluster"]) for finding in findings} != set(wanted):
                raise RuntimeError(findings)
            return [findings]
        return clusters.eventually(match, 60, wanted)[0]

    def cure(self, code, cluster, repair=None):
        """Types the finding's command on the cluster's host, or calls `repair` where the cure is an edit."""
        for finding in self.expect((code, cluster)):
            if not repair:
                self.assertTrue(finding["command"])
                done = self.shell(self.lab.clusters[cluster].node, finding["command"])
                self.assertEqual(done.returncode, 0, done)
        if repair:
            repair()
        self.expect()
        clusters.eventually(self.fetch, 20, "a request after the cure", 0.1)

    @pytest.mark.full
    def test_hosts(self):
        self.form()
        self.expect()
        for _ in range(3):
            self.assertEqual(self.findings(), [])
        self.b.node.check(["iptables-nft", "-P", "FORWARD", "DROP"])
        self.cure("FirewallDropsForwarding", "b")
        self.assertEqual(self.b.fetch("shop", f"http://{self.story.address}:8080/")[0], 200)
        self.block(self.a, "reject with icmpx admin-prohibited", "forward")
        self.cure("FirewallDropsForwarding", "a")
        self.b.node.check(["sysctl", "-w", "net.ipv4.conf.shop2.forwarding=0"])
        self.cure("ForwardingOff", "b")
        for route in (f"{self.story.address} via 192.0.2.12", f"blackhole {self.story.address}"):
            self.a.node.ip(f"route add {route}")
            self.cure("RouteConflict", "a")
        self.c.node.ip("addr add 10.11.250.1/24 dev eth0")
        self.cure("RangeOverlap", "c", lambda: self.c.node.ip("addr del 10.11.250.1/24 dev eth0"))
        self.block(self.a, "udp dport 53 drop")
        self.cure("NameServerSilent", "a")

    @pytest.mark.full
    def test_paths(self):
        self.form()
        for rule, code in [
                ("udp dport 7946", "GossipUDPBlocked"), ("tcp dport 7946 tcp flags == syn", "GossipTCPBlocked"),
                ("iifname eth0 udp dport != 7946", "TunnelDown")]:
            self.block(self.b, f"{rule} drop")
            self.cure(code, "b")
        self.b.node.check(["nft", "delete table inet wall"])
        self.block(self.b, f"ip saddr {self.a.address} udp dport != 7946 drop")
        self.cure("TunnelDetour", "b")

        def narrow(mtu):
            self.c.node.ip(f"link set eth0 mtu {mtu}")
            self.restart(self.c)
        narrow(1300)
        self.cure("PathMTULow", "c", lambda: narrow(1500))

    @pytest.mark.full
    def test_services(self):
        self.form()
        web, = self.b.services["services"]

        def export(**fields):
            self.b.services["services"] = [web | fields]
            self.b.write_services()
        export(ports=[{"port": 8080, "targetPort": 9}])
        self.cure("EndpointUnreachable", "b", export)
        export(endpoints=[web["endpoints"][0] | {"ready": False}])
        self.cure("NoReadyEndpoints", "b", export)
        export(ports=[{"port": "eighty"}])
        self.cure("ServicesFileInvalid", "b", export)
        self.b.export("shop", "typo", 53, ["10.100.0.2"], "bleu", "UDP")
        self.cure("ExportRefused", "b", export)
        self.a.export("shop", "web", 53, ["10.100.0.2"], "blue", "UDP")
        self.cure("ExportConflict", "a", lambda: self.a.unexport("shop", "web"))
        self.b.export("other", "log", 514, ["10.100.1.2"], "blue", "UDP")
        self.cure("NamespaceNotInSlice", "b")
        self.a.cli("drain", "b", "--yes")
        self.cure("ClusterDrained", "b")

    def test_state(self):
        self.form()
        self.a.cli("token", "create", "--cluster", "d")
        self.apply(demo.manifest("abcd"))
        self.cure("ClusterNotJoined", "d", lambda: self.a.cli("slice", "leave", "blue", "d", "--yes"))
        path = self.lab.directory / "signed.yaml"
        self.a.cli("sign", "-f", "-", "--out", path, stdin=demo.manifest("abc", "3s"))
        self.apply(demo.manifest("abc", "4s"))
        self.a.cli("push", path)
        self.cure("EditConflict", "", lambda: self.apply(demo.manifest("abc", "5s")))
        new = self.lab.cluster("e")
        new.start()
        clusters.eventually(lambda: "NotJoined" in new.cli("doctor", check=False).stdout, 20, "NotJoined", 0.1)

    @pytest.mark.slow
    def test_processes(self):
        self.lab.gateway_processes = {"b": 2}
        self.lab.clocks["a"] = wrong = clock.Clock(self.lab, "a")
        self.form()
        self.c.kill()
        self.cure("PeerUnreachable", "c", self.c.start)
        self.b.kill_gateway(0)
        self.expect(("GatewayDegraded", "b"))
        self.b.kill_gateway(1)
        self.cure("GatewayDown", "b", lambda: [self.b.start_gateway(number) for number in (0, 1)])
        wrong.set(30)
        self.cure("ClockOffset", "a", lambda: wrong.set(0))

    @pytest.mark.slow
    def test_the_cure_for_a_silent_peer_fits_the_evidence(self):
        def wait(evidence, command, witnesses=""):
            def match():
                found = [one for one in self.findings() if one["code"] == "PeerUnreachable"]
                if len(found) != 1 or evidence not in found[0]["message"] or not re.search(witnesses, found[0]["message"]):
                    raise RuntimeError(found)
                if found[0]["command"].split()[:2] != command.split():
                    raise RuntimeError(found)
                return True
            clusters.eventually(match, 60, evidence)

        self.form()
        self.block(self.c, f"ip saddr {self.a.address} drop")
        # The question passes through b.
        clusters.eventually(lambda: {one["severity"] for one in self.findings()} == {"warning"}, 60, "warnings alone")
        self.c.node.check(["nft", "delete table inet wall"])
        self.c.process.send_signal(signal.SIGSTOP)
        wait(f"{self.c.address}:7946 accepts connections", "journalctl -u")
        self.c.kill()
        wait(f"{self.c.address}:7946 refuses connections", "systemctl start")
        self.c.node.ip("link set eth0 down")
        wait(f"{self.c.address}:7946 does not answer", "systemctl status",
             r"[ab] last heard \w+ \d+ (s|min) ago.*no tunnel from a, b answers")
        clusters.eventually(lambda: "No peer of c is heard" in self.a.cli("status"), 60, "a warning", 0.2)

    @pytest.mark.full
    def test_a_gateway_that_dies_with_its_peer_is_found_from_the_other_side(self):
        self.lab.gateway_processes = {"b": 2}
        self.form()
        self.expect()
        self.b.kill()
        self.b.kill_gateway(1)

        # Gossip and each gateway notice the loss by timers of their own.
        def witnessed():
            _, tunnel = self.expect(("PeerUnreachable", "b"), ("TunnelDegraded", "b"))
            return f"from a, c at {self.b.address}:7901" in tunnel["message"]
        clusters.eventually(witnessed, 60, "both witnesses in the tunnel's finding")
        clusters.eventually(lambda: "b (stale)" in self.a.cli("get", "services"), 60, "stale endpoints", 0.2)
        explanation = self.a.api("/v1/explain?name=web.shop.svc.slice.local")
        self.assertEqual(explanation["result"], "degraded")
        endpoints, dead = (step for step in explanation["steps"] if step["outcome"] != "ok")
        self.assertIn("at its last report", endpoints["detail"])
        self.assertIn("from gateway 0 to gateway 1 of b", dead["title"])
        self.assertIn(f"allow UDP to {self.b.address}:7901", dead["fix"])

    @pytest.mark.full
    def test_a_cluster_with_two_peers(self):
        self.form()
        second = self.lab.cluster("c2")
        second.name, second.settings = "c", {"platform": "none"}
        second.start(self.a.cli("token", "create", "--cluster", "c", "--seed", f"{self.a.address}:7946").strip())
        second.wait_joined()
        clusters.eventually(
            lambda: "4 of 4 peers answered; no findings" in self.a.cli("doctor", check=False).stdout, 60, "health")
        self.assertEqual([one["cluster"] for one in self.a.api("/v1/activity")], ["a", "b", "c"])
        second.kill()
        self.expect(("PeerDegraded", "c"))
        self.a.cli("verify")
        clusters.eventually(lambda: "A peer of c is not heard" in self.a.cli("status"), 60, "a warning", 0.2)
        self.assertRegex(self.a.cli("get", "clusters"), r"c +alive +1/2")
        self.cure("PeerDegraded", "c", second.start)

    @pytest.mark.full
    def test_settings_of_a_peer(self):
        self.form()
        self.restart(self.b, standalone={"dns": {"listen": ["127.0.0.1:53"]}})
        self.cure("ResolverNotAllowed", "b", lambda: self.restart(self.b))
        for wrapper, code in [
                (["setpriv", "--bounding-set=-net_admin"], "CapabilityMissing"), (["env", "PATH=/missing"], "PacketRulesMissing")]:
            self.lab.wrapper = wrapper
            self.restart(self.c)
            self.lab.wrapper = []
            self.cure(code, "c", lambda: self.restart(self.c))
        resolver = self.lab.directory / "resolv.conf"
        resolver.write_text("nameserver 127.0.0.9\n")
        self.lab.wrapper = ["sh", "-ec", f'mount --bind {resolver} /etc/resolv.conf; exec "$@"', "sh"]
        self.c.services["workloads"] = [{"namespace": "shop", "addresses": [self.c.address]}]
        self.restart(self.c, standalone={"dns": {"listen": ["127.0.0.1:53"], "clients": "all"}})
        self.cure("ResolverNotForwarding", "c", lambda: resolver.write_text("nameserver 127.0.0.1\n"))

    @pytest.mark.full
    def test_a_full_disk(self):
        self.form()
        data = self.c.directory / "data"
        self.lab.wrapper = [
            "sh", "-ec", f'cd {data}; mount -t tmpfs -o size=80m,mode=700 tmpfs {data}; cp -a . {data}; exec "$@"', "sh"]
        self.c.kill()
        self.c.start()
        self.expect()
        filler = f"/proc/{self.c.process.pid}/root{data}/filler"
        subprocess.run(f"cat /dev/zero > {filler}", shell=True, capture_output=True)
        self.expect(("StorageLow", "c"))
        self.apply(demo.manifest("abc", "3s"))
        self.cure("StorageFailing", "c", lambda: subprocess.run(["rm", filler], check=True))

    def test_a_cluster_outside_the_slice_learns_no_name_of_a_service(self):
        self.form()
        self.apply(demo.manifest("ab"))
        self.b.export("shop", "payroll", 9, ["10.100.0.2"], "blue")
        findings = self.expect(("EndpointUnreachable", "b"), ("ClusterInNoSlice", "c"))
        self.assertIn("payroll", next(one["object"] for one in findings if one["cluster"] == "b"))
        text = self.c.cli("doctor", "-o", "json", check=False).stdout
        self.assertIn("EndpointUnreachable", text)
        self.assertNotIn("payroll", text)
        self.assertIn("shop/web", str(self.a.api("/v1/activity")))
        self.assertNotIn("shop/web", str(self.c.api("/v1/activity")))
