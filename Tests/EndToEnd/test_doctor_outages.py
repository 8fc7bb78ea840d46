"""While a client's requests fail, `doctor` names the service and the cause. Before and after, it is silent."""

import time

import pytest

from lab import clusters, fleet, outage
from lab.host_faults import FAULTS, Caller

IN_CI = ["answers_dropped_for_one_workload", "crashed_server"]


class Outages(fleet.FleetCase):
    def findings(self):
        return outage.doctor(f"--peer=unix://{self.a.socket}", environment=self.lab.environment)

    def is_silent(self, caller):
        clusters.eventually(lambda: caller.results[-5:] == [True] * 5 and self.findings() == [], 90, "silence", 0.5)
        for _ in range(2):
            self.assertEqual(self.findings(), [])

    def examine(self, names):
        self.form()
        with Caller(self.a) as caller:
            self.is_silent(caller)
            for name in names:
                fault = FAULTS[name]
                with fault.breaker(self, caller), self.subTest(name):
                    clusters.eventually(lambda: not caller.results[-1], 30, f"{name} breaks requests", 0.1)
                    self.expect(fault)
                caller.results.clear()
                self.is_silent(caller)

    def expect(self, fault):
        """The run that begins after 30 s has to name it, if none before has."""
        end = time.monotonic() + outage.SECONDS
        while True:
            is_last = time.monotonic() >= end
            findings = [one for one in outage.naming(self.findings(), "shop/web") if "services" in one]
            if (fault.code, fault.cluster) in [(one["code"], one["cluster"]) for one in findings] or is_last:
                break
            time.sleep(1)
        text = self.a.cli("doctor", check=False).stdout
        print(text)
        self.assertIn((fault.code, fault.cluster), [(one["code"], one["cluster"]) for one in findings])
        self.assertIn(fault.text, text)

    @pytest.mark.full
    def test_failures_that_only_real_connections_show(self):
        self.examine(IN_CI)

    @pytest.mark.slow
    def test_other_faults(self):
        self.examine([name for name in FAULTS if name not in IN_CI])


class Docker(fleet.FleetCase):
    @pytest.mark.full
    def test_a_chain_that_accepts_its_containers_is_no_finding(self):
        self.form()
        rules = ["-o shop2 -m conntrack --ctstate RELATED,ESTABLISHED", "-i shop2 ! -o shop2",
                 "-o other2 -m conntrack --ctstate RELATED,ESTABLISHED", "-i other2 ! -o other2"]
        for rule in rules:
            self.a.node.check(["iptables-nft", "-A", "FORWARD", *rule.split(), "-j", "ACCEPT"])
        self.a.node.check(["iptables-nft", "-P", "FORWARD", "DROP"])
        self.assertTrue(self.fetch(10))
        clusters.eventually(lambda: self.a.cli("doctor", check=False).returncode == 0, 60, "no finding")

        self.a.node.check(["iptables-nft", "-D", "FORWARD", "2"])
        self.assertRaises(OSError, self.fetch)
        self.assertIn("from 10.100.0.2 to the slice", self.a.cli("doctor", check=False).stdout)
        # The host's own programs forward nothing.
        self.assertIn("the service answered", self.a.cli("explain", "web.shop.svc.slice.local", check=False).stdout)


class Platform(fleet.FleetCase):
    def test_a_standalone_section_implies_the_platform_and_none_is_reported(self):
        self.form()
        configuration = self.b.configuration
        self.b.configuration = lambda: {key: value for key, value in configuration().items() if key != "platform"}
        self.restart(self.b)
        clusters.eventually(self.fetch, 60, "b serves without the option")
        self.b.configuration = configuration
        self.restart(self.c, platform="none")
        clusters.eventually(lambda: "NoDataPath in c" in self.a.cli("doctor", check=False).stdout, 60, "the finding")
