"""Runs the tutorial's tour and writes its last commands, with their output, to docs/images/tour.svg.

As root, from Tests/: python3 -m lab.recording"""

import html
import shlex
import textwrap

from . import guides

PATH = guides.ROOT / "docs" / "images/tour.svg"
FIRST = "starling slice create"
COLUMNS = 116
# In pixels.
CHARACTER, LINE, MARGIN = 7.9, 18, 16


def record():
    """Returns the terminal's lines."""
    before, first, rest = guides.tour().partition(FIRST)
    script = before + "echo '== recording'\n"
    for line in (first + rest).splitlines():
        words = shlex.split(line, comments=True)
        if words:
            shown = words[2] if words[0] == "prints" else line.split(" #")[0].strip()
            script += f"echo {shlex.quote('$ ' + shown)}\n{line}\n"
    output = guides.run_isolated(script).split("== recording\n")[1]
    return [part for line in output.splitlines() for part in textwrap.wrap(line, COLUMNS) or [""]]


def picture(lines):
    width, height = round(max(map(len, lines)) * CHARACTER) + 2 * MARGIN, len(lines) * LINE + 2 * MARGIN
    rows = [
        f'<text x="{MARGIN}" y="{MARGIN + 13 + index * LINE}" fill="{"#8fe39a" if line.startswith("$ ") else "#e4e7eb"}" '
        f'xml:space="preserve">{html.escape(line)}</text>\n'
        for index, line in enumerate(lines) if line]
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
        f'font-family="monospace" font-size="13">\n<rect width="100%" height="100%" rx="8" fill="#1b1f27"/>\n'
        f'{"".join(rows)}</svg>\n')


if __name__ == "__main__":
    PATH.write_text(picture(record()))
