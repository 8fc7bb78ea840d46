"""A wall clock that is wrong, for one process."""

import pathlib
import shutil
import subprocess
import unittest

SOURCE = pathlib.Path(__file__).with_name("clock.c")


def compiler():
    return shutil.which("cc") or shutil.which("clang")


class Clock:
    """`wrapper` goes in front of the command of the process, which may run while the clock is set."""

    def __init__(self, lab, name, ahead=0):
        if not compiler():
            raise unittest.SkipTest("no C compiler for lab/clock.c")
        library = lab.directory / "clock.so"
        if not library.exists():
            subprocess.run(
                [compiler(), "-O2", "-shared", "-fPIC", "-o", library, SOURCE], check=True)
        self.path = lab.directory / f"{name}.clock"
        self.path.write_bytes(bytes(8))
        self.set(ahead)
        self.wrapper = ["env", f"LD_PRELOAD={library}", f"WALL_CLOCK_OFFSET={self.path}"]

    def set(self, ahead):
        """Seconds ahead of the true time; negative: behind."""
        with open(self.path, "r+b") as file:
            file.write(ahead.to_bytes(8, "little", signed=True))
