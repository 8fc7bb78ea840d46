"""What a machine needs to run clusters. `python3 -m lab.kube.machine` prints what this one lacks, and ends with 1."""

import functools
import os
import pathlib
import platform
import shutil
import sys
import tempfile

from .. import namespaces
from . import cgroups, programs
from .shell import LabError, run

# Disks of nodes are here. /tmp is often in memory.
DISKS = pathlib.Path(os.environ.get("STARLING_LAB_DISKS", "/var/tmp"))
FREE_BYTES = 4 << 30
TOOLS = ["apt-get", "mmdebstrap", "nft", "nsenter", "openssl", "skopeo", "unshare", "zstd"]

# Each script runs in new namespaces, in an empty folder of DISKS.
PROBES = {
    "mount, process and cgroup namespaces are not allowed": "mount -t proc proc .",
    f"overlayfs does not work in {DISKS}; STARLING_LAB_DISKS names another folder":
        "mkdir l u w && mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay l",
    "the kernel has no bridges, veth or VXLAN":
        "ip link add type bridge && ip link add type veth && ip link add type vxlan id 1 dstport 4789",
    "the kernel has no NAT in nftables":
        "nft 'table ip t { chain c { type nat hook postrouting priority 0; masquerade; }; }'",
    "the kernel module br_netfilter is not loaded: modprobe br_netfilter": "test -d /proc/sys/net/bridge",
    "/dev/kmsg, which the kubelet reads, is missing": ": </dev/kmsg",
}


@functools.cache
def obstacle() -> str | None:
    """Why this machine cannot run clusters; None if it can. The first call downloads Kubernetes."""
    reason: str | None = namespaces.supported()
    if reason:
        return reason
    if platform.machine() != "x86_64":
        return f"conda-forge has no CoreDNS for {platform.machine()}"
    found = [] if shutil.which("micromamba") else [programs.NO_MICROMAMBA]
    found += [f"{tool} is not installed" for tool in TOOLS if not shutil.which(tool)]
    found += [f"the cgroup controller {name} is missing" for name in sorted(cgroups.missing())]
    if not DISKS.is_dir():
        return f"STARLING_LAB_DISKS: {DISKS} is not a folder"
    if shutil.disk_usage(DISKS).free < FREE_BYTES:
        found.append(f"{DISKS} has less than {FREE_BYTES >> 30} GiB free; STARLING_LAB_DISKS names another folder")
    return "; ".join(found) or failed_probe() or _failed_download()


def require() -> None:
    if reason := obstacle():
        raise LabError(f"this machine cannot run clusters: {reason}")


def failed_probe() -> str | None:
    """What the kernel lacks or forbids; None if it can run nodes."""
    for problem, script in PROBES.items():
        with tempfile.TemporaryDirectory(dir=DISKS) as folder:
            try:
                run("unshare", "--mount", "--net", "--pid", "--cgroup", "--fork", "sh", "-c", script, cwd=folder)
            except LabError:
                return problem
    name = f"starling-probe-{os.getpid()}"
    try:
        cgroups.create(name)
    except OSError as error:
        return f"cgroups cannot be created: {error}"
    finally:
        cgroups.remove(name)
    return None


def _failed_download() -> str | None:
    try:
        programs.clients()
        programs.servers()
        programs.debian()
    except LabError as error:
        return f"its programs could not be downloaded: {error}"
    return None


if __name__ == "__main__":
    sys.exit(obstacle())
