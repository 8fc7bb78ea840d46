"""What each release stored opens whole: stores, backups, identities, keys, signed files and tokens.

A stored peer runs without the others, so that none can repair its store."""

import contextlib
import ipaddress
import json
import pathlib
import re
import signal

import pytest
import yaml

from lab import clusters, stored, stored_kinds

DIFFERENT = 6  # The status of `starling diff`.
# A peer writes its own records again, for example with its new version. These fields have to stay.
OWN_RECORDS = {
    "cluster/{}/info": ("ca", "peers"),
    "slice/blue/gateway/{}": ("block", "endpoints", "key", "names", "streams"),
    "slice/blue/gateway/{}/1": ("block", "endpoints", "key"),
    **{f"slice/blue/export/{{}}/shop/{name}": ("aliases", "created", "ports", "type")
       for name in ("web", "api", "orders", "cache")}}


def releases(having="expected.json"):
    """Each run opens the newest recording, which has the most kinds of data."""
    *earlier, newest = stored.releases(having)
    return [*(pytest.param(path, id=path.name, marks=pytest.mark.full) for path in earlier),
            pytest.param(newest, id=newest.name)]


@pytest.fixture(params=releases())
def release(request):
    return request.param


@pytest.fixture
def hosts():
    with contextlib.closing(clusters.Lab()) as made:
        yield made


@pytest.fixture
def copy(hosts, release):
    return stored.Copy(hosts, release / "stored", stored.FIVE_YEARS)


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


def assert_commanded(peer, expected):
    """What `export` and `setup` have set. A later release may print more fields."""
    def has_all(found, recorded):
        if isinstance(recorded, dict):
            return all(has_all(found.get(name), value) for name, value in recorded.items())
        if isinstance(recorded, list):
            return len(found) == len(recorded) and all(map(has_all, found, recorded))
        return found == recorded
    found = json.loads(peer.cli("get", "host", "-o", "json"))
    assert len(expected["commanded"]["services"]) == 2 and has_all(found, expected["commanded"]), found


def assert_whole(peer, expected):
    assert_identity(peer, expected)
    digests, found = stored.digests(peer), stored.registers(peer)
    own = {path.format(peer.name): fields for path, fields in OWN_RECORDS.items()}
    for path, values in expected["registers"].items():
        assert path in found
        if path in own and found[path] != values:
            (old,), (new,) = values, found[path]
            assert new["author"] == old["author"] and new["counter"] > old["counter"], path
            for field in old["value"].keys() & own[path]:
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
    if peer.name == "eu-1" and "commanded" in expected:
        assert_commanded(peer, expected)
    if found == expected["registers"]:
        assert digests == expected["digests"]


def test_the_newest_recording_has_each_kind_of_register():
    lacking = stored_kinds.lacking(stored.releases()[-1])
    assert lacking == stored_kinds.excused(), f"{stored_kinds.EXCUSES} has to list exactly these, each with a reason"


def test_kinds_that_an_old_recording_lacks_are_noticed():
    lacking = stored_kinds.lacking(stored.RELEASES / "2541771")
    assert lacking >= {
        "cluster/*/signer", "cluster/*/outage/*", "slice/*/rotation", "slice/*/spread/*", "slice/*/gateway/*/*"}
    assert not lacking & {"slice/*", "slice/*/dns", "slice/*/export/*/*"}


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
    for path in (*data.glob("state.db*"), *data.glob("commanded-services.json")):
        path.unlink()
    copy.cli(peer, "restore", copy.folder / "eu-1.backup", "--data-dir", data, "--yes")
    start(peer)
    assert_whole(peer, copy.expected)


@pytest.mark.parametrize("release", releases("eu-1/commanded-services.json"))
@pytest.mark.parametrize("lost", ["state.db", "commanded-services.json"])
def test_exports_made_by_command_open_from_either_copy(copy, lost):
    peer = copy.peer("eu-1")
    (peer.directory / "data" / lost).unlink()
    if lost == "state.db":  # The other peer returns the cluster's admission. It has no copy of the commands.
        start(copy.peer("us-1"))
    start(peer)
    assert_commanded(peer, copy.expected)


@pytest.mark.parametrize("release", releases("grown"))
def test_addresses_in_a_further_block_stay(hosts, release):
    def addresses(registers):
        return {path: values[0]["value"]["endpoints"][0]["address"]
                for path, values in registers.items() if re.search(r"/web-\d+/0$", path)}
    copy = stored.Copy(hosts, release / "stored" / "grown", stored.FIVE_YEARS)
    recorded = addresses(copy.expected["registers"])
    assert len({ipaddress.ip_interface(f"{address}/28").network for address in recorded.values()}) == 2
    peer = copy.peer("eu-1")
    add_export(copy.folder / "eu-1.services.yaml", peer.address)
    start(peer)
    added, = wait_for_register(peer, "slice/blue/export/eu-1/shop/added/0")
    assert addresses(stored.registers(peer)) == recorded
    assert added["value"]["endpoints"][0]["address"] not in recorded.values()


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
    root = yaml.safe_load((copy.admin / "config.yaml").read_text())["key"].removesuffix(".key")
    for seconds, name in enumerate((root, "team", "ci", "locked")):
        changed = copy.folder / f"{name}.yaml"
        changed.write_text(manifest.replace("ttl: 3s", f"ttl: {seconds}s"))
        copy.cli(peer, "apply", "-f", changed, "--yes", "--key", copy.admin / f"{name}.key")
        assert [value["author"] for value in stored.registers(peer)["slice/blue/dns"]] == [public(name)]


def test_an_unused_token_admits_its_cluster(hosts, release):
    copy = stored.Copy(hosts, release / "stored", stored.TEN_MINUTES)
    sponsor = copy.peer("eu-1")
    start(sponsor)
    joining = copy.cluster("ap-1")
    joining.start((copy.folder / "ap-1.token").read_text())
    clusters.eventually(lambda: joining.api("/v1/status")["phase"] == "joined", stored.DEADLINE, "ap-1 joins", 0.1)
    assert wait_for_register(sponsor, "cluster/ap-1/info")[0]["author"] == joining.api("/v1/status")["key"]


@pytest.mark.parametrize("release", releases("blue.before.yaml"))
def test_a_changed_and_a_deleted_slice_roll_back(copy):
    peer = copy.peer("eu-1")
    start(peer)
    for name in ("blue", "red"):
        before = copy.folder / f"{name}.before.yaml"
        assert peer.cli("diff", "-f", before, clock=copy.clock, check=False).returncode == DIFFERENT
        copy.cli(peer, "rollback", name, "--yes")
        copy.cli(peer, "diff", "-f", before)


@pytest.mark.parametrize("release", releases("admin/revoked.key"))
def test_ended_keys_stay_ended_and_their_kept_changes_stay(copy):
    peer = copy.peer("eu-1")
    start(peer)
    assert stored.refusals(peer) == copy.expected["refusals"]
    manifest = copy.folder / "green.yaml"
    copy.cli(peer, "diff", "-f", manifest)
    manifest.write_text(manifest.read_text().replace("9000", "7000"))
    for key, ceiling in (("revoked", 9000), ("root", 9000), ("root-2", 7000)):
        peer.cli("apply", "-f", manifest, "--yes", "--key", copy.admin / f"{key}.key", clock=copy.clock, check=False)
        assert stored.values(peer)["slice/green/qos"]["ceilingKbps"] == ceiling, key


@pytest.mark.parametrize("release", releases("admin/clusters.pem"))
def test_pinned_authorities_vouch_for_their_peer(copy):
    peer = copy.peer("eu-1")
    peer.settings["api"] = {"listen": f"{peer.address}:7443"}
    start(peer)
    answer = peer.node.call(
        lambda: copy.lab.cli("status", "-o", "json", "--peer", f"https://{peer.address}:7443", clock=copy.clock))
    assert copy.expected["peers"]["eu-1"]["key"] in answer


@pytest.mark.parametrize("release", releases("signing"))
def test_the_admin_knows_a_sponsor_while_no_peer_runs(release):
    with contextlib.closing(clusters.Lab(isolated=False)) as lab:
        copy = stored.Copy(lab, release / "stored" / "signing", stored.FIVE_YEARS)
        made = lab.cli("token", "create", "--cluster", "ap-1", "--sponsor", "eu", "-o", "json", clock=copy.clock)
    assert json.loads(made)["grant"]


@pytest.mark.parametrize("release", releases("eu-1.host.json"))
def test_the_forwarding_that_a_killed_peer_left_is_taken_back(copy):
    peer = copy.peer("eu-1")
    data = peer.directory / "data"
    # The record holds only until the host reboots.
    boot = pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    record = stored.read(copy.folder / "eu-1.host.json") | {"boot": boot}
    stored.write(data / "host.json", record)
    ours = {switch["link"] for switch in record["forwarding"]}
    assert ours
    present = {link["ifindex"]: link["ifname"] for link in json.loads(peer.node.check(["ip", "-j", "link"]))}
    switches = {}
    for index in (*ours, max(ours) + 1):  # The admin turned on the last one.
        if index not in present:
            peer.node.ip(f"link add link{index} index {index} type bridge")
        switches[index] = pathlib.Path(f"/proc/sys/net/ipv4/conf/{present.get(index, f'link{index}')}/forwarding")
        peer.node.call(switches[index].write_text, "1")
    configuration = peer.directory / "starlingd.yaml"
    stored.write(configuration, peer.configuration())
    peer.node.check([str(clusters.binaries() / "starlingd"), "--remove", "--config", str(configuration)])
    assert {index for index, path in switches.items() if peer.node.call(path.read_text) == "0\n"} == ours


@pytest.mark.full
@pytest.mark.parametrize("release", releases("eu-1/host.json"))
def test_a_service_that_became_invalid_keeps_its_stored_state(copy):
    peer = copy.peer("eu-1")
    services = copy.folder / "eu-1.services.yaml"
    services.write_text(services.read_text().replace('"port": 80', '"port": 0'))
    add_export(services, peer.address)
    start(peer)
    wait_for_register(peer, "slice/blue/export/eu-1/shop/added")
    assert peer.api("/v1/status")["warnings"]
    assert_whole(peer, copy.expected)


@pytest.mark.full
@pytest.mark.parametrize("release", releases("founding"))
def test_a_founding_goes_on_where_it_stopped(hosts, release):
    copy = stored.Copy(hosts, release / "stored" / "founding", stored.TEN_MINUTES)
    first = copy.peer("eu-1")
    first.start()  # With the token in its store.
    stored.wait_for_phase(first, "waiting")
    copy.cli(first, "token", "create", "--cluster", "ap-1")  # Admits the peer, since the admin's folder lists it.
    stored.wait_for_phase(first, "joined")
    assert_identity(first, copy.expected)
    second = copy.cluster("us-1")
    second.start((copy.folder / "us-1.token").read_text())
    stored.wait_for_phase(second, "joined")
    assert stored.values(first)["cluster/us-1"]["labels"] == {"region": "us"}  # From the outbox.

    holders = (copy.admin / "root-2.key.pub").read_text().split()
    copy.cli(first, "root", "rotate", "--yes", "--next-root-key", first.api("/v1/status")["key"])
    assert holders in [grant.get("rootKeys") for grant in first.api("/v1/grants")["grants"]]
