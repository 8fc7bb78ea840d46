"""What each release stored opens whole: stores, backups, identities, keys, signed files and tokens.

A stored peer runs without the others, so that none can repair its store."""

import contextlib
import re
import signal

import pytest
import yaml

from lab import clock, clusters, namespaces, stored

FIVE_YEARS = 5 * 366 * 86_400
# A peer writes its own records again, for example with its new version. These fields have to stay.
OWN_RECORDS = {
    "cluster/{}/info": ("ca", "peers"),
    "slice/blue/gateway/{}": ("block", "endpoints", "key"),
    "slice/blue/export/{}/shop/web": ("aliases", "created", "ports", "type")}


@pytest.fixture(params=stored.releases(), ids=lambda path: path.name)
def release(request):
    return request.param


@pytest.fixture
def hosts():
    if reason := namespaces.supported():
        pytest.skip(f"stored peers need namespaces for their addresses: {reason}")
    if not clock.compiler():
        pytest.skip("no C compiler for lab/clock.c")
    with contextlib.closing(clusters.Lab()) as made:
        yield made


@pytest.fixture
def copy(hosts, release):
    return stored.Copy(hosts, release / "stored", FIVE_YEARS)


def start(peer):
    peer.start()
    peer.wait_joined(stored.DEADLINE)


def wait_for_register(peer, path):
    return clusters.eventually(lambda: stored.registers(peer).get(path), stored.DEADLINE, f"the register {path}", 0.1)


def add_export(path, address):
    content = yaml.safe_load(path.read_text())
    content["services"].append({
        "namespace": "shop", "name": "added", "ports": [{"port": 81}], "endpoints": [{"address": address}],
        "export": {"slice": "blue"}})
    path.write_text(yaml.safe_dump(content))


def assert_identity(peer, expected):
    status = peer.api("/v1/status")
    assert (status["cluster"], status["key"], status["clusterSet"]["id"]) == (
        peer.name, expected["peers"][peer.name]["key"], expected["clusterSet"])


def assert_whole(peer, expected):
    assert_identity(peer, expected)
    digests, found = stored.digests(peer), stored.registers(peer)
    own = {path.format(peer.name): fields for path, fields in OWN_RECORDS.items()}
    for path, values in expected["registers"].items():
        assert path in found
        if path in own and found[path] != values:
            (old,), (new,) = values, found[path]
            assert new["author"] == old["author"] and new["counter"] > old["counter"], path
            for field in own[path]:
                assert new["value"][field] == old["value"][field], f"{field} of {path}"
        else:
            assert found[path] == values, path
    grants = stored.grants(peer)
    for name, grant in expected["grants"].items():
        is_of_token = any(capability.startswith("enrol:") for capability in grant["capabilities"])
        if grant["state"] == "valid" and not is_of_token:
            assert grants.get(name) == grant
        else:  # It has ended, and compaction may drop it.
            assert grants.get(name, grant)["state"] != "valid", name
    if found == expected["registers"]:
        assert digests == expected["digests"]


@pytest.mark.parametrize("name", ["eu-1", "us-1"])
def test_a_data_directory_opens_whole(copy, name):
    peer = copy.peer(name)
    start(peer)
    assert_whole(peer, copy.expected)

    # The second start reads what the first one migrated. Once it exports, it has written its own records too.
    peer.kill(signal.SIGTERM)
    add_export(copy.folder / f"{name}.services.yaml", peer.address)
    start(peer)
    wait_for_register(peer, f"slice/blue/export/{name}/shop/added")
    assert_whole(peer, copy.expected)


def test_a_backup_is_restored_whole(copy):
    peer = copy.peer("eu-1")
    data = peer.directory / "data"
    for path in data.glob("state.db*"):
        path.unlink()
    copy.cli(peer, "restore", copy.folder / "eu-1.backup", "--data-dir", data, "--yes")
    start(peer)
    assert_whole(peer, copy.expected)


def test_an_identity_alone_restores_its_peer(copy):
    """A peer in Kubernetes finds the same text in the Secret starling-identity."""
    peer = copy.peer("us-1")
    identity = peer.directory / "data" / "identity.json"
    for secret in copy.folder.glob("us-1.identity-secret.json"):  # Of a release that wrote no such file.
        secret.rename(identity)
    for path in set(identity.parent.iterdir()) - {identity}:
        path.unlink()
    start(peer)
    assert_identity(peer, copy.expected)
    for name in ("peer.key", "ca.pem"):
        assert (peer.directory / "data" / name).read_bytes() == (copy.source / "us-1" / name).read_bytes()


def test_manifests_signed_files_and_keys_work(copy):
    peer = copy.peer("eu-1")
    start(peer)
    copy.cli(peer, "diff", "-f", copy.folder / "blue.yaml")
    copy.cli(peer, "log", "--limit", "100")  # Verifies each signature.
    copy.cli(peer, "push", copy.folder / "qos.signed.yaml")
    assert [value["value"] for value in wait_for_register(peer, "slice/blue/qos")] == [{"ceilingKbps": 50000}]

    def public(name):
        return re.search(r"^public-key: (\w+)$", (copy.admin / f"{name}.key").read_text(), re.MULTILINE)[1]

    copy.cli(peer, "grant", public("locked"), "--capability", "slice:blue")
    manifest = (copy.folder / "blue.yaml").read_text()
    for seconds, name in enumerate(("root", "team", "ci", "locked")):
        changed = copy.folder / f"{name}.yaml"
        changed.write_text(manifest.replace("ttl: 3s", f"ttl: {seconds}s"))
        copy.cli(peer, "apply", "-f", changed, "--yes", "--key", copy.admin / f"{name}.key")
        assert [value["author"] for value in stored.registers(peer)["slice/blue/dns"]] == [public(name)]


def test_an_unused_token_admits_its_cluster(hosts, release):
    copy = stored.Copy(hosts, release / "stored", age=600)  # A token lives for an hour.
    sponsor = copy.peer("eu-1")
    start(sponsor)
    joining = copy.cluster("ap-1")
    joining.start((copy.folder / "ap-1.token").read_text())
    clusters.eventually(lambda: joining.api("/v1/status")["phase"] == "joined", stored.DEADLINE, "ap-1 joins", 0.1)
    assert wait_for_register(sponsor, "cluster/ap-1/info")[0]["author"] == joining.api("/v1/status")["key"]
