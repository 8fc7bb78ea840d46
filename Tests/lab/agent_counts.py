"""Takes a node agent's counts of connections, as its feed does."""

import dataclasses
import json
import pathlib
import select
import socket

from . import wire


@dataclasses.dataclass(frozen=True)
class Row:
    source: str
    port: int
    outcome: str
    stop: str
    count: int


class AgentCounts(wire.Worker):
    def __init__(self, document: pathlib.Path) -> None:
        self.rows: list[Row] = []
        self.dropped = 0
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        listener.bind(f"{document}.counts")
        super().__init__([listener])

    def step(self) -> None:
        for ready in select.select(self.sockets, [], [], 0.2)[0]:
            counts = json.loads(ready.recv(1 << 20))
            self.dropped += counts["dropped"]
            self.rows += [Row(row[0], int(row[2].rpartition(":")[2]), row[4], row[5], row[7]) for row in counts["rows"]]

    def total(self, outcome: str) -> int:
        return sum(row.count for row in self.rows if row.outcome == outcome)
