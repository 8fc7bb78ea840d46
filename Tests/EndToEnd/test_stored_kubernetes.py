"""What each release stored in Kubernetes opens whole. The peers run beside a real API server."""

import base64
import json
import signal

import pytest

from lab import stored, stored_site
from lab.clusters import eventually
from lab.kubernetes_api import API, Kubeconfig, kubeconfigs
from lab.stored_site import CLUSTER, HOME

# A peer writes these from what it finds in its cluster. The copy of the state has no register of a slice's own scope.
OF_THE_CLUSTER = {"info", "namespaces", "nodes", "gateway", "export", "replicas", "declares"}


def recordings(*parts):
    found = [release / "stored" / part for part in parts for release in stored.releases(part)]
    assert found
    return pytest.mark.parametrize("recording", found, ids=lambda path: f"{path.parents[1].name}-{path.name}")


@pytest.fixture(scope="module")
def server(api_servers):
    found = Kubeconfig(kubeconfigs()[0])
    yield found
    API(found).delete("Namespace", "", HOME)


@pytest.fixture
def site(server):
    with stored_site.opened(server) as made:
        yield made


def open_copy(site, recording, age=stored.FIVE_YEARS):
    copy = stored.Copy(site.lab, recording, age)
    site.lab.clocks = dict.fromkeys(copy.expected["peers"], copy.clock)
    return copy


def start(peer, copy, phase="joined"):
    """With its data directory, if the recording has one."""
    if (copy.folder / peer.name).exists():
        (copy.folder / peer.name).rename(peer.directory / "data")
    peer.start()
    stored.wait_for_phase(peer, phase)
    status = peer.api("/v1/status")
    assert (status["key"], status["clusterSet"]["id"]) == (
        copy.expected["peers"][peer.name]["key"], copy.expected["clusterSet"])
    return peer


def changed(recorded, found):
    return {path: (values, found.get(path)) for path, values in recorded.items() if found.get(path) != values}


def lasting(registers):
    return {path: values for path, values in registers.items() if not OF_THE_CLUSTER & set(path.split("/")[2:3])}


@recordings("signing", "installed")
def test_a_peer_without_a_volume_has_its_slices_and_signs_with_its_key(site, recording):
    copy = open_copy(site, recording)
    site.create_secrets(stored.read(recording / "secrets.json"))
    peer = start(site.peer(), copy)
    recorded = lasting(copy.expected["registers"])
    assert changed(recorded, stored.registers(peer)) == {}
    assert {f"slice/{one['name']}" for one in peer.api("/v1/slices")} == {
        path for path in recorded if path.rpartition("/")[0] == "slice"}

    if recording.name == "installed":  # An install grants nothing to the signing key.
        copy.cli(peer, "grant", "--cluster", CLUSTER, "--capability", "slice:signed-*")
    # Takes 30 s: a peer that started from the copy first leaves others the time to publish their exports again.
    site.sign(peer, "signed-2", "10.22.0.0/16")
    found = stored.registers(peer)
    assert found["slice/signed-2"][0]["author"] == recorded[f"cluster/{CLUSTER}/signer"][0]["value"]["key"]
    assert changed(recorded, found) == {}


@pytest.mark.slow
@recordings("signing")
def test_the_ledger_deletes_the_slice_whose_object_is_gone(site, recording):
    copy = open_copy(site, recording)
    secrets = stored.read(recording / "secrets.json")
    # The ledger holds only under the CRD that it names, and each API server gives that a new UID.
    data = secrets["starling-signer"]["data"]
    ledger = base64.b64decode(data["ledger"]).decode()
    definition = site.kube.call("GET", "apis/apiextensions.k8s.io/v1/customresourcedefinitions/slices.starling.dev")
    ledger = ledger.replace(json.loads(ledger)["definition"], definition["metadata"]["uid"])
    data["ledger"] = base64.b64encode(ledger.encode()).decode()
    site.create_secrets(secrets)
    peer = start(site.peer(), copy)
    eventually(lambda: stored.registers(peer)["slice/signed-1"][0]["value"] is None, stored.DEADLINE, "a deletion", 0.5)
    assert "slice/teal" in stored.values(peer)


@recordings("waiting", "signing")
def test_a_spare_token_in_the_store_or_the_secret_admits_the_second_peer(site, recording):
    copy = open_copy(site, recording, stored.TEN_MINUTES)
    is_waiting = recording.name == "waiting"
    site.create_secrets({} if is_waiting else stored.read(recording / "secrets.json"))
    first = start(site.peer(), copy, "waiting" if is_waiting else "joined")
    if is_waiting:
        copy.cli(first, "admit", CLUSTER, "--yes")
    second = site.peer("starling-1")
    second.settings = {"seeds": [f"{first.address}:{first.gossip_port}"]}
    second.start()
    stored.wait_for_phase(second, "joined")
    key = second.api("/v1/status")["key"]
    eventually(lambda: key in {one["key"] for one in first.api("/v1/members")}, stored.DEADLINE, "the peers meet")


@recordings("recovering")
def test_a_recovery_goes_on_and_an_outage_ends(site, recording):
    copy = open_copy(site, recording)
    site.create_secrets(stored.read(recording / "secrets.json"))
    edge = start(stored_site.Peer(site.lab, "edge"), copy)
    recorded = {path: values for path, values in copy.expected["registers"].items() if path != "cluster/edge/info"}
    assert changed(recorded, stored.registers(edge)) == {}

    peer, marks = site.peer(), {"restored", "missing-state"}
    (copy.folder / peer.name).rename(peer.directory / "data")
    assert marks <= stored.store_keys(peer)
    start(peer, copy)
    outage, = (path for path in recorded if "/outage/" in path)
    eventually(lambda: outage not in stored.values(edge), stored.DEADLINE, "the outage ends", 0.5)
    del recorded[outage]
    assert changed(lasting(recorded), stored.registers(peer)) == {}
    eventually(lambda: "synced with other peers" in peer.log_tail(1000), stored.DEADLINE, "the recovery ends")
    peer.kill(signal.SIGTERM)
    assert not marks & stored.store_keys(peer)
