"""The peer as a service of a host: addresses that come late, root's work on its files, and the systemd unit."""

import configparser
import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess

import pytest

from lab import clusters, dns, needs

UNIT = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "debian" / "starlingd.service"
LATE = "172.17.0.1"
USER = 61234
AS_USER = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]


@pytest.fixture
def site():
    with contextlib.closing(clusters.Lab()) as lab:
        lab.init("demo")
        yield lab.cluster("a")


def join(site):
    site.start(site.lab.cli("token", "create", "--cluster", site.name).strip())
    site.wait_joined()


def test_addresses_that_are_missing_or_taken(site):
    join(site)
    site.kill(signal.SIGTERM)

    site.settings = {"standalone": {"dns": {"listen": [f"{LATE}:53", "127.0.0.1:53"]}}}
    site.start()
    site.wait_joined()
    assert site.node.call(dns.query, "127.0.0.1", "web.shop.svc.slice.local", "A")
    assert f"AddressMissing in a: address/{LATE}" in site.cli("doctor", check=False).stdout
    site.node.ip(f"addr add {LATE}/16 dev eth0")
    clusters.eventually(lambda: site.node.call(dns.query, LATE, "web.shop.svc.slice.local", "A"), 20, "DNS", 0.1)
    clusters.eventually(lambda: site.node.call(socket.create_connection, (LATE, 53)), 20, "DNS over TCP").close()
    site.kill(signal.SIGTERM)
    assert site.process.returncode == 0

    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
        site.settings = {"standalone": {"dns": {"listen": ["127.0.0.1:5353"]}}}
        with site.node.call(socket.socket, socket.AF_INET, kind) as holder:
            holder.bind(("127.0.0.1", 5353))
            site.start()
            assert site.process.wait(60) == 69
        assert "the port is in use" in site.log_tail(1)

    for settings in ({"listen": "172.18.0.1:7946"}, {"api": {"listen": "172.18.0.1:7443"}}):
        site.settings = settings
        site.start()
        assert site.process.wait(60) == 69
        assert "no such address" in site.log_tail(1)


def test_root_leaves_the_files_to_the_peers_user(site, monkeypatch):
    needs.other_users()
    lab, data = site.lab, site.directory / "data"
    # That user may not be able to reach the build folder.
    programs = lab.directory / "bin"
    programs.mkdir(mode=0o755)
    shutil.copy(clusters.binaries() / "starling", programs / "starling")
    (programs / "starlingd").symlink_to("starling")
    monkeypatch.setenv("STARLING_BIN", str(programs))
    lab.directory.chmod(0o755)
    data.mkdir(mode=0o700)
    os.chown(data, USER, USER)
    site.settings = {"platform": "none"}

    def runs_as_user():
        assert {path.name for path in data.iterdir() if path.lstat().st_uid != USER} == set()
        lab.wrapper = AS_USER
        site.start()
        site.wait_joined()

    lab.wrapper = AS_USER
    site.start()
    token = lab.cli("token", "create", "--cluster", site.name).strip()
    clusters.eventually(lambda: site.api("/v1/status"), 30, "the API")
    site.cli("join", token, "--no-wait")
    site.wait_joined()
    backup = lab.directory / "backup"
    site.cli("backup", backup)
    site.kill()

    (data / "lock").unlink()
    lab.cli("restore", backup, "--data-dir", data)
    runs_as_user()
    site.kill(signal.SIGTERM)

    # Root runs the peer once, and it replaces a damaged store.
    with open(data / "state.db", "r+b") as store:
        store.write(b"not a database")
    shared = [lab.directory / name for name in ("soft", "hard")]
    for path in shared:
        path.touch()
        path.chmod(0o644)
    (data / "lock.soft").symlink_to(shared[0])
    (data / "lock.hard").hardlink_to(shared[1])
    lab.wrapper = []
    site.start()
    clusters.eventually(lambda: site.api("/v1/status")["phase"] != "starting", 30, "the start as root")
    site.kill(signal.SIGTERM)
    for path in shared:
        assert (path.stat().st_mode & 0o777, path.stat().st_uid) == (0o644, 0)
        (data / f"lock.{path.name}").unlink()
    assert (data / "state.db.damaged").exists()
    runs_as_user()
    site.kill(signal.SIGTERM)

    other = lab.directory / "other"
    other.write_text("root's")
    for name in ("state.db", "state.db-wal", "state.db.restored", "lock"):
        (data / name).unlink(missing_ok=True)
        (data / name).symlink_to(other)
    refused = lab.cli("restore", backup, "--data-dir", data, check=False)
    assert (refused.returncode, "lock" in refused.stderr) == (1, True)
    (data / "lock").unlink()
    lab.cli("restore", backup, "--data-dir", data)
    assert (other.read_text(), other.stat().st_uid) == ("root's", 0)
    runs_as_user()


def test_an_unprivileged_peer_runs_with_standalone_options_and_no_platform(site, monkeypatch):
    """Release 0.2.0 ignored these options."""
    needs.other_users()
    lab, data = site.lab, site.directory / "data"
    shutil.copy(clusters.binaries() / "starling", lab.directory / "starling")
    (lab.directory / "starlingd").symlink_to("starling")
    monkeypatch.setenv("STARLING_BIN", str(lab.directory))
    lab.directory.chmod(0o755)
    data.mkdir(mode=0o700)
    os.chown(data, USER, USER)
    lab.wrapper = AS_USER
    options = site.configuration()
    del options["platform"]
    monkeypatch.setattr(site, "configuration", lambda: options)
    site.start()
    clusters.eventually(lambda: site.api("/v1/status"), 30, "the API")
    site.cli("admit", site.name, "--yes")
    site.wait_joined()
    site.cli("slice", "create", "blue", "--wait")
    site.kill(signal.SIGTERM)
    assert site.process.returncode == 0

    options["platform"] = "standalone"
    site.start()
    assert site.process.wait(60) == 77


def test_the_unit_retries_for_ever_with_a_pause():
    unit = configparser.ConfigParser(interpolation=None, strict=False)
    unit.read(UNIT)
    assert unit["Unit"]["StartLimitIntervalSec"] == "0"
    assert unit["Service"]["Restart"] == "on-failure"
    assert int(unit["Service"]["RestartSec"]) >= 1
    assert "69" not in unit["Service"]["RestartPreventExitStatus"].split()


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_systemd_accepts_the_unit(tmp_path):
    path = tmp_path / UNIT.name
    (tmp_path / "bin").symlink_to(clusters.binaries())
    path.write_text(UNIT.read_text().replace("/usr/bin/", f"{tmp_path}/bin/"))
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", path], capture_output=True, text=True)
    # For a setting that is unknown or in the wrong section it only warns.
    assert (done.returncode, UNIT.name in done.stdout + done.stderr) == (0, False), done.stderr
