"""A name with one primary on hosts, and `starling switch`."""

import json
import re
import shlex
import time

import pytest

from lab import primaries, replicated_database
from lab.clusters import eventually
from lab.connections import PORTS
from lab.testbed import Server
from lab.testbed_hosts import Hosts


@pytest.fixture
def bed():
    with Hosts() as hosts:
        yield hosts
        print(hosts.report())


@pytest.mark.full
def test_no_host_serves_in_the_pause_and_another_service_stays_open(bed):
    primaries.switch_with_a_pause(bed)


@pytest.mark.full
def test_a_primary_that_is_cut_off_is_replaced_only_by_force(bed):
    primaries.force_a_switch(bed)


@pytest.mark.slow
def test_a_primary_that_cannot_serve_is_refused_or_reported(bed):
    callers = primaries.with_primary_in_eu(bed)
    began = time.time()
    bed.starling("drain", "us", "--over=0s", "--yes")
    refused = bed.attempt(*primaries.switch(bed, "us"))
    assert refused.returncode and "us is drained" in refused.stderr
    bed.starling("undrain", "us", "--yes")
    callers.wait_for("eu")
    callers.assert_connections_kept(began)

    said = bed.starling(*primaries.switch(bed, "us"))
    assert "warning:" not in said and "rollback" not in said
    assert "finish the switch of shop/db to us" in bed.starling("log")
    assert "NoPrimary" not in bed.attempt("doctor").stdout
    options = ["--service=shop/db", "--over=0s", "--yes"]
    assert "no open connection" in bed.starling("drain", "eu", *options, "--wait")
    bed.starling("drain", "us", *options)
    assert "its primary us is drained" in bed.attempt("doctor").stdout
    assert "shop/db stays drained" in bed.starling("undrain", "us", "--yes")


@pytest.mark.slow
def test_export_names_the_primary_of_servers_on_the_hosts_themselves(bed):
    server = Server(primaries.DATABASE.name)
    for name in ("eu", "us"):
        bed.start(name, server, bed.lab.clusters[name].node)
        bed.starling("export", bed.path(server), f"--port={PORTS['new']}", "--primary=eu", "--yes", via=name)
    began = time.time()
    assert bed.manifest()["spec"]["traffic"]["primaries"][0].items() >= {"service": "shop/db", "cluster": "eu"}.items()
    callers = bed.call(server, "eu", bed.names)
    callers.assert_not_served(began, "us")

    bed.starling(*primaries.switch(bed, "us"))
    callers.wait_for("us")
    callers.assert_one_at_a_time(began)


@pytest.mark.slow
def test_a_host_is_invited_to_a_slice_with_a_primary(bed):
    primaries.with_primary_in_eu(bed)
    assert bed.attempt("invite", "ap", "--namespace=Not a name").returncode
    assert "second step" in bed.starling("invite", "ap", "--plan")
    invited = bed.attempt("invite", "ap")
    assert invited.returncode == 0
    remaining = shlex.split(re.search(r"at the same peer: starling (.*)", invited.stderr)[1])
    assert "ap has not joined" in bed.attempt(*remaining).stderr

    host = bed.lab.cluster("ap")
    host.workload(bed.namespace)
    (host.directory / "resolv.conf").write_text(f"nameserver {host.workloads[bed.namespace][2]}\n")
    (host.directory / "nsswitch.conf").write_text("hosts: files dns\n")
    host.start(invited.stdout.strip())
    host.wait_joined()
    eventually(lambda: bed.attempt(*remaining, "--plan").returncode == 0, 30, "us has the record of ap")
    bed.starling(*remaining)
    bed.call(primaries.DATABASE, "eu", ["ap"])


@pytest.mark.slow
def test_the_advice_for_a_removed_primary_moves_each_of_its_names(bed):
    servers = [primaries.DATABASE, Server("cache")]
    for server in servers:
        bed.serve(server, "eu", "us")
        bed.wait_until_served(server, "eu", "us")
    bed.set_traffic(primaries=[{"service": bed.path(server), "cluster": "eu"} for server in servers])
    callers = [bed.call(server, "eu") for server in servers]
    assert "is the primary" not in bed.starling("delete", "cluster", "asia", "--force", "--plan")
    assert "eu is the primary of shop/db" in bed.starling("delete", "cluster", "eu", "--force", "--yes")

    assert "eu was removed as the primary" in bed.attempt("invite", "eu").stderr
    manifest = bed.manifest()
    entries = manifest["spec"]["traffic"].pop("primaries")
    bed.starling("apply", "-f", "-", "--yes", text=json.dumps(manifest))
    assert bed.manifest()["spec"]["traffic"]["primaries"] == entries

    refused = bed.attempt(*primaries.switch(bed, "us"))
    assert refused.returncode == 1 and "eu has left the slice" in refused.stderr
    findings = json.loads(bed.attempt("doctor", "-o", "json").stdout)["findings"]
    advice = [finding["advice"] for finding in findings if finding["code"] == "NoPrimary"]
    assert len(advice) == len(servers)
    for text in advice:
        bed.starling(*shlex.split(re.search(r"`starling (.*?)`", text)[1]), "--yes")
    for clients in callers:
        clients.wait_for("us", "new")
    assert "NoPrimary" not in bed.attempt("doctor").stdout
    bed.starling("invite", "eu")
    # This fails while open connections to a removed member are not reset (docs/reference/known-issues.md).
    for clients in callers:
        clients.wait_for("us")


@pytest.mark.slow
def test_nothing_switches_when_the_primary_fails(bed):
    primaries.stay_with_a_failed_primary(bed)


@pytest.mark.slow
def test_the_pause_outlasts_restarts(bed):
    primaries.stay_closed_through_restarts(bed, "peers", "gateways")


@pytest.mark.slow
def test_a_switch_resumes_when_the_primary_returns(bed):
    primaries.resume_a_switch(bed)


@pytest.mark.slow
def test_a_caller_with_old_state_cannot_write_to_the_former_primary(bed):
    primaries.keep_out_a_stale_caller(bed)


@pytest.mark.slow
def test_an_old_manifest_and_a_rollback_never_make_two_hosts_serve(bed):
    primaries.go_back_by_other_means(bed)


@pytest.mark.slow
def test_twenty_switches_lose_no_acknowledged_write(bed):
    replicated_database.switch_repeatedly(bed, 20)
