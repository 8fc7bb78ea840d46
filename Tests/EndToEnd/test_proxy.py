"""A cluster that reaches the others through an HTTP proxy alone."""

import json
import sys
import unittest

from lab import clusters, demo, namespaces, proxy

PROXY = "192.0.2.200"
PORT = 3128


class BehindAProxy(unittest.TestCase):
    def test_gossip_and_tunnels(self):
        with clusters.Lab() as lab:
            self.start_proxy(lab)
            open_, closed = lab.cluster("a"), lab.cluster("b")
            streams = f"{open_.address}:443"
            open_.settings = {"gateway": {"streamListen": streams, "streamAdvertise": [streams]}}
            closed.settings = {"proxy": f"{PROXY}:{PORT}"}
            closed.node.check(["nft", (
                "add table inet office; "
                "add chain inet office in { type filter hook input priority 0; }; "
                f"add rule inet office in iifname eth0 ip saddr != {PROXY} drop; "
                "add chain inet office out { type filter hook output priority 0; }; "
                f"add rule inet office out oifname eth0 ip daddr != {PROXY} drop")])
            host, address = open_.workload("shop")
            lab.spawn(host, [sys.executable, str(demo.WEB), "8080", "hello from a"])
            open_.export("shop", "web", 8080, [address], demo.SLICE)
            closed.workload("shop")

            lab.init("test")
            seeds = []
            for cluster in (open_, closed):
                cluster.start(lab.cli("token", "create", "--cluster", cluster.name, *seeds).strip())
                cluster.wait_joined(60)
                seeds = ["--seed", f"{open_.address}:{open_.gossip_port}"]
            path = lab.directory / "blue.yaml"
            for ttl, cluster in (("2s", open_), ("4s", closed)):
                path.write_text(demo.manifest("ab", ttl=ttl))
                out = json.loads(cluster.cli("apply", "-f", path, "--wait", "--yes", "-o", "json"))
                self.assertEqual(out["confirmed"], 2, "a change gets there, and back")
            addresses = clusters.eventually(
                lambda: closed.resolve("shop", demo.NAME)[1], 20, "the name of a's service in b")
            status, body = clusters.eventually(
                lambda: closed.fetch("shop", f"http://{addresses[0]}:8080/", timeout=1), 20,
                "HTTP through the proxy")
            self.assertEqual((status, body.strip()), (200, "hello from a"))

    def start_proxy(self, lab):
        host = lab.namespace("proxy")
        namespaces.connect(lab.wan, "to-proxy", host, "eth0")
        lab.wan.ip("link set to-proxy master br0")
        host.ip(f"addr add {PROXY}/24 dev eth0")
        lab.spawn(host, [sys.executable, proxy.__file__, str(PORT)])


if __name__ == "__main__":
    unittest.main()
