"""Builds the manual's site with Zensical: python3 -m artifacts.site DIRECTORY. docs/README.md gives the navigation."""

import json
import pathlib
import posixpath
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Pages outside of docs, with their places in the site.
OUTSIDE = {
    "README.md": "about.md", "CHANGELOG.md": "changelog.md", "CONTRIBUTING.md": "internals/contributing.md",
    "SECURITY.md": "internals/security-policy.md", "Simulations/README.md": "internals/simulator.md"}
LINK = re.compile(r"\[([^]]*)\]\(([^)#:]+)(#[^)]*)?\)")


def _place(path: str) -> str | None:
    """Returns a file's path in the site; None if only the repository has it."""
    return path.removeprefix("docs/") if path.startswith("docs/") else OUTSIDE.get(path)


def _relinked(path: str) -> str:
    def link(found: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), found[2]))
        place = _place(target)
        if place is None:
            return found[1] if target in found[1] else f"{found[1]} (`{target}`)"
        return f"[{found[1]}]({posixpath.relpath(place, posixpath.dirname(_place(path) or '') or '.')}{found[3] or ''})"
    return LINK.sub(link, (ROOT / path).read_text())


def _navigation() -> list[object]:
    sections = re.findall(r"^## (.*)\n([^#]*)", _relinked("docs/README.md"), re.MULTILINE)
    return [{"Index": "README.md"}] + [
        {title: [{name: page} for name, page, _ in LINK.findall(text)]} for title, text in sections]


def build(out: pathlib.Path) -> None:
    with tempfile.TemporaryDirectory() as temporary:
        work = pathlib.Path(temporary)
        shutil.copytree(ROOT / "docs", work / "docs")
        for path in [*(page.relative_to(ROOT).as_posix() for page in (ROOT / "docs").rglob("*.md")), *OUTSIDE]:
            (work / "docs" / str(_place(path))).write_text(_relinked(path))
        # JSON is YAML. Without `font`, the pages would load fonts from another site.
        (work / "mkdocs.yml").write_text(json.dumps({
            "site_name": "Starling", "nav": _navigation(),
            "theme": {"font": False, "features": ["navigation.tabs", "navigation.footer", "content.code.copy"]},
            "markdown_extensions": ["tables", "pymdownx.superfences", {"toc": {"permalink": True}}]}))
        subprocess.run([sys.executable, "-m", "zensical", "build", "--strict"], cwd=work, check=True, stdout=sys.stderr)
        shutil.rmtree(out, ignore_errors=True)
        shutil.copytree(work / "site", out)


if __name__ == "__main__":
    build(pathlib.Path(sys.argv[1]).resolve())
