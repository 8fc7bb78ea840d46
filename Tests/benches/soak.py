"""Exports with new names come and go at one of three real sites, beside 40 that stay. Nothing may grow meanwhile."""

import argparse
import math
import pathlib
import time

from lab import namespaces
from lab.clusters import SLICE_ZONE, eventually
from lab.internet import Site
from lab.site_mesh import SiteMesh

from .fleet import say
from .report import JSON, at_most, cell

STABLE = 40
PREVIEWS = 50
SAMPLE_SECONDS = 5
# The late figure over the early one.
BOUNDS = {"megabytes": 1.2, "descriptors": 1.2, "disk_megabytes": 1.2, "changesets": 1.5, "state_kibibytes": 1.5,
          "metric_series": 1.2, "kernel_lines": 1.2}
# The early figures are those of the second third, which has to begin after two rounds of compaction.
LEAST_JUDGED_MINUTES = 9


def exported(site: Site) -> set[str]:
    return {service["name"] for service in site.api("/v1/services") if service["exporters"]}


def sample(mesh: SiteMesh) -> JSON:
    """The largest figure of each kind among the sites."""
    def disk(site: Site) -> float:
        return float(sum(file.stat().st_size for file in (site.directory / "data").glob("state.db*")) / 1e6)

    def kernel(site: Site) -> int:
        return sum(len(site.node.check(command).splitlines())
                   for command in (["nft", "list", "ruleset"], ["ip", "route", "show", "table", "all"]))

    return {
        "megabytes": max(mesh.megabytes("Rss")),
        "descriptors": max(len(list(pathlib.Path(f"/proc/{pid}/fd").iterdir())) for pid in mesh.pids()),
        "disk_megabytes": max(map(disk, mesh.sites)),
        "changesets": max(site.metric("starling_state_changesets") for site in mesh.sites),
        "state_kibibytes": mesh.sites[0].metric("starling_quota_used", 'quota="memory",holder="cluster/.*"') / 1024,
        "metric_series": max(sum(line[:1] != "#" for line in site.metrics().splitlines()) for site in mesh.sites),
        "kernel_lines": max(map(kernel, mesh.sites))}


def answers(client: Site, name: str) -> bool:
    try:
        return client.request(f"{name}.shop.{SLICE_ZONE}")
    except OSError as error:
        say(f"{name}: {error}")
        return False


def churn(mesh: SiteMesh, options: argparse.Namespace) -> tuple[list[JSON], JSON]:
    """Returns the samples, and the counts of exports and requests."""
    exporter, client = mesh.sites[:2]
    stable = exporter.services["services"]
    samples: list[JSON] = []
    made = rounds = failed = 0
    began = time.monotonic()
    while (passed := time.monotonic() - began) < options.minutes * 60:
        made += options.rate
        exporter.services["services"] = stable + [
            stable[0] | {"name": f"preview-{number}"} for number in range(max(0, made - PREVIEWS), made)]
        exporter.write_services()
        # Traffic gives the new export its series of metrics.
        client.wait_for_answer(f"preview-{made - 1}.shop.{SLICE_ZONE}")
        failed += not answers(client, f"stable-{rounds % STABLE}")
        rounds += 1
        if passed >= len(samples) * SAMPLE_SECONDS:
            samples.append(sample(mesh))
            say(f"{passed:.0f} s: {cell(samples[-1])}")
        time.sleep(max(0.0, began + rounds - time.monotonic()))
    deleted = max(0, made - PREVIEWS)
    return samples, {"deleted_exports": deleted, "requests_to_lasting_exports": rounds, "failed_requests": failed}


def main(options: argparse.Namespace) -> JSON:
    if problem := namespaces.supported():
        return {"failed": problem}
    if not 0.5 <= options.minutes < math.inf or not 1 <= options.rate <= PREVIEWS:
        return {"failed": f"--minutes has to be 0.5 or more, and --rate 1 to {PREVIEWS}"}
    with SiteMesh() as mesh:
        mesh.start(3)
        mesh.grow(1)
        exporter, client = mesh.sites[:2]
        for number in range(STABLE):
            exporter.offer(name := f"stable-{number}")
            client.wait_for_answer(f"{name}.shop.{SLICE_ZONE}")
        samples, counts = churn(mesh, options)
        wanted = {service["name"] for site in mesh.sites for service in site.services["services"]}
        eventually(lambda: all(exported(site) == wanted for site in mesh.sites), 30, "the last exports at all sites")
    third = max(1, len(samples) // 3)
    early, late = ({name: max(one[name] for one in part) for name in BOUNDS}
                   for part in (samples[-2 * third:-third] or samples, samples[-third:]))
    is_judged = options.minutes >= LEAST_JUDGED_MINUTES
    goals = [at_most(f"{name}, last third over second third", late[name] / early[name] if is_judged else None, bound)
             for name, bound in BOUNDS.items()]
    peaks = {"second_third": early, "last_third": late}
    result = {"minutes": options.minutes, **counts, "peaks": peaks, "goals": goals}
    return result | ({"failed": "requests to lasting exports failed"} if counts["failed_requests"] else {})
