"""A mistake on a host is refused or named, and a second command corrects it."""

import contextlib
import re
import socket

import pytest
import yaml

from lab import dns
from lab.clusters import eventually
from lab.packaged_hosts import CURL, LAN, NAME

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def shared():
    with contextlib.closing(LAN()) as made:
        yield made, *made.pair()


def test_a_first_host_by_mistake_goes_down_and_joins(shared):
    lan, eu, _ = shared
    host = lan.host("wrong")
    host.run("starling up --no-passphrase")
    token = eu.invite(host)
    assert "starling down" in host.run(f"starling up {token}", 1)
    host.run("starling down --yes")
    assert "incomplete" in host.run(f"starling up {token[:-40]}", 2)
    thief = lan.host("thief")
    thief.run(f"starling up {token}")
    fingerprint = re.search(r"(\w{4}-){7}\w{4}", host.run(f"starling up {token}", 1).partition("refused")[2])[0]
    eu.run(f"starling trust revoke {fingerprint} --keep none --yes")
    thief.run("starling down --yes")
    host.run(f"starling up \"'{eu.invite(host)}'\"")
    assert host.run(CURL) == "eu-1"
    host.run("starling down --yes")
    eu.run("starling delete cluster wrong --force --yes")


def test_a_second_run_changes_only_the_settings_that_it_is_given(shared):
    lan, eu, _ = shared
    host = lan.host("busy")
    token, before = eu.invite(host), host.state()
    with host.node.call(socket.socket, socket.AF_INET, socket.SOCK_DGRAM) as holder:
        holder.bind(("127.0.0.1", 53))
        for command in (f"up {token}", "setup"):
            assert "--dns-listen" in host.run(f"starling {command}", 1)
        assert "--no-resolver" in host.run(f"starling up {token} --dns-listen 127.0.0.1:5353", 1)
    assert "join fleet as busy" in host.run(f"starling up {token} --plan")
    assert host.state() == before

    def settings():
        document = yaml.safe_load(host.run("starling up --print"))
        namespace = yaml.safe_load(host.run("starling get host")).get("hostNamespace")
        return document["standalone"]["dns"]["listen"], document.get("advertise"), namespace

    host.run(f"starling up {token} --dns-listen 127.0.0.1:5353 --no-resolver -n shop")
    assert host.node.call(dns.query, "127.0.0.1", NAME, "A", 5, 5353)[1]
    host.run(f"starling up --advertise {host.address}:7946")
    assert settings() == (["127.0.0.1:5353"], [f"{host.address}:7946"], "shop")
    host.run("starling up --dns-listen 127.0.0.2:53 --resolver")
    assert host.run(CURL) == "eu-1"
    pid = (host.root / "run/peer.pid").read_text()
    host.run(f"starling up && starling up {token}")
    assert (host.root / "run/peer.pid").read_text() == pid
    assert settings() == (["127.0.0.2:53"], [f"{host.address}:7946"], "shop")
    host.run("starling down --yes")
    assert host.state() == before
    eu.run("starling delete cluster busy --force --yes")


def test_a_host_in_no_slice_is_told_so_with_a_command_for_the_admin(shared):
    lan, eu, _ = shared
    host = lan.host("late")
    token = eu.attempt("starling trust token create --cluster late").stdout.strip()
    assert "is in no slice" in host.run(f"starling setup --resolver && starling cluster join {token}")
    assert "ClusterInNoSlice" in host.run("starling doctor", 7)
    for line, status in (("up", 1), ("explain shop/web", 1), ("export shop/web --port 8080", 1)):
        output = host.run(f"starling {line}", status)
        command = re.search(r"With an admin's key, run: (starling slice join default late .*)", output)[1]
    assert "no key is configured" in host.run(command, 2)
    eu.run(f"{command} --wait")
    host.run("starling up")
    assert host.run(CURL) == "eu-1"
    host.run("starling down --yes")
    eu.run("starling delete cluster late --force --yes")


def test_mistakes_of_an_export_are_not_reported_as_success(shared):
    _, eu, us = shared
    us.serve(8081, "0.0.0.0")
    assert "--port 8080:8081" in us.run("starling export shop/web --port 8081", 1)
    assert "other ports" in us.run("starling export shop/web --port 8081 --force")
    us.run("starling unexport shop/web")

    us.run("starling export shop/any --port 8081 --address 0.0.0.0")
    eventually(lambda: eu.attempt("curl -fsm 2 any.shop.svc.slice.local:8081").stdout == "us-1", 20, "a call")
    assert "8081/tcp is no longer exported" in us.run("starling export shop/any --port 80:8081")
    us.run("starling unexport shop/any")

    us.serve(8082, "::1")
    assert "[::1]:8082" in us.run("starling export shop/six --port 8082", 1)
    assert "::1" in us.run("starling export shop/six --port 8082 --address ::1", 2)
    assert "--address db.example.org" in us.run("starling export db.example.org --port 8080 --print", 2)

    eventually(lambda: "us-1" not in us.run("starling get services"), 20, "only the first export")
    us.run(f"starling explain http://{NAME}:8080/")
    us.run(f"starling explain http://{NAME}/", 1)


def test_every_preview_changes_nothing(shared):
    _, eu, _ = shared
    eu.run("starling slice create green -n pay --print > green.yaml")
    eu.run("starling slice join default us-1 --replicas 1")
    key = eu.attempt("starling trust key new --out ana.key --no-passphrase").stdout.strip()
    eu.run("starling trust sign -f green.yaml --out signed.yaml")

    def everything():
        files = eu.run("find ~ /etc/starling -type f ! -name '*.clock' | sort | xargs md5sum")
        signed = eu.run("starling log --limit 1000 --path slice/ -o json; starling get grants -o name")
        return files, len(re.findall('"id"', signed)), re.findall("grant/.*", signed), eu.run("starling get host")
    before = everything()
    for line in (
            "up -n shop", "down", "invite ap-1", "setup -n shop", "export shop/db --port 5432", "unexport shop/web",
            "spread shop/web --replicas 2", "drain us-1", "drain eu-1 --service shop/web", "rebalance shop/web",
            "apply -f green.yaml", "delete slice default --force", "delete cluster us-1 --force",
            "slice create green -n pay", "slice join default us-1 -n pay", "slice leave default us-1",
            "slice grow default us-1", "slice rollback default", "cluster label us-1 zone=a",
            f"cluster admit ap-1 {key}",
            "cluster replace us-1", f"trust grant {key} --capability read", "trust token create --cluster ap-1",
            "trust root rotate", "trust push signed.yaml", "trust revoke cluster/us-1 --keep none"):
        plan, manifest = (eu.attempt(f"starling {line} {flag}") for flag in ("--plan", "--print"))
        assert (plan.returncode, manifest.returncode) == (0, 0), (line, plan.stderr, manifest.stderr)
        assert plan.stdout.strip() and plan.stdout != manifest.stdout, line
        assert {type(document) for document in yaml.safe_load_all(manifest.stdout)} == {dict}, (line, manifest.stdout)
    eu.run("starling invite ap-1 --out /nonexistent/token", 1)
    eu.run(f"starling up --cidr 172.27.0.0/16 --advertise {eu.address}:7946", 2)
    assert everything() == before
