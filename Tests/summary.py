"""Sums up JUnit reports of pytest and Swift Testing, and says which tests were skipped and why."""

import argparse
import collections
import fnmatch
import pathlib
import sys
from xml.etree import ElementTree

ALLOWED = pathlib.Path(__file__).with_name("allowed-skips.txt")
MESSAGE_LIMIT = 600
NAMES_LIMIT = 20


def allowed_skips(path: pathlib.Path) -> dict[str, str]:
    """The reasons, by pattern."""
    found = {}
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            pattern, _, reason = line.partition(":")
            if not reason.strip():
                sys.exit(f"{path}:{number}: write a pattern, a colon and a reason")
            found[pattern] = reason.strip()
    return found


def shortened(names: list[str]) -> list[str]:
    """Many tests are named by their files or suites. The reports have each name."""
    if len(names) <= NAMES_LIMIT:
        return names
    counts = collections.Counter(name.partition("[")[0].rpartition(".")[0] for name in names)
    return [f"{suite} ({count})" for suite, count in counts.items()]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--strict", action="store_true", help="a skipped test fails, unless the list names it")
    parser.add_argument("--allowed", type=pathlib.Path, default=ALLOWED, help="the list")
    parser.add_argument("reports", type=pathlib.Path, nargs="+")
    options = parser.parse_args()
    allowed = allowed_skips(options.allowed)
    passed, failed = 0, []
    skipped: dict[str, list[str]] = collections.defaultdict(list)
    known: dict[str, list[str]] = collections.defaultdict(list)
    for report in options.reports:
        try:
            cases = list(ElementTree.parse(report).iter("testcase"))
        except (OSError, ElementTree.ParseError) as error:
            failed.append(f"{report}: its tests did not finish ({error})")
            continue
        for case in cases:
            name, skip = f"{case.get('classname')}.{case.get('name')}", case.find("skipped")
            if problems := case.findall("failure") + case.findall("error"):
                message = " ".join(problems[0].get("message", "").split())[:MESSAGE_LIMIT]
                failed.append(f"{name}: {message}" if message else name)
            elif skip is None:
                passed += 1
            elif skip.get("type") == "pytest.xfail":
                known[skip.get("message", "")].append(name)
            else:
                listed = next((why for pattern, why in allowed.items() if fnmatch.fnmatchcase(name, pattern)), None)
                reason = listed or skip.get("message") or skip.text or "no reason is given"
                if options.strict and not listed:
                    failed.append(f"{name} was skipped ({reason}), and {options.allowed.name} does not name it")
                else:
                    skipped[reason].append(name)
    for reason, names in skipped.items():
        print(f"left out: {reason}", *shortened(names), sep="\n  ")
    for reason, names in known.items():
        print(f"known fault: {reason}", *names, sep="\n  ")
    for name in failed:
        print(f"FAILED {name}")
    expected = f", {sum(map(len, known.values()))} failed as expected" if known else ""
    print(f"{passed} passed, {len(failed)} failed, {sum(map(len, skipped.values()))} skipped{expected}")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
