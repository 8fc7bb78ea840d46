"""Records what `starling install` and `upgrade` leave in a cluster with one node, and in the admin's folder."""

import json
import os
import pathlib
import subprocess
import time
from typing import Any

from . import clusters, installed, stored, stored_site
from .kube import world
from .kube.traits import Traits
from .stored_site import CLUSTER

SETTINGS = ["--service-annotation", "example.org/owner=network", "--gateway-annotation", "example.org/tier=edge",
            "--allow-annotation", "example.org/injected"]
EDIT = {"data": {"STARLING_LOG_LEVEL": "notice"}}


def command(*words: str) -> list[str]:
    return [str(clusters.binaries() / "starling"), *words, "--context", CLUSTER]


def ask(*words: str) -> Any:
    return json.loads(subprocess.run(command(*words, "-o", "json"), stdout=subprocess.PIPE, check=True).stdout)


def get(*words: str) -> Any:
    return json.loads(installed.kubectl(CLUSTER, "-n", installed.HOME, "get", *words, "-o", "json"))


def secrets_with(name: str) -> dict[str, Any]:
    clusters.eventually(lambda: name in stored_site.portable(get("secrets")["items"]), stored.DEADLINE, name, 1)
    return stored_site.portable(get("secrets")["items"])


def record(target: pathlib.Path) -> None:
    target /= "installed"
    with world.started([Traits(CLUSTER, nodes=1)]):
        registry = os.environ["STARLING_TEST_REGISTRY"]
        subprocess.run(command("install", "--registry", registry, "--no-passphrase", *SETTINGS), check=True)
        # The next command stores the edit.
        installed.kubectl(CLUSTER, "-n", installed.HOME, "patch", "configmap/starling-peer", "-p", json.dumps(EDIT))
        subprocess.run(command("repair"), check=True)
        # A cluster has gateways only if its slice has a second member, which needs no peer for that.
        ask("token", "create", "--cluster", "us", "--no-secret")
        ask("slice", "join", "default", "us", "--yes")
        secrets_with("starling-gateway-0")
        status = ask("status")
        stored.write(target / "expected.json", {
            "clusterSet": status["clusterSet"]["id"], "release": status["version"], "recorded": int(time.time()),
            "peers": {CLUSTER: {"key": status["key"]}}, "uid": get("namespace", "kube-system")["metadata"]["uid"],
            "registers": stored.by_path(ask("get", "registers"))})
        stored.save_admin(pathlib.Path(os.environ["STARLING_CONFIG"]).parent, target)
        stored.write(target / "binding.json", get("clusterrolebinding", "starling"))
        # An upgrade saves the running release first. Its rollout stores nothing more.
        with subprocess.Popen(command("upgrade", "--tag", world.OTHER_TAG)) as upgrade:
            try:
                stored.write(target / "secrets.json", secrets_with("starling-previous"))
            finally:
                upgrade.terminate()
