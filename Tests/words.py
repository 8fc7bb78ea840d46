"""Refuses phrases that are hard to read, and names plain ones: python3 Tests/words.py

Reads the documents, and comments and texts in the code."""

import pathlib
import re
import sys

import tree

ROOT = pathlib.Path(__file__).resolve().parents[1]
SELF = {"docs/reference/glossary.md", "Tests/words.py"}

# What to write instead of each phrase.
PLAIN = {
    r"whoever|whomever": "name who acts: the peer, the admin, the client, the process",
    r"(?<!:)nobody(?!:x:)|somebody|anybody|everybody": "name who acts, or use the passive voice",
    r"(is|are|was|were) told": "receives, is sent",
    r"what became of": "the outcome of",
    r"comes? to nothing|came to nothing": "fails, failed",
    r"anew": "again",
    r"(is|are) no (?!longer\b|more\b)(?!\w+er\b)\w+": "is not a",
    r"(is|are) others?": "changed",
    r"is another one": "changed",
    r"at hand": "available",
    r"by then": "at that time",
    r"so many": "say how many",
    r"the most that": "the limit of",
    r"hands? on|handed on": "relays, forwards, routes",
    r"lets? go of": "releases",
    r"of no account": "ignored",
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
