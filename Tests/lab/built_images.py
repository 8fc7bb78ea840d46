"""The images of the programs under test, made once by `deploy/images`."""

import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess

from . import clusters

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = ROOT / ".build" / "test-images"
PROGRAMS = ["starling", "starling-node", "starling-cni"]
# What `deploy/images --json` printed, beside the archives.
REPORT = "images.jsonl"
# A test of an upgrade uses the images of several builds at once.
KEPT = 4


def key(programs: pathlib.Path) -> str:
    """Changes with each link of a program, and with the code that makes images."""
    digest = hashlib.sha256()
    for name in PROGRAMS:
        path = programs / name
        if not path.is_file():
            raise RuntimeError(f"{path} is missing: build the programs, or set STARLING_BIN")
        status = path.stat()
        digest.update(f"{path} {status.st_size} {status.st_mtime_ns}\n".encode())
    for path in [ROOT / "deploy/images", *sorted((ROOT / "deploy/artifacts").glob("*.py"))]:
        digest.update(path.read_bytes())
    return digest.hexdigest()[:16]


def archives(programs: pathlib.Path | None = None) -> pathlib.Path:
    """The folder with starling.tar and starling-node.tar of `programs`, by default those of STARLING_BIN."""
    source = (programs or clusters.binaries()).resolve()
    folder = CACHE / key(source)
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / REPORT).exists():
            done = subprocess.run(
                [ROOT / "deploy/images", "--fast", "--json", "--out", folder],
                env=os.environ | {"STARLING_BIN": str(source)}, capture_output=True, text=True)
            if done.returncode:
                shutil.rmtree(folder, ignore_errors=True)
                raise RuntimeError(f"the images of {source} were not made:\n{done.stderr.strip()}")
            (folder / REPORT).write_text(done.stdout)
        folder.touch()
        by_use = sorted((path for path in CACHE.iterdir() if path.is_dir()), key=lambda path: path.stat().st_mtime_ns)
        for unused in by_use[:-KEPT]:
            shutil.rmtree(unused)
    return folder
