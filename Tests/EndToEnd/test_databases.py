"""etcd, Redis Cluster and PostgreSQL form across clusters by their guides, and keep every acknowledged write."""

import json
import os

import pytest

from lab import advice, databases, guides, installed
from lab.clusters import eventually
from lab.databases import ETCD, POSTGRESQL, REDIS, WAIT_SECONDS
from lab.workloads import GATEWAYS, Workloads

pytestmark = [pytest.mark.slow, pytest.mark.clusters()]


@pytest.fixture(scope="module", autouse=True)
def layers():
    """`autouse` puts it before the lab, from which no mirror is reachable."""
    return {database: database.layer() for database in (ETCD, REDIS, POSTGRESQL)}


@pytest.fixture(scope="module")
def pair(layers, lab, with_starling):
    for database, layer in layers.items():
        lab.registry.push(layer, f"{database.page}:debian", "tarball")
    return with_starling


def slice_with_overlay_pod(pair, folder):
    (folder / "slice.json").write_text(json.dumps({
        "apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": "pods"}, "spec": {
            "cidr": "10.77.0.0/16", "overlay": "pod", "dns": {"ordinaryNames": True},
            "members": [{"cluster": context, "namespaces": [databases.NAMESPACE]} for context in pair]}}))
    assert installed.starling("apply", "-f", folder / "slice.json", "--yes", "--wait") == 0
    return "pods"


def addresses(database, members):
    """Each member's address, once all members get the same one for its name, and the name for the address."""
    names = [database.member_name(*member) for member in members]
    lookup = f"for name in {' '.join(names)}; do getent hosts $(getent hosts $name | cut -d' ' -f1) < /dev/null; done"

    def agreed():
        views = {tuple(databases.shell(*member, lookup).split()) for member in members}
        if len(views) > 1 or list(min(views)[1::2]) != names:
            raise ValueError(views)
        return min(views)[::2]
    return eventually(agreed, WAIT_SECONDS, "all members agree on names and addresses", 2)


def survives_restarts(database, lab, pair):
    members = database.members(pair)
    before = addresses(database, members)
    writers = [databases.Writer(database, context) for context in pair]

    def recovers(after):
        for context in pair:
            databases.kubectl(context, "rollout", "status", "statefulset", database.name, f"--timeout={WAIT_SECONDS}s")
        for writer in writers:
            writer.wait_for_writes(after)

    recovers("the start")
    for context, pod in members:
        databases.kubectl(context, "delete", "pod", pod)
        recovers(f"a restart of {pod} in {context}")
    for context in pair:
        workloads = Workloads(lab.clusters[context])
        workloads.delete(GATEWAYS, *workloads.pods(GATEWAYS))
        recovers(f"a restart of all gateways of {context}")
    for context in pair:
        databases.kubectl(context, "delete", "pod", "-l", f"app={database.name}", "--now", "--wait=false")
    for context in pair:
        eventually(lambda: "deletionTimestamp" not in databases.kubectl(context, "get", "pods", "-o", "json"),  # noqa: B023
                   WAIT_SECONDS, f"the members in {context} end", 1)
    recovers("a restart of all members")

    assert addresses(database, members) == before
    acknowledged = set().union(*(writer.acknowledged() for writer in writers))

    def has_all():
        stored = [database.stored(*member) for member in members]
        lost = acknowledged - (set.union(*stored) if database.is_sharded else set.intersection(*stored))
        if lost or not all(keys & acknowledged for keys in stored):
            raise ValueError(f"missing: {sorted(lost)}")
        return True
    eventually(has_all, WAIT_SECONDS, "the members have every acknowledged write", 2)
    print(f"{database.name} has all {len(acknowledged)} acknowledged writes")


@pytest.mark.parametrize(("database", "overlay"), [(ETCD, "service"), (REDIS, "service"), (POSTGRESQL, "service"),
                                                   (ETCD, "pod")], ids=lambda one: getattr(one, "name", one))
def test_the_guide_keeps_every_acknowledged_write(lab, pair, tmp_path, database, overlay, request):
    if overlay == "pod":
        # That slice would keep the namespace from the slice of the next test.
        request.addfinalizer(lambda: advice.starling("delete", "slice/pods", "--force", "--yes", "--wait"))
    environment = dict(
        os.environ, EU=pair[0], US=pair[1], REGISTRY=os.environ["STARLING_TEST_REGISTRY"],
        SLICE=slice_with_overlay_pod(pair, tmp_path) if overlay == "pod" else "default")
    removal = guides.script(database.path, "Remove it").split("\n", 1)[1]
    try:
        print(guides.run(f"cd {tmp_path}\n" + guides.script(database.path).removesuffix(removal), environment, 900))
        survives_restarts(database, lab, pair)
    except BaseException:
        for context in pair:
            print(databases.kubectl(context, "get", "pods", "-o", "wide"))
            print(lab.clusters[context].kubectl(
                "-n", databases.NAMESPACE, "logs", "--prefix", "--tail=30", "--ignore-errors", "-l", "!none"))
        raise
    finally:
        guides.run(removal, environment, 600)


def test_the_guide_switches_the_primary_and_forces_it_back(lab, pair, tmp_path):
    environment = dict(os.environ, EU=pair[0], US=pair[1], REGISTRY=os.environ["STARLING_TEST_REGISTRY"],
                       SLICE="default")
    page = "docs/examples/postgresql-switchover.md"
    start = [guides.script(POSTGRESQL.path, section) for section in ("1. Start both servers", "2. Write and read")]
    steps = [guides.script(page, section)
             for section in ("1. Name the primary", "2. Switch", "3. Make the old primary a standby")]
    try:
        print(guides.run(f"cd {tmp_path}\n" + "".join(start + steps), environment, 900))
        lab.clusters[pair[1]].cut()
        print(guides.run(guides.script(page, "Force a switch"), environment, 300))
        notes = databases.shell(pair[0], "postgres-0", POSTGRESQL.read).splitlines()
        assert set(notes) == {"hello", "before the switch", "after the switch", "forced"}
    finally:
        lab.clusters[pair[1]].heal()
        guides.run(guides.script(POSTGRESQL.path, "Remove it"), environment, 600)
