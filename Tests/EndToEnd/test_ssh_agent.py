"""A key in OpenSSH's ssh-agent signs everything that a key file signs, and a failure of the agent sends nothing."""

import base64
import contextlib
import json
import pathlib
import signal
import socket
import struct
import subprocess
import threading

import pytest

from lab import clusters, needs

LIST, SIGN = 11, 13


def string(data):
    return struct.pack(">I", len(data)) + data


def read_string(stream):
    return stream.read(struct.unpack(">I", stream.read(4))[0])


class Admin:
    """An agent on a socket of its own, and a peer whose root key is in that agent."""

    def __init__(self, lab):
        needs.programs("ssh-agent", "ssh-add", "ssh-keygen")
        self.lab, self.folder = lab, lab.directory
        self.socket = self.folder / "agent"
        self.askpass = self.program("askpass", "exit 1")
        self.environment = lab.environment | {
            "SSH_AUTH_SOCK": str(self.socket), "SSH_ASKPASS": str(self.askpass), "SSH_ASKPASS_REQUIRE": "force",
            "DISPLAY": "none", "HOME": str(self.folder), "TMPDIR": str(self.folder)}
        self.agent = subprocess.Popen(
            ["ssh-agent", "-D", "-a", self.socket], env=self.environment, stdout=subprocess.DEVNULL)
        lab.processes.append(self.agent)
        clusters.eventually(lambda: self.run("ssh-add", "-l").returncode == 1, 60, "the agent listens", 0.05)
        self.root = self.key("root")
        self.ok("init", "--name", "agent", "--out", self.folder / "admin", "--key", self.root, "--no-passphrase")
        self.peer = lab.cluster("one")
        port = lab.port()
        self.peer.settings = {"api": {"listen": f"127.0.0.1:{port}"}}
        self.peer.start(self.ok("token", "create", "--cluster", "one").strip())
        self.local, self.remote = f"--peer=unix://{self.peer.socket}", f"--peer=https://127.0.0.1:{port}"
        key = clusters.eventually(lambda: self.peer.api("/v1/status")["key"], 60, "the peer starts")
        self.ok("push", "-", self.local, stdin=self.ok("admit", "one", key, "--yes", "--out", "-"))
        self.peer.wait_joined(60)
        clusters.eventually(lambda: self.cli("context", "pin", self.local).returncode == 0, 60, "the CA is known", 0.2)
        clusters.eventually(lambda: self.cli("status", self.remote).returncode == 0, 60, "the API listens", 0.2)
        self.slices = 0

    def run(self, *command, stdin="", **variables):
        return subprocess.run(
            list(map(str, command)), env=self.environment | variables, input=stdin, capture_output=True, text=True,
            timeout=300)

    def cli(self, *words, **options):
        return self.run(clusters.binaries() / "starling", *words, **options)

    def ok(self, *words, **options):
        done = self.cli(*words, **options)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def program(self, name, text):
        (self.folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.folder / name).chmod(0o700)
        return self.folder / name

    def key(self, name, kind="ed25519", load=()):
        """Returns the .pub file. `load` are the options of ssh-add; with None the agent does not get the key."""
        self.run("ssh-keygen", "-t", kind, "-N", "", "-f", self.folder / name).check_returncode()
        if load is not None:
            self.run("ssh-add", *load, self.folder / name).check_returncode()
        return self.folder / f"{name}.pub"

    def fingerprint(self, key):
        return self.run("ssh-keygen", "-lf", key).stdout.split()[1]

    def grant(self, key, *more):
        self.ok("grant", key, "--capability=slice:*", "--capability=read", self.remote, *more)

    def apply(self, *words, **options):
        """Applies a new slice. Returns the result, and whether the peer has the slice."""
        self.slices += 1
        name = f"s{self.slices}"
        manifest = {"apiVersion": "starling.dev/v1alpha1", "kind": "Slice", "metadata": {"name": name}, "spec": {
            "cidr": f"10.{self.slices}.0.0/16", "members": [{"cluster": "one", "namespaces": [name]}]}}
        done = self.cli("apply", "-f", "-", "--yes", *words, stdin=json.dumps(manifest), **options)
        return done, any(one["name"] == name for one in self.peer.api("/v1/slices"))

    def signs(self, *words, **options):
        done, is_stored = self.apply(*words, **options)
        assert (done.returncode, is_stored) == (0, True), done.stderr

    def fails(self, reason, *words, status=1, **options):
        for peer in (self.local, self.remote):
            done, is_stored = self.apply(peer, *words, **options)
            assert (done.returncode, is_stored) == (status, False), done.stderr
            assert reason in done.stderr

    @contextlib.contextmanager
    def relay(self, change):
        """Yields a socket that leads to the agent. `change(request, answer)` gives the bytes that the client gets."""
        path = self.folder / "relay"

        def serve():
            with contextlib.suppress(OSError):
                while True:
                    client, _ = server.accept()
                    with contextlib.suppress(OSError, struct.error), client, socket.socket(socket.AF_UNIX) as agent:
                        request = read_string(client.makefile("rb"))
                        agent.connect(str(self.socket))
                        agent.sendall(string(request))
                        client.sendall(change(request, string(read_string(agent.makefile("rb")))))

        with socket.socket(socket.AF_UNIX) as server:
            server.bind(str(path))
            server.listen()
            thread = threading.Thread(target=serve)
            thread.start()
            try:
                yield str(path)
            finally:
                server.shutdown(socket.SHUT_RDWR)
                thread.join()
                path.unlink()


@pytest.fixture(scope="module")
def admin():
    with contextlib.closing(clusters.Lab(isolated=False)) as lab:
        yield Admin(lab)


@pytest.mark.full
def test_each_name_of_a_key_signs_changes_and_requests(admin):
    key = admin.key("named")
    line = key.read_text().strip()
    admin.grant(line, "--name=named")
    config = admin.folder / "admin" / "named.yaml"
    for name in (str(key), "~/named.pub", admin.fingerprint(key), line, f"key::{line}"):
        assert admin.ok("key", "show", name).strip() == base64.b64decode(line.split()[1])[-32:].hex()
        config.write_text((admin.folder / "admin" / "config.yaml").read_text())
        admin.ok("context", "set", "--key", name, "--config", config)
        admin.signs(admin.remote, "--config", config)
    config.write_text("key: ~/named.pub\n")
    admin.signs(admin.local, "--config", config)
    assert "named" in admin.ok("log", admin.remote)


def test_a_token_from_the_agent_admits_a_cluster(admin):
    token = admin.ok("token", "create", "--cluster", "two", admin.remote)
    peer = admin.lab.cluster("two")
    peer.start(token.strip())
    peer.wait_joined(60)
    assert peer.api("/v1/status")["phase"] == "joined"


def test_two_root_keys_in_the_agent_cosign(admin):
    other, following, absent = admin.key("other"), admin.key("following"), admin.key("absent", load=None)
    config = ["--config", admin.folder / "pair" / "config.yaml"]
    admin.ok("init", "--name", "pair", "--threshold", 2, "--key", admin.fingerprint(admin.root), "--root-key", other,
             "--next-root-key", following, "--no-passphrase", *config)
    file = admin.folder / "admission.yaml"
    admin.ok("admit", "one", admin.peer.api("/v1/status")["key"], "--yes", "--out", file, *config)
    before = file.read_text()
    assert admin.cli("cosign", file, "--yes", "--key", absent, *config).returncode == 1
    assert file.read_text() == before
    assert "has 2 signatures" in admin.cli("cosign", file, "--yes", "--key", other, *config).stderr


@pytest.mark.full
def test_keys_that_cannot_sign_are_refused_with_the_reason(admin):
    # PROTOCOL.u2f: the type, the key and the application.
    kind = b"sk-ssh-ed25519@openssh.com"
    token = admin.folder / "token.pub"
    token.write_bytes(kind + b" " + base64.b64encode(string(kind) + string(bytes(32)) + string(b"ssh:")))
    cut, both = admin.folder / "cut.pub", admin.folder / "both.pub"
    cut.write_text(admin.root.read_text()[:40])
    both.write_text(admin.root.read_text() * 2)
    ecdsa = admin.key("ecdsa", "ecdsa")
    for key, reason in {
        admin.key("rsa", "rsa"): "ssh-rsa, but peers verify only Ed25519", ecdsa: "peers verify only Ed25519",
        token: "its own counter", admin.folder / "root": f"name its public half: {admin.root}", cut: "damaged",
        both: "several keys", "SHA256:short": "invalid fingerprint",
    }.items():
        admin.fails(reason, "--key", key, status=2)
        done = admin.cli("grant", key, "--capability=read", admin.local)
        assert (done.returncode, reason in done.stderr) == (2, True), done.stderr
    admin.fails("peers verify only Ed25519", "--key", admin.fingerprint(ecdsa), status=2)


def test_an_agent_that_is_missing_locked_or_silent_is_named(admin):
    admin.fails("SSH_AUTH_SOCK is not set", SSH_AUTH_SOCK="")
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(admin.folder / "dead"))
    admin.fails("cannot be reached: Connection refused", SSH_AUTH_SOCK=str(admin.folder / "dead"))
    admin.fails("is not loaded in ssh-agent", "--key", admin.key("unloaded", load=None))
    admin.program("askpass", "echo secret")
    admin.run("ssh-add", "-x").check_returncode()
    try:
        admin.fails("ssh-agent is locked or has no keys")
    finally:
        admin.run("ssh-add", "-X").check_returncode()
    admin.agent.send_signal(signal.SIGSTOP)
    try:
        done = admin.cli("status", admin.remote, "--request-timeout=1s")
    finally:
        admin.agent.send_signal(signal.SIGCONT)
    assert (done.returncode, "did not answer in time" in done.stderr) == (1, True), done.stderr
    admin.signs(admin.remote)


def test_a_refused_confirmation_sends_nothing_and_keeps_an_edit(admin):
    key = admin.key("confirmed", load=["-c"])
    admin.grant(key)
    asked = admin.folder / "asked"
    admin.program("askpass", f"echo >> {asked}")
    admin.signs(admin.local, "--key", key)
    assert asked.read_text() == "\n"
    name = f"s{admin.slices}"
    admin.program("askpass", "exit 1")
    admin.fails("ssh-agent refused to sign", "--key", key)
    editor = admin.program("editor", "sed -i 's/^spec:/spec:\\n  dns: {policy: nearest}/' \"$1\"")
    done = admin.cli("edit", "slice", name, "--yes", "--key", key, admin.local, VISUAL=str(editor))
    assert "refused to sign" in done.stderr
    kept = pathlib.Path(done.stderr.split("your text is kept in ")[1].splitlines()[0])
    assert "nearest" in kept.read_text()
    assert "nearest" not in admin.ok("get", "slice", name, "-o", "yaml", admin.local)


@pytest.mark.parametrize(("kind", "change", "reason"), [
    (SIGN, lambda answer: answer[:-1] + bytes([answer[-1] ^ 1]), "returned an invalid signature"),
    (SIGN, lambda answer: answer.replace(b"ssh-ed25519", b"ssh-ed44800"), "malformed answer"),
    (SIGN, lambda answer: string(answer[4:-1]), "malformed answer"),
    (SIGN, lambda answer: answer[:-1], "closed the connection"),
    (SIGN, lambda _: b"\xff\xff\xff\xff", "4294967295 bytes; the limit is"),
    (LIST, lambda _: string(b"\x0c\xff\xff\xff\xff"), "malformed answer"),
    (LIST, lambda _: string(b""), "malformed answer"),
    (LIST, lambda _: string(b"\x05"), "refused to list its keys"),
])
@pytest.mark.full
def test_wrong_answers_are_not_used(admin, kind, change, reason):
    with admin.relay(lambda request, answer: change(answer) if request[0] == kind else answer) as path:
        admin.fails(reason, SSH_AUTH_SOCK=path)


def test_signed_bytes_are_neither_a_login_nor_a_signature_of_git(admin):
    signed = []

    def record(request, answer):
        if request[0] == SIGN:
            signed.append(request[1 + 4 + struct.unpack(">I", request[1:5])[0] + 4:-4])
        return answer

    with admin.relay(record) as path:
        admin.signs(admin.remote, SSH_AUTH_SOCK=path)
    assert {data[:9] for data in signed} == {b"starling/", b'"@method"'}
    # A login begins with the length of its session ID, and git's signatures with SSHSIG (PROTOCOL.sshsig).
    assert all(struct.unpack(">I", data[:4])[0] > len(data) for data in signed)


@pytest.mark.full
def test_the_root_moves_to_another_key_of_the_agent():
    with contextlib.closing(clusters.Lab(isolated=False)) as lab:
        admin = Admin(lab)
        third = admin.key("third")
        admin.ok("root", "rotate", "--next-key", third, "--yes", admin.remote)
        refused = admin.cli("root", "rotate", "--new-key", admin.fingerprint(third), "--yes", admin.remote)
        assert "has to be named by its file" in refused.stderr
        admin.ok("root", "rotate", "--new-key", third, "--yes", "--wait", admin.remote)
        admin.signs(admin.remote)
        assert admin.ok("key", "show") == admin.ok("key", "show", third)
