"""Connections go where the policy says, and the tools say where they go: on real clusters."""

import ast
import contextlib
import os
import random
import time

import pytest

from lab import delivery
from lab.clusters import eventually
from lab.delivery import NO_ANSWER, arrivals
from lab.installed import findings, kubectl
from lab.request_stream import WAIT_SECONDS
from lab.shared_install import namespace
from lab.twins import Site
from lab.workloads import GATEWAYS, Workloads
from test_twins_outages import BOTH_GATEWAYS, DIVERSION_SECONDS, PEER, stopped

pytestmark = pytest.mark.disruptive
ORDERS = [["local", "rest"], ["remote", "local"], ["rest"], ["cluster/us"], ["cluster/eu"], ["remote"]]
# kube-proxy follows a change within its `minSyncPeriod` of 1 s, and `--wait` does not include that.
PROXY_SECONDS = 2
PINNED = {"order": ["cluster/us"]}


@pytest.fixture(scope="module")
def sites(lab, with_starling):
    with namespace(with_starling) as name:
        eu, us = (Site(context, name) for context in with_starling)
        for site in (eu, us):
            site.apply(*delivery.exported("db", 1), *delivery.exported("canary", 2))
            delivery.start_servers(site)
        delivery.wait_for_endpoints(eu, {"db": {"eu": 1, "us": 1}, "canary": {"eu": 2, "us": 2}})
        yield eu, us


@pytest.fixture
def outside(sites):
    site = Site("eu", f"outside-{os.urandom(3).hex()}")
    kubectl("eu", "create", "namespace", site.namespace)
    site.start_clients(delivery.pod("client", "sleep", "infinity"))
    yield site
    kubectl("eu", "delete", "namespace", site.namespace, "--wait=false")


def draw(rng):
    """A policy, and the number of Pods in each cluster."""
    weight = rng.choice([1, 10, 50, 75, 99])
    policy = {"weights": {"eu": weight, "us": 100 - weight}} if rng.random() < 0.5 else {"order": rng.choice(ORDERS)}
    return policy, {cluster: rng.randint(0, delivery.MOST_PODS) for cluster in ("eu", "us")}


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (2, 3))])
def test_connections_arrive_where_explain_says(lab, sites, seed):
    eu, rng = sites[0], random.Random(seed)
    draws = {f"draw-{seed}-{number}": draw(rng) for number in range(4)}
    for site in sites:
        site.apply(*(one for name, (_, pods) in draws.items() for one in delivery.exported(name, pods[site.context])))
    delivery.wait_for_endpoints(eu, {name: pods for name, (_, pods) in draws.items()})
    chosen = {name: policy for name, (policy, _) in draws.items()}
    chosen |= {"db": PINNED, "canary": {"weights": {"eu": 99, "us": 1}}}
    names = [f"{name}.{eu.namespace}" for name in chosen] + [f"canary.{eu.namespace}.svc.clusterset.local"]
    db, canary = (f"{name}.{eu.namespace}" for name in ("db", "canary"))

    def compare():
        time.sleep(PROXY_SECONDS)
        seen, said = arrivals(eu.python("client"), names, 400), delivery.explained(eu, names)
        wrong = {name: found for name in names if (found := delivery.differences(said[name], seen[name]))}
        assert not wrong, draws
        return said

    def stays(text):
        return f"clients that call {db} still reach its local Pods" in text and f"{db}.svc.clusterset.local" in text

    with delivery.policies(eu, chosen) as plan:
        assert f"{eu.namespace}/canary gets eu 67%, us 33% where kube-proxy or DNS chooses" in plan and not stays(plan)
        said = compare()
        assert (said[db], said[canary]) == ({"us": 1}, {"eu": 0.99, "us": 0.01})
        with delivery.drained("us") as text:
            assert f"{eu.namespace}/db has no other cluster in its traffic policy" in text
            assert compare()[db] == {}
        assert "PolicyNotApplied" not in findings("eu")
        with delivery.translating_first(lab.clusters["eu"]):
            assert compare()[db] == {"eu": 1}
            assert stays(delivery.run("doctor").stdout)
            with delivery.drained("eu") as text:
                assert stays(text)
                assert compare()[canary] == {"eu": 1}


def start_caller(site, name, target):
    """A Pod that connects as soon as it starts, as a pool does. Returns the cluster that answers."""
    site.apply(delivery.pod(name, "python3", "-c", delivery.CLIENT, "1", "30", target, restartPolicy="Never"))
    site.kubectl("wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Succeeded", f"--timeout={WAIT_SECONDS}s")
    return list(ast.literal_eval(site.kubectl("logs", name))[target])


def test_the_first_connection_of_a_new_pod_follows_the_order(sites, outside):
    eu = sites[0]
    with delivery.policies(eu, {"db": PINNED}):
        assert [start_caller(eu, f"new-{number}", "db") for number in range(2)] == [["us"]] * 2
        assert start_caller(outside, "new", f"db.{eu.namespace}") == ["eu"]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["peers", "gateways", "agents", "cut"])
def test_no_outage_leads_to_the_cluster_that_the_order_leaves_out(lab, sites, outside, fault):
    eu, cluster = sites[0], lab.clusters["eu"]
    db, control = f"db.{eu.namespace}", f"canary.{eu.namespace}"

    def places(site, name):
        return set(arrivals(site.python("client"), [name], 5)[name])

    with delivery.policies(eu, {"db": PINNED, "canary": {"order": ["cluster/us", "local"]}}):
        eventually(lambda: places(eu, control) == {"us"}, WAIT_SECONDS, "the control is diverted", 0.5)
        with contextlib.ExitStack() as outage:
            if fault == "cut":
                lab.clusters["us"].cut()
                outage.callback(lab.clusters["us"].heal)
            else:
                outage.enter_context(stopped(*{
                    "peers": [PEER], "gateways": [PEER, *BOTH_GATEWAYS], "agents": ["daemonset/starling-node"]}[fault]))
            end = time.monotonic() + (DIVERSION_SECONDS + 2 if fault == "agents" else 10)
            while time.monotonic() < end:
                assert places(eu, db) <= ({"us"} if fault in ("peers", "agents") else {"us", NO_ANSWER})
                assert places(outside, db) == {"eu"}
            assert places(eu, control) == {"us" if fault == "peers" else "eu"}
        Workloads(cluster).wait_until_ready(GATEWAYS, 2)
        eventually(lambda: places(eu, db) == {"us"}, WAIT_SECONDS, "the other cluster answers again", 0.5)


@pytest.mark.slow
def test_a_reused_address_has_neither_the_rights_nor_the_traffic_of_its_last_pod(lab, sites, outside):
    (eu, us), node = sites, lab.clusters["eu"].control_plane
    remote, report = f"remote.{eu.namespace}", f"report.{eu.namespace}"

    def start(site, name, address=""):
        if address:
            # The plugin host-local takes the next free address, and would come back to this one only after all others.
            (network, last), leases = address.rsplit(".", 1), "/var/lib/cni/networks/pods"
            eventually(lambda: address not in node.run("ls", leases).split(), WAIT_SECONDS, "a free address", 0.1)
            node.run("sh", "-c", f"printf {network}.{int(last) - 1} > {leases}/last_reserved_ip.0")
        site.start_clients(delivery.pod(
            name, "python3", "-c", delivery.SERVER, name, labels={"among-9": "true"}, nodeName=node.name))
        if address:
            site.kubectl("exec", name, "--", "python3", "-c", delivery.ANNOUNCER, address)
        return site.kubectl("get", "pod", name, "-o", "jsonpath={.status.podIP}")

    def calls(site, name):
        return (set(arrivals(site.python(name), [remote], 1, 2)[remote]),
                set(arrivals(us.python("client"), [report], 1, 2)[report]))

    us.apply(*delivery.exported("remote", 1))
    eu.apply(*delivery.exported("report", 9))
    address = start(eu, "first")
    eventually(lambda: calls(eu, "first") == ({"us"}, {"first"}), WAIT_SECONDS, "the Pod calls and is called", 0.5)
    with stopped(PEER):
        eu.kubectl("delete", "pod/first")
        assert start(outside, "visitor", address) == address
        assert calls(outside, "visitor") == ({NO_ANSWER}, {NO_ANSWER})
        assert arrivals(eu.python("client"), [remote], 5)[remote] == {"us": 5}
        outside.kubectl("delete", "pod/visitor")
        assert start(eu, "second", address) == address
    # The address never leaves the node's document, so it returns only by the peer's confirmation.
    eventually(lambda: calls(eu, "second") == ({"us"}, {"second"}), WAIT_SECONDS, "the new Pod is served", 0.5)
