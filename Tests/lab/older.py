"""The binaries of earlier releases. STARLING_OLD_BIN names their directories, separated by commas."""

import functools
import os
import pathlib
import subprocess

DIRECTORIES = [directory for directory in os.environ.get("STARLING_OLD_BIN", "").split(",") if directory]


@functools.cache
def version(directory: str | pathlib.Path) -> str:
    return subprocess.check_output([pathlib.Path(directory, "starling"), "--version"], text=True).strip()


def is_before(release: str, directory: str | pathlib.Path) -> bool:
    """Returns whether the binaries in the directory are of an earlier release than this one."""
    return [*map(int, version(directory).split("."))] < [*map(int, release.split("."))]
