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
READS = 2


def read(path: pathlib.Path) -> set[str]:
    """The lines of a list, without comments."""
    return {line for line in path.read_text().splitlines() if line and not line.startswith("#")}


def promised(release: pathlib.Path) -> set[str]:
    """The lines of a release that have to exist."""
    gone = release / "gone.txt"
    return read(release / "surface.txt") - (read(gone) if gone.exists() else set())


def fleet_lines() -> set[str]:
    with contextlib.closing(clusters.Lab()) as lab:
        fleet = surface_fleet.Fleet(lab)
        fleet.form()
        formed = set(fleet.lines)
        for _ in range(READS):  # Only the last counts: the first sees a fleet that still measures.
            fleet.lines = set(formed)
            fleet.read()
        fleet.change()
        return fleet.lines


def resource_lines(commit: str) -> set[str]:
    with tempfile.TemporaryDirectory() as folder:
        archive = subprocess.run(["git", "archive", commit, "deploy"], cwd=ROOT, stdout=subprocess.PIPE, check=True)
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        return surface_resources.lines(pathlib.Path(folder) / "deploy")


def main(commit: str) -> None:
    lines = surface_programs.lines() | resource_lines(commit)
    lines |= set.intersection(*(fleet_lines() for _ in range(FLEETS)))
    target = stored.RELEASES / commit / "surface.txt"
    target.parent.mkdir(exist_ok=True)
    target.write_text("".join(f"{line}\n" for line in sorted(lines)))


if __name__ == "__main__":
    main(*sys.argv[1:])
