"""Many standalone sites in a full mesh: how fast they form and change, and what they cost while idle."""

import argparse
import os
import signal
import statistics
import sys
import time
from collections.abc import Iterator

from lab import namespaces
from lab.internet import PORT
from lab.site_mesh import SiteMesh

from .report import JSON, at_most


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def spread(values: list[float]) -> dict[str, float]:
    return {"median": statistics.median(values), "max": max(values)}


def changes(count: int) -> Iterator[tuple[str, JSON]]:
    """The kind of each change, and the slice's fields after it. The access rule always allows the exports."""
    spec: JSON = {}
    for number in range(count):
        spec = {"dns": {"ttl": f"{3 + number % 2}s"}}
        yield "dns", spec
    for number in range(count):
        called = {"service": "*", "ports": [PORT]} if number % 2 else {"service": "*"}
        rule = {"name": "all", "from": {"cluster": "*"}, "to": called}
        yield "access", spec | {"access": {"mode": "Enforce", "rules": [rule]}}


def change_seconds(mesh: SiteMesh, count: int) -> dict[str, list[float]]:
    """What `apply --wait` reports, and the whole command, which also unlocks the key and plans."""
    times: dict[str, list[float]] = {}
    for kind, spec in changes(count):
        began = time.monotonic()
        in_force = mesh.change(**spec)["inForce"]["elapsedMilliseconds"] / 1e3
        times.setdefault(f"{kind}_in_force_seconds", []).append(in_force)
        times.setdefault(f"{kind}_command_seconds", []).append(time.monotonic() - began)
        say(f"a change of {kind} is in force after {in_force:.2f} s")
        time.sleep(1)
    return times


def hold(mesh: SiteMesh) -> None:
    say(f"peers: {','.join(map(str, mesh.pids()))}")
    say(f"logs and sockets: {mesh.directory}/SITE; namespaces: {mesh.prefix}-SITE; SITE is s0, s1, ...")
    say(" ".join(f"{name}={mesh.environment[name]}" for name in ("STARLING_CONFIG", "STARLING_PASSPHRASE_FILE"))
        + f" STARLING_PEER=unix://{mesh.sites[0].socket}")
    say(f"to end it all: Ctrl-C, or kill {os.getpid()}")
    signal.pause()


def measure(mesh: SiteMesh, options: argparse.Namespace, result: JSON) -> None:
    """Adds each figure to `result` when it is known."""
    began = time.monotonic()
    mesh.start(options.sites)
    say(f"{options.sites} sites joined in {time.monotonic() - began:.0f} s")
    result["all_tunnels_seconds"] = mesh.grow(options.slices)
    say(f"all tunnels are up after {result['all_tunnels_seconds']:.1f} s")
    result["pairs_that_answered"] = mesh.check_requests()
    if options.hold:
        hold(mesh)
    time.sleep(options.settle)
    rates, result["idle_cores"] = mesh.idle(options.idle)
    say(f"idle: {result['idle_cores']:.2f} cores")
    result["tunnels_down_after_idling"] = sum(map(mesh.missing_tunnels, mesh.sites))
    figures = result["figures"] = {
        "idle_bytes_per_second": spread(rates), "idle_rss_megabytes": spread(mesh.megabytes("Rss")),
        "idle_pss_megabytes": spread(mesh.megabytes("Pss"))}
    figures |= {name: spread(times) for name, times in change_seconds(mesh, options.changes).items()}
    figures |= {f"last_{kind.lower()}_megabytes": spread(mesh.megabytes(kind)) for kind in ("Rss", "Pss")}
    mesh.check_requests()


def goals(result: JSON) -> list[JSON]:
    def figure(name: str, kind: str) -> float | None:
        found: float | None = result.get("figures", {}).get(name, {}).get(kind)
        return found
    resident = [found for name in ("idle", "last") if (found := figure(f"{name}_rss_megabytes", "max"))]
    return [
        at_most("cores of all idle sites", result.get("idle_cores"), 1),
        at_most("seconds until a change of DNS is in force", figure("dns_in_force_seconds", "median"), 2),
        at_most("seconds until a change of access is in force", figure("access_in_force_seconds", "median"), 2),
        at_most("resident MB of the largest peer", max(resident, default=None), 60)]


def main(options: argparse.Namespace) -> JSON:
    if problem := namespaces.supported():
        return {"failed": problem}
    result: JSON = {
        "sites": options.sites, "slices": options.slices, "idle_seconds": options.idle,
        "processors": os.cpu_count()}
    with SiteMesh() as mesh:
        try:
            measure(mesh, options, result)
        except (OSError, RuntimeError) as error:
            result["failed"] = str(error)
    if result.get("tunnels_down_after_idling"):
        result.setdefault("failed", "tunnels went down while the sites were idle")
    return result | {"goals": goals(result)}
