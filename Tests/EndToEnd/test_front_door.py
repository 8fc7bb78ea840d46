"""Clients outside of the slice, on real clusters. `test_doors.py` has the nodes' rules alone."""

import json
import subprocess

import pytest

from lab import front_door, installed, twins
from lab.clusters import binaries, eventually
from lab.front_door import ANNOTATION, Customer
from lab.isolation import call
from lab.ordinary_changes import Application, read_slice
from lab.request_stream import WAIT_SECONDS
from lab.shared_install import output


@pytest.mark.slow
@pytest.mark.parametrize("way", ["announced", "plain", "spread"])
def test_a_move_costs_outside_clients_no_request(lab, with_starling, way):
    requests = front_door.there_and_back(list(lab.clusters.values()), way)
    assert [one for calls in requests.values() for one in calls if one.error] == []


@pytest.mark.slow
def test_an_ingress_controller_in_the_slice_uses_what_kube_proxy_does_not_see(lab, with_starling, namespace):
    here = twins.Site("eu", namespace)
    for context in ("eu", "us"):
        front_door.start(Application(context, "web", namespace=namespace))
    with front_door.traefik(lab.clusters["eu"], here) as address, Customer("traefik", address) as customer:
        here.kubectl("label", "namespace", f"{namespace}-ingress",
                     f"starling.dev/slice={read_slice()['metadata']['name']}")
        here.kubectl("annotate", "serviceexport/web", "starling.dev/affinity=remote")
        customer.wait_for("eu")
        here.kubectl("annotate", "service/web", "starling.dev/span=true")
        customer.wait_for("eu", "us")
        assert here.items("endpointslices", "-l", "starling.dev/import=web,service.kubernetes.io/headless")


@pytest.mark.slow
def test_export_and_doctor_name_the_door_for_an_ingress(lab, with_starling, namespace):
    here = twins.Site("eu", namespace)
    for context in ("eu", "us"):
        front_door.start(Application(context, "web", namespace=namespace))
    command = f"-n {namespace} annotate service web {ANNOTATION}=true"

    def export():
        words = [binaries() / "starling", "export", f"{namespace}/web", "--context", "eu"]
        return subprocess.run(words, capture_output=True, text=True, check=True).stderr

    assert command not in export()
    with front_door.traefik(lab.clusters["eu"], here) as address, Customer("traefik", address) as customer:
        customer.wait_for("eu")
        assert command in export()
        here.kubectl("scale", "deployment/web", "--replicas=0")
        finding = eventually(lambda: installed.findings("eu").get("ConnectionsDenied"), WAIT_SECONDS, "a finding", 2)
        assert command in finding["advice"] and not finding.get("command")
        here.kubectl("annotate", "service/web", f"{ANNOTATION}=true")
        customer.wait_for("us")
        assert command not in export()


@pytest.fixture
def without_redirects(lab):
    """The lab's client is on the nodes' link. A node answers it with ICMP redirects for a Service without endpoints,
    and those use up the rate for kube-proxy's refusals (`ip_rt_send_redirect` in Linux), also without Starling."""
    def switch(value):
        for node in lab.clusters["eu"].nodes:
            node.run("sh", "-c", f"for one in /proc/sys/net/ipv4/conf/all /proc/sys/net/ipv4/conf/eth0; "
                                 f"do echo {value} > $one/send_redirects; done")
    switch(0)
    yield
    switch(1)


@pytest.mark.usefixtures("without_redirects")
def test_the_annotation_turns_a_refusal_into_an_answer(lab, with_starling, namespace):
    here = twins.Site("eu", namespace)
    for context, replicas in (("eu", 0), ("us", 1)):
        front_door.start(Application(context, "web", replicas, namespace=namespace))
    here.kubectl("patch", "service/web", "-p", '{"spec": {"type": "LoadBalancer"}}')
    outsider = twins.client("outsider")
    outsider["metadata"]["labels"] = {"starling.dev/opt-out": "true"}
    here.start_clients(outsider, twins.client("member"))
    front_door.wait_until_borrowed(here)

    def outsider_gets(text):
        eventually(lambda: text in call("eu", namespace, "outsider", "web", seconds=2), WAIT_SECONDS, text, 0.5)

    with Customer("balancer", front_door.address_of(here, "web")) as customer:
        eventually(lambda: ANNOTATION in json.dumps(installed.findings("eu").get("OutsideClientsUnserved", "")),
                   WAIT_SECONDS, "doctor names the annotation", 2)
        customer.wait_for("ConnectionRefusedError")
        outsider_gets("refused")
        eventually(lambda: "web-" in call("eu", namespace, "member", "web"), WAIT_SECONDS, "the failover", 0.5)
        listed = here.items("endpointslices", "-l", "kubernetes.io/service-name=web")
        assert [one for part in listed for one in part.get("endpoints") or []] == []
        changed = read_slice()
        changed["spec"]["traffic"]["policies"] = [{"services": [f"{namespace}/web"], "order": ["remote"]}]
        assert f"outside clients of {namespace}/web in eu" in output("plan", "-f", "-", text=json.dumps(changed))
        # Without a terminal and without --yes, it shows its plan and sends nothing.
        drain = subprocess.run([binaries() / "starling", "drain", "eu"], capture_output=True, text=True)
        assert drain.returncode and f"outside clients of {namespace}/web in eu" in drain.stdout

        here.kubectl("annotate", "service/web", f"{ANNOTATION}=true")
        customer.wait_for("us")
        outsider_gets("web-")
        del changed["spec"]["traffic"]
        closing = subprocess.run([binaries() / "starling", "apply", "-f", "-"], input=json.dumps(changed),
                                 capture_output=True, text=True)
        assert "needs a confirmation" in closing.stderr and f"{namespace}/web" in closing.stdout
        here.kubectl("patch", "service/web", "-p", '{"spec": {"loadBalancerSourceRanges": ["203.0.113.0/24"]}}')
        customer.wait_for("TimeoutError", count=1)
