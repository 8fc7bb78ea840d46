"""Runs the programs that set the lab up, and reports what they said when they fail."""

import subprocess


class LabError(RuntimeError):
    """The lab itself failed, not Starling."""


def run(*command: object, text: str = "", cwd: object = ".", timeout: float = 600) -> str:
    """Returns the standard output of a command that gets `text` as its input."""
    words = [str(word) for word in command]
    try:
        done = subprocess.run(words, input=text, cwd=str(cwd), capture_output=True, text=True, timeout=timeout)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise LabError(f"{words[0]}: {error}") from error
    if done.returncode:
        said = "\n".join((done.stderr or done.stdout).strip().splitlines()[-10:])
        raise LabError(f"`{' '.join(words)}` ended with {done.returncode}: {said}")
    return done.stdout
