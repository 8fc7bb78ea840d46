"""No request fails while parts of real clusters restart. `test_maintenance.py` deletes peers and drains a node."""

import contextlib
import os
import unittest

import pytest

from lab.installed import HOME, NAMESPACE, Load, contexts, deploy, kubectl, starling
from lab.shared_install import other_tag, upgrade


@pytest.mark.slow
@pytest.mark.disruptive
@pytest.mark.usefixtures("with_starling")
class Disruptions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.pair = contexts()[:2]
        cls.first = cls.pair[0]
        deploy(cls.pair)

    @contextlib.contextmanager
    def without_loss(self):
        with Load(self.pair, self._testMethodName) as load:
            yield
        load.assert_no_loss()

    def wait(self, namespace, workloads):
        kubectl(self.first, "-n", namespace, "rollout", "status", workloads, "--timeout=180s")

    def restart(self, namespace, *workloads):
        with self.without_loss():
            for workload in workloads:
                kubectl(self.first, "-n", namespace, "rollout", "restart", workload)
                self.wait(namespace, workload)

    def test_the_application_restarts(self):
        self.restart(NAMESPACE, "deployment/web")

    def test_node_agents_restart(self):
        self.restart(HOME, "daemonset/starling-node")

    def test_the_peer_restarts(self):
        self.restart(HOME, "statefulset/starling")

    def test_gateways_restart(self):
        self.restart(HOME, "deployment/starling-gateway-0", "deployment/starling-gateway-1")

    def images(self):
        kinds = "statefulsets,daemonsets,deployments"
        return set(kubectl(self.first, "-n", HOME, "get", kinds, "-o", "jsonpath={..image}").split())

    def test_an_upgrade_that_cannot_run_is_undone(self):
        before = self.images()
        with self.without_loss():
            self.assertEqual(upgrade([self.first], "missing"), 1)
        self.assertEqual(self.images(), before)

    def test_an_upgrade_and_its_rollback(self):
        if not os.environ.get("STARLING_TEST_TAG"):
            self.skipTest("STARLING_TEST_TAG is not set")
        tag, before = other_tag(self.first), self.images()
        both = [f"--context={context}" for context in self.pair]
        with self.without_loss():
            self.assertEqual(upgrade(self.pair, tag), 0)
            self.assertEqual({image.split(":")[-1] for image in self.images()}, {tag})
            self.assertEqual(starling("upgrade", *both, "--rollback"), 0)
        self.assertEqual(self.images(), before)
