"""Real clusters recover from a cut and from the sudden end of a gateway."""


import pytest

from lab import installed
from lab.installed import HOME, kubectl
from lab.shared_install import answer, fetch, pods

pytestmark = pytest.mark.disruptive


def test_a_cut_cluster_is_noticed_and_returns(lab, pair):
    eu, us = lab.clusters.values()

    def health(status):
        eu.kubectl("-n", HOME, "wait", "clusterprofile/us", f"--for=condition=ControlPlaneHealthy={status}",
                   "--timeout=90s")
    health(True)
    us.cut()
    try:
        with pytest.raises(ConnectionError):
            fetch("eu", installed.name(1))
        health(False)
        assert fetch("us", installed.name(1)).startswith("web-")
    finally:
        us.heal()
    health(True)
    assert answer("eu", installed.name(1)).startswith("web-")


def test_a_deleted_gateway_is_replaced(pair):
    first = "starling.dev/gateway-replica=0"
    old, = pods(pair[1], HOME, first)
    kubectl(pair[1], "-n", HOME, "delete", "pod", "-l", first, "--grace-period=1")
    # Each connection picks a gateway by its ports, so ten in a row would meet a dead one.
    answer(pair[0], installed.name(1), count=10, timeout=40)
    installed.assert_doctor_stays_clean(pair[1])
    new, = pods(pair[1], HOME, first)
    assert new["metadata"]["uid"] != old["metadata"]["uid"]
