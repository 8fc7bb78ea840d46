"""Runs the shell blocks of documents.

Every command has to succeed. A line that ends in `# prints: TEXT` is repeated until its output contains the text. A block
that opens with "```bash" is not run."""

import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import textwrap

from . import clusters, namespaces, needs

ROOT = pathlib.Path(__file__).resolve().parents[2]
# What pages use, and a machine may lack.
TOOLS = ("curl", "git", "jq", "ssh-add", "ssh-agent", "ssh-keygen")

PRELUDE = r"""
set -eEo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
prints() {
  local output deadline=$((SECONDS + 60 * PATIENCE))
  until output=$(eval "$2" 2>&1) && [[ $output == *"$1"* ]]; do
    if ((SECONDS > deadline)); then echo "$output"; return 1; fi
    sleep 0.5
  done
  echo "$output"
}
"""

# A machine with private folders, whose working directory looks like a clone after a build. Its arguments are pairs of a
# folder and its place below /run. They can be below a folder that is replaced, so the new /run is put together aside.
MACHINE = r"""
mount -t tmpfs -o mode=755 none "$ASIDE"
while (($#)); do
  mkdir -p "$ASIDE/$2"
  mount --bind "$1" "$ASIDE/$2"
  shift 2
done
mount --no-mtab --rbind "$ASIDE" /run
mkdir /run/home /run/etc
cd /run/clone
# In a user namespace some files are not readable, and their owner is unknown.
tar -C /etc -c --ignore-failed-read --warning=none --exclude "./${CLONE#/etc/}" . | tar -C /run/etc -x --no-same-owner
rm -rf /run/etc/{resolv.conf,nsswitch.conf,netns,starling}
echo "nameserver 127.0.0.9" > /run/etc/resolv.conf
echo "hosts: files dns" > /run/etc/nsswitch.conf
mount --bind /run/etc /etc
for folder in /tmp /var/lib /media; do mount -t tmpfs none $folder; done
ip link set lo up
trap '[ $? = 0 ] || tail -n 15 /tmp/*/*.log' EXIT
"""


def script(page, section=None):
    """The shell blocks of a page, or of its section with that heading."""
    text = (ROOT / page).read_text()
    if section:
        text = re.split(rf"\n#+ {re.escape(section)}\n", text)[1].split("\n## ")[0]
    blocks = [textwrap.dedent(block) for block in re.findall(r"^ *```sh\n(.*?)^ *```", text, re.M | re.S)]
    if not blocks:
        raise ValueError(f"{page} has no shell block")
    return f'echo "== {page}, after $SECONDS s"\n' + re.sub(
        r"^(.*?) +# prints: (.*)$", lambda line: f"prints {shlex.quote(line[2])} {shlex.quote(line[1])}",
        "".join(blocks), flags=re.M)


def run(text, environment, timeout, prefix=()):
    """Runs a script and returns its output. Raises with the output if it fails or exceeds `timeout` seconds."""
    with tempfile.TemporaryFile("w+") as output:
        try:
            status = subprocess.run(
                [*prefix, "bash", "-c", PRELUDE + text], env={**environment, "PATIENCE": str(clusters.PATIENCE)},
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, timeout=timeout * clusters.PATIENCE).returncode
        except subprocess.TimeoutExpired:
            status = "timed out"
        output.seek(0)
        if status:
            raise AssertionError(f"{output.read()}\nexit status: {status}")
        return output.read()


def run_isolated(text, timeout=300, folders=None):
    """Runs a script with its own mounts, network and processes, which all end with it.

    `folders` has further folders for it, by their names in /run."""
    namespaces.require()
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    needs.success("have a process namespace", *unshare, "true")
    needs.programs(*(name for name in TOOLS if re.search(rf"\b{name} ", text)))
    places = {f"clone/{build}": clusters.binaries() for build in (".build/release", ".build-quick/debug")} | (folders or {})
    arguments = shlex.join(str(word) for place, folder in places.items() for word in (folder, place))
    environment = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
    with tempfile.TemporaryDirectory() as aside:
        environment.update(PATH=os.environ["PATH"], HOME="/run/home", ASIDE=aside, CLONE=str(ROOT))
        return run(f"set -- {arguments}{MACHINE}{text}", environment, timeout, unshare)


def tour():
    return script("docs/start/tutorial.md", "The tour")
