"""Runs docs/examples/burst.md while a client in each cluster calls `web`."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator, Sequence

from . import guides, installed, moving
from .clusters import binaries, eventually
from .request_stream import WAIT_SECONDS, Streams

PAGE = "docs/examples/burst.md"
NAMESPACE = "spreading"


def run(contexts: Sequence[str], section: str = "", then: str = "") -> str:
    """Runs a section of the guide, or other commands, with the guide's functions."""
    environment = dict(os.environ, CLUSTERS=" ".join(contexts), NAMESPACE=NAMESPACE,
                       REGISTRY=os.environ["STARLING_TEST_REGISTRY"])
    text = guides.script(PAGE, "The application") + (guides.script(PAGE, section) if section else "")
    return str(guides.run(text + then, environment, timeout=600))


def counts(contexts: Sequence[str]) -> list[tuple[int, int]]:
    """Returns the wanted and the ready replicas of each cluster."""
    found = [json.loads(installed.kubectl(one, "-n", NAMESPACE, "get", "deployment/web", "-o", "json"))
             for one in contexts]
    return [(one["spec"]["replicas"], one["status"].get("readyReplicas", 0)) for one in found]


def caps() -> dict[str, int | None]:
    """Returns the caps as the clusters have reported them."""
    (spread,) = json.loads(subprocess.check_output([binaries() / "starling", "get", "spreads", "-o", "json"]))
    return {one["name"]: one.get("cap") for one in spread["clusters"]}


def wait_for(contexts: Sequence[str], *replicas: int) -> None:
    eventually(lambda: counts(contexts) == [(count, count) for count in replicas], WAIT_SECONDS,
               f"{replicas} replicas in {contexts}", 0.5)


@contextlib.contextmanager
def example(contexts: Sequence[str]) -> Iterator[None]:
    """Two replicas in the first cluster, and a client in each."""
    with moving.clients(contexts, NAMESPACE):
        run(contexts, "1. Allow it, and start")
        for context in contexts:
            moving.wait_for_ten_answers(context, NAMESPACE)
        yield
        run(contexts, "Remove the example")


def streams(title: str, contexts: Sequence[str], control: str = "plain") -> Streams:
    return Streams(title, [moving.stream(context, NAMESPACE, control) for context in contexts])


def burst_and_back(contexts: Sequence[str]) -> Streams:
    """Runs the example on two or three clusters. Returns the streams, whose `failures` describe the lost requests."""
    others = len(contexts) - 1
    with streams("a burst and back", contexts) as running:
        running.begin("the quota")
        run(contexts, "2. Run out of room")
        wait_for(contexts[1:], *[2 // others] * others)
        running.begin("the return")
        run(contexts, "3. Make room")
        wait_for(contexts, 4, *[0] * others)
        for stream in running.streams:
            stream.wait_for_answers("answers from home", lambda latest: all(one.pod == contexts[0] for one in latest))
    return running
