"""The rule for every fixture that breaks traffic: once requests across clusters have failed for 30 s, `doctor` names
their service."""

import json
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from .clusters import binaries

Finding = dict[str, Any]
Ask = Callable[[], list[Finding] | None]
SECONDS = 30


def doctor(*options: str, environment: dict[str, str] | None = None) -> list[Finding] | None:
    """The findings; None if the command reaches no peer, which is not green either."""
    done = subprocess.run([str(binaries() / "starling"), "doctor", "-o", "json", *options], env=environment,
                          capture_output=True, text=True)
    return list(json.loads(done.stdout)["findings"]) if done.stdout else None


def naming(findings: Sequence[Finding], service: str = "") -> list[Finding]:
    """The findings that name a service whose `namespace/name` ends so."""
    def names(one: Finding) -> list[str]:
        return [*one.get("services", []), *([one["object"]] if one["object"].startswith("service/") else [])]
    return [one for one in findings if any(name.endswith(service) for name in names(one))]


class Outage:
    """Follows the requests of one client. It asks `doctor` once in each outage that lasts long enough."""

    def __init__(self, ask: Ask = doctor, service: str = "") -> None:
        self._ask, self._service = ask, service
        self._began: float | None = None
        self._last = 0.0
        self._asking: threading.Thread | None = None
        self._is_asked = False
        self._misses: list[list[Finding]] = []

    def note(self, has_failed: bool) -> None:
        """Takes the result of a request. A client that has paused begins again."""
        now = time.monotonic()
        if not has_failed or now - self._last > SECONDS / 3:
            self._began, self._is_asked = None, False
        self._last = now
        if not has_failed:
            return
        self._began = self._began or now
        if now - self._began >= SECONDS and not self._is_asked:
            self._is_asked = True
            self._asking = threading.Thread(target=self._examine, args=[self._began], daemon=True)
            self._asking.start()

    def _examine(self, began: float) -> None:
        findings = self._ask()
        # The outage may have ended while `doctor` ran.
        time.sleep(2)
        if findings is not None and not naming(findings, self._service) and self._began == began:
            self._misses.append(findings)

    def check(self) -> None:
        if self._asking:
            self._asking.join()
        assert not self._misses, f"requests failed for {SECONDS} s, and `doctor` did not name them: {self._misses}"
