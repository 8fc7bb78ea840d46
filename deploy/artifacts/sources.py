"""The sources that are offered beside the programs, as the LGPL 2.1 (section 6d) and the GPL (section 3) ask."""

import pathlib
import platform
import tempfile
from collections.abc import Iterable

from .commands import ROOT, Failure, run
from .component import Component


def of_starling(out: pathlib.Path, release: str) -> None:
    """The commit, with the Package.resolved that was built."""
    with tempfile.TemporaryDirectory() as temporary:
        archive = pathlib.Path(temporary) / f"starling-{release}-source.tar"
        # An added file has the mode 644 or 755, and the time of the commit (git-archive(1)).
        run(["git", "-C", ROOT, "-c", "tar.umask=022", "archive", f"--prefix=starling-{release}/",
             "--add-file=Package.resolved", f"--output={archive}", "HEAD"], "Starling's source")
        with open(out / f"{archive.name}.gz", "wb") as target:
            run(["gzip", "-9", "--no-name", "--stdout", archive], "Starling's source", stdout=target)


def mirrors() -> list[str]:
    """This machine's mirrors of its distribution, as lines for sources (sources.list(5))."""
    system = platform.freedesktop_os_release()["ID"]
    known = run(["apt-get", "indextargets", "--format", "$(ORIGIN)|$(REPO_URI) $(RELEASE) $(COMPONENT)",
                 "Created-By: Packages"], "apt")
    found = {line.partition("|")[2] for line in known.splitlines() if line.lower().startswith(f"{system}|")}
    if not found:
        raise Failure(f"apt knows no mirror of {system}: run `apt-get update`")
    return [f"deb-src [signed-by=/usr/share/keyrings/{system}-archive-keyring.gpg] {place}" for place in sorted(found)]


def of_packages(target: pathlib.Path, components: Iterable[Component], places: list[str], epoch: int) -> None:
    """Source packages from the mirrors in `places`, with lists of their own: apt's state here stays as it is."""
    wanted = sorted({source for component in components for source in component.sources})
    with tempfile.TemporaryDirectory(prefix="starling-sources.") as temporary:
        folder = pathlib.Path(temporary)
        for name in ("lists/partial", "parts", "sources"):
            (folder / name).mkdir(parents=True)
        (folder / "list").write_text("\n".join(places) + "\n")
        apt = ["apt-get", f"-oDir::Etc::SourceList={folder}/list", f"-oDir::Etc::SourceParts={folder}/parts",
               f"-oDir::State::Lists={folder}/lists", f"-oDir::Cache={folder}"]
        run([*apt, "update", "--error-on=any"], "the lists of source packages")
        run([*apt, "source", "--download-only", "--only-source", *wanted],
            "source packages (mirrors drop old versions: upgrade this machine and build again)", cwd=folder / "sources")
        run(["tar", "--create", "--file", target, "--directory", folder, "--sort=name", f"--mtime=@{epoch}",
             "--owner=0", "--group=0", "--numeric-owner", "--mode=u=rwX,go=rX", "sources"], target.name)
