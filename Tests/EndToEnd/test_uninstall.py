"""Real clusters and their nodes are as before when they leave the slice, and after `starling uninstall`."""


import pytest

from lab import traces
from lab.clusters import eventually
from lab.installed import HOME, kubectl, starling
from lab.shared_install import output
from lab.traces import AGENT_FOLDERS

pytestmark = pytest.mark.destructive


def test_without_a_slice_only_the_agents_files_stay_on_a_node(lab, pair, before_install):
    output("slice", "leave", "default", "eu", "--yes")
    for node in lab.clusters["eu"].nodes:
        eventually(lambda node=node: all(name.startswith(AGENT_FOLDERS) for name in before_install.changes(node)),
                   90, f"{node.name} is as before", 1)


def test_uninstall_leaves_nothing_in_the_clusters_or_on_the_nodes(pair, before_install, capfd):
    for context in reversed(pair):
        assert traces.in_cluster(context) != before_install.clusters[context]
        kubectl(context, "delete", "serviceexports", "--all", "-A")
        kubectl(context, "create", "clusterrolebinding", "ours", "--clusterrole=starling-spread",
                f"--serviceaccount={HOME}:starling")
        kubectl(context, "create", "service", "clusterip", "lookalike", "--tcp=80")
        kubectl(context, "label", "service/lookalike", "app.kubernetes.io/managed-by=starling")
        assert starling("uninstall", "--context", context, "--yes") == 0
        assert "apply again after a new install: ours\n" in capfd.readouterr().err
        kubectl(context, "delete", "clusterrolebinding/ours", "service/lookalike")
        kubectl(context, "delete", "endpoints,endpointslices", "-l", "app=lookalike", "--ignore-not-found")
        assert traces.in_cluster(context) == before_install.clusters[context]
    for node in before_install.nodes:
        assert before_install.changes(node) == set()
