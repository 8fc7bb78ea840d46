"""Builds the list of findings in docs/reference/doctor.md from the comments of `FindingCode`."""

import pathlib
import posixpath
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATH = ROOT / "docs/reference/doctor.md"
MARK = "<!-- findings -->\n"


def relative_links(comment: str, page: pathlib.Path) -> str:
    """Makes the links of a comment, which begin at the repository's root, relative to a reference page."""
    def relative(link: re.Match[str]) -> str:
        target = posixpath.relpath(link[1], "docs/reference")
        return "](" + ("" if target == page.name else target)
    return re.sub(r"\]\(([^)#:]+)", relative, comment)


def page() -> str:
    source = (ROOT / "Sources/diagnosis/Diagnosis/FindingCode.swift").read_text()
    cases, _, severities = source.partition("var severity")
    warnings = re.findall(r"\.(\w+)", severities.partition(":\n      .warning")[0])
    parts = []
    for section, comment, case, code in re.findall(
            r'^  // (.*)$|((?:^  ///.*\n)*)  case (\w+) = "(\w+)"', cases, re.MULTILINE):
        if section:
            title, _, introduction = section.partition(".")
            parts.append(f"## {title}\n\n{introduction.strip()}".strip())
            continue
        if not comment:
            raise ValueError(f"describe {code} in a comment of its case")
        text = relative_links(re.sub(r"^  /// ?", "", comment, flags=re.MULTILINE), PATH)
        parts.append(f"### {code}\n\n*{'Warning' if case in warnings else 'Error'}.* {text.strip()}")
    return PATH.read_text().partition(MARK)[0] + MARK + "\n" + "\n\n".join(parts) + "\n"
