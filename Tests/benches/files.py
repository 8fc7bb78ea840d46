"""What large and hostile files cost the CLI: CPU time and peak memory of each run, as wait4(2) reports them."""

import argparse
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from typing import NamedTuple

from lab import clusters

from . import gossip

GREATEST_RATIO = 15
REFUSAL_SECONDS = 1
REFUSAL_MEGABYTES = 100


class Cost(NamedTuple):
    status: int
    cpu_seconds: float
    seconds: float
    megabytes: float
    errors: str


def slices(count: int, ttl: int = 1) -> str:
    """Slices that all share one cluster, so that each could collide with every other."""
    return "---\n".join(
        f"apiVersion: starling.dev/v1alpha1\nkind: Slice\nmetadata:\n  name: team-{number}\nspec:\n"
        f"  cidr: 10.{100 + number // 32}.{number % 32 * 8}.0/21\n  dns: {{ttl: {ttl}s}}\n"
        f"  members:\n  - cluster: only\n    namespaces: [team-{number}]\n"
        for number in range(count))


def alias_bomb() -> str:
    """A key that expands to 10^12 scalars."""
    levels = [f"level{n}: &level{n} [{', '.join([f'*level{n - 1}' if n else 'leaf'] * 10)}]" for n in range(12)]
    return "\n".join([*levels, "? *level11", ": value", ""])


def long_key() -> str:
    """A key of 50,000 bytes above 20,000 items, each of which has it in its path."""
    return f"? {'key' * 16_667}\n: [{','.join('0' * 20_000)}]\n"


def run(environment: dict[str, str], *arguments: object, cpu_limit: int = 600) -> Cost:
    command = ["prlimit", f"--cpu={cpu_limit}", str(clusters.binaries() / "starling"), *map(str, arguments)]
    with tempfile.TemporaryFile("w+") as errors:
        start = time.monotonic()
        process = subprocess.Popen(
            command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=errors)
        _, status, usage = os.wait4(process.pid, 0)
        seconds = time.monotonic() - start
        process.returncode = os.waitstatus_to_exitcode(status)
        errors.seek(0)
        cpu_seconds = usage.ru_utime + usage.ru_stime
        return Cost(process.returncode, cpu_seconds, seconds, usage.ru_maxrss * 1024 / 1e6, errors.read(500))


def plan_times(count: int, rounds: int) -> dict[str, float]:
    """CPU seconds of the commands for `count` slices, in a new ClusterSet."""
    with gossip.LoopbackLab() as lab:
        lab.cli("init", "--name", "files", "--out", lab.directory / "admin")
        peer = lab.cluster("only")
        peer.start(lab.cli("token", "create", "--cluster", "only").strip())
        peer.wait_joined()
        path = lab.directory / "slices.yaml"

        def cpu(runs: int, *words: str) -> float:
            costs = [run(lab.environment, *words, "-f", path, "--peer", f"unix://{peer.socket}") for _ in range(runs)]
            for cost in costs:
                if cost.status != 0:
                    raise RuntimeError(f"{words[0]} of {count} slices: status {cost.status}: {cost.errors}")
            return statistics.median(cost.cpu_seconds for cost in costs)

        path.write_text(slices(count))
        times = {"plan": cpu(rounds, "plan"), "apply": cpu(1, "apply", "--yes")}
        path.write_text(slices(count, ttl=3))
        return times | {"plan_of_changes": cpu(rounds, "plan")}


def main(options: argparse.Namespace) -> dict[str, object]:
    result: dict[str, object] = {}
    failed = []
    few, many = plan_times(options.slices // 10, options.rounds), plan_times(options.slices, options.rounds)
    for name in few:
        ratio = many[name] / few[name]
        result[f"{name}_cpu_seconds"] = [round(few[name], 3), round(many[name], 3)]
        result[f"{name}_ratio"] = round(ratio, 1)
        if ratio > GREATEST_RATIO:
            failed.append(f"{name} grows faster than its input")
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder) / "hostile.yaml"
        environment = {"PATH": os.environ["PATH"], "HOME": folder}
        for name, text in (("alias_bomb", alias_bomb()), ("long_key", long_key())):
            path.write_text(text)
            for words in (["plan"], ["import", "kubeslice", "--strict"]):
                cost = run(environment, *words, "-f", path, cpu_limit=10)
                result[f"{name}_{words[0]}"] = {
                    "status": cost.status, "seconds": round(cost.seconds, 3), "peak_megabytes": round(cost.megabytes)}
                if cost.status not in (1, 2) or cost.seconds > REFUSAL_SECONDS or cost.megabytes > REFUSAL_MEGABYTES:
                    failed.append(f"{words[0]} has no cheap refusal of {name}")
    return result | ({"failed": "; ".join(failed)} if failed else {})
