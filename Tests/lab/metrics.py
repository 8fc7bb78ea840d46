"""Builds the tables of docs/reference/metrics.md from the names, help texts and labels in the sources."""

import dataclasses
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATH = ROOT / "docs/reference/metrics.md"
MARK = r"(?s)<!-- metrics: (.*?) -->.*?<!-- end -->"
# A name and its help text are the first arguments of a method of `MetricsRegistry`, or of a local function.
DECLARATION = r'(registry\.)?(\w+)\(\s*"(starling_\w+)",\s*(?:help:\s*)?"([^"]+)"(?=\s*[,)])'


@dataclasses.dataclass(frozen=True)
class Metric:
    name: str
    help: str
    labels: list[str]
    is_histogram: bool

    def row(self) -> str:
        labels = ", ".join(f"`{label}`" for label in self.labels)
        return f"| `{self.name}` | {labels} | {'*Histogram.* ' if self.is_histogram else ''}{self.help} |\n"


def _labels(before: str, after: str, is_direct: bool) -> list[str]:
    """The labels are in the call. Or they are declared before it, for a local function or in the variable `labels`."""
    argument = re.match(r",\s*labels:\s*(labels)?(?: \+ )?(\[.*?\])?", after, re.DOTALL)
    literal = argument[2] or "" if argument else ""
    if not is_direct or (argument and argument[1]):
        literal = re.findall(r"labels(?::| =|: KeyValuePairs =)\s*(\[.*?\])" if not is_direct else
                             r"let labels\b[^=]*= (\[.*?\])", before, re.DOTALL)[-1] + literal
    return re.findall(r'"(\w+)":', literal) or re.findall(r'"(\w+)"', literal)


def declared() -> list[Metric]:
    metrics = []
    for file in sorted((ROOT / "Sources").rglob("*.swift")):
        text = file.read_text()
        found = [
            Metric(call[3], call[4], _labels(text[:call.start()], text[call.end():], bool(call[1])),
                   call[2] == "histogram")
            for call in re.finditer(DECLARATION, text)]
        if missed := set(re.findall(r'"(starling_[^" ]*)"', text)) - {metric.name for metric in found}:
            raise ValueError(f"{file.name}: write {sorted(missed)} in full, each followed by its help text")
        metrics += found
    if len({metric.name for metric in metrics}) < len(metrics):
        raise ValueError("a metric is declared twice")
    return sorted(metrics, key=lambda metric: metric.name)


def page() -> str:
    """A metric is in the table whose mark has the longest prefix of its name."""
    text = PATH.read_text()
    rows = {prefix: "" for prefixes in re.findall(MARK, text) for prefix in prefixes.split()}
    for metric in declared():
        prefixes = [prefix for prefix in rows if metric.name.startswith(f"starling_{prefix}")]
        if not prefixes:
            raise ValueError(f"add a prefix of {metric.name} to a mark in {PATH.name}")
        rows[max(prefixes, key=len)] += metric.row()
    return re.sub(MARK, lambda mark: (
        f"<!-- metrics: {mark[1]} -->\n\n| Metric | Labels | Meaning |\n| --- | --- | --- |\n"
        f"{''.join(rows[prefix] for prefix in mark[1].split())}\n<!-- end -->"), text)
