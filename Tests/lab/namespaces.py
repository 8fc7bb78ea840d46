"""Network namespaces as hosts, and code that runs inside them."""

import concurrent.futures
import ctypes
import functools
import os
import shutil
import subprocess
import threading
import unittest

from . import needs

CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def supported():
    """Why namespaces with TUN devices and packet rules cannot be used here; None where they can."""
    for program, package in (("ip", "iproute2"), ("nft", "nftables")):
        if not shutil.which(program):
            return f"the {program} command ({package}) is not on the PATH"
    if not os.path.exists("/dev/net/tun"):
        return "/dev/net/tun is missing"
    if not os.access("/dev/net/tun", os.R_OK | os.W_OK):
        mode = os.stat("/dev/net/tun").st_mode & 0o777
        return f"this user cannot open /dev/net/tun, which has the mode {mode:04o} (as root: chmod 0666 /dev/net/tun)"
    probe = f"starling-probe-{threading.get_native_id()}"
    steps = {
        "a network namespace, which takes the rights of root": f"netns add {probe}",
        "a TUN device": f"-n {probe} tuntap add dev probe0 mode tun",
        "a veth pair": f"-n {probe} link add probe1 type veth peer name probe2",
        "a bridge": f"-n {probe} link add probe3 type bridge",
        "packet rules": f"netns exec {probe} nft add table inet probe"}
    try:
        for what, arguments in steps.items():
            done = subprocess.run(["ip", *arguments.split()], capture_output=True, text=True)
            if done.returncode != 0 and os.geteuid() != 0 and arguments.startswith("netns add"):
                return "network namespaces take the rights of root"
            if done.returncode != 0:
                return f"cannot create {what}: " + done.stderr.strip().replace(probe, "probe").partition("\n")[0]
        return None
    finally:
        subprocess.run(["ip", "netns", "del", probe], capture_output=True)


_obstacle = functools.cache(supported)


def require():
    """Skips the running test where `supported` has a reason."""
    if reason := _obstacle():
        raise unittest.SkipTest(f"no hosts in network namespaces: {reason}")


class Namespace:
    """One network namespace, made at once, gone with `delete`."""

    def __init__(self, name):
        require()
        self.name = name
        subprocess.run(["ip", "netns", "add", name], check=True)
        self.ip("link set lo up")

    def ip(self, arguments, *more):
        """Runs commands of `ip` in one process, up to the first that fails."""
        words, batch = (["-batch", "-"], "\n".join([arguments, *more])) if more else (arguments.split(), None)
        # Half the cost of `ip netns exec`, which also copies the mounts.
        done = self.call(lambda: subprocess.run(["ip", *words], input=batch, capture_output=True, text=True))
        if done.returncode != 0:
            raise RuntimeError(f"{self.name}: ip {batch or arguments}: {done.stderr.strip()}")

    def check(self, command):
        done = subprocess.run(self.command(command), capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"{self.name}: {' '.join(command)}: {done.stderr.strip()}")
        return done.stdout

    def command(self, command):
        if "/" not in str(command[0]):
            needs.programs(command[0])
        return ["ip", "netns", "exec", self.name] + list(command)

    def call(self, function, *arguments):
        """Runs a function with its sockets in this namespace (in a thread of its own)."""
        def entered():
            handle = os.open(f"/run/netns/{self.name}", os.O_RDONLY)
            try:
                if _libc.setns(handle, CLONE_NEWNET) != 0:
                    raise OSError(ctypes.get_errno(), f"setns {self.name}")
            finally:
                os.close(handle)
            return function(*arguments)
        with concurrent.futures.ThreadPoolExecutor(max_workers=1) as pool:
            return pool.submit(entered).result()

    def delete(self):
        subprocess.run(["ip", "netns", "del", self.name], capture_output=True)


def connect(a, a_device, b, b_device):
    """A veth pair between two namespaces, both ends up."""
    a.ip(f"link add {a_device} up type veth peer name {b_device} netns {b.name}")
    b.ip(f"link set {b_device} up")
