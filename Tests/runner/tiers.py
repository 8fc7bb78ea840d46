"""Which tests belong to which tier, and the parts of `--all`. Paths are relative to the clone."""

import dataclasses
import functools
import os
import pathlib
from collections.abc import Callable

from .run import IDLE, Run
from .stage import Stage

QUICK_BUILD = pathlib.Path(".build-quick/debug")
OLDER_PROGRAMS = pathlib.Path(".build/older-programs")
SHIPPED = ["starling", "starling-node", "starling-cni"]

# The marks of the tests on hosts and on clusters.
USUAL = ("not kubernetes and not full and not slow", "kubernetes and smoke")
FULL = ("not kubernetes and not slow", "kubernetes and not slow")
SLOW = ("not kubernetes and slow and not builds and not kernels", "kubernetes and slow")

# The targets in Tests/Adapters.
ADAPTER_TESTS = r"(Admin|API|Daemon|Host|Identity|PeerIO|TunnelIO)Tests\."

CLUSTER_PARTS, MUTANT_PARTS = 10, 6
# Host tests wait more than they compute. Clusters compute, so one lab runs at a time.
SIDE_BY_SIDE = ["-n", "4", "--dist", "loadfile"]
# Swift Testing's own limit cancels a task, which does not end a loop that only computes.
SWIFT_SILENCE_SECONDS = 900
# Swift Testing ends with EX_UNAVAILABLE if no test matches (swift-testing, SwiftPMEntryPoint.swift).
NO_TEST_MATCHES = 69
# Our own targets build without warnings. The log has only those of the modules that the last build compiled.
NO_WARNINGS = "! grep -E '(Sources|Tests|Simulations)/.*warning:' .build/deploy-build.log"


@dataclasses.dataclass
class Tiers:
    run: Run
    has_clusters: bool
    swift_filter: str | None
    programs: pathlib.Path | None = None
    """The programs to test in place of each part's own build. The Swift tests and the mutants still have theirs."""

    def usual(self) -> None:
        self._gate(*USUAL, has_api_servers=False)

    def full(self) -> None:
        self._gate(*FULL, has_api_servers=self.has_clusters)

    def full_hosts(self) -> None:
        self._gate(FULL[0], None, has_api_servers=self.has_clusters)

    def full_clusters(self) -> None:
        if self._build("--debug", *SHIPPED):
            self._pytest("clusters", FULL[1])

    def older_programs(self) -> None:
        if not os.environ.get("STARLING_OLD_BIN"):
            self.run.start("older-programs", "deploy/older-programs", shows_all=True).wait()
            self.use_older_programs()

    def use_older_programs(self) -> None:
        if found := sorted(str(path.resolve()) for path in OLDER_PROGRAMS.glob("[0-9]*")):
            self.run.environment["STARLING_OLD_BIN"] = os.environ.get("STARLING_OLD_BIN") or ",".join(found)

    def slow_hosts(self) -> None:
        if self._build("--debug", *SHIPPED, "starling-sim"):
            self._pytest("slow-hosts", SLOW[0], *SIDE_BY_SIDE)

    def slow_clusters(self, name: str, part: str) -> None:
        if self._build("--debug", *SHIPPED):
            self._pytest(name, SLOW[1], "--part", part)

    def kernels(self) -> None:
        if self._build("--debug", *SHIPPED):
            self._pytest("kernels", "kernels", "-n", "2")

    def recorded_seeds(self) -> None:
        if self._build("--debug", "starling-sim"):
            self.run.start("recorded-seeds", "deploy/swarm").wait()

    def fresh_seeds(self) -> None:
        if self._build("--debug", "starling-sim"):
            self.run.start("fresh-seeds", "deploy/swarm", os.environ.get("SWARM_MINUTES", "30"), shows_all=True).wait()

    def mutants(self, name: str, part: str) -> None:
        self.run.start(name, "Simulations/Mutants/run.py", "--part", part).wait()

    def release(self) -> None:
        """The usual end-to-end tests with the programs as they ship."""
        if self._build(*SHIPPED, "starling-sim", folder=pathlib.Path(".build/release")):
            self._pytest("release-hosts", USUAL[0], *SIDE_BY_SIDE)
            self._pytest("release-clusters", USUAL[1])

    def from_source(self) -> None:
        self._pytest("from-source", "builds")

    def fuzzer(self) -> None:
        """Its bounds are counts of instructions, which hold for optimised code."""
        if self._build("starling-fuzz", folder=pathlib.Path(".build/release")):
            self.run.start("fuzzer", "deploy/fuzz", "--minutes", "1").wait()

    def _gate(self, hosts: str, clusters: str | None, has_api_servers: bool) -> None:
        linters = self.run.start("linters", "deploy/lint", shows_all=True)
        is_built = self._build("--tests")
        linters.wait()
        if not is_built:
            return
        self.run.start("warnings", "sh", "-c", NO_WARNINGS).wait()
        # The order of hash tables is the only chance in these tests.
        cores = self._swift("cores", f"^{ADAPTER_TESTS}", *IDLE, "env", "SWIFT_DETERMINISTIC_HASHING=1")
        seeds = self.run.start("seeds", *IDLE, "deploy/swarm", "--short")
        starts_servers = has_api_servers and not os.environ.get("STARLING_TEST_KUBECONFIGS")
        servers = ["deploy/lab", "--api-servers"] if starts_servers else []
        self._swift("adapters", f"^(?!{ADAPTER_TESTS})", *servers).wait(SWIFT_SILENCE_SECONDS)
        self._pytest("hosts", hosts, *SIDE_BY_SIDE)
        if clusters:
            self._pytest("clusters", clusters)
        cores.wait(SWIFT_SILENCE_SECONDS)
        seeds.wait(SWIFT_SILENCE_SECONDS)

    def _build(self, *words: str, folder: pathlib.Path = QUICK_BUILD) -> bool:
        self.run.environment["STARLING_BIN"] = str((self.programs or folder).absolute())
        if self.programs and "--tests" not in words:
            return True
        return self.run.start("build", "deploy/build", *words, shows_all=True).wait()

    def _swift(self, name: str, skipped: str, *in_front: str) -> Stage:
        report = self.run.report(name)
        command = [*in_front, str(QUICK_BUILD.absolute() / "starlingPackageTests.xctest"),
                   "--testing-library", "swift-testing", "--xunit-output", str(report), "--skip", skipped]
        if self.swift_filter is None:
            return self.run.start(name, *command)
        # Without a matching test the report is incomplete. The status of the stage decides.
        self.run.reports.remove(report)
        return self.run.start(name, *command, "--filter", self.swift_filter, good_statuses=(0, NO_TEST_MATCHES))

    def _pytest(self, name: str, marks: str, *more: str) -> None:
        self.run.start(name, "pytest", "-p", "runner.plugin", "-m", marks, "--durations", "25",
                       "--junitxml", self.run.report(name), *more).wait()


def _numbered(name: str, count: int, work: Callable[..., None]) -> dict[str, Callable[[Tiers], None]]:
    parts = {f"{name}-{number}": f"{number}/{count}" for number in range(1, count + 1)}
    return {name: functools.partial(work, name=name, part=part) for name, part in parts.items()}


# All of `--all`, in order. Each part builds the programs that it tests.
PARTS: dict[str, Callable[[Tiers], None]] = {
    "older-programs": Tiers.older_programs, "full-hosts": Tiers.full_hosts, "full-clusters": Tiers.full_clusters,
    "slow-hosts": Tiers.slow_hosts, "kernels": Tiers.kernels,
    **_numbered("slow-clusters", CLUSTER_PARTS, Tiers.slow_clusters),
    "recorded-seeds": Tiers.recorded_seeds, "fresh-seeds": Tiers.fresh_seeds,
    **_numbered("mutants", MUTANT_PARTS, Tiers.mutants), "release": Tiers.release,
    "from-source": Tiers.from_source, "fuzzer": Tiers.fuzzer}
