"""The judge of the twin tests, and their client."""

import dataclasses
import socketserver
import sys
import threading

import pytest

from lab.clusters import eventually
from lab.twin_calls import SERVICE, TWIN, Call, Calls, WorseOff, worse_off
from lab.twins import PROGRAM

GOOD = Call("member", "new", SERVICE, began=100, seconds=0.01, answer="here/a", error="", repeats=0, port=40000)
TIMEOUT, STALL, MOVE = {"error": "TimeoutError", "seconds": 3}, {"repeats": 1, "seconds": 1.1}, {"error": "moved"}


@pytest.mark.parametrize(("service", "twin", "is_worse"), [
    ({}, TIMEOUT, False), (TIMEOUT, {}, True), (TIMEOUT, TIMEOUT, False),
    (TIMEOUT, TIMEOUT | {"began": 103}, True), (TIMEOUT, TIMEOUT | {"client": "host"}, True),
    (TIMEOUT, TIMEOUT | {"mode": "udp"}, True), (TIMEOUT, {"seconds": 1}, True),
    (MOVE, {}, True), (MOVE, MOVE, False), (TIMEOUT, MOVE, False), (TIMEOUT, MOVE | {"began": 97}, True),
    (STALL, {}, True), (STALL, {"seconds": 1}, False)])
def test_only_a_like_failure_of_the_twin_excuses(service, twin, is_worse):
    calls = [dataclasses.replace(GOOD, **service), dataclasses.replace(GOOD, target=TWIN, **twin)]
    assert worse_off(calls) == (calls[:1] if is_worse else [])


def test_the_client_notices_a_session_that_moves(request):
    class Answer(socketserver.DatagramRequestHandler):
        def handle(self):
            self.wfile.write(self.server.pod)

    servers = {target: socketserver.UDPServer(("127.0.0.1", 0), Answer) for target in (SERVICE, TWIN)}
    for server in servers.values():
        server.pod = b"here/a"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        request.addfinalizer(server.server_close)
        request.addfinalizer(server.shutdown)
    flows = [f"udp,{target},127.0.0.1,{server.server_address[1]}" for target, server in servers.items()]
    calls = Calls({"member": [sys.executable, "-c", PROGRAM, "call", *flows]}, ["udp"])
    with pytest.raises(WorseOff, match="member, udp, service: 1 x moved"), calls:
        calls.wait_for_answers(SERVICE, count=1)
        servers[SERVICE].pod = b"there/b"
        eventually(lambda: "there" in calls.places(), 30, "the other Pod's answer")


def test_only_a_call_from_the_same_port_inherits_a_timeout():
    first = dataclasses.replace(GOOD, seconds=3, answer="", error="TimeoutError")
    again = dataclasses.replace(first, began=150)
    others = [dataclasses.replace(again, port=40002), dataclasses.replace(again, began=300)]
    assert worse_off([first, again, *others]) == [first, *others]
    assert worse_off([again], earlier=[first]) == []
