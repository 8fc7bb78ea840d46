"""Runs the programs that make a release, and says what went wrong."""

import pathlib
import re
import subprocess
from collections.abc import Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Failure(Exception):
    """Its text is all that the user sees."""


def run(command: Sequence[object], what: str, **options: Any) -> str:
    options.setdefault("stdout", subprocess.PIPE)
    try:
        done = subprocess.run([str(word) for word in command], stderr=subprocess.PIPE, text=True, **options)
    except FileNotFoundError as error:
        raise Failure(f"{what}: {error.filename} is not installed") from error
    if done.returncode:
        lines = (done.stderr or done.stdout or "").strip().splitlines()
        errors = [line for line in lines if re.match(r"(E|Err):", line)]
        raise Failure("\n  ".join([f"{what}: {command[0]} gave {done.returncode}"] + (errors or lines)[-8:]))
    return done.stdout or ""
