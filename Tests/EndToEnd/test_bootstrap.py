"""`starling cluster bootstrap`: its files, and real clusters that get nothing else."""

import base64
import contextlib
import json
import os
import shutil
import subprocess

import pytest
import yaml

from lab import advice, clusters, installed
from lab.clusters import eventually
from lab.installed import HOME
from lab.kube.traits import Traits
from lab.workloads import PEERS, Workloads
from test_helm import balancer_address, helm


@pytest.fixture
def admin():
    with contextlib.closing(clusters.Lab(isolated=False)) as made:
        yield made


def bootstrap(admin, *words, check=True):
    return admin.cli("cluster", "bootstrap", "--out", admin.directory / "fleet", "--no-passphrase", *words, check=check)


def tokens(admin, name):
    secret = yaml.safe_load((admin.directory / "fleet" / name / "secret.yaml").read_text())
    return base64.b64decode(secret["data"]["token"]).decode().split()


@pytest.mark.full
@pytest.mark.parametrize("order", ["eu us", "us eu"])
def test_peers_form_the_slice_in_any_order_and_a_further_one_joins(admin, order):
    peers = {name: admin.cluster(name) for name in ("eu", "us", "ap")}
    cidr = "172.27.0.0/16"
    bootstrap(admin, "--cluster", "us", "--cluster", f"eu=localhost:{peers['eu'].gossip_port}", "--cidr", cidr)

    def members(peer):
        found, = peer.api("/v1/slices") or [None]
        return found and (found["name"], found["spec"]["cidr"], sorted(one["cluster"] for one in found["members"]))

    def form(started, expected):
        for name in started:
            peers[name].start(tokens(admin, name)[0])
            eventually(lambda name=name: peers[name].api("/v1/status")["phase"] != "starting", 30, f"{name} runs")
        for name in expected:
            eventually(lambda name=name: members(peers[name]) == ("default", cidr, expected), 60, f"{name}'s slice")
    form(order.split(), ["eu", "us"])
    before = advice.files(admin.directory / "fleet" / "eu")
    bootstrap(admin, "--cluster", "ap")
    form(["ap"], ["ap", "eu", "us"])
    assert advice.files(admin.directory / "fleet" / "eu") == before
    assert peers["eu"].api("/v1/conflicts") == []

    # With a peer, it knows the changes that were made in other ways.
    peers["us"].kill()
    peers["eu"].cli("delete", "cluster", "us", "--force", "--yes")
    peers["eu"].cli("invite", "host")
    shutil.rmtree(peers["us"].directory / "data")
    bootstrap(admin, "--cluster", "us", "--renew", "--peer", f"unix://{peers['eu'].socket}")
    peers["us"].start(tokens(admin, "us")[0])
    peers["us"].wait_joined()
    eventually(lambda: members(peers["eu"])[2] == ["ap", "eu", "host", "us"], 30, "the cluster that has returned")
    assert peers["eu"].api("/v1/conflicts") == []


def test_git_gets_no_secret_and_bad_input_writes_nothing(admin):
    fleet = admin.directory / "fleet"
    for words, said in [
            ("--cluster eu --cluster us", "no cluster has an address"), ("--cluster eu=0.0.0.0", "cannot reach"),
            ("--cluster eu=a.example.org --cluster eu", "twice"), ("--cluster EU=a.example.org", "name"),
            ("--cluster eu=a.example.org --cidr 10.0.0.0/30", "too small"),
            ("--cluster eu=10.0.0.5 --cidr 10.0.0.0/16", "contains the address"),
            ("--cluster eu=a.example.org --ttl 721h", "--ttl")]:
        done = bootstrap(admin, *words.split(), check=False)
        assert (done.returncode, said in done.stderr) == (2, True), done.stderr
    both = ["--cluster", "eu=a.example.org", "--cluster", "us"]
    assert "create a ClusterSet" in bootstrap(admin, *both, "--plan")
    assert len(list(yaml.safe_load_all(bootstrap(admin, *both, "--print")))) == 2
    assert not fleet.exists() and not (admin.directory / "admin").exists()

    bootstrap(admin, *both, "--registry", "registry.example.org", "--dns", "kube-dns")
    written = advice.files(fleet)
    assert bootstrap(admin, *both) == "nothing to change\n" and advice.files(fleet) == written
    subprocess.run(["git", "init", "-q", fleet], check=True)
    tracked = subprocess.check_output(["git", "-C", fleet, "ls-files", "-o", "--exclude-standard"], text=True).split()
    assert {path.rpartition("/")[2] for path in tracked} == {
        ".gitignore", "namespace.yaml", "values.yaml", "signed-changes.txt"}
    assert (fleet / "eu/secret.yaml").stat().st_mode & 0o077 == 0

    assert "registry.example.org/starling" in (further := bootstrap(admin, "--cluster", "ap", "--print"))
    assert "kube-dns" in further
    (fleet / "signed-changes.txt").unlink()
    written = advice.files(fleet)
    done = bootstrap(admin, *both, "--config", admin.directory / "other" / "config.yaml", check=False)
    assert (done.returncode, advice.files(fleet)) == (1, written)


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("order", ["eu us", "us eu"])
def test_two_clusters_form_from_helm_and_the_generated_files_alone(start_lab, tmp_path, order):
    lab = start_lab(Traits("eu", nodes=2), Traits("us", nodes=2))
    advice.starling(
        "cluster", "bootstrap", "--out", tmp_path, "--cluster", f"eu={balancer_address(lab.clusters['eu'])}",
        "--cluster", "us", "--registry", os.environ["STARLING_TEST_REGISTRY"])
    first, second = (lab.clusters[name] for name in order.split())

    def apply(cluster, name):
        cluster.kubectl("apply", "--server-side", "-f", tmp_path / cluster.name / f"{name}.yaml")

    def install(cluster):
        apply(cluster, "namespace")
        helm(cluster, "install", "-f", tmp_path / cluster.name / "values.yaml")
    # A secret manager can deliver the Secret before or after the chart.
    install(first)
    eventually(lambda: "starling-join/token" in first.kubectl("-n", HOME, "logs", "starling-0"), 120, "its log", 1)
    apply(first, "secret")
    eventually(lambda: first.kubectl("-n", HOME, "exec", "starling-0", "--", "starling", "status"), 180, "it runs", 1)
    apply(second, "namespace")
    apply(second, "secret")
    install(second)
    for cluster in (first, second):
        Workloads(cluster).wait_until_ready(PEERS, 2)
    installed.deploy(list(lab.clusters))
    advice.starling("trust", "context", "pin", "--context", "us")
    assert len(json.loads(advice.starling("get", "members", "-o", "json", "--context", "us"))) == 4
    installed.assert_doctor_stays_clean("eu")
