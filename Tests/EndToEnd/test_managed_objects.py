"""The objects that a peer keeps up in a real cluster, outside of its own namespace."""

import json

from lab.clusters import eventually
from lab.installed import HOME
from lab.kube.traits import COREFILE
from lab.shared_install import output


def undo_the_edit_of_the_corefile(lab):
    eu = lab.clusters["eu"]

    def corefile():
        return eu.kubectl("-n", "kube-system", "get", "configmap/coredns", "-o", "jsonpath={.data.Corefile}")
    edited = corefile()
    assert edited.startswith(COREFILE) and "clusterset.local" in edited
    eu.kubectl("-n", "kube-system", "patch", "configmap/coredns", "-p", json.dumps({"data": {"Corefile": COREFILE}}))
    eventually(lambda: corefile() == edited, 60, "the block is back", 0.2)


def sign_isolation_and_placement(lab, namespace):
    eu = lab.clusters["eu"]
    for cluster in lab.clusters.values():
        cluster.kubectl("create", "clusterrolebinding", "placement", "--clusterrole=starling-placement",
                        f"--serviceaccount={HOME}:starling")
    plain = json.loads(output("get", "slice", "default", "-o", "json"))
    changed = plain | {"spec": plain["spec"] | {
        "isolation": {"enabled": True},
        "placement": {"labels": {"tier": "web"}, "quotas": {"pods": "50"}, "limits": {"max": {"memory": "1Gi"}}}}}
    eu.kubectl("create", "-f", "-", text=output("sign", "-f", "-", "--out", "-", text=json.dumps(changed)))

    def made(cluster):
        return cluster.kubectl("-n", namespace, "get", "networkpolicies,quota,limitranges", "-o", "name").split()
    eventually(lambda: all(len(made(one)) == 3 for one in lab.clusters.values()), 60, "the objects are there", 0.5)
    for cluster in lab.clusters.values():
        cluster.kubectl("wait", "namespace", namespace, "--for=jsonpath={.metadata.labels.tier}=web")
    eu.kubectl("wait", "signedchangesets", "--all", "--for=jsonpath={.status.phase}")

    output("apply", "-f", "-", "--yes", "--wait", text=json.dumps(plain))
    eventually(lambda: not any(map(made, lab.clusters.values())), 60, "the objects are gone", 0.5)
    for cluster in lab.clusters.values():
        cluster.kubectl("delete", "clusterrolebinding", "placement")


def test_the_peer_restores_its_part_of_the_corefile(lab, with_starling):
    undo_the_edit_of_the_corefile(lab)


def test_a_signed_object_brings_isolation_and_placement(lab, namespace):
    sign_isolation_and_placement(lab, namespace)
