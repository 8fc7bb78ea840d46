"""Starts the demo: says what this machine lets it do, builds the program, and enters a user namespace if that helps."""

import os
import subprocess
import sys

from . import namespaces
from .kube import programs
from .kube.shell import LabError

# In a user namespace, a user has the rights of root over new networks (user_namespaces(7)). `ip netns` also writes to
# /run. The clone or TMPDIR can be below /run, so those folders are brought along.
SET_UP = """
(cd /run && mount -t tmpfs none /run && for kept in media user; do
  [ ! -d $kept ] || { mkdir /run/$kept && mount --no-canonicalize --rbind $kept /run/$kept; }
done) && ip link set lo up && exec "$@"
"""
USER_NAMESPACE = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-c", SET_UP, "demo"]
PROBE = "from lab import namespaces; print(namespaces.supported() or '')"
CURE = """For real traffic it needs iproute2, nftables and /dev/net/tun, and either root or user namespaces.
A container gets the device and the rights with `--privileged`."""


def choose() -> tuple[list[str], str]:
    """Returns the command that goes in front of the demo, and what the user can expect."""
    reason = namespaces.supported()
    if not reason:
        return [], "This machine runs the whole demo, with real traffic."
    try:
        probe = subprocess.run([*USER_NAMESPACE, sys.executable, "-c", PROBE], capture_output=True, text=True)
        # Outside of the user namespace, the lack of root hides every other obstacle.
        if probe.returncode:
            reason += "; cannot enter a user namespace: " + probe.stderr.strip().rpartition("\n")[2]
        elif not (reason := probe.stdout.strip()):
            return USER_NAMESPACE, "This machine runs the whole demo, with real traffic, in a user namespace."
    except FileNotFoundError:
        reason += "; unshare is not on the PATH"
    return [], f"This machine runs the demo without traffic: {reason}.\n{CURE}"


def main() -> None:
    in_front, outlook = choose()
    print(outlook, file=sys.stderr, flush=True)
    try:
        programs.build_starling(["starling"])
    except LabError as error:
        sys.exit(f"deploy/demo: {error}")
    command = [*in_front, sys.executable, "-m", "lab.demo", *sys.argv[1:]]
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
