"""Refuses a client-side `kubectl apply`, and public comments without a summary: python3 Tests/words.py

Reads the documents, and comments and texts in the code."""

import pathlib
import re
import sys

import tree

ROOT = pathlib.Path(__file__).resolve().parents[1]
SELF = {"Tests/words.py"}

# What to write instead of each phrase.
PLAIN = {
    r"kubectl( -\S+ \S+)* apply -(?!-server-side)": "kubectl apply --server-side, which keeps TCP and UDP on one port apart",
}
PATTERN = re.compile("|".join(f"(?P<p{i}>\\b(?:{p})\\b)" for i, p in enumerate(PLAIN)), re.IGNORECASE)

# The first line of a public declaration's comment, if it is not a summary.
FRAGMENT = re.compile(
    r"^(?! *///).*\n */// (What|Of|By|In|On|For|From|With|Without|As|At|To|Where|Why|Who|Which|Ascending|`nil`:?|-) .*\n"
    r"(?: *///.*\n)* *public ", re.MULTILINE)


def text(path, line):
    """The part of a line that people read."""
    if path.suffix == ".md":
        return line
    comment = re.search(r"(?:^|\s)(?://+|#+)\s(.*)", line)
    literals = re.findall(r'"((?:[^"\\]|\\.)*)"', line)
    return " ".join(literals + ([comment[1]] if comment else []))


def findings():
    """Yields (file, line number, phrase, what to write)."""
    for name in tree.files():
        path = ROOT / name
        if path.suffix not in {".md", ".swift", ".py", ".yaml"} or name in SELF or "Generated" in name:
            continue
        if not path.is_file():
            continue
        content = path.read_text()
        for match in FRAGMENT.finditer(content):
            yield name, content.count("\n", 0, match.start(1)) + 1, match[1], "begin with a verb or a noun"
        for number, line in enumerate(content.splitlines(), 1):
            for match in PATTERN.finditer(text(path, line)):
                plain = list(PLAIN.values())[int(match.lastgroup[1:])]
                yield name, number, match[0], plain


def main():
    found = list(findings())
    for name, number, phrase, plain in found:
        print(f"{name}:{number}: \"{phrase}\": {plain}")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
