"""The lab's own small enforcer of NetworkPolicies: it follows the API server, and loads `policy_rules` on the nodes.

Unlike a CNI, it learns of a new Pod from the Pod's status. So a Pod is open, and unknown to others, for a moment."""

import contextlib
import http.client
import json
import threading
from collections.abc import Sequence

from ..kubernetes_api import Kubeconfig
from .client import Client
from .node import Node
from .policy_rules import NO_RULES, Rules, running
from .shell import LabError
from .traits import JSON

POLICIES, PODS, NAMESPACES = "apis/networking.k8s.io/v1/networkpolicies", "api/v1/pods", "api/v1/namespaces"
# A node loads this file when it boots, too.
FILE = "/etc/lab/network-policies"
WATCH_SECONDS = 30


class Enforcer:
    """Until the cluster has a policy, it only holds one watch open."""

    def __init__(self, nodes: Sequence[Node], access: Kubeconfig) -> None:
        self._access = access
        self._loaded = dict.fromkeys(nodes, NO_RULES)
        self._objects: dict[str, list[JSON]] = {}
        self._changed, self._ended = threading.Event(), threading.Event()
        self.problem = ""
        """Why a node lacks its rules."""
        threading.Thread(target=self._work, daemon=True).start()

    def close(self) -> None:
        self._ended.set()
        self._changed.set()

    def _work(self) -> None:
        followed: set[str] = set()
        while not self._ended.wait(0.1):
            self._changed.clear()
            for path in ({PODS, NAMESPACES} if self._objects.get(POLICIES) else {POLICIES}) - followed:
                followed.add(path)
                threading.Thread(target=self._follow, args=(path,), daemon=True).start()
            if {PODS, NAMESPACES} <= self._objects.keys():
                self._load(_rules(self._objects))
            self._changed.wait(1 if self.problem else WATCH_SECONDS)

    def _load(self, rules: Rules) -> None:
        self.problem = ""
        for node, loaded in self._loaded.items():
            if (script := rules.script(node.name)) == loaded:
                continue
            self._loaded[node] = ""
            try:
                node.file(f"{FILE}.new").write_text(script)
                node.file(f"{FILE}.new").replace(node.file(FILE))
                if node.is_on:
                    node.load_rules(script)
                self._loaded[node] = script
            except (OSError, LabError) as error:
                self.problem = str(error)

    def _follow(self, path: str) -> None:
        """While the API server is away, the last objects hold."""
        while not self._ended.is_set():
            try:
                self._list_and_watch(path)
            except (OSError, ValueError, LabError, http.client.HTTPException):
                self._ended.wait(1)

    def _list_and_watch(self, path: str) -> None:
        access = self._access
        listed = Client(access).call("GET", path)
        objects = {one["metadata"]["uid"]: one for one in listed["items"]}
        self._publish(path, objects)
        query = f"watch=1&timeoutSeconds={WATCH_SECONDS}&resourceVersion={listed['metadata']['resourceVersion']}"
        with contextlib.closing(http.client.HTTPSConnection(
                access.host, access.port, timeout=WATCH_SECONDS + 5, context=access.context)) as connection:
            connection.request("GET", f"/{path}?{query}", headers=access.headers)
            for event in map(json.loads, connection.getresponse()):
                if event.get("type") in ("ADDED", "MODIFIED"):
                    objects[event["object"]["metadata"]["uid"]] = event["object"]
                elif event.get("type") == "DELETED":
                    objects.pop(event["object"]["metadata"]["uid"], None)
                else:
                    raise LabError(f"the watch of {path} ended: {event}")
                self._publish(path, objects)

    def _publish(self, path: str, objects: dict[str, JSON]) -> None:
        self._objects[path] = list(objects.values())
        self._changed.set()


def _rules(objects: dict[str, list[JSON]]) -> Rules:
    policies, pods = (sorted(objects[path], key=lambda one: one["metadata"]["uid"]) for path in (POLICIES, PODS))
    return Rules(policies, running(pods),
                 {one["metadata"]["name"]: one["metadata"].get("labels", {}) for one in objects[NAMESPACES]})
