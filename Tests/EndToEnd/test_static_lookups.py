"""Static programs load none of the host's NSS modules, and dynamic ones keep them."""

import pathlib
import re
import signal
import subprocess

import pytest

from lab import clusters, needs

LINUX = pathlib.Path(__file__).resolve().parents[2] / "Sources" / "support" / "CLinux"

# Looks up as the program's libraries do: past `starling_resolve`.
LOOKUPS = r"""
#include <grp.h>
#include <netdb.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>

int main(int count, char **words) {
  struct addrinfo *list;
  if (!strcmp(words[1], "host")) return getaddrinfo(words[2], NULL, NULL, &list) != 0;
  if (!strcmp(words[1], "service")) return getaddrinfo("127.0.0.1", words[2], NULL, &list) != 0;
  return !strcmp(words[1], "user") ? !getpwuid(61234) : !getgrgid(61234);
}
"""
# A module of another C library ends the program that loads it.
MODULE = """
#include <signal.h>
__attribute__((constructor)) static void crash(void) { raise(SIGKILL); }
"""


def output(*command):
    needs.programs(command[0])
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


@pytest.fixture(scope="module")
def look_up(tmp_path_factory):
    """Runs a lookup without a network, on a host whose nsswitch.conf names the module first, and gives its status."""
    needs.mounts()
    needs.success("have a network namespace", "unshare", "--net", "true")
    folder = tmp_path_factory.mktemp("host")
    (folder / "main.c").write_text(LOOKUPS)
    (folder / "module.c").write_text(MODULE)
    (folder / "hosts").write_text("192.0.2.7 peer.example\n")
    (folder / "nsswitch.conf").write_text(
        "".join(f"{name}: foreign files\n" for name in ("hosts", "passwd", "group", "services")))
    output("cc", "-shared", "-fPIC", folder / "module.c", "-o", folder / "libnss_foreign.so.2")
    ours = [LINUX / "Resolve.c", "-I", LINUX / "include", "-ffunction-sections", "-Wl,--gc-sections"]
    for name, options in {"bare": ["-static"], "static": ["-static", *ours], "dynamic": ours}.items():
        output("cc", folder / "main.c", *options, "-o", folder / name)

    def run(program, *words):
        script = 'for name in hosts nsswitch.conf; do mount --bind $name /etc/$name; done; exec "$@"'
        return subprocess.run(
            ["unshare", "--mount", "--net", "sh", "-ec", script, "-", "env", f"LD_LIBRARY_PATH={folder}",
             folder / program, *words], cwd=folder, timeout=60).returncode
    return run


@pytest.mark.parametrize(("words", "status"), [
    (["host", "peer.example"], 0), (["host", "unknown.example"], 1), (["service", "unknown"], 1), (["user"], 1),
    (["group"], 1)])
def test_only_static_programs_leave_modules_out(look_up, words, status):
    assert look_up("bare", *words) == -signal.SIGKILL
    assert look_up("static", *words) == status
    assert look_up("dynamic", *words) == -signal.SIGKILL


def test_the_program_decides_that_before_main():
    program = clusters.binaries() / "starling"
    address = int(re.search(r"^(\w+) t starling_load_no_nss_modules$", output("nm", program), re.MULTILINE)[1], 16)
    section = re.search(r"\.init_array +INIT_ARRAY +(\w+) (\w+) (\w+)", output("readelf", "-SW", program))
    start, offset, size = (int(number, 16) for number in section.groups())
    with open(program, "rb") as file:
        file.seek(offset)
        constructors = set(memoryview(file.read(size)).cast("Q"))
    if address not in constructors:
        # Without packed relocations the addresses are in the relocations' addends.
        for place, addend in re.findall(r"^(\w+) .*_RELATIVE +(\w+)$", output("readelf", "-rW", program), re.MULTILINE):
            if start <= int(place, 16) < start + size:
                constructors.add(int(addend, 16))
    assert address in constructors


@pytest.mark.parametrize("name", ["starling-node", "starling-cni"])
def test_the_programs_of_nodes_look_nothing_up(name):
    symbols = output("nm", clusters.binaries() / name)
    assert not re.findall(r" [TUW] (getaddrinfo|gethostbyname\w*|getpw\w+|getgr[gn]\w+)\b", symbols)
