"""The check "loses no request" notices a packet that TCP had to repeat, unless the control was held up too."""

import dataclasses
import pathlib
import socket
import threading

import pytest

from lab import pod_traffic
from lab.clusters import eventually
from lab.request_stream import Request, RequestStream, Streams

STEADY = [Request(number / 10, 0.002) for number in range(100)]
STALLED = Request(5, 1.01, repeats=1)


def test_a_client_reports_a_dropped_syn_and_its_port(capfd):
    """Linux drops a SYN while the listener's queue is full (listen(2))."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server, socket.create_connection(server.getsockname()):
        address, port = server.getsockname()

        def has_repeated():
            """The columns are the remote address, the state SYN_SENT and the timeouts (proc_net_tcp.rst in Linux)."""
            rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines())
            return any(row[2].endswith(f":{port:04X}") and row[3] == "02" and int(row[6], 16) for row in rows)
        client = threading.Thread(target=pod_traffic.request, args=("request", address, port))
        client.start()
        eventually(has_repeated, 30, "a repeated SYN")
        server.accept()[0].close()
        connection, (_, source_port) = server.accept()
        pod_traffic.answer(connection, "web")
        client.join()
    request = Request.parse(capfd.readouterr().out)
    assert (request.error, request.source_port) == ("", source_port)
    with pytest.raises(AssertionError, match="1 x slow with"):
        judge(dataclasses.replace(request, began=5), STEADY)


def judge(request, control):
    stream = RequestStream("a to b", [])
    stream.requests, stream.control = [*STEADY, request], control
    Streams("a change", [stream]).assert_no_loss()


@pytest.mark.parametrize(("one", "control"), [
    pytest.param(STALLED, STEADY, id="a stall"),
    pytest.param(STALLED, [*STEADY, Request(1, 1)], id="the control was slow at another time"),
    pytest.param(Request(5, 10, error="timed out"), [*STEADY, Request(5, 10, error="timed out")], id="any error"),
    pytest.param(Request(5, 0.002), [], id="no control")])
def test_a_loss(one, control):
    with pytest.raises(AssertionError, match="requests were lost"):
        judge(one, control)


@pytest.mark.parametrize(("one", "control"), [
    pytest.param(STALLED, [*STEADY, Request(5.1, 0.8)], id="the control was slow too"),
    pytest.param(STALLED, STEADY[:51] + STEADY[60:], id="the client did not run"),
    pytest.param(Request(5, 1.3, lookup_seconds=1, repeats=1), STEADY, id="a slow lookup"),
    pytest.param(Request(5, 3), STEADY, id="a slow server"),
    pytest.param(Request(5, 0.3, repeats=1), STEADY, id="a probe for a late answer")])
def test_no_loss(one, control):
    judge(one, control)
