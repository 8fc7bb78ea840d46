"""Deployments in a slice of their own, which spreads them over two clusters and prefers the first."""

import contextlib
import json
import os
import subprocess
from collections.abc import Callable, Iterator, Sequence

from . import installed
from .clusters import binaries, eventually
from .kube.manifests import manifest
from .kube.traits import JSON
from .shared_install import output
from .twins import Site

CONSENT = {"starling.dev/spread-max": "6"}
WAIT_SECONDS = 150
CIDR = "10.170.0.0/16"


def app(name: str, version: str = "1", container: JSON | None = None, pod: JSON | None = None, **spec: object) -> JSON:
    """A Deployment that consents."""
    main = {"name": "main", "image": os.environ.get("STARLING_TEST_IMAGE", "python:3-slim"),
            "command": ["sleep", "infinity"], "resources": {"requests": {"cpu": "10m"}}, **(container or {})}
    return manifest("apps/v1", "Deployment", {"name": name, "labels": CONSENT}, spec={
        "selector": {"matchLabels": {"app": name}}, **spec,
        "template": {"metadata": {"labels": {"app": name, "version": version}}, "spec": {
            "terminationGracePeriodSeconds": 0, "automountServiceAccountToken": False, "containers": [main],
            **(pod or {})}}})


def autoscaler(name: str, **metadata: object) -> JSON:
    return manifest("autoscaling/v2", "HorizontalPodAutoscaler", {"name": name, "labels": CONSENT, **metadata}, spec={
        "maxReplicas": 6, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}})


def limit_pods(site: Site, count: int) -> None:
    site.apply(manifest("v1", "ResourceQuota", {"name": "room"}, spec={"hard": {"pods": str(count)}}))
    site.kubectl("wait", "quota/room", f"--for=jsonpath={{.status.hard.pods}}={count}", f"--timeout={WAIT_SECONDS}s")


class Apps:
    def __init__(self, contexts: Sequence[str]) -> None:
        self.name = f"spread-{os.urandom(3).hex()}"
        self.home, self.standby = self.sites = [Site(context, self.name) for context in contexts]
        self.plain = Site(contexts[0], f"{self.name}-plain")
        """A namespace for controls, in no slice."""

    def apply(self, *objects: JSON) -> None:
        for site in self.sites:
            site.apply(*objects)

    def spread(self, totals: dict[str, int], **fields: object) -> None:
        entries = [{"deployment": f"{self.name}/{name}", "replicas": total, "pendingAfter": "10s", "shrinkAfter": "10s",
                    "order": [f"cluster/{self.home.context}", "rest"], **fields} for name, total in totals.items()]
        output("apply", "-f", "-", "--yes", text=json.dumps(manifest(
            "starling.dev/v1alpha1", "Slice", {"name": self.name}, spec={
                "cidr": CIDR, "spread": entries,
                "members": [{"cluster": site.context, "namespaces": [self.name]} for site in self.sites]})))

    def counts(self) -> dict[str, str]:
        """The ready and wanted replicas of each Deployment in both clusters, such as "2/4 2/2"."""
        found: dict[str, list[str]] = {}
        for one in self.home.items("deployments") + self.standby.items("deployments"):
            found.setdefault(one["metadata"]["name"], []).append(
                f"{one['status'].get('availableReplicas', 0)}/{one['spec']['replicas']}")
        return {name: " ".join(counts) for name, counts in found.items()}

    def states(self) -> dict[str, str]:
        """The states of each spread and of its clusters, such as "Ready Full Scaling"."""
        return {one["deployment"].split("/")[1]: " ".join(part["state"] for part in [one, *one["clusters"]])
                for one in json.loads(output("get", "spreads", "-n", self.name, "-o", "json"))}

    def wait_for(self, read: Callable[[], JSON], **wanted: object) -> None:
        def check() -> bool:
            if not wanted.items() <= (found := read()).items():
                raise ValueError(found)
            return True
        eventually(check, WAIT_SECONDS, str(wanted), 2)

    def findings(self, site: Site, code: str) -> str:
        """The findings of one kind about these Deployments, as text."""
        done = subprocess.run([binaries() / "starling", "doctor", "--context", site.context, "-o", "json"],
                              stdout=subprocess.PIPE, text=True)
        texts = [json.dumps(one) for one in json.loads(done.stdout)["findings"] if one["code"] == code]
        return "\n".join(text for text in texts if self.name in text)

    def wait_for_finding(self, site: Site, code: str, text: str) -> None:
        eventually(lambda: text in self.findings(site, code), WAIT_SECONDS, f"{code} with '{text}'", 3)


@contextlib.contextmanager
def opened(contexts: Sequence[str]) -> Iterator[Apps]:
    apps = Apps(contexts)
    with contextlib.ExitStack() as stack:
        for site in [*apps.sites, apps.plain]:
            labels = {} if site is apps.plain else {"starling.dev/slice": apps.name}
            site.apply(manifest("v1", "Namespace", {"name": site.namespace, "labels": labels}))
            stack.callback(installed.kubectl, site.context, "delete", "namespace", site.namespace, "--wait=false")
        for context in contexts:
            installed.kubectl(context, "create", "clusterrolebinding", apps.name, "--clusterrole=starling-spread",
                              f"--serviceaccount={installed.HOME}:starling")
            stack.callback(installed.kubectl, context, "delete", "clusterrolebinding", apps.name)
        stack.callback(installed.starling, "delete", "slice", apps.name, "--yes", "--force")
        yield apps
        print(output("get", "spreads", "-n", apps.name), *(site.kubectl("get", "rs,pods") for site in apps.sites))
