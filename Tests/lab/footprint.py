"""The network and the CNI folders of a host or a node, and which changes docs/reference/footprint.md allows."""

import json
import pathlib
import re
from collections.abc import Callable

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs" / "reference/footprint.md"
# Counters of the kernel among its settings.
COUNTERS = ("net.netfilter.nf_conntrack_count",)

Shell = Callable[[str], str]
Footprint = dict[str, str]


def take(run: Shell, folders: tuple[str, ...] = ()) -> Footprint:
    """Returns each thing by the name that the page has for it, with its content.

    `run` takes a shell command and returns its output. `folders` are those whose files count.
    """
    out: Footprint = {}
    for link in json.loads(run("ip -j address")):
        out[f"link {link['ifname']}"] = f"mtu {link['mtu']}"
        for address in link["addr_info"]:
            out[f"address {address['local']} dev {link['ifname']}"] = str(address["prefixlen"])
    for family in ("-4", "-6"):
        for route in json.loads(run(f"ip -j {family} route show table all") or "[]"):
            words = [route.get("type"), route["dst"], "dev" in route and route.get("type") != "unreachable"
                     and f"dev {route['dev']}", "table" in route and f"table {route['table']}"]
            out["route " + " ".join(word for word in words if word)] = route.get("gateway", "")
        for line in run(f"ip {family} rule").splitlines():
            priority, rule = line.split(":", 1)
            name = "rule " + re.sub(r"^from all | proto \d+$", "", rule.strip())
            out[name] = f"{out.get(name, '')} {priority}"
    for line in run("grep -r '' /proc/sys/net 2>/dev/null; true").splitlines():
        path, value = line.split(":", 1)
        name = path.removeprefix("/proc/sys/").replace("/", ".")
        if name not in COUNTERS:
            out[name] = value
    for table in re.findall(r"^table .*?^}$", run("nft --stateless list ruleset"), re.DOTALL | re.MULTILINE):
        out[table.split(" {", 1)[0]] = table
    if folders:
        for line in run(f"find {' '.join(folders)} ! -type d -exec sha256sum {{}} + 2>/dev/null; true").splitlines():
            digest, path = line.split(maxsplit=1)
            out[path] = digest
    return out


def changed(before: Footprint, after: Footprint) -> set[str]:
    """Returns the names of what was added, removed or altered. A link that came or went includes all on it."""
    names = {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
    links = [name.split()[1] for name in before.keys() ^ after.keys() if name.startswith("link ")]
    return {name for name in names
            if not any(f" dev {link} " in f"{name} " or f".{link}." in name for link in links)}


def listed(section: str) -> list[re.Pattern[str]]:
    """Returns the patterns in the first column of a section's tables. A word in capitals stands for any word."""
    text = PAGE.read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    cells = [line.split("|")[1] for line in text.splitlines() if line.startswith("|")]
    return [re.compile(re.sub(r"[A-Z]{2,}", r"[^ ]+", re.escape(code)))
            for cell in cells for code in re.findall(r"`([^`]+)`", cell)]


def unlisted(before: Footprint, after: Footprint, section: str) -> set[str]:
    """Returns the changes that this section of the page does not list."""
    patterns = listed(section)
    return {name for name in changed(before, after) if not any(pattern.fullmatch(name) for pattern in patterns)}
