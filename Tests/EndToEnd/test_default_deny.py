"""Clusters that deny by default in Starling's namespaces, one with node agents and one without: isolation on each
overlay, an upgrade, a rollback and the uninstall."""

import dataclasses
import json
import os

import pytest

from lab import installed
from lab.clusters import eventually
from lab.installed import HOME
from lab.isolation import deny_by_default, policy, wait_until_enclosed
from lab.kube import components
from lab.kube.platforms import OPENSHIFT
from lab.kube.traits import Traits
from lab.twins import Site, client
from test_isolation import own_slice

pytestmark = [pytest.mark.slow, pytest.mark.clusters(
    Traits("plain", nodes=2, controllers=[deny_by_default]),
    dataclasses.replace(OPENSHIFT, controllers=[*OPENSHIFT.controllers, deny_by_default]))]


def test_overlay_service_and_a_resolver_on_each_node(lab, with_starling):
    plain = lab.clusters["plain"]
    with own_slice(with_starling, "service", "172.21.0.0/16") as walled:
        walled.assert_isolation_keeps_only_others_out()
        for name in ("starling-dns", "starling-names"):
            address = plain.kubectl("-n", HOME, "get", "service", name, "-o", "jsonpath={.spec.clusterIP}")
            for node in plain.nodes:
                assert "Name:" in node.run("busybox", "nslookup", "-type=A", walled.calls[0][1], address)


def test_overlay_pod(lab, with_starling):
    def wait_for_the_plugin(name):
        for node in lab.clusters["plain"].nodes:
            eventually(lambda node=node: name in node.run("cat", "/var/lib/starling/cni/namespaces.json"),
                       90, "the plugin knows the namespace", 0.5)
    with own_slice(with_starling, "pod", "172.22.0.0/16", wait_for_the_plugin) as walled:
        assert "slice0" in walled.sites[0].kubectl("exec", "web-0", "--", "ip", "link")
        walled.assert_isolation_keeps_only_others_out()


def test_overlay_none(lab, with_starling):
    for cluster in lab.clusters.values():
        for node in cluster.nodes:
            node.wires.ip(f"route replace {components.pod_range(cluster.traits, node)} via {node.address}")
    with own_slice(with_starling, "none") as walled:
        walled.assert_isolation_keeps_only_others_out()


def names(site):
    return [one["metadata"]["name"] for one in site.items("networkpolicies")]


def test_an_upgrade_does_not_undo_the_policies_of_an_admin(with_starling):
    home = Site(with_starling[0], HOME)
    ports = [{"protocol": protocol, "port": port} for protocol in ("TCP", "UDP")
             for port in (5353, 7480, 7490, 7900, 7901, 7946)]
    home.apply(policy("own", ingress=[{"ports": ports}], egress=[{}]))
    home.kubectl("delete", "networkpolicy/starling")
    for words in (["upgrade"], ["install", "--no-check", "--registry", os.environ["STARLING_TEST_REGISTRY"]]):
        assert installed.starling(*words, f"--context={home.context}") == 0
        assert names(home) == ["default-deny", "own"]


def test_an_upgrade_brings_the_policy_and_a_narrowed_one_stays_until_the_uninstall(with_starling, capfd):
    context = with_starling[1]
    home, upgrade = Site(context, HOME), ["upgrade", f"--context={context}"]
    home.start_clients(client("stranger"))
    wait_until_enclosed(context, HOME, "stranger")
    home.kubectl("delete", "pod/stranger", "networkpolicy/starling")
    capfd.readouterr()
    assert installed.starling(*upgrade, "--tag", os.environ["STARLING_TEST_TAG"]) == 0
    said = " ".join(capfd.readouterr().err.split())
    assert "exempts Starling's Pods from default-deny" in said and "a standby DNS server is ready" in said

    narrow = [{"ports": [{"protocol": "TCP"}, {"protocol": "UDP"}]}]
    home.kubectl("patch", "networkpolicy/starling", "--type=merge", "-p", json.dumps({"spec": {"ingress": narrow}}))
    for words in (["--tag", os.environ["STARLING_TEST_TAG"]], ["--rollback"]):
        assert installed.starling(*upgrade, *words) == 0
        assert json.loads(home.kubectl("get", "networkpolicy/starling", "-o", "jsonpath={.spec.ingress}")) == narrow
    home.apply(policy("own", ingress=narrow, egress=narrow))
    assert installed.starling("uninstall", f"--context={context}", "--yes") == 0
    assert names(home) == ["default-deny", "own"]
