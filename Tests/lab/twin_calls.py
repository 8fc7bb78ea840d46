"""Calls to a Service and to its twin, and the twin rule: what works on the twin works on the Service."""

import ast
import collections
import dataclasses
import subprocess
import threading
import time
from collections.abc import Iterable, Mapping, Sequence

from .clusters import eventually
from .outage import Outage
from .request_stream import HELD_UP_SECONDS, NEAR_SECONDS, SLOW_SECONDS, WAIT_SECONDS

SERVICE, IMPORT, TWIN = "service", "import", "twin"
# nf_conntrack_tcp_timeout_syn_sent, in the kernel's Documentation/networking/nf_conntrack-sysctl.rst.
UNANSWERED_SECONDS = 120
# "Host unreachable", for a Pod that has gone, is an OSError. The node keeps such a connection too.
UNANSWERED = {"TimeoutError", "OSError"}


class WorseOff(AssertionError):
    """The rule is broken. An expected failure names this type, so that it covers no failed set-up."""


@dataclasses.dataclass(frozen=True)
class Call:
    client: str
    mode: str
    target: str
    """SERVICE, IMPORT or TWIN."""
    began: float
    seconds: float
    answer: str
    """PLACE/POD, or empty."""
    error: str
    """`moved` if a session has changed its Pod."""
    repeats: int
    port: int
    """The source port."""

    @property
    def place(self) -> str:
        return self.answer.partition("/")[0]

    def is_near(self, other: "Call") -> bool:
        """kube-proxy can take the same change of two Services in two passes, a second apart (`minSyncPeriod`)."""
        return other.began - NEAR_SECONDS < self.began < other.began + other.seconds + NEAR_SECONDS

    def inherits(self, other: "Call") -> bool:
        """The node remembers where an unanswered connection went, and sends the next one from its port there too."""
        return (self.mode == other.mode == "new" and {self.error, other.error} <= UNANSWERED
                and (self.client, self.target, self.port) == (other.client, other.target, other.port)
                and 0 < self.began - other.began - other.seconds < UNANSWERED_SECONDS)


def worse_off(calls: Sequence[Call], earlier: Sequence[Call] = ()) -> list[Call]:
    """Returns the calls to the Service that failed, or waited for a repeated packet, while the twin worked.

    A call that inherits the failure of another, or of an `earlier` one, is judged as that one."""
    failed = [one for one in calls if one.target == TWIN and one.error]
    held_up = [one for one in calls if one.target == TWIN and not one.error and one.seconds >= HELD_UP_SECONDS]

    def is_worse(call: Call) -> bool:
        # The kind of error is chance: a flow that kube-proxy moves can lose the datagram that is under way.
        alike = (one for one in failed if (one.client, one.mode) == (call.client, call.mode))
        has_stalled = call.repeats and call.seconds >= SLOW_SECONDS and not any(map(call.is_near, held_up))
        return bool(call.error or has_stalled) and not any(map(call.is_near, alike))
    return [one for one in calls
            if one.target == SERVICE and is_worse(one) and not any(map(one.inherits, [*earlier, *calls]))]


class Calls:
    """Runs clients for the time of a block, which begins when the twin answers them all, and ends with the rule."""

    def __init__(self, commands: Mapping[str, Sequence[str]], modes: Sequence[str],
                 failures: list[Call] | None = None) -> None:
        """`failures` lists these clients' earlier failed calls. `stop` appends the new ones."""
        self._commands, self._modes = commands, modes
        self._failures = [] if failures is None else failures
        self._running: list[tuple[subprocess.Popen[str], threading.Thread]] = []
        self._began = time.time()
        self._outages = {target: Outage(service="/web") for target in (SERVICE, IMPORT)}
        self.all: list[Call] = []

    def start(self) -> None:
        def read(client: str, lines: Iterable[str]) -> None:
            twin_works = True
            for line in lines:
                self.all.append(call := Call(client, *ast.literal_eval(line)))
                if (client, call.mode) != ("member", "new"):
                    continue
                if call.target == TWIN:
                    twin_works = not call.error
                else:
                    self._outages[call.target].note(bool(call.error) and twin_works)

        for client, command in self._commands.items():
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            reader = threading.Thread(target=read, args=[client, process.stdout], daemon=True)
            reader.start()
            self._running.append((process, reader))

    def stop(self) -> bool:
        """Waits for the calls under way. Returns whether all clients ran to the end."""
        for process, _ in self._running:
            assert process.stdin
            process.stdin.close()
        for _, reader in self._running:
            reader.join(WAIT_SECONDS)
        self._failures += [one for one in self.all if one.error]
        is_complete = all(process.wait(WAIT_SECONDS) == 0 for process, _ in self._running)
        for outage in self._outages.values():
            outage.check()
        return is_complete

    def __enter__(self) -> "Calls":
        self.start()
        try:
            self.wait_for_answers(count=3)
        except BaseException:
            self.stop()
            raise
        self._began = time.time()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        is_complete = self.stop()
        print(f"{len(self.all)} calls, from {time.strftime('%H:%M:%S', time.gmtime(self._began))} UTC",
              *self.describe(one for one in self.all if one.error), sep="\n  ")
        if kind is None:
            assert is_complete, "a client has failed"
            if worse := worse_off(self.all, self._failures):
                ports = {(one.client, one.port) for one in worse}
                related = [str(one) for one in self._failures if (one.client, one.port) in ports]
                raise WorseOff("\n".join(["the Service failed while its twin worked", *self.describe(worse),
                                          "failed calls from the same ports:", *related[:5]]))

    def wait_for_answers(self, target: str = TWIN, place: str = "", count: int = 15,
                         clients: Iterable[str] = (), modes: Iterable[str] = ()) -> None:
        """Waits until each flow has `count` new answers in a row, from `place` if one is given."""
        first = len(self.all)

        def is_served(client: str, mode: str) -> bool:
            flow = [one for one in self.all[first:] if (one.client, one.mode, one.target) == (client, mode, target)]
            return sum(not one.error and place in ("", one.place) for one in flow[-count:]) == count
        flows = [(client, mode) for client in clients or self._commands for mode in modes or self._modes]
        try:
            eventually(lambda: all(is_served(*flow) for flow in flows), WAIT_SECONDS,
                       f"answers of the {target} from {place or 'a Pod'}", 0.2)
        except TimeoutError as error:
            last = {(one.client, one.mode): one.error or one.answer for one in self.all if one.target == target}
            unserved = {flow: last.get(flow) for flow in flows if not is_served(*flow)}
            raise TimeoutError(f"{error}; the last calls: {unserved}") from None

    def places(self) -> set[str]:
        """The places that have answered for the Service."""
        return {one.place for one in self.all if one.target == SERVICE and one.answer}

    def describe(self, calls: Iterable[Call]) -> list[str]:
        groups = collections.defaultdict(list)
        for one in calls:
            error = "inherited" if any(map(one.inherits, self._failures)) else one.error or "stalled"
            groups[one.client, one.mode, one.target, error].append(one.began - self._began)
        return [f"{client}, {mode}, {target}: {len(times)} x {error}, from {min(times):.1f} to {max(times):.1f} s"
                for (client, mode, target, error), times in sorted(groups.items())]
