"""A test case that starts from the demo: clusters a, b and c in the slice blue, with a web server in b."""

import json
import os
import subprocess
import unittest

from . import clusters, demo


class FleetCase(unittest.TestCase):
    def setUp(self):
        self.lab = clusters.Lab()
        self.addCleanup(self.lab.close)

    def form(self):
        self.story = demo.Demo(self.lab, lambda text: None)
        self.story.form_cluster_set()
        self.story.push_slice()
        self.a, self.b, self.c = self.lab.clusters.values()
        clusters.eventually(self.fetch, 20, "the first request", 0.1)

    def fetch(self, timeout=1):
        return self.a.fetch("shop", f"http://{self.story.address}:8080/", timeout)[0] == 200

    def apply(self, text, cluster=None):
        return (cluster or self.a).cli("apply", "-f", "-", "--yes", stdin=text)

    def change(self, **spec):
        """Applies the demo's slice with these fields, and waits until it is in force."""
        self.a.cli("apply", "-f", "-", "--yes", "--wait", stdin=json.dumps({
            "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": demo.SLICE},
            "spec": {"cidr": "10.11.0.0/16", "members": [{"cluster": name, "namespaces": ["*"]} for name in "abc"], **spec}}))

    def restart(self, cluster, **settings):
        cluster.kill()
        cluster.settings = settings
        cluster.start()
        cluster.wait_joined()

    @property
    def environment(self):
        """Of a shell in which `starling` asks the peer of a."""
        return dict(
            self.lab.environment, STARLING_PEER=f"unix://{self.a.socket}", PATH=f"{clusters.binaries()}:{os.environ['PATH']}")

    def shell(self, host, line):
        return subprocess.run(host.command(["sh", "-ec", line]), env=self.environment, capture_output=True, text=True)

    def in_workload(self, line, namespace="shop", server=None):
        """Runs a command in a workload of a, with a resolver configuration of its own."""
        host, _, own = self.a.workloads[namespace]
        path = self.lab.directory / "resolv.conf"
        path.write_text(f"nameserver {server or own}\n")
        switch = self.lab.directory / "nsswitch.conf"
        switch.write_text("hosts: files dns\n")
        return self.shell(host, f"mount --bind {path} /etc/resolv.conf; mount --bind {switch} /etc/nsswitch.conf; {line}")

    def block(self, cluster, rule, hook="input"):
        """Adds a rule to a firewall of another program."""
        cluster.node.check(["nft", (
            f"add table inet wall; add chain inet wall {hook} {{ type filter hook {hook} priority 10; }};"
            f"add rule inet wall {hook} {rule}")])
