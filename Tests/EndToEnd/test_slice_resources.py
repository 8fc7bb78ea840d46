"""Slice objects at real API servers, with peers that have the rights of deploy/kubernetes."""

import json
import signal
import subprocess

import pytest

from lab.clusters import eventually
from lab.kubernetes_api import install, kubeconfigs
from lab.kubernetes_lab import SLICE, KubernetesLab

pytestmark = pytest.mark.destructive


class Fleet:
    """The clusters a and b. The objects are applied in a."""

    def __init__(self, lab):
        self.lab = lab
        self.a, self.b = lab.form()

    def kubectl(self, *words, text=None):
        done = subprocess.run(
            ["kubectl", "--kubeconfig", self.lab.kubeconfigs[0], *words], input=text, capture_output=True, text=True)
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
