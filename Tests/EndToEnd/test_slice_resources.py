"""Slice objects at real API servers, with peers that have the rights of deploy/kubernetes."""

import copy
import json
import os
import signal
import subprocess
import unittest.mock

import pytest

from lab import older
from lab.clusters import eventually
from lab.kubernetes_api import install, kubeconfigs
from lab.kubernetes_lab import SLICE, KubernetesLab

pytestmark = pytest.mark.destructive


class Fleet:
    """The clusters a and b. The objects are applied in a."""

    def __init__(self, lab):
        self.lab = lab
        self.a, self.b = lab.form()
        self.kubeconfig = lab.kubeconfigs[0]

    def kubectl(self, *words, text=None):
        done = subprocess.run(
            ["kubectl", "--kubeconfig", self.kubeconfig, *words], input=text, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(done.stderr)
        return done.stdout

    def apply(self, name, number, *flags, members=("a", "b"), **spec):
        spec |= {"cidr": f"10.{number}.0.0/16", "members": [{"cluster": c, "namespaces": [name]} for c in members]}
        body = {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": name}, "spec": spec}
        self.kubectl("apply", *flags, "-f", "-", text=json.dumps(body))

    def get(self, name):
        return json.loads(self.kubectl("get", "slice", name, "--ignore-not-found", "-o", "json") or "null")

    def wait(self, name, kind="Ready", status="True", reason=None):
        """Returns the condition once it describes the object's generation."""
        def found():
            item = self.get(name)
            if not item or item["status"]["observedGeneration"] != item["metadata"]["generation"]:
                return None
            return next((c for c in item["status"].get("conditions", [])
                         if (c["type"], c["status"]) == (kind, status) and reason in (None, c["reason"])), None)
        try:
            return eventually(found, 90, f"{name}: {kind}={status} {reason}", 0.2)
        except TimeoutError as error:
            raise AssertionError(f"{error}\n{self.get(name)}\n{self.a.log_tail(20)}") from None

    def declare(self, name, number, **spec):
        """Applies a slice, and waits until it is in force."""
        self.apply(name, number, **spec)
        self.wait(name)

    def wait_for_fate(self, name, fate):
        self.kubectl("wait", f"slice/{name}", f"--for=jsonpath={{.status.onDelete}}={fate}", "--timeout=90s")

    def event(self, name, reason):
        """Waits for an Event, and returns its note."""
        return eventually(lambda: self.kubectl(
            "get", "events", "-n", "default", f"--field-selector=involvedObject.name={name},reason={reason}",
            "-o", "jsonpath={.items[*].message}"), 90, f"{name}: {reason}", 0.5)

    def findings(self):
        report = json.loads(self.a.cli("doctor", "-o", "json", check=False).stdout)
        return {one["code"]: one for one in report["findings"]}

    def slices(self):
        """The members of each slice, as the other cluster knows them."""
        return {s["name"]: [m["cluster"] for m in s["members"]] for s in self.b.api("/v1/slices")}

    def wait_until_gone(self, name):
        eventually(lambda: name not in self.slices(), 90, f"{name} is deleted", 0.2)

    def outlast_deletions(self):
        """Deletes a slice of its own, by when the peer has decided on all earlier deletions."""
        self.declare("shop-last", 29)
        self.kubectl("delete", "slice", "shop-last")
        self.wait_until_gone("shop-last")


@pytest.fixture(scope="module")
def fleet(api_servers):
    if len(kubeconfigs()) < 2:
        pytest.skip("STARLING_TEST_KUBECONFIGS does not name two API servers")
    lab = KubernetesLab(kubeconfigs()[:2], installed=True)
    try:
        made = Fleet(lab)
        yield made
        made.kubectl("delete", "slices", "--all")
    finally:
        lab.close()


@pytest.fixture(scope="module")
def granted(fleet):
    fleet.b.cli("grant", "--cluster", "a", "--capability", "slice:shop-*", "--capability", f"slice:{SLICE}")


@pytest.fixture(scope="module")
def other(fleet, granted):
    """The fleet with the objects of b. Both clusters may sign `shop-both-*`."""
    fleet.b.cli("grant", "--cluster", "b", "--capability", "slice:shop-both-*")
    made = copy.copy(fleet)
    made.kubeconfig = fleet.lab.kubeconfigs[1]
    yield made
    made.kubectl("delete", "slices", "--all")


def test_without_a_grant_the_object_says_what_to_run(fleet):
    fleet.apply("shop-1", 21)
    message = fleet.wait("shop-1", "Stalled", reason="NotGranted")["message"]
    assert "starling grant --cluster a --capability slice:shop-1" in message and "starling apply -f" in message
    assert "shop-1" not in fleet.slices()


def test_the_command_grants_only_slices_of_a_known_cluster(fleet):
    for words, error in ((["--cluster", "a", "--capability", "admit"], "only slice: capabilities"),
                         (["--cluster", "c", "--capability", "slice:x"], 'cluster "c" not found'),
                         (["--capability", "slice:x"], "either a key or --cluster")):
        done = fleet.a.cli("grant", *words, check=False)
        assert done.returncode != 0 and error in done.stderr


def test_with_a_grant_it_is_signed_and_changed(fleet, request):
    fleet.apply("shop-1", 21)
    fleet.wait("shop-1", "Stalled", reason="NotGranted")
    request.getfixturevalue("granted")
    assert "signer/a" in fleet.b.cli("get", "grants")
    fleet.wait("shop-1", reason="Active")
    assert fleet.slices()["shop-1"] == ["a", "b"]
    status = fleet.get("shop-1")["status"]
    assert (status["cidr"], status["memberCount"], status["onDelete"]) == ("10.21.0.0/16", 2, "Delete")
    true = {c["type"] for c in status["conditions"] if c["status"] == "True"}
    assert true == {"Accepted", "Signed", "InForce", "Ready"}
    # A cluster can sign a slice of which it is not a member.
    fleet.apply("shop-1", 21, "--server-side", "--force-conflicts", members=["b"])
    fleet.wait("shop-1", reason="InForce")
    assert fleet.slices()["shop-1"] == ["b"] and "cidr" not in fleet.get("shop-1")["status"]


def test_refusals_give_the_reason(fleet, granted):
    fleet.declare("shop-1", 21, members=["b"])
    fleet.apply("billing", 22)
    fleet.apply("shop-2", 23, overlay="vxlan")
    fleet.apply("shop-3", 21)
    assert "but not slice:billing" in fleet.wait("billing", "Stalled", reason="OutsideGrant")["message"]
    assert "spec.overlay" in fleet.wait("shop-2", "Stalled", reason="InvalidSpec")["message"]
    assert "spec.cidr" in fleet.wait("shop-3", "Stalled", reason="ChangeRefused")["message"]
    assert set(fleet.slices()) == {SLICE, "shop-1"}
    fleet.kubectl("delete", "slice", "billing", "shop-2", "shop-3")
    with pytest.raises(RuntimeError, match="the spec cannot be removed"):
        fleet.kubectl("patch", "slice", "shop-1", "--type=merge", "-p", '{"spec": null}')


def test_an_admins_rollback_stays_until_the_spec_is_applied_again(fleet, granted):
    fleet.declare("shop-1", 21)
    fleet.declare("shop-1", 21, members=["b"])
    fleet.b.cli("rollback", "shop-1", "--yes")
    assert "slice/shop-1/member/a" in fleet.wait("shop-1", "Stalled", reason="Drifted")["message"]
    assert fleet.slices()["shop-1"] == ["a", "b"]
    fleet.kubectl("annotate", "slice", "shop-1", "starling.dev/reapply=1")
    fleet.wait("shop-1")
    assert fleet.slices()["shop-1"] == ["b"]


def test_a_deletion_waits_for_a_peer_and_that_of_a_mirror_signs_nothing(fleet, granted):
    fleet.declare("shop-1", 21, members=["b"])
    fleet.a.kill()
    fleet.kubectl("delete", "slice", "shop-1", SLICE, "--timeout=60s")
    fleet.a.start()
    fleet.wait_until_gone("shop-1")
    fleet.wait(SLICE, reason="Active")
    assert SLICE in fleet.slices() and "spec" not in fleet.get(SLICE)


def test_a_spec_adopts_a_mirror(fleet, granted):
    fleet.wait(SLICE, reason="Active")
    uid = fleet.get(SLICE)["metadata"]["uid"]
    fleet.kubectl("apply", "-f", "-", text=fleet.b.cli("get", "slice", SLICE, "-o", "yaml"))
    fleet.wait(SLICE, "InForce")
    eventually(lambda: not fleet.get(SLICE)["metadata"].get("labels"), 60, "the peer's label is gone", 0.2)
    assert fleet.get(SLICE)["metadata"]["uid"] == uid and fleet.get(SLICE)["status"]["onDelete"] == "Delete"


def test_a_slice_goes_with_the_last_object_that_declares_it(fleet, other):
    name = "shop-both-1"
    for site in (fleet, other):
        site.declare(name, 31)
    for site in (fleet, other):
        site.wait_for_fate(name, "Keep")
    fleet.kubectl("delete", "slice", name, "--cascade=foreground", "--wait=false")
    assert "b has a Slice object" in fleet.event(name, "SliceKept") and name in fleet.slices()
    other.wait_for_fate(name, "Delete")
    other.kubectl("delete", "slice", name)
    fleet.wait_until_gone(name)


@pytest.mark.slow
def test_objects_that_go_together_take_the_slice(fleet, other):
    name = "shop-both-2"
    for site in (fleet, other):
        site.declare(name, 32)
    for site in (fleet, other):
        site.kubectl("delete", "slice", name)
    fleet.wait_until_gone(name)
    fleet.outlast_deletions()
    assert name not in fleet.slices() and not [one for one in fleet.b.api("/v1/conflicts") if name in one["subject"]]


def test_an_admin_takes_a_slice_over_and_doctor_names_the_way_back(fleet, granted, tmp_path):
    name, path = "shop-6", tmp_path / "slice.yaml"
    fleet.declare(name, 26)
    eventually(lambda: fleet.b.api(f"/v1/registers?prefix=cluster/a/declares/{name}")["registers"], 90, "b knows of it")
    path.write_text(fleet.b.cli("get", "slice", name, "-o", "yaml"))
    assert "still goes with" in fleet.b.cli("apply", "-f", path, "--key", tmp_path / "missing.key")
    assert ["no change" in fleet.b.cli("apply", "-f", path, "--wait") for _ in range(2)] == [False, True]
    fleet.wait_for_fate(name, "Keep")
    fleet.wait(name)
    fleet.b.cli("delete", "slice", name, "--force", "--yes")
    cure = fleet.wait(name, "Stalled", reason="Drifted")["message"].split("`")[1]
    assert cure in eventually(lambda: fleet.findings().get("SliceStalled"), 90, "the finding", 1)["message"]
    subprocess.run(["sh", "-c", cure], env=os.environ | {"KUBECONFIG": str(fleet.kubeconfig)}, check=True)
    fleet.wait(name)
    assert name in fleet.slices() and fleet.get(name)["status"]["onDelete"] == "Delete"


@pytest.mark.slow
def test_a_peer_that_is_cut_off_deletes_only_what_no_one_declared_meanwhile(fleet, other, request):
    shared, alone = "shop-both-3", "shop-both-4"
    fleet.declare(shared, 33)
    fleet.declare(alone, 34)
    request.addfinalizer(fleet.lab.heal)
    fleet.lab.cut(fleet.a)
    fleet.kubectl("delete", "slice", shared, alone)
    other.apply(shared, 33)
    assert "answer: b" in fleet.event(shared, "DeletionWaits")
    eventually(lambda: "DeletionWaits" in fleet.findings(), 90, "the finding", 1)
    fleet.lab.heal()
    fleet.wait_until_gone(alone)
    assert "b has a Slice object" in fleet.event(shared, "SliceKept") and shared in fleet.slices()


@pytest.fixture
def older_signer(other):
    """Lets b run an earlier release that signs. The function that it gives starts b with this release."""
    folders = [folder for folder in older.DIRECTORIES if older.is_before("0.3.0", folder)
               and b"--cluster" in subprocess.check_output([f"{folder}/starling", "grant", "--help"])]
    if not folders:
        pytest.skip("STARLING_OLD_BIN has no release before 0.3.0 that signs Slice objects")

    def restart(meanwhile=lambda: None):
        other.b.kill(signal.SIGTERM)
        meanwhile()
        other.b.start()
        other.b.wait_joined()
    with unittest.mock.patch.dict(os.environ, STARLING_BIN=folders[0]):
        restart()
    yield restart
    restart()


@pytest.mark.slow
def test_an_older_signer_is_named_and_takes_no_slice_for_good(fleet, other, older_signer):
    shared, changed = "shop-both-5", "shop-both-6"
    assert "b" in eventually(lambda: fleet.findings().get("OlderSigner"), 90, "the finding", 1)["object"].split("/")
    fleet.declare("shop-7", 27, traffic={"followReplicas": True})
    other.wait("shop-7", reason="Active")
    other.declare(changed, 36)
    fleet.a.cli("slice", "leave", changed, "a", "--yes")
    other.wait(changed, "Stalled", reason="Drifted")
    for site in (other, fleet):
        site.declare(shared, 35)
    assert fleet.get(shared)["status"]["onDelete"] == "Keep"
    other.kubectl("delete", "slice", shared)
    assert "3 created" in fleet.event(shared, "Signed")
    older_signer(lambda: other.kubectl("delete", "slice", changed))
    assert "has changed" in other.event(changed, "SliceKept") and {shared, changed} <= set(fleet.slices())


@pytest.mark.slow
def test_deleting_the_crd_deletes_no_slice(fleet, granted):
    fleet.declare("shop-5", 25)
    fleet.kubectl("delete", "crd", "slices.starling.dev", "--timeout=120s")
    install(fleet.lab.kubeconfigs[0])
    fleet.kubectl("wait", "crd/slices.starling.dev", "--for=condition=Established", "--timeout=120s")
    eventually(lambda: fleet.a.kube.call("GET", f"apis/starling.dev/v1alpha1/slices/{SLICE}")[0] == 200,
               120, "the mirror is back", 0.2)
    fleet.outlast_deletions()
    assert {SLICE, "shop-5"} <= set(fleet.slices())


def test_the_next_leader_signs_with_the_same_key(fleet, granted):
    fleet.apply("shop-4", 24, members=["a"])
    fleet.wait("shop-4")
    second = fleet.lab.another_peer(fleet.a)
    fleet.a.kill(signal.SIGTERM)
    fleet.a = second
    fleet.apply("shop-4", 24)
    fleet.wait("shop-4")
    assert fleet.slices()["shop-4"] == ["a", "b"]
    assert not [each for each in fleet.b.api("/v1/conflicts") if each["subject"].startswith("slice/shop-4")]


def test_a_revocation_keeps_the_slices_and_ends_the_signing(fleet, granted):
    fleet.declare("shop-4", 24)
    fleet.b.cli("revoke", "signer/a", "--keep", "all", "--yes")
    assert "revoked" in fleet.wait("shop-4", "Accepted", "False", "NotGranted")["message"]
    fleet.apply("shop-4", 24, members=["b"])
    fleet.wait("shop-4", "Stalled", reason="NotGranted")
    assert fleet.slices()["shop-4"] == ["a", "b"]


def test_a_cluster_that_is_removed_loses_its_grant(fleet):
    fleet.b.cli("grant", "--cluster", "a", "--capability", "slice:shop-*")
    fleet.declare("shop-4", 24, members=["b"])
    fleet.b.cli("delete", "cluster", "a", "--force", "--yes")
    states = [g["state"] for g in fleet.b.api("/v1/grants")["grants"] if g["message"].startswith("@signer/a ")]
    assert set(states) == {"void"} and fleet.slices()["shop-4"] == ["b"]
