"""The databases of the how-to pages: their images, clients that keep writing, and the keys that members have."""

import dataclasses
import json
import pathlib
import re
from collections.abc import Sequence

from . import guides, installed
from .clusters import eventually
from .kube import debian_images

NAMESPACE = "db"
WAIT_SECONDS = 300
ETCDCTL = "etcdctl --cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key"
ETCD_MEMBERS = ",".join(
    f"https://{name}.etcd.db.svc.slice.local:2379" for name in ("etcd-0.eu", "etcd-1.eu", "etcd-0.us"))


@dataclasses.dataclass(frozen=True)
class Database:
    page: str
    name: str
    """Of the StatefulSet and the Service."""
    write: str
    """A command for a client's Pod that stores `$key`, and succeeds only if that is acknowledged."""
    read: str
    """A command for a member's Pod that lists the keys which this member has; `$self` is its name."""
    is_sharded: bool = False
    """Each key is on one member, not on all."""

    @property
    def path(self) -> str:
        return f"docs/examples/{self.page}.md"

    def layer(self) -> pathlib.Path:
        """An image with the packages of the page's Dockerfile."""
        packages, = re.findall(r"apt-get install -y (.*)", (guides.ROOT / self.path).read_text())
        return debian_images.layer(self.page, packages.split())

    def members(self, contexts: Sequence[str]) -> list[tuple[str, str]]:
        """The context and the Pod of each."""
        return [(context, pod) for context in contexts for pod in kubectl(
            context, "get", "pods", "-l", f"app={self.name}", "-o", "jsonpath={.items[*].metadata.name}").split()]

    def member_name(self, context: str, pod: str) -> str:
        return f"{pod}.{context}.{self.name}.{NAMESPACE}.svc.slice.local"

    def stored(self, context: str, pod: str) -> set[str]:
        return set(shell(context, pod, f"self={self.member_name(context, pod)}; {self.read}").split())


ETCD = Database(
    "etcd", "etcd", f"{ETCDCTL} --endpoints {ETCD_MEMBERS} put $key value",
    f"{ETCDCTL} --endpoints https://$self:2379 get '' --prefix --keys-only --consistency s")
REDIS = Database(
    "redis-cluster", "redis", '[ "$(redis-cli -c -h redis.db.svc.slice.local set $key value)" = OK ]',
    "redis-cli --scan", is_sharded=True)
POSTGRESQL = Database(
    "postgresql", "postgres", """psql -h eu.postgres.db.svc.slice.local -c "INSERT INTO notes VALUES ('$key')" """,
    "psql -Atc 'SELECT note FROM notes'")


def kubectl(context: str, *words: str, text: str | None = None) -> str:
    return str(installed.kubectl(context, "-n", NAMESPACE, *words, text=text))


def shell(context: str, pod: str, command: str) -> str:
    """The output of a command in a Pod; empty or incomplete if the command fails."""
    return kubectl(context, "exec", pod, "--", "bash", "-c", f"{command}; true")


class Writer:
    """A Pod with the members' image and credentials. It writes numbered keys, and logs each acknowledged one."""

    def __init__(self, database: Database, context: str) -> None:
        self.context = context
        stateful_set = json.loads(kubectl(context, "get", "statefulset", database.name, "-o", "json"))
        spec = stateful_set["spec"]["template"]["spec"] | {"restartPolicy": "Never", "terminationGracePeriodSeconds": 0}
        member = spec["containers"][0]
        loop = (f'for ((n = 0; ; n++)); do key={context}-$n timeout 10 bash -c "$WRITE" > /dev/null && echo "ack $n"; '
                "sleep 0.2; done")
        spec["containers"] = [{
            "name": "writer", "image": member["image"], "command": ["bash", "-c", loop],
            "env": [*member.get("env", []), {"name": "WRITE", "value": database.write}],
            "envFrom": member.get("envFrom", []), "resources": installed.RESOURCES,
            "volumeMounts": [mount for mount in member["volumeMounts"] if mount["name"] != "data"]}]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "writer"}, "spec": spec}
        kubectl(context, "create", "-f", "-", text=json.dumps(pod))
        kubectl(context, "wait", "pod/writer", "--for=condition=Ready", f"--timeout={WAIT_SECONDS}s")

    def _numbers(self) -> list[int]:
        return [int(number) for number in re.findall(r"^ack (\d+)\n", kubectl(self.context, "logs", "writer"), re.M)]

    def acknowledged(self) -> set[str]:
        return {f"{self.context}-{number}" for number in self._numbers()}

    def wait_for_writes(self, after: str, count: int = 12) -> None:
        """Waits for `count` further writes in a row without a failure."""
        before = len(self._numbers())
        eventually(lambda: len(new := self._numbers()[before:]) >= count and new[-1] - new[-count] == count - 1,
                   WAIT_SECONDS, f"writes from {self.context} pass after {after}", 1)
