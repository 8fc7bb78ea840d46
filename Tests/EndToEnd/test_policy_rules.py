"""The rules of the lab's enforcer of NetworkPolicies, between network namespaces that stand for a node and its Pods."""

import contextlib
import os
import socket

import pytest

from lab.kube.policy_rules import NO_RULES, Pod, Rules, running
from lab.namespaces import Namespace, connect

PODS = {
    "db": Pod("shop", "node", "10.1.1.2", {"app": "db"}, [{"name": "sql", "containerPort": 81, "protocol": "TCP"}]),
    "web": Pod("shop", "node", "10.1.2.2", {"app": "web"}),
    "guest": Pod("other", "node", "10.1.3.2", {"app": "web"})}
NAMESPACES = {"shop": {"team": "a"}, "other": {}}
SERVICE, WEB = "10.96.0.5", {"matchLabels": {"app": "web"}}
TEAMLESS = {"matchExpressions": [{"key": "team", "operator": "NotIn", "values": ["a"]}]}
ALL = "web:80 web:81 guest:80 guest:81"


@pytest.fixture(scope="module")
def hosts():
    """Each listens at 80 and 81. Port 90 of the Service leads to db's 80."""
    with contextlib.ExitStack() as stack:
        made = {}
        for name in ("node", *PODS):
            made[name] = Namespace(f"policy-{os.getpid()}-{name}")
            stack.callback(made[name].delete)
            for port in (80, 81):
                stack.enter_context(made[name].call(socket.create_server, ("", port)))
        for name, pod in PODS.items():
            connect(made["node"], f"to-{name}", made[name], "eth0")
            made["node"].ip(f"addr add {pod.address[:-1]}1/24 dev to-{name}")
            made[name].ip(f"addr add {pod.address}/24 dev eth0")
            made[name].ip(f"route add default via {pod.address[:-1]}1")
        made["node"].check(["sysctl", "-qw", "net.ipv4.ip_forward=1"])
        made["node"].check(["nft", "table ip services { chain calls { type nat hook prerouting priority dstnat; "
                            f"ip daddr {SERVICE} tcp dport 90 dnat to 10.1.1.2:80; }}; }}"])
        yield made


def policy(direction, *rules, app="db"):
    return {"metadata": {"namespace": "shop"}, "spec": {
        "podSelector": {"matchLabels": {"app": app}}, "policyTypes": [direction], direction.lower(): rules}}


def enforce(hosts, *policies):
    """A refusal in place of silence spares the tests a wait."""
    script = Rules(policies, list(PODS.values()), NAMESPACES).script("node")
    hosts["node"].check(["nft", script.replace("counter drop", "reject with tcp reset")])


def reaches(host, address, port):
    try:
        host.call(socket.create_connection, (address, port), 10).close()
    except ConnectionRefusedError:
        return False
    return True


def tcp(port, **more):
    return {"ports": [{"protocol": "TCP", "port": port, **more}]}


@pytest.mark.parametrize(("policies", "admitted"), [
    ([], ALL),
    ([policy("Ingress")], ""),
    ([policy("Egress")], ALL),
    ([policy("Ingress"), policy("Ingress", {})], ALL),
    ([policy("Ingress", {"from": [{"podSelector": WEB}]})], "web:80 web:81"),
    ([policy("Ingress", {"from": [{"podSelector": {"matchLabels": {"app": "absent"}}}]})], ""),
    ([policy("Ingress", {"from": [{"podSelector": WEB, "namespaceSelector": TEAMLESS}]})], "guest:80 guest:81"),
    ([policy("Ingress", {"from": [{"podSelector": WEB}, {"namespaceSelector": TEAMLESS}]})], ALL),
    ([policy("Ingress", {"from": [{"namespaceSelector": {}}]} | tcp(80))], "web:80 guest:80"),
    ([policy("Ingress", {"from": [{"ipBlock": {"cidr": "10.1.0.0/16", "except": ["10.1.3.0/24"]}}]})], "web:80 web:81"),
    ([policy("Ingress", {"from": [{"ipBlock": {"cidr": "::/0"}}]})], ""),
    ([policy("Ingress", tcp("sql"))], "web:81 guest:81"),
    ([policy("Ingress", tcp(70, endPort=80))], "web:80 guest:80"),
    ([policy("Ingress", {"ports": [{"protocol": "UDP"}, {"protocol": "SCTP", "port": 80}]})], ""),
    ([policy("Egress", tcp("sql"), app="web")], "web:81 guest:80 guest:81"),
    ([policy("Egress", tcp(81), app="web"), policy("Ingress", tcp(80))], "guest:80")])
def test_who_reaches_a_pod(hosts, policies, admitted):
    enforce(hosts, *policies)
    assert [f"{name}:{port}" for name in ("web", "guest") for port in (80, 81)
            if reaches(hosts[name], PODS["db"].address, port)] == admitted.split()


def test_a_pod_and_its_node_always_reach_each_other(hosts):
    enforce(hosts, policy("Ingress"), policy("Egress"))
    assert reaches(hosts["node"], PODS["db"].address, 80) and reaches(hosts["db"], "10.1.1.1", 80)
    assert not reaches(hosts["db"], PODS["web"].address, 80)


def test_rules_see_the_pod_behind_a_service(hosts):
    enforce(hosts, policy("Egress", tcp(90), {"to": [{"ipBlock": {"cidr": f"{SERVICE}/32"}}]}, app="web"))
    assert not reaches(hosts["web"], SERVICE, 90)
    enforce(hosts, policy("Egress", tcp(80), app="web"))
    assert reaches(hosts["web"], SERVICE, 90)


def test_a_node_has_rules_only_for_its_own_running_pods():
    def script(phase="Running", **spec):
        pod = {"metadata": {"namespace": "shop", "labels": {"app": "db"}},
               "spec": {"nodeName": "node", "containers": []} | spec, "status": {"podIP": "10.1.1.2", "phase": phase}}
        return Rules([policy("Ingress")], running([pod]), NAMESPACES).script("node")
    assert script() != NO_RULES == script("Succeeded") == script(hostNetwork=True) == script(nodeName="other")
