"""Writes the generated pages of docs/reference from the programs: python3 -m lab.reference (from Tests/)."""

import json
import pathlib
import re
import subprocess
import sys
import tempfile

from . import clusters, events, fields, findings, limits, metrics

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
PATH = DOCS / "reference/cli.md"
CONFIGURATION = DOCS / "reference/configuration.md"
MARK = "<!-- options -->\n"
HIDDEN = {"help", "version"}


def names(argument):
    spelled = [
        ("-" if name["kind"] == "short" else "--") + name["name"]
        for name in argument.get("names", [])]
    spelled.sort(key=len)
    value = argument.get("valueName", "")
    if argument["kind"] == "positional":
        return f"`<{value}>`"
    text = ", ".join(f"`{name}`" for name in spelled)
    return text + (f" `<{value}>`" if argument["kind"] == "option" else "")


def row(argument):
    text = " ".join(argument.get("abstract", "").split()).replace("|", "\\|")
    default = argument.get("defaultValue")
    if default and "default" not in text:
        text += f" Default: `{default}`."
    values = argument.get("allValueStrings") or argument.get("allValues")
    if values:
        text += " One of " + ", ".join(f"`{value}`" for value in values) + "."
    return f"| {names(argument)} | {text} |"


def shown(command):
    return [
        argument for argument in command.get("arguments", [])
        if argument.get("shouldDisplay", True)
        and argument.get("preferredName", {}).get("name") not in HIDDEN]


def paragraphs(text):
    """Help's indented lines as code, the rest as text."""
    out, code = [], False
    for line in text.splitlines():
        indented = line.startswith("  ")
        if indented != code and (indented or line.strip()):
            while code and not out[-1]:
                out.pop()
            out.append("```" if code else "\n```")
            code = indented
            if not indented:
                out.append("")
        out.append(line[2:] if indented else line)
    if code:
        out.append("```")
    return "\n".join(out).strip()


def key(argument):
    return json.dumps([argument.get("names"), argument.get("valueName"), argument.get("abstract")])


def leaves(command, path):
    subcommands = [
        sub for sub in command.get("subcommands", [])
        if sub.get("shouldDisplay", True) and sub["commandName"] != "help"]
    if not subcommands:
        yield path, command
    for sub in subcommands:
        yield from leaves(sub, path + [sub["commandName"]])


def render(tree):
    root = tree["command"]
    commands = list(leaves(root, []))
    # Options that nearly every command takes are described once.
    counts = {}
    for _, command in commands:
        for argument in shown(command):
            counts.setdefault(key(argument), []).append(argument)
    common = {k for k, found in counts.items() if len(found) > len(commands) * 2 // 3}
    shared = {k for k, found in counts.items() if len(found) > 5 and found[0]["kind"] != "positional"} - common
    lines = [
        "# The `starling` command", "",
        "<!-- Written by Tests/lab/reference.py from the command's own help. -->", "",
        paragraphs(root["discussion"]), "", "## Options of every command", "",
        "| option | |", "| --- | --- |"]
    lines += [row(counts[k][0]) for k in counts if k in common]
    lines += ["", "## Shared options", "", "| option | |", "| --- | --- |"]
    lines += [row(counts[k][0]) for k in counts if k in shared]
    for path, command in commands:
        lines += ["", f"## {' '.join(path)}", "", command.get("abstract", "")]
        if command.get("discussion"):
            lines += ["", paragraphs(command["discussion"])]
        own = [argument for argument in shown(command) if key(argument) not in common | shared]
        if own:
            lines += ["", "| argument | |", "| --- | --- |", *map(row, own)]
        if also := [f"`--{one['preferredName']['name']}`" for one in shown(command) if key(one) in shared]:
            lines += ["", f"[Shared options](#shared-options): {', '.join(also)}."]
    return "\n".join(lines) + "\n"


def help_of(program):
    done = subprocess.run(
        [str(clusters.binaries() / program), "--experimental-dump-help"],
        check=True, capture_output=True, text=True)
    return json.loads(done.stdout)


def current():
    return render(help_of("starling"))


def check(*flags):
    with tempfile.NamedTemporaryFile(suffix=".yaml") as empty:
        return subprocess.run(
            [str(clusters.binaries() / "starlingd"), "--check-config", "--config", empty.name, *flags],
            capture_output=True, text=True, env={})


def option_names():
    """By flag, the name in the configuration file."""
    names, parents, listed = {}, [], check()
    listed.check_returncode()
    for line in listed.stdout.splitlines():
        indent, _, name = re.match(r"( *)(# )?(\w+):", line).groups()
        parents = parents[:len(indent) // 2] + [name]
        full = ".".join(parents)
        names[re.sub(r"[A-Z]", lambda letter: "-" + letter[0].lower(), full.replace(".", "-"))] = full
    return names


def short(allowed):
    """What a column has room for."""
    for long, text in (
            (r', or "" for none', ""), ("a list of at most 256 of: ", "list of "), ("a whole number from ", ""),
            (r"a duration such as .*, from ", ""), (r",? such as \S+ or \S+?(?=,|$)", ""), (r",? such as \S+", ""),
            (r"a DNS label: .*", "DNS label"), ("a prefix without host bits", "prefixes")):
        allowed = re.sub(long, text, allowed)
    return allowed


def options():
    """The table of all options. Errors about wrong values say what is allowed."""
    names = option_names()
    flags = {
        argument["names"][0]["name"]: argument["abstract"]
        for argument in help_of("starlingd")["command"]["arguments"]
        if argument["kind"] == "option" and argument["names"][0]["name"] in names}
    wrong = check(*(word for flag in flags for word in ("--" + flag, "\x01"))).stderr
    allowed = dict(re.findall(r"command line: --([\w-]+): .*; allowed: (.*)", wrong)[::-1])
    rows = []
    for flag, text in flags.items():
        text, default = re.fullmatch(r"(.*?)(?: \(default: (.*)\))?", text).groups()
        default = "" if default in (None, "[]", '""') else f"`{default.strip(chr(34))}`"
        rows.append(f"| `{names[flag]}` | {default} | {short(allowed.get(flag, ''))} | {text} |")
    return "\n".join(["| option | default | allowed | |", "| --- | --- | --- | --- |", *rows]) + "\n"


def configuration():
    before, _, after = CONFIGURATION.read_text().split(MARK)
    return before + MARK + options() + MARK + after


if __name__ == "__main__":
    PATH.write_text(current())
    CONFIGURATION.write_text(configuration())
    for generated in (events, fields, findings, limits, metrics):
        generated.PATH.write_text(generated.page())
    print(f"wrote the generated pages in {PATH.parent}", file=sys.stderr)
