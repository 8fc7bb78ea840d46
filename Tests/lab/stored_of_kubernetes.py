"""Records what a peer stores in Kubernetes, at three moments of its life beside a real API server."""

import json
import pathlib
import shutil
import signal

from . import clusters, stored, stored_site
from .kube import world
from .kube.traits import Traits
from .kubernetes_api import API, Kubeconfig, kubeconfigs
from .stored_relay import Relay
from .stored_site import CLUSTER, Peer, Site

TEAL = """\
apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: teal}
spec:
  cidr: 10.11.0.0/16
  members: [{cluster: eu, namespaces: [mall]}]
  spread: [{deployment: mall/web, replicas: 2}]
"""


def add_workload(site: Site) -> None:
    kube, labels = API(site.server), {"app": "web"}
    for number in range(5):
        site.kube.call("POST", "api/v1/nodes", {
            "metadata": {"name": f"node-{number}"},
            "status": {"addresses": [{"type": "InternalIP", "address": f"192.0.2.{number + 1}"}]}})
    kube.apply("Namespace", "", "mall", labels={"starling.dev/slice": "teal"})
    kube.apply("Service", "mall", "web", spec={"ports": [{"name": "http", "port": 80}], "sessionAffinity": "ClientIP"})
    kube.apply(
        "EndpointSlice", "mall", "web", labels={"kubernetes.io/service-name": "web"}, addressType="IPv4",
        ports=[{"name": "http", "port": 8080}], endpoints=[{"addresses": ["10.0.0.4"], "conditions": {"ready": True}}])
    kube.apply("ServiceExport", "mall", "web")
    site.kube.call("POST", "apis/apps/v1/namespaces/mall/deployments", {
        "metadata": {"name": "web", "annotations": {"starling.dev/spread-max": "5"}},
        "spec": {"selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "none"}]}}}})


def restart_without_volume(peer: Peer) -> None:
    peer.kill(signal.SIGTERM)
    shutil.rmtree(peer.directory / "data")
    peer.start()
    stored.wait_for(peer, f"cluster/{CLUSTER}")


def record_waiting(site: Site, peer: Peer, target: pathlib.Path) -> None:
    """The peer is not admitted yet, so its store has its own token and that of the second peer."""
    site.lab.cli("init", "--name", "kubernetes", "--out", site.lab.directory / "admin", "--no-passphrase")
    tokens = site.lab.cli("token", "create", "--cluster", CLUSTER, "--peers", "2")
    peer.start(tokens)
    stored.wait_for_phase(peer, "waiting")
    stored.write(target / "expected.json", stored.description(peer))
    stored.save_peer(peer, target)


def record_signing(site: Site, peer: Peer, target: pathlib.Path) -> None:
    """The only peer has one slice of its admin, and two that it signed for objects. The admin declares one too."""
    peer.start()
    peer.wait_joined(stored.DEADLINE)
    peer.cli("apply", "-f", "-", "--yes", stdin=TEAL)
    stored.wait_for(peer, *(f"cluster/{CLUSTER}/{name}" for name in ("signer", "namespaces", "nodes")))
    peer.cli("grant", "--cluster", CLUSTER, "--capability", "slice:signed-*")
    site.sign(peer, "signed-0", "10.20.0.0/16")
    stored.wait_for(peer, f"cluster/{CLUSTER}/declares/signed-0")
    peer.cli("apply", "-f", "-", stdin=peer.cli("get", "slice", "signed-0", "-o", "yaml"))
    site.sign(peer, "signed-1", "10.21.0.0/16")
    expected = stored.description(peer)
    last = peer.api(f"/v1/changesets/{expected['registers']['slice/signed-1'][0]['changeset']}")
    # A changeset ends with a signature, which compression leaves as it is.
    signature = bytes.fromhex(last["raw"])[-40:-8]
    clusters.eventually(
        lambda: signature in site.entry("starling-state", expected["clusterSet"]), stored.DEADLINE,
        "the copy has the last change", 0.2)
    stored.write(target / "secrets.json", site.secrets())
    stored.write(target / "expected.json", expected)


def record_recovering(site: Site, peer: Peer, target: pathlib.Path) -> None:
    """The peer lost its API server and then its volume. It waits for a host, which holds the news of the outage."""
    edge = Peer(site.lab, "edge")
    edge.start(peer.cli("token", "create", "--cluster", edge.name).strip())
    edge.wait_joined(stored.DEADLINE)
    peer.cli("slice", "join", "teal", edge.name, "--yes")
    stored.wait_for(edge, f"slice/teal/export/{CLUSTER}/mall/web/0", f"slice/teal/replicas/{CLUSTER}/mall/web")
    clusters.eventually(
        lambda: json.loads(site.entry("starling-identity", "starling-0.json"))["seeds"], stored.DEADLINE,
        "the identity names the host", 0.2)
    site.relay.close()
    clusters.eventually(
        lambda: any("/outage/" in path for path in stored.values(edge)), stored.DEADLINE, "an outage", 0.5)
    stored.write(target / "expected.json", stored.description(edge, peer))
    stored.save_peer(edge, target)
    site.relay = Relay(site.lab, site.server)
    restart_without_volume(peer)
    stored.save_peer(peer, target)
    stored.write(target / "secrets.json", site.secrets())


def record_at(server: Kubeconfig, target: pathlib.Path) -> None:
    with stored_site.opened(server) as site:
        site.create_secrets({})
        add_workload(site)
        peer = site.peer()
        for name, step in (("waiting", record_waiting), ("signing", record_signing), ("recovering", record_recovering)):
            step(site, peer, target / name)
            stored.save_admin(site.lab.directory / "admin", target / name)


def record(target: pathlib.Path) -> None:
    with world.started([Traits(CLUSTER, nodes=0)]):
        record_at(Kubeconfig(kubeconfigs()[0]), target)
