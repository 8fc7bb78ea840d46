"""The connections of Pods on real clusters. The tests of both data paths use these checks."""

import contextlib
import json
import subprocess
import time
from collections.abc import Iterator, Sequence

from . import isolation, outage, shared_install, twins
from .clusters import eventually
from .kube.manifests import manifest
from .kube.traits import JSON
from .ordinary_changes import apply_slice, read_slice
from .request_stream import WAIT_SECONDS

# It answers each line of its input with the fate of one byte on a connection that it keeps.
KEEP = """import socket, sys
link = socket.create_connection((sys.argv[1].encode(), 80), 10)
for _ in sys.stdin:
    try:
        link.sendall(b"x")
        print(link.recv(1).decode(), flush=True)
    except OSError as error:
        print(type(error).__name__, flush=True)"""
ECHO = """import socket, threading
def echo(link):
    while data := link.recv(99):
        link.sendall(data)
server = socket.create_server(("", 80))
while True:
    threading.Thread(target=echo, args=server.accept()[:1]).start()"""
KNOCK = """import select, socket, sys
while not select.select([sys.stdin], [], [], 0.3)[0]:
    try:
        socket.create_connection((sys.argv[1].encode(), 80), 1).close()
    except OSError:
        pass"""


class Callers:
    """The Pods `web` and `batch`, each with a ServiceAccount of its name, and the second cluster's `db`."""

    def __init__(self, contexts: Sequence[str], namespace: str) -> None:
        self.here, self.there = (twins.Site(context, namespace) for context in contexts)
        self.service, self.name = f"{namespace}/db", f"db.{namespace}.svc.clusterset.local"
        server = twins.client("db")
        server["metadata"]["labels"] = {"app": "db"}
        server["spec"]["containers"][0]["command"] = ["python3", "-c", ECHO]
        spec = {"selector": {"app": "db"}, "ports": [{"port": 80}]}
        self.there.apply(manifest("v1", "Service", {"name": "db"}, spec=spec),
                         manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": "db"}))
        self.there.start_clients(server)
        self.here.apply(*(manifest("v1", "ServiceAccount", {"name": name}) for name in ("web", "batch")))
        self.here.start_clients(*(twins.client(name, serviceAccountName=name) for name in ("web", "batch")))
        eventually(lambda: self.connects("web"), WAIT_SECONDS, "the first connection", 1)

    def connects(self, pod: str) -> bool:
        program = "import socket, sys; socket.create_connection((sys.argv[1].encode(), 80), 5)"
        return subprocess.run([*self.here.python(pod), "-c", program, self.name], capture_output=True,
                              input=b"").returncode == 0

    @contextlib.contextmanager
    def running(self, pod: str, program: str) -> Iterator["subprocess.Popen[str]"]:
        with subprocess.Popen([*self.here.python(pod), "-c", program, self.name], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True) as process:
            yield process

    def flows(self) -> list[JSON]:
        """As the other cluster's peer has them."""
        text = shared_install.output("flows", "--once", "-o", "json", f"--context={self.there.context}",
                                     f"--service={self.service}")
        return [json.loads(line) for line in text.splitlines()]

    def rule(self, account: str) -> JSON:
        return {"name": account, "to": {"service": self.service, "ports": [80]},
                "from": {"cluster": self.here.context, "serviceAccount": f"{self.here.namespace}/{account}"}}


def _fate(keeper: "subprocess.Popen[str]") -> str:
    assert keeper.stdin and keeper.stdout
    print(file=keeper.stdin, flush=True)
    return keeper.stdout.readline().strip()


def check_accounts(callers: Callers) -> None:
    """A rule tells two Pods of one namespace apart, its removal ends a connection, and the flows name all that."""
    before = read_slice()
    try:
        apply_slice(before, access={"endConnections": True, "rules": [callers.rule("web"), callers.rule("batch")]})
        with callers.running("web", KEEP) as web, callers.running("batch", KEEP) as batch:
            assert (_fate(web), _fate(batch)) == ("x", "x")
            apply_slice(before, access={"endConnections": True, "rules": [callers.rule("web")]})
            assert (_fate(web), _fate(batch)) == ("x", "ConnectionResetError")
        assert (callers.connects("web"), callers.connects("batch")) == (True, False)
        callers.here.kubectl("delete", "pod", "batch")
        fields = ("cluster", "pod", "serviceAccount", "toCluster", "rule", "outcome", "stoppedBy")
        here, there = callers.here.context, callers.there.context
        expected = {(here, "web", "web", there, "web", "answered", None),
                    (here, "batch", "batch", there, "batch", "answered", None),
                    (here, "batch", "batch", there, None, "refused", "accessRules")}
        eventually(lambda: expected <= {tuple(map(flow.get, fields)) for flow in callers.flows()}, 60, "the flows", 1)
    finally:
        apply_slice(before)


def finding_under(callers: Callers, site: twins.Site, policy: JSON) -> JSON:
    """Returns the error by which `doctor` names the service while a NetworkPolicy breaks its connections."""
    with callers.running("web", KNOCK):
        site.apply(policy)
        try:
            eventually(lambda: not callers.connects("web"), WAIT_SECONDS, "the policy is in force")
            end = time.monotonic() + outage.SECONDS
            while True:
                is_last = time.monotonic() >= end
                findings = outage.doctor() or []
                if named := [one for one in findings if callers.service in one.get("services", [])]:
                    print(json.dumps(named, indent=1))
                    assert [one["severity"] for one in named] == ["error"]
                    return named[0]
                assert not is_last, findings
                time.sleep(2)
        finally:
            site.kubectl("delete", objects=[policy])
            eventually(lambda: not outage.naming(outage.doctor() or [], callers.service), WAIT_SECONDS, "silence", 2)


def check_ingress_policy(callers: Callers) -> None:
    """The exporter has node agents, so the calls come from the slice's range."""
    policy = isolation.policy("own-namespace", ingress=[{"from": [{"podSelector": {}}]}])
    finding = finding_under(callers, callers.there, policy)
    assert (finding["code"], finding["cluster"]) == ("ProbeFailing", callers.there.context)
    assert "own-namespace" in finding["message"]
    assert read_slice()["spec"]["cidr"] in finding["advice"]
