"""The surface of a release as lines of text. Records it: python3 -m lab.surface COMMIT (from Tests/)."""

import contextlib
import pathlib
import subprocess
import sys
import tempfile

from . import clusters, stored, surface_fleet, surface_programs, surface_resources

ROOT = pathlib.Path(__file__).resolve().parents[2]
# A line is recorded only if each of these fleets shows it, so that none depends on chance.
FLEETS = 3
REST_DEADLINE = 300


def read(path: pathlib.Path) -> set[str]:
    """The lines of a list, without comments."""
    return {line for line in path.read_text().splitlines() if line and not line.startswith("#")}


def promised(release: pathlib.Path) -> set[str]:
    """The lines of a release that have to exist."""
    gone = release / "gone.txt"
    return read(release / "surface.txt") - (read(gone) if gone.exists() else set())


def fleet_lines(wanted: set[str]) -> set[str]:
    """The lines of a fleet at rest, however long a busy machine takes to get there.

    It is at rest once two readings in a row are equal, and have all that is `wanted` of a reading."""
    with contextlib.closing(clusters.Lab()) as lab:
        fleet = surface_fleet.Fleet(lab)
        fleet.form()
        formed = set(fleet.lines)

        def is_at_rest() -> bool:
            before, fleet.lines = fleet.lines, set(formed)
            fleet.read()
            if missing := sorted(filter(surface_fleet.is_of_reading, wanted - fleet.lines)):
                raise RuntimeError(f"missing: {missing}")
            return fleet.lines == before
        clusters.eventually(is_at_rest, REST_DEADLINE, "the fleet is at rest", 1)
        fleet.change()
        return fleet.lines


def resource_lines(commit: str) -> set[str]:
    with tempfile.TemporaryDirectory() as folder:
        archive = subprocess.run(["git", "archive", commit, "deploy"], cwd=ROOT, stdout=subprocess.PIPE, check=True)
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        return surface_resources.lines(pathlib.Path(folder) / "deploy")


def main(commit: str) -> None:
    lines = surface_programs.lines() | resource_lines(commit)
    earlier = {line for release in stored.releases() if release.name != commit for line in promised(release)}
    fleets = [fleet_lines(earlier - lines) for _ in range(FLEETS)]
    lines |= set.intersection(*fleets)
    for line in sorted(set.union(*fleets) - lines):
        print(f"left out, because only some fleets show it: {line}", file=sys.stderr)
    if earlier - lines:
        sys.exit("Nothing was recorded, because these lines are gone:\n" + "\n".join(sorted(earlier - lines)))
    target = stored.RELEASES / commit / "surface.txt"
    target.parent.mkdir(exist_ok=True)
    target.write_text("".join(f"{line}\n" for line in sorted(lines)))


if __name__ == "__main__":
    main(*sys.argv[1:])
