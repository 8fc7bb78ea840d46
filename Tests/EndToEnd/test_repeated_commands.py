"""Each command only reads, states a result, or takes one more step. The last two kinds are safe to interrupt."""

import contextlib
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import shutil

import pytest

from lab import clusters, delivery, demo, installed, interruptions, needs, surface_programs
from lab.advice import starling
from lab.clusters import eventually
from lab.twins import Site

TESTS = pathlib.Path(__file__).resolve().parents[1]
READS, STATES, STEPS = "only reads", "states a result", "takes one more step"


@dataclasses.dataclass(frozen=True)
class Row:
    command: str
    kind: str
    arguments: str | None = None
    """With these it runs on a host. A word in braces is one of `Host.names`."""
    before: str = ""
    """The steps to a state in which it has work, separated by `;`. Each is a command, or a method of `Host`."""
    after: str = ""
    """The command that undoes a result which would stop other rows."""
    again: int = 0
    """The status of a second run. A refusal changes nothing."""
    removes: bool = False
    """It has --ignore-not-found, with which that status is 0."""
    is_local: bool = False
    """It writes files, and sends no change to a peer."""
    writes: int = 1
    """The number of its files or changes. It is killed at each."""
    tests: tuple[str, ...] = ()
    """The tests that repeat or interrupt it in Kubernetes or on a packaged host, as FILE::NAME."""


def here(name):
    return (f"EndToEnd/{pathlib.Path(__file__).name}::{name}",)


# The host a is in the slice blue. The cluster c has an admitted key, and no peer that runs.
WITHOUT_C = "delete cluster c --force --yes"
WITH_J = "new_peer; new_token; join {token}; ask_a"
BLUE = "apply -f {blue} --yes"
MEMBER = "with_c; slice join blue c --namespace shop --yes"
GREEN = "green --cluster a --namespace pay --yes"
GRANT = "{ana} --name ana --capability read"
EXPORT = "shop/web --port 8080"
SPREAD = "shop/web --replicas 2 --yes"
CUT_OFF = "InstallerIOTests/InstallPlanTests.swift::aRunThatIsCutResumesToTheSameObjects"

TABLE = [
    # `verify` and `benchmark` remove the Pods that they start, also after Ctrl-C.
    *(Row(command, READS) for command in (
        "access", "benchmark", "completion", "conflicts", "context show", "dashboard", "describe", "diff", "doctor",
        "explain", "flows", "get", "import cilium", "import kubeslice", "import submariner", "key show", "log",
        "members", "plan", "probe", "standby-dns", "status", "top", "verify", "version")),

    Row("admit", STATES, "c {c} --yes", WITHOUT_C),
    Row("apply", STATES, "-f {longer} --yes --wait", BLUE),
    Row("context pin", STATES, "", "new_context", is_local=True, writes=2),
    Row("context restore", STATES, "--key {root} --config {out}/config.yaml", is_local=True, writes=2),
    Row("context set", STATES, "--config {out}/config.yaml", is_local=True),
    Row("drain", STATES, "a --over 0s --yes", "undrain a", after="undrain a"),
    Row("edit", STATES, "slice blue --yes", BLUE),
    Row("export", STATES, EXPORT, "unexport shop/web", tests=here("test_export_beside_a_stand_in")),
    Row("grant", STATES, GRANT, "revoke ana --keep none --yes"),
    Row("join", STATES, "{token}", "new_peer; new_token"),
    Row("label", STATES, "a zone=one", "label a zone="),
    Row("push", STATES, "{signed}", f"{BLUE}; sign -f {{longer}} --out {{signed}}"),
    Row("restore", STATES, "{backup} --data-dir {out}/data --yes", "backup {backup}", is_local=True),
    Row("setup", STATES, "--namespace shop", "setup --namespace pay"),
    Row("slice join", STATES, "blue c --namespace shop --yes", f"with_c; {BLUE}"),
    Row("spread", STATES, SPREAD, BLUE, tests=here("test_spread_in_clusters")),
    Row("switch", STATES, "shop/db --to a --yes",
        "export shop/db --port 5432 --primary a --yes; switch shop/db --to a --pause --yes",
        after="export shop/db --active-active --yes"),
    Row("token seal", STATES, "--all --yes", WITH_J),
    Row("undrain", STATES, "a", "drain a --over 0s --yes"),
    Row("cluster bootstrap", STATES, tests=(
        "EndToEnd/test_bootstrap.py::test_git_gets_no_secret_and_bad_input_writes_nothing",)),
    Row("up", STATES, tests=(
        "EndToEnd/test_host_mistakes.py::test_a_second_run_changes_only_the_settings_that_it_is_given",)),
    Row("down", STATES, tests=("EndToEnd/test_up.py::test_down_with_a_key_leaves_the_clusterset_and_keeps_the_key",)),
    Row("install", STATES, tests=(
        "EndToEnd/test_install.py::test_a_second_install_plans_nothing",
        "EndToEnd/test_repair.py::test_a_second_install_keeps_edits_and_restarts_nothing",
        "InstallerTests/NameClaimTests.swift::anInterruptedInstallGoesOn", CUT_OFF)),
    Row("repair", STATES, tests=("EndToEnd/test_repair.py::test_lost_objects_and_rights_return",)),
    Row("uninstall", STATES, tests=(
        "EndToEnd/test_cluster_names.py::test_uninstall_after_a_cut_off_install_keeps_what_others_made",)),
    # Also with --rollback, which keeps the release that it restores.
    Row("upgrade", STATES, tests=(
        "EndToEnd/test_default_deny.py::"
        "test_an_upgrade_brings_the_policy_and_a_narrowed_one_stays_until_the_uninstall",
        "InstallerTests/UpgradeTests.swift::theStandbyOfANewerReleaseMarksAnInterruptedUpgrade", CUT_OFF)),

    # These fail if there is nothing to remove.
    Row("delete", STATES, "cluster c --force --yes", MEMBER, again=2, removes=True),
    Row("delete", STATES, "slice green --force --yes", f"slice create {GREEN}", again=1, removes=True),
    Row("delete", STATES, "spread shop/web --yes", f"spread {SPREAD}", again=1, removes=True),
    Row("revoke", STATES, "ana --yes", f"grant {GRANT}", again=2, removes=True),
    Row("slice leave", STATES, "blue c --yes", MEMBER, again=2, removes=True),
    Row("token seal", STATES, "{grant} --yes", WITH_J, again=1),
    Row("unexport", STATES, "shop/web", f"export {EXPORT}", again=1, removes=True,
        tests=here("test_export_beside_a_stand_in")),

    # These refuse to overwrite.
    Row("backup", STATES, "{out}/backup", again=1, is_local=True),
    Row("cosign", STATES, "{out}/signed.yaml --key {ana_file} --yes",
        f"{BLUE}; sign -f {{longer}} --out {{out}}/signed.yaml", again=1, is_local=True),
    Row("gather", STATES, "--out {out}/support.tar", again=1, is_local=True),
    Row("init", STATES, "--name other --no-passphrase --config {out}/config.yaml",
        again=1, is_local=True, writes=7),
    Row("key new", STATES, "--out {out}/new.key --no-passphrase", again=1, is_local=True),
    Row("slice create", STATES, GREEN, "delete slice green --force --yes", again=1,
        tests=here("test_slice_create_names_the_labels_that_an_interrupted_run_left_out")),

    Row("invite", STEPS, "d --slice blue"),
    Row("rebalance", STEPS, "shop/web --yes", f"export {EXPORT}"),
    Row("replace", STEPS, "{j} --yes", WITH_J),
    Row("rollback", STEPS, "blue --yes", f"{BLUE}; apply -f {{longer}} --yes"),
    Row("sign", STEPS, "-f {longer} --out {out}/signed.yaml", BLUE, is_local=True),
    Row("slice grow", STEPS, "blue a --yes"),
    Row("token create", STEPS, "--cluster d"),
    Row("root rotate", STEPS, "--yes", "next_root_keys"),
]
ON_HOSTS = pytest.mark.parametrize(
    "row", [row for row in TABLE if row.arguments is not None],
    ids=lambda row: "-".join(re.findall(r"\w+", f"{row.command} {row.arguments}")[:3]))


def test_the_table_has_each_command():
    described = json.loads(surface_programs.run("starling", "--experimental-dump-help").stdout)["command"]
    lines = set(surface_programs.commands(described, "starling"))
    names = {line.removeprefix("command starling ") for line in lines if line.startswith("command starling ")}
    groups = {name.rpartition(" ")[0] for name in names}
    # The table has a command under its shortest name: `admit` for `cluster admit`.
    aliases = re.findall(r"(?m)^  (\S+) +starling (\S+ \1)$", starling("help", "aliases"))
    names = {name for name in names if not any(f"{name} ".startswith(f"{grouped} ") for _, grouped in aliases)}
    assert {row.command for row in TABLE} == names - groups
    assert len({(row.command, row.kind) for row in TABLE}) == len(names - groups), "a command has two kinds"
    assert {row.command for row in TABLE if row.removes} == {
        name for name in names if f"flag starling {name} --ignore-not-found" in lines}


def test_each_command_that_changes_something_has_a_test():
    for row in TABLE:
        assert row.kind == READS or row.arguments is not None or row.tests, row.command
        for file, name in (test.split("::") for test in row.tests):
            assert re.search(rf"\b(def|func) {name}\(", (TESTS / file).read_text()), f"{file} lacks {name}"


class Host:
    """The host a with its admin, and at times the peer of a further cluster j."""

    def __init__(self, lab):
        self.lab, self.admin, self.out = lab, lab.directory / "admin", lab.directory / "out"
        lab.init("repeated")
        self.a = self.asked = lab.cluster("a")
        self.a.start(lab.cli("token", "create", "--cluster", "a").strip())
        self.a.wait_joined()
        self.joiner = None
        self.names = {name: lab.directory / name for name in ("out", "backup", "signed", "blue", "longer", "ana_file")}
        self.names |= {"ana": self.new_key(self.names["ana_file"]), "c": self.new_key(lab.directory / "c.key")}
        self.names["blue"].write_text(demo.manifest("a", "3s"))
        self.names["longer"].write_text(demo.manifest("a", "4s"))
        editor = lab.directory / "editor"
        editor.write_text("#!/bin/sh\nsed -i 's/ttl: .*/ttl: 4s/' \"$1\"\n")
        editor.chmod(0o700)
        self.environment = lab.environment | {"VISUAL": str(editor), "TMPDIR": str(lab.directory)}
        self.run(BLUE)

    def new_key(self, path):
        return self.lab.cli("key", "new", "--out", path, "--no-passphrase").strip()

    def words(self, line):
        root = re.search(r"^key: (.*)", (self.admin / "config.yaml").read_text(), re.MULTILINE)[1]
        return line.format(root=self.admin / root, **self.names).split()

    def run(self, line, status=0):
        peer = f"--peer=unix://{self.asked.socket}"
        return starling(*self.words(line), peer, status=status, environment=self.environment)

    def prepare(self, row):
        self.ask_a()
        if self.joiner and self.joiner.process.poll() is None:
            self.joiner.kill()
            self.a.cli("delete", "cluster", self.joiner.name, "--yes", check=False)
        shutil.rmtree(self.out, ignore_errors=True)
        self.out.mkdir()
        for step in filter(None, row.before.split("; ")):
            if step.isidentifier():
                getattr(self, step)()
            else:
                # A step fails if its result is there already.
                self.asked.cli(*self.words(step), check=False)

    def ask_a(self):
        self.asked = self.a

    def with_c(self):
        if "cluster/c" not in self.state()["details"]:
            self.run("admit c {c} --yes")

    def new_peer(self):
        """Starts the peer of a new cluster j. Commands go to it from now on."""
        self.names["j"] = f"j{len(self.lab.clusters)}"
        self.asked = self.joiner = self.lab.cluster(self.names["j"])
        self.joiner.start()
        eventually(lambda: self.joiner.api("/v1/status")["phase"] == "unjoined", 20, "j has started")

    def new_token(self):
        made = json.loads(self.a.cli("token", "create", "--cluster", self.joiner.name, "-o", "json"))
        self.names |= {"token": made["token"], "grant": made["grant"]}

    def new_context(self):
        config = self.admin / "config.yaml"
        config.write_text(re.sub(r"^ca: .*\n", "", config.read_text(), flags=re.MULTILINE))

    def next_root_keys(self):
        """Keys that `root rotate` makes have a passphrase, which takes long to check."""
        last = max(int(path.stem.removeprefix("root-")) for path in self.admin.glob("root-*.key"))
        for number in (last + 1, last + 2):
            self.new_key(self.admin / f"root-{number}.key")

    def state(self):
        """All that commands change. Only `details` has the IDs and contents that differ between equal changes."""
        def settled():
            status = self.asked.api("/v1/status")
            keys = [grant.get("subject") for grant in self.a.api("/v1/grants")["grants"]]
            return status["phase"] == "unjoined" or (status["phase"] == "joined" and status["key"] in keys)
        eventually(settled, 20, "a knows of the admission")
        files = {str(path.relative_to(self.out)): path for path in self.out.rglob("*") if path.suffix != ".new"}
        outline = {"files": sorted(files), "host": self.a.api("/v1/host")["commanded"]}
        details = {name: hashlib.sha256(path.read_bytes()).hexdigest()
                   for name, path in files.items() if path.parent == self.out and path.is_file()}
        outline["context"] = (self.admin / "config.yaml").read_text()
        for register in self.a.api("/v1/registers?scope=clusterset")["registers"]:
            value = register["values"][0].get("value")
            if value is not None and re.fullmatch(r"cluster/\w+|slice/.*", register["path"]):
                details[register["path"]] = value
                outline[register["path"]] = {name: value[name] for name in value.keys() - {"block", "rank"}}
        grants = [grant for grant in self.a.api("/v1/grants")["grants"] if grant["state"] == "valid"]
        outline["grants"] = sorted(grant["capabilities"] for grant in grants)
        outline = json.loads(re.sub(r"\bj\d+\b", "j", json.dumps(outline)))
        return {"outline": outline, "details": details | {"grants": sorted(grant["id"] for grant in grants)}}

    def interrupt(self, row, number):
        command = [str(clusters.binaries() / "starling"), *self.words(f"{row.command} {row.arguments}")]
        if row.is_local:
            needs.tracing()
            return interruptions.before_file(number, [*command, f"--peer=unix://{self.a.socket}"], self.environment)
        return interruptions.after_request(number, command, self.asked.socket, self.environment)


@pytest.fixture(scope="module")
def host():
    with contextlib.closing(clusters.Lab()) as lab:
        yield Host(lab)


def test_the_first_peer_is_admitted_again_without_its_key(host):
    host.ask_a()
    before = host.state()
    host.run("admit a --yes")
    assert host.state() == before


@ON_HOSTS
def test_a_second_run_and_a_run_after_a_kill(host, row, request):
    line = f"{row.command} {row.arguments}"
    if row.after:
        request.addfinalizer(lambda: host.run(row.after))
    host.prepare(row)
    before = host.state()
    host.run(line)
    first = host.state()
    assert first != before, "the command had no work"
    host.run(line, row.again)
    if row.removes:
        line += " --ignore-not-found"
        host.run(line)
    assert (host.state() == first) == (row.kind == STATES)

    for number in range(1, row.writes + 1):
        host.prepare(row)
        assert host.interrupt(row, number), f"the command has no step {number}"
        # The change of a command that was killed at the peer is made. A file is made only under its name.
        host.run(line, 0 if row.is_local or row.removes else row.again)
        if row.kind == STATES:
            assert host.state()["outline"] == first["outline"], f"killed at step {number}"
    if row.command == "root rotate":
        host.run("label a zone=signed-by-the-new-root")


def row_of(command):
    return next(row for row in TABLE if row.command == command)


def test_init_takes_over_only_its_own_files(host):
    row = row_of("init")
    line = f"init {row.arguments}"
    host.prepare(row)
    assert host.interrupt(row, 2)
    host.new_key(host.out / "root.key")
    assert "not overwritten" in host.run(line, 1) and not (host.out / "genesis").exists()

    host.prepare(row)
    assert host.interrupt(row, row.writes)
    next_key, offline = host.out / "root-2.key", host.out / "offline"
    next_key.rename(offline)
    assert "no key was made" in host.run(line, 1) and not next_key.exists()
    offline.rename(next_key)
    mark = host.out / "init.unfinished"
    left = mark.read_bytes()
    host.run(line)
    # As after a kill behind the last file.
    mark.write_bytes(left)
    assert "already exists" in host.run(line.replace("config.yaml", "other.yaml"), 1)
    assert "already exists" in host.run(line, 1) and not mark.exists()


@pytest.mark.full
def test_a_resumed_init_checks_the_passphrase(host):
    needs.tracing()
    host.prepare(row_of("init"))
    words = host.words("init --name other --config {out}/config.yaml")
    right, wrong = (host.environment | {"STARLING_PASSPHRASE": text, "STARLING_PASSPHRASE_FILE": ""}
                    for text in ("right", "wrong"))
    assert interruptions.before_file(3, [str(clusters.binaries() / "starling"), *words], right)
    starling(*words, status=1, environment=wrong)
    assert not (host.out / "root-2.key").exists()
    starling(*words, environment=right)


def test_a_revoked_grant_is_not_sent_again_and_a_second_one_is_named(host):
    host.prepare(row_of("revoke"))

    def grant():
        return json.loads(host.a.cli("grant", *host.words(GRANT), "-o", "json"))["id"]
    host.run("revoke ana --yes")
    first = grant()
    # As if the revocation had gone to another peer.
    known, = host.admin.glob("*.revoked")
    known.write_text(f"{known.read_text()}{first}\n")
    second = grant()
    assert second != first
    assert f"also has the valid grant {second[:6]}" in host.run(f"revoke {first} --yes")
    assert "also has" not in host.run(f"revoke {second} --yes")

    again = "revoke ana --yes --ignore-not-found"
    assert json.loads(host.a.cli(*again.split(), "-o", "json")) == {"results": []}
    for option in ("--keep none", "--out {out}/revocation.yaml"):
        assert "cannot be combined" in host.run(f"{again} {option}", 2)


@pytest.mark.parametrize("row", [row for row in TABLE if row.command == "delete"], ids=("cluster", "slice", "spread"))
def test_a_repeated_deletion_waits_for_the_first(host, row):
    host.prepare(Row("delete", STATES, before=f"{WITHOUT_C}; {row.before}"))
    line = f"delete {row.arguments}"
    host.run(line)
    report = json.loads(host.a.cli(*host.words(f"{line} --ignore-not-found --wait -o json")))
    assert report["results"] == [] and report["confirmed"] == report["total"] == 1


def test_tokens_are_neither_ignored_nor_ended_in_silence(host):
    host.prepare(Row("join", STATES, before="new_peer; new_token; join {token}"))
    used = host.names["token"]
    host.new_token()
    tokens = host.out / "tokens"
    tokens.write_text(f"{used}\n{host.names['token']}\n")
    invitation = host.a.cli("token", "create", "--cluster", host.joiner.name, "--no-secret").strip()
    for unused in ("{token}", f"@{tokens}", invitation):
        host.run(f"join {unused}", 1)

    host.state()
    host.ask_a()
    first = json.loads(host.a.cli(*host.words("replace {j} --yes -o json")))["grant"]
    before = host.state()
    assert f"ends: the token {first[:6]}" in host.run("replace {j}", 2)
    assert host.state() == before


def test_a_resumed_rotation_fails_with_other_options(host):
    row = row_of("root rotate")
    host.prepare(row)
    assert host.interrupt(row, 1)
    assert "were not applied: --drop-since" in host.run("root rotate --yes --drop-since 1h", 1)
    host.run("label a zone=signed-after-the-refusal")


def read(context, namespace, name, field="metadata.uid"):
    """Empty if the object does not exist."""
    return installed.kubectl(context, "-n", namespace, "get", name, "--ignore-not-found", f"-ojsonpath={{.{field}}}")


def test_export_beside_a_stand_in(with_starling, namespace):
    eu, us = with_starling
    service = [f"{namespace}/pay", *(f"--context={context}" for context in with_starling)]
    installed.kubectl(eu, "-n", namespace, "create", "service", "clusterip", "pay", "--tcp=80")
    # A service gets its stand-in with its first ready endpoint.
    Site(eu, namespace).start_clients(delivery.pod("pay", "sleep", "infinity", labels={"app": "pay"}))
    first = starling("export", *service)
    stand_in = eventually(lambda: read(us, namespace, "service/pay"), 60, "the stand-in", 0.2)
    export = read(eu, namespace, "serviceexport/pay")

    again = starling("export", *service)
    assert f"{us}: has no Service" in again and first.endswith(again)
    assert "did you mean" not in starling("export", service[0], f"--context={us}", status=1)
    assert [read(context, namespace, "serviceexport/pay") for context in with_starling] == [export, ""]
    assert read(us, namespace, "service/pay") == stand_in

    # Release 0.3.0 has left such a ServiceExport.
    installed.apply(us, [("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": "pay"}, {})], namespace)
    assert f"starling unexport {service[0]} --context {us}" in starling("export", *service)
    starling("unexport", service[0], f"--context={us}")

    # As after a kill between the clusters, only one has the export.
    starling("unexport", *service)
    starling("unexport", *service, status=1)
    starling("unexport", *service, "--ignore-not-found")
    assert not any(read(context, namespace, "serviceexport/pay") for context in with_starling)


def test_spread_in_clusters(with_starling, namespace, request):
    name, both = f"{namespace}/idle", [f"--context={context}" for context in with_starling]
    image = os.environ.get("STARLING_TEST_IMAGE", "python:3-slim")
    for context in with_starling:
        installed.kubectl(context, "-n", namespace, "create", "deployment", "idle", "--replicas=0", "--image", image)
        request.addfinalizer(lambda context=context: installed.kubectl(
            context, "delete", "clusterrolebinding", "starling-spread", "--ignore-not-found"))
    request.addfinalizer(lambda: starling("delete", "spread", name, "--yes", "--wait", "--ignore-not-found"))

    def state():
        caps = [read(context, namespace, "deployment/idle", r"metadata.labels.starling\.dev/spread-max")
                for context in with_starling]
        return caps, starling("get", "slice/default", "-o", "yaml")
    # As after a kill between the clusters, one has consented.
    installed.kubectl(with_starling[0], "-n", namespace, "label", "deployment/idle", "starling.dev/spread-max=0")
    starling("spread", name, "--replicas=0", *both, "--yes")
    first = state()
    assert first[0] == ["0", "0"] and name in first[1]
    assert "no change" in starling("spread", name, "--replicas=0", *both, "--yes")
    assert state() == first


@pytest.mark.slow
def test_slice_create_names_the_labels_that_an_interrupted_run_left_out(with_starling, namespace, request):
    create = ["slice", "create", "green", "-n", namespace, *(f"--context={context}" for context in with_starling)]
    request.addfinalizer(lambda: starling("delete", "slice/green", "--force", "--yes", "--ignore-not-found"))
    starling(*create, "--yes", "--wait", "--wait-timeout=2m")
    installed.kubectl(with_starling[1], "label", "--overwrite", "namespace", namespace, "starling.dev/slice=default")
    refusal = starling(*create, "--yes", status=1)
    assert f"namespace {namespace} starling.dev/slice=green --context {with_starling[1]}" in refusal
    labels = [read(context, namespace, f"namespace/{namespace}", r"metadata.labels.starling\.dev/slice")
              for context in with_starling]
    assert labels == ["green", "default"]
    assert "exists already" in refusal and refusal.count("kubectl label") == 1
