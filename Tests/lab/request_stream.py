"""Constant streams of requests from Pods, and a report of when and how requests failed.

TCP hides a dropped packet by sending it again, so a request that waited for a repeat counts as a loss too. A starved
machine causes repeats as well. Each client therefore also calls a plain Service of its own cluster, as a control."""

import bisect
import collections
import concurrent.futures
import dataclasses
import itertools
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Sequence

from .clusters import eventually
from .outage import Outage

WAIT_SECONDS = 120
# TCP repeats a lost SYN after a second (RFC 6298, 2.1), so a slower request may have lost a packet.
SLOW_SECONDS = 0.99
# A plain Service answers in milliseconds, unless the machine or Kubernetes holds it up.
HELD_UP_SECONDS = 0.3
# A starved machine holds up its processes in turn, so the control may show it this much earlier or later.
NEAR_SECONDS = 2


@dataclasses.dataclass(frozen=True)
class Request:
    began: float
    """Unix time, by the clock of the client's node."""
    seconds: float
    lookup_seconds: float = 0
    """A part of `seconds`."""
    source_port: int = 0
    repeats: int = 0
    """The packets that the client sent again, with SYNs."""
    error: str = ""
    """The stage that failed, and why; empty if the request was answered."""
    version: str = ""
    pod: str = ""

    @classmethod
    def parse(cls, line: str) -> "Request":
        """Reads a line of `pod_traffic.py ask`."""
        _, began, seconds, lookup, port, repeats, outcome, rest = line.rstrip().split(" ", 7)
        return cls(float(began), float(seconds), float(lookup), int(port), int(repeats),
                   *(["", *rest.split()] if outcome == "ok" else [rest]))

    @property
    def is_unanswered(self) -> bool:
        """Its packets went nowhere, so its entry stays in the conntrack table of the client's node."""
        return bool(self.error) and (self.repeats > 0 or "No route to host" in self.error)


class RequestStream:
    """One client. `requests` and `control` grow while it runs, in the order in which requests end."""

    def __init__(self, title: str, command: Sequence[str]) -> None:
        self.title, self._command = title, command
        self.requests: list[Request] = []
        self.control: list[Request] = []
        self._outage = Outage()

    def start(self) -> None:
        self._process = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        for line in self._process.stdout or []:
            (self.control if line.startswith("control ") else self.requests).append(request := Request.parse(line))
            if not line.startswith("control "):
                self._outage.note(bool(request.error) and not any(one.error for one in self.control[-1:]))

    def delays_of_control(self) -> list[tuple[float, float]]:
        """The periods in which the control waited for an answer, or started no request."""
        starts = sorted(one.began for one in self.control)
        waits = [*itertools.pairwise(starts), *((one.began, one.began + one.seconds) for one in self.control)]
        return [(start, end) for start, end in waits if end - start >= HELD_UP_SECONDS]

    def stop(self) -> int:
        """Waits for the requests that are under way, and returns the client's exit status."""
        assert self._process.stdin
        self._process.stdin.close()
        self._reader.join(WAIT_SECONDS)
        if self._reader.is_alive():
            self._process.kill()
        self._outage.check()
        return self._process.wait()

    def wait_for_count(self, count: int) -> None:
        eventually(lambda: len(self.requests) >= count or not self._reader.is_alive(), WAIT_SECONDS,
                   f"{count} requests from {self.title}", 0.1)

    def wait_for_answers(self, what: str, accepts: Callable[[list[Request]], bool], count: int = 10) -> None:
        """Waits for `count` answers in a row, all after the call, which `accepts` approves."""
        first = len(self.requests)

        def has_arrived() -> bool:
            latest = self.requests[first:][-count:]
            return len(latest) == count and not any(one.error for one in latest) and accepts(latest)
        eventually(has_arrived, WAIT_SECONDS, f"{self.title}: {what}", 0.1)

    def wait_for_versions(self, *versions: str) -> None:
        """Waits until these versions of the server answer, and no other."""
        self.wait_for_answers(f"answers of {' and '.join(versions)}",
                              lambda latest: {one.version for one in latest} == set(versions))


class Streams:
    """Runs streams for the time of a block, each for `at_least` requests. `failures` then describes the errors."""

    def __init__(self, title: str, streams: Sequence[RequestStream], at_least: int = 0) -> None:
        self.title, self.streams, self._at_least = title, streams, at_least
        self.failures: list[str] = []
        self._broken: list[str] = []
        self._steps = [(time.time(), "the start")]

    def __enter__(self) -> "Streams":
        for stream in self.streams:
            stream.start()
        for stream in self.streams:
            stream.wait_for_count(1)
        return self

    def begin(self, step: str) -> None:
        """Names what the test does next. The report gives times from the step in which a request began."""
        self._steps.append((time.time(), step))

    def __exit__(self, *_: object) -> None:
        for stream in self.streams:
            stream.wait_for_count(self._at_least)
        notes: list[str] = []
        with concurrent.futures.ThreadPoolExecutor() as pool:
            statuses = list(pool.map(RequestStream.stop, self.streams))
        for stream, status in zip(self.streams, statuses, strict=True):
            if status:
                self._broken.append(f"{stream.title}: the client ended with {status}")
            self.failures += self._describe(stream.title, (one for one in stream.requests if one.error))
            notes += self._describe(
                stream.title, (one for one in stream.requests if not one.error and one.seconds >= SLOW_SECONDS))
            notes += self._describe(f"the control of {stream.title}",
                                    (one for one in stream.control if one.error or one.seconds >= HELD_UP_SECONDS))
        self.failures += self._broken
        requests = list(itertools.chain.from_iterable(stream.requests for stream in self.streams))
        slowest = max((one.seconds for one in requests), default=0)
        print(f"{self.title}: {sum(bool(one.error) for one in requests)} of {len(requests)} requests failed in "
              f"{time.time() - self._steps[0][0]:.0f} s, the slowest took {slowest:.1f} s",
              *self.failures, *notes, sep="\n  ", flush=True)

    def assert_no_loss(self, is_excused: Callable[[RequestStream, Request], bool] = lambda *_: False) -> None:
        """No request failed or stalled."""
        losses = list(self._broken)
        for stream in self.streams:
            if 2 * sum(not one.error for one in stream.control) <= len(stream.control):
                losses.append(f"{stream.title}: the control does not work")
            lost = (one for one in stream.requests if one.error or self._has_stalled(one))
            losses += self._describe(stream.title, (one for one in lost if not is_excused(stream, one)))
        assert not losses, "\n".join([f"{self.title}: requests were lost", *losses])

    def _has_stalled(self, request: Request) -> bool:
        """It was answered only after a repeat, while all controls ran freely.

        A quick repeat proves no loss: TCP also probes when an answer is just later than usual (RFC 8985, 7.2)."""
        if not request.repeats or request.seconds - request.lookup_seconds < SLOW_SECONDS:
            return False
        sent = request.began + request.lookup_seconds
        return not any(start - NEAR_SECONDS < sent < end + NEAR_SECONDS
                       for stream in self.streams for start, end in stream.delays_of_control())

    def _describe(self, title: str, requests: Iterable[Request]) -> list[str]:
        """Returns a line for each step and kind of request."""
        groups = collections.defaultdict(list)
        for one in requests:
            index = bisect.bisect(self._steps, one.began, lo=1, key=lambda step: step[0]) - 1
            groups[self._steps[index], one.error or f"slow with {one.repeats} repeats"].append(one.began)
        return [f"{title}: {len(times)} x {text}, {min(times) - start:.1f} to {max(times) - start:.1f} s after "
                f"{step} (from {time.strftime('%H:%M:%S', time.gmtime(min(times)))}.{int(min(times) % 1 * 10)} UTC)"
                for ((start, step), text), times in sorted(groups.items())]
